//! Seeded histories of a subject, whose model knows which field is which. The table reads their versions in any order.

use std::collections::{BTreeMap, BTreeSet};

use chronik_schema::Format;
use chronik_table_rows::RowWriter;
use fastrand::Rng;
use serde_json::{Map, Value, json};

use crate::{APPEND, Table, values};

const VERSIONS: usize = 7;
const NUMBERS: u32 = 3;

/// How the versions declare their types of event.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Form {
    Message,
    /// Two Protobuf messages, which share some names.
    Messages,
    Record,
    /// Two Avro records in a union.
    Union,
}

#[derive(Clone)]
struct Field {
    /// Each record has it as the field's value.
    identity: usize,
    number: u32,
    name: String,
    /// Its name in the preceding version, if that was another.
    alias: Option<String>,
}

struct History {
    form: Form,
    /// By version and type of event.
    versions: Vec<Vec<Vec<Field>>>,
    /// By identity.
    names: Vec<Vec<String>>,
}

impl History {
    fn random(form: Form, random: &mut Rng) -> Self {
        let events = if matches!(form, Form::Messages | Form::Union) { 2 } else { 1 };
        let mut history = History { form, versions: vec![Vec::new(); VERSIONS], names: Vec::new() };
        for event in 0..events {
            // The names of the first event are free for the second.
            let mut unused = Vec::from_iter((0..VERSIONS * NUMBERS as usize).map(|index| format!("f{index}")));
            random.shuffle(&mut unused);
            let (mut fields, mut given_up) = (Vec::new(), Vec::new());
            for version in 0..VERSIONS {
                fields = history.change(&fields, &mut unused, &mut given_up, random);
                history.versions[version].insert(event, fields.clone());
            }
        }
        history
    }

    /// Renames, drops and adds fields. A new one takes a number that the preceding version lacks, and perhaps the name that
    /// a field with another number has given up.
    fn change(
        &mut self,
        before: &[Field],
        unused: &mut Vec<String>,
        given_up: &mut Vec<(u32, String)>,
        random: &mut Rng,
    ) -> Vec<Field> {
        let (mut fields, mut renamed) = (Vec::new(), Vec::new());
        for number in 1..=NUMBERS {
            match (before.iter().find(|field| field.number == number), random.u8(..4)) {
                (_, 0) => {}
                (Some(field), 1) => {
                    let name = unused.pop().unwrap();
                    self.names[field.identity].push(name.clone());
                    renamed.push((number, field.name.clone()));
                    fields.push(Field { name, alias: Some(field.name.clone()), ..*field });
                }
                (Some(field), _) => fields.push(Field { alias: None, ..field.clone() }),
                (None, choice) => {
                    let reuses = choice == 1 && self.form != Form::Messages;
                    // A name that returns in the version which drops its renamed field takes the rename back.
                    let is_settled = |name: &String| before.iter().all(|field| field.alias.as_ref() != Some(name));
                    let reused =
                        given_up.iter().position(|(former, name)| reuses && *former != number && is_settled(name));
                    let name = reused.map_or_else(|| unused.pop().unwrap(), |index| given_up.remove(index).1);
                    fields.push(Field { identity: self.names.len(), number, name: name.clone(), alias: None });
                    self.names.push(vec![name]);
                }
            }
        }
        // A name that two earlier fields have had, or that returns to its number, names no field for certain.
        let is_first_use = |name: &String| self.names.iter().filter(|names| names.contains(name)).count() == 1;
        given_up.extend(renamed.into_iter().filter(|(_, name)| is_first_use(name)));
        fields
    }

    fn format(&self) -> Format {
        if matches!(self.form, Form::Message | Form::Messages) { Format::Protobuf } else { Format::Avro }
    }

    fn schema(&self, version: usize) -> String {
        let events = self.versions[version].iter().enumerate();
        if self.format() == Format::Protobuf {
            let messages = events.map(|(event, fields)| {
                let fields = fields.iter().map(|field| format!("optional int32 {} = {};", field.name, field.number));
                format!("message E{event} {{ optional int32 id = 9; {} }}", String::from_iter(fields))
            });
            return format!("syntax = 'proto3'; {}", String::from_iter(messages));
        }
        let mut records = Vec::from_iter(events.map(|(event, fields)| {
            let of_field = |field: &Field| json!({"name": field.name, "type": "int", "aliases": field.alias.as_slice()});
            let id = json!({"name": "id", "type": ["null", "int"], "default": null});
            json!({"type": "record", "name": format!("E{event}"), "fields": Vec::from_iter(fields.iter().map(of_field).chain([id]))})
        }));
        if self.form == Form::Union { json!(records) } else { records.remove(0) }.to_string()
    }

