//! Histories in which a name passes from one field to another. The table may split or mix fields then, but never without a report.

use std::collections::{BTreeMap, BTreeSet};

use chronik_schema::{Format, VALUE_HEADER};
use chronik_table_rows::{Mapping, Record, RowWriter};
use fastrand::Rng;
use serde_json::{Value, json};

use crate::{APPEND, Table, avro, values};

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const VERSIONS: usize = 5;

#[derive(Clone, Debug)]
struct Field {
    /// Each record has it as the field's value. It also gives the Protobuf number.
    identity: usize,
    name: String,
    aliases: Vec<String>,
}

/// Where the record with the fields lies in the value.
#[derive(Clone, Copy, Debug)]
enum Form {
    Record,
    Optional,
    Items,
    Branch,
    Message,
}

#[derive(Debug, PartialEq)]
struct Flaws {
    is_split: bool,
    is_mixed: bool,
}

const NONE: Flaws = Flaws { is_split: false, is_mixed: false };
const SPLIT: Flaws = Flaws { is_split: true, is_mixed: false };
const MIXED: Flaws = Flaws { is_split: false, is_mixed: true };
const BOTH: Flaws = Flaws { is_split: true, is_mixed: true };

impl Form {
    fn schema(self, fields: &[Field]) -> String {
        if let Self::Message = self {
            let fields = fields.iter().map(|field| format!("optional int32 {} = {};", field.name, field.identity + 1));
            return format!("syntax = 'proto3'; message M {{ optional int32 id = 99; {} }}", String::from_iter(fields));
        }
        let of_field = |field: &Field| json!({"name": field.name, "type": "int", "aliases": field.aliases});
        let record = |name: &str, fields: Vec<Value>| json!({"type": "record", "name": name, "fields": fields});
        let inner = record("N", fields.iter().map(of_field).collect());
        let within = |kind: Value| record("R", vec![json!({"name": "n", "type": kind})]);
        match self {
            Self::Record | Self::Message => inner,
            Self::Optional => within(json!(["null", inner])),
            Self::Items => within(json!({"type": "map", "values": {"type": "array", "items": inner}})),
            Self::Branch => json!([record("Other", vec![json!({"name": "a", "type": "int"})]), inner]),
        }
        .to_string()
    }

    fn value(self, fields: &[Field]) -> Value {
        let inner = Value::from_iter(fields.iter().map(|field| (&field.name, field.identity)));
        match self {
            Self::Record | Self::Message => inner,
            Self::Optional => json!({"n": inner}),
            Self::Items => json!({"n": {"k": [inner]}}),
            Self::Branch => json!({"N": inner}),
        }
    }

    fn cells(self, row: &Value) -> &Value {
        match self {
            Self::Record | Self::Message => row,
            Self::Optional => &row["n"],
            Self::Items => &row["n"]["k"][0],
            Self::Branch => &row["N"],
        }
    }
}

/// Returns the flaws that the rows have, and those that the table reports.
fn read(form: Form, versions: &[Vec<Field>], order: &[usize]) -> (Flaws, Flaws) {
    let format = if let Form::Message = form { Format::Protobuf } else { Format::Avro };
    let mut table = Table::of(format, &Vec::from_iter(versions.iter().map(|fields| form.schema(fields))));
    table.registry.is_one_subject = true;
    for version in order {
        table.send(*version as i32, form.value(&versions[version - 1]));
        table.commit();
    }
    let rows = values(&table.merged());
    let cells = rows.iter().flat_map(|row| form.cells(row).as_object().unwrap());
    let pairs = BTreeSet::from_iter(cells.map(|(column, identity)| (column, identity.as_u64().unwrap())));
    let found = Flaws {
        is_split: BTreeSet::from_iter(pairs.iter().map(|(_, identity)| identity)).len() < pairs.len(),
        is_mixed: BTreeSet::from_iter(pairs.iter().map(|(column, _)| column)).len() < pairs.len(),
    };
    (found, reported(&table))
}

fn reported(table: &Table) -> Flaws {
    let mapping = table.writer.mapping();
    Flaws { is_split: mapping.split_columns() > 0, is_mixed: mapping.mixed_columns() > 0 }
}

/// Reads versions such as `a=0 b=1 | c<b<a=0`. The last has one field, with two aliases and the identity 0.
fn parse(text: &str) -> Vec<Vec<Field>> {
    let field = |text: &str| {
        let (names, identity) = text.split_once('=').unwrap();
        let mut aliases = Vec::from_iter(names.split('<').map(str::to_owned));
        Field { identity: identity.parse().unwrap(), name: aliases.remove(0), aliases }
    };
    text.split('|').map(|version| version.split_whitespace().map(field).collect()).collect()
}

/// Each version keeps, drops and renames fields, and adds some. A new name may be that of any other field, past or present.
fn random_versions(random: &mut Rng) -> Vec<Vec<Field>> {
    let (mut versions, mut holders) = (Vec::<Vec<Field>>::new(), BTreeMap::<String, (usize, usize)>::new());
    let (keeps_aliases, mut identities) = (random.bool(), 0..);
    while versions.len() < VERSIONS {
        let last = versions.last().map_or(&[][..], Vec::as_slice);
        // No schema can say that a field is renamed from a name which another has as its alias already.
        let may_be_renamed = |field: &Field| last.iter().all(|other| !other.aliases.contains(&field.name));
        let before = last.iter().map(|field| (field, random.u8(..6)));
        let (renamed, kept): (Vec<_>, Vec<_>) =
            before.filter(|(_, fate)| *fate > 0).partition(|(field, fate)| *fate < 3 && may_be_renamed(field));
        let mut fields = Vec::from_iter(kept.into_iter().map(|(field, _)| field.clone()));
        fields.iter_mut().filter(|_| !keeps_aliases).for_each(|field| field.aliases.clear());
        let mut free = Vec::from_iter(NAMES.into_iter().filter(|name| fields.iter().all(|field| field.name != *name)));
        random.shuffle(&mut free);
        for (field, _) in renamed {
            let name = free.pop().unwrap().to_owned();
            let earlier = field.aliases.iter().filter(|_| keeps_aliases);
            let aliases = earlier.chain([&field.name]).filter(|alias| **alias != name).cloned().collect();
            fields.push(Field { name, aliases, ..*field });
        }
        free.truncate(random.usize(usize::from(fields.is_empty())..=3 - fields.len()));
        free.sort_by_key(|name| holders.get(*name).copied());
        while let Some(name) = free.pop() {
            // A consumer takes a name that returns for the same field, unless that lives on under a later one.
            let held = holders.get(name).map(|(_, identity)| *identity);
            let returned = held.filter(|held| fields.iter().all(|field| field.identity != *held));
            let identity = returned.unwrap_or_else(|| identities.next().unwrap());
            fields.push(Field { identity, name: name.to_owned(), aliases: Vec::new() });
        }
        random.shuffle(&mut fields);
        holders.extend(fields.iter().map(|field| (field.name.clone(), (versions.len(), field.identity))));
        versions.push(fields);
    }
    versions
}

#[test]
fn the_report_is_what_the_rows_show_in_both_orders() {
    for (form, versions, order, flaws) in [
        (Form::Record, "a=0 b=1 | a=0 | b<a=0", &[3, 1][..], BOTH),
        (Form::Record, "a=0 b=1 | a=0 | b<a=0", &[3, 2], SPLIT),
        (Form::Record, "b=1 | a=0 | b<a=0", &[3, 1], MIXED),
        (Form::Items, "a=0 b=1 | a=0 | b<a=0 | d<b=0", &[4, 3, 1], BOTH),
        (Form::Optional, "a=0 b=1 | a=0 | b<a=0 | d<b<a=0", &[4, 3, 2], SPLIT),
        (Form::Record, "a=0 | b<a=1 c<a=0 | c<a=0", &[1, 3], SPLIT),
        (Form::Branch, "a=0 b=1 | b<a=0 a<b=1", &[1, 2], BOTH),
        (Form::Message, "a=0 b=1 | b=0 c=1", &[1, 2], BOTH),
        (Form::Record, "a=0 | b<a=0 | b<a=0 a=1 | c<b<a=0 a=1", &[1, 2, 3, 4], NONE),
        (Form::Record, "a=0 | b<a=0 | b=0 | a=0", &[4], NONE),
        (Form::Message, "a=0 | b=0 | c=2 | a=1", &[1, 2, 3, 4], NONE),
    ] {
        for order in [order.to_vec(), order.iter().rev().copied().collect()] {
            let (found, reported) = read(form, &parse(versions), &order);
            assert_eq!((&found, &reported), (&flaws, &flaws), "{form:?} {versions} in the order {order:?}");
        }
    }
}

#[test]
fn no_field_is_split_or_mixed_without_a_report() {
    let seeds = if std::env::var_os("TEST_ALL_SEEDS").is_some() { 20_000 } else { 500 };
    let mut flawed = 0;
    for seed in 0..seeds {
        let random = &mut Rng::with_seed(seed);
        let form = [Form::Record, Form::Optional, Form::Items, Form::Branch, Form::Message][seed as usize % 5];
        let versions = random_versions(random);
        let order = Vec::from_iter((0..random.usize(1..5)).map(|_| random.usize(1..=VERSIONS)));
        let (found, reported) = read(form, &versions, &order);
        let covers = reported.is_split >= found.is_split && reported.is_mixed >= found.is_mixed;
        assert!(
            covers && (order.len() > 1 || reported == NONE),
            "seed {seed}: {versions:?} in the order {order:?} give {found:?}, and the table reports {reported:?}"
        );
        flawed += u64::from(found != NONE);
    }
    assert!(flawed > seeds / 10, "only {flawed} histories are hard");
}

#[test]
fn rows_count_where_they_are_although_a_later_version_changes_the_plan_of_their_schema() {
    for (versions, order) in
        [("c=0 | d=1 e=0 | d=1 e=0 c=2 | d=1 c=0", &[1, 4][..]), ("d=0 | b=0 | a=0 d=1 | d=2 b=1 a=0", &[1, 2, 4, 2])]
    {
        let (found, reported) = read(Form::Message, &parse(versions), order);
        assert!(found.is_split && reported.is_split, "{versions}: {found:?}, {reported:?}");
    }
}