    fn record(&self, version: usize, event: usize) -> Value {
        let fields = self.versions[version][event].iter().map(|field| (field.name.clone(), json!(field.identity)));
        let mut record = Map::from_iter(fields);
        match self.form {
            Form::Messages => _ = record.insert("@type".to_owned(), json!(format!("E{event}"))),
            Form::Union => return json!({format!("E{event}"): record}),
            Form::Message | Form::Record => {}
        }
        record.into()
    }
}

#[test]
fn each_value_is_in_a_column_of_its_own_field() {
    let seeds = if std::env::var_os("TEST_ALL_SEEDS").is_some() { 3000 } else { 100 };
    for seed in 0..seeds {
        [Form::Message, Form::Messages, Form::Record, Form::Union].into_iter().for_each(|form| check(form, seed));
    }
}

/// Returns the identities in each column, by its path.
fn fields_by_column(rows: &[Value]) -> BTreeMap<String, BTreeSet<u64>> {
    let (mut found, mut cells) =
        (BTreeMap::<_, BTreeSet<_>>::new(), Vec::from_iter(rows.iter().map(|row| (String::new(), row))));
    while let Some((path, cell)) = cells.pop() {
        cells.extend(cell.as_object().into_iter().flatten().map(|(name, inner)| (format!("{path}/{name}"), inner)));
        if let Some(identity) = cell.as_u64() {
            found.entry(path).or_default().insert(identity);
        }
    }
    found
}

fn check(form: Form, seed: u64) {
    let (random, mut table) = (&mut Rng::with_seed(seed), Table::new(APPEND));
    let history = History::random(form, random);
    let schemas = Vec::from_iter((0..VERSIONS).map(|version| history.schema(version)));
    table.registry.is_one_subject = true;
    // Other subjects may have registered the versions in any order.
    let mut ids = Vec::from_iter(1..=VERSIONS as i32);
    if seed % 2 == 1 {
        Rng::with_seed(seed).shuffle(&mut ids);
    }
    let by_id = BTreeMap::from_iter(ids.iter().zip(&schemas));
    by_id.values().for_each(|schema| table.register(history.format(), schema));
    table.registry.order = Some(ids.clone());
    let events = history.versions[0].len();
    let order = Vec::from_iter((0..6).map(|_| (random.usize(..VERSIONS), random.usize(..events))));
    for (version, event) in &order {
        table.send(ids[*version], history.record(*version, *event));
        if random.bool() {
            table.commit();
        }
    }
    let rows = values(&table.merged());
    let context = || {
        format!("{form:?}, seed {seed}: {schemas:#?} with the IDs {ids:?} in the order {order:?} give {}", json!(rows))
    };
    let (mut fields_of_column, mut columns_of_field) = (BTreeMap::new(), BTreeMap::new());
    for (row, (version, event)) in rows.iter().zip(&order) {
        let cells = if form == Form::Union { &row[format!("E{event}")] } else { row }.as_object();
        for Field { identity, .. } in &history.versions[*version][*event] {
            let found = cells.into_iter().flatten().find(|(_, cell)| **cell == json!(identity));
            let (column, _) = found.unwrap_or_else(|| panic!("field {identity} is missing. {}", context()));
            let name = column.split('_').next().unwrap().to_owned();
            assert!(history.names[*identity].contains(&name), "field {identity} is in {column}. {}", context());
            fields_of_column.entry((event, column)).or_insert_with(BTreeSet::new).insert(identity);
            columns_of_field.entry(identity).or_insert_with(BTreeSet::new).insert(column);
        }
    }
    assert!(fields_of_column.values().all(|fields| fields.len() == 1), "fields share a column. {}", context());
    // A column that the other message fills too is not renamed.
    if form != Form::Messages {
        assert!(columns_of_field.values().all(|columns| columns.len() == 1), "a field is split. {}", context());
    }
    let sent = order.iter().rev().map(|(version, event)| (ids[*version], history.record(*version, *event)));
    let mut rebuilt = Table { registry: table.registry.clone(), ..Table::new(APPEND) };
    rebuilt.writer = RowWriter::new(table.writer.mapping().successor(), APPEND);
    sent.for_each(|(id, record)| _ = rebuilt.send(id, record));
    let (before, after) = (fields_by_column(&rows), fields_by_column(&values(&rebuilt.merged())));
    let reports = rebuilt.writer.mapping().split_columns() + rebuilt.writer.mapping().mixed_columns();
    let changed = before.iter().find(|(column, fields)| after.get(*column).is_some_and(|now| now != *fields));
    assert!(changed.is_none() || reports > 0, "a rebuild changes {changed:?}: {after:?}. {}", context());
    // A consumer may take a name that returns for the earlier field. Against their order, records put a reused number in doubt.
    let names = history.names.concat();
    if BTreeSet::from_iter(&names).len() == names.len() && (history.format() == Format::Avro || order.is_sorted()) {
        let mapping = table.writer.mapping();
        assert_eq!((mapping.split_columns(), mapping.mixed_columns()), (0, 0), "a false report. {}", context());
    }
}