fn exchanged_names() -> Table {
    let versions = parse("a=0 b=1 | b<a=0 a<b=1");
    Table::of(Format::Avro, &[0, 1].map(|version| Form::Record.schema(&versions[version])))
}

#[test]
fn records_that_name_their_schema_by_a_guid_are_checked_too() {
    let mut table = exchanged_names();
    for id in [1, 2] {
        let guid = [&[1][..], &[id as u8; 16]].concat();
        let value = table.encode(id, &json!({"a": 1, "b": 2}));
        let headers = &[(VALUE_HEADER.as_bytes(), Some(&guid[..]))];
        table.push(Record { value: Some(&value[5..]), headers, ..Record::default() });
        table.commit();
    }
    assert_eq!((table.errors(), reported(&table)), (vec![String::new(); 2], BOTH));
}

#[test]
fn a_table_of_an_earlier_version_is_checked_with_its_next_record() {
    let mut table = exchanged_names();
    (1..=2).for_each(|id| _ = table.send(id, json!({"a": 1, "b": 2})));
    table.commit();
    let mapping = table.writer.mapping();
    let mut property: Value = serde_json::from_str(&mapping.property()).unwrap();
    property.as_object_mut().unwrap().remove("read").unwrap();
    for origin in property["fields"].as_object_mut().unwrap().values_mut() {
        origin.as_object_mut().unwrap().retain(|key, _| !["split_from", "reused_from"].contains(&key.as_str()));
    }
    let earlier = Mapping::load(&mapping.fields(), mapping.last_column_id(), Some(&property.to_string()));
    table.writer = RowWriter::new(earlier.unwrap(), APPEND);
    assert_eq!(reported(&table), NONE);
    table.send(2, json!({"a": 1, "b": 2}));
    assert_eq!(reported(&table), BOTH);
}

#[test]
fn each_message_of_a_schema_is_checked_with_its_first_record() {
    let schemas = ["int32 a = 1; int32 b = 5;", "int32 b = 1; int32 c = 5;"]
        .map(|fields| format!("syntax = 'proto3'; message Same {{ int32 x = 1; }} message M {{ {fields} }}"));
    let mut table = Table::of(Format::Protobuf, &schemas);
    table.registry.is_one_subject = true;
    let steps = [(1, "Same"), (2, "Same"), (2, "M"), (1, "M")].map(|(id, message)| {
        table.send(id, json!({"@type": message}));
        table.commit();
        reported(&table)
    });
    assert_eq!(steps, [NONE, NONE, NONE, BOTH]);
}

#[test]
fn a_rename_without_records_is_no_flaw_when_its_version_is_out_of_sight() {
    let versions = parse("a=0 | b<a=0 | b=0 | b=0 c=1");
    let schemas = Vec::from_iter(versions.iter().map(|fields| Form::Record.schema(fields)));
    let mut table = Table::of(Format::Avro, &schemas);
    table.register(Format::Avro, &schemas[0].replace("\"N\"", "\"Other\"").replace("\"a\"", "\"x\""));
    // The fifth schema has a subject of its own, and then the second version is deleted.
    for (id, subject, value) in [
        (1, vec![1, 2, 3], json!({"a": 0})),
        (3, vec![1, 2, 3], json!({"b": 0})),
        (5, vec![5], json!({"x": 2})),
        (4, vec![1, 3, 4], json!({"b": 0, "c": 1})),
    ] {
        table.registry.order = Some(subject);
        table.send(id, value);
        table.commit();
        assert_eq!(reported(&table), NONE, "after schema {id}");
    }
    assert_eq!(table.columns(), "b int, x int, c int");
}

#[test]
fn two_renames_that_free_their_names_are_reported_although_they_look_like_a_shift() {
    let schemas = ["int32 a = 1; int32 b = 2;", "int32 c = 1; int32 d = 2; int32 a = 3; int32 b = 4;"];
    for order in [[1, 2], [2, 1]] {
        let mut table =
            Table::of(Format::Protobuf, &schemas.map(|fields| format!("syntax = 'proto3'; message M {{ {fields} }}")));
        table.registry.is_one_subject = true;
        order.into_iter().for_each(|id| _ = table.send(id, json!({"a": 1})));
        assert!(reported(&table).is_mixed, "{order:?}");
    }
}

#[test]
fn a_field_whose_name_is_that_of_a_second_column_is_a_further_report() {
    let mut table = Table::of(Format::Avro, &["p: 'int'", "p: 'string'", "p: 'string'; p_string: 'string'"].map(avro));
    let splits =
        [(1, json!({"p": 1})), (2, json!({"p": ""})), (3, json!({"p": "", "p_string": ""}))].map(|(id, value)| {
            table.send(id, value);
            table.commit();
            table.writer.mapping().split_columns()
        });
    assert_eq!((table.columns().as_str(), splits), ("p int, p_string string, p_string_2 string", [0, 1, 2]));
}
