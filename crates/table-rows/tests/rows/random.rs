//! Random schemas, versions of them and values survive writing and merging, with damaged records between them.
//! The records of a version keep their columns, whichever names, aliases and numbers the other versions have.

use std::collections::BTreeMap;

use chronik_schema::Format;
use chronik_table_rows::{Merger, Options, Pushed};
use fastrand::Rng;
use serde_json::{Map, Value, json};

use crate::{APPEND, Table, avro, latin1, values};

const VERSIONS: i32 = 3;

enum Kind {
    Boolean,
    /// It has 32 bits in version 1.
    Integer,
    Double,
    Text,
    /// Of an integer and a string.
    Union,
    /// A name, and the fields with a bit for each version that has them.
    Struct(u64, Vec<(u8, Kind)>),
    List(Box<Kind>),
    Map(Box<Kind>),
}

impl Kind {
    fn random(random: &mut Rng, format: Format, depth: usize) -> Self {
        let item = |random: &mut Rng| match Self::random(random, format, depth + 1) {
            Self::List(_) | Self::Map(_) if format == Format::Protobuf => {
                Self::random_struct(random, format, depth + 1)
            }
            other => other,
        };
        match random.usize(..if depth < 5 { 11 } else { 5 }) {
            0 => Self::Boolean,
            1 => Self::Integer,
            2 => Self::Double,
            3 if format != Format::Protobuf => Self::Union,
            3 | 4 => Self::Text,
            5 | 6 => Self::List(item(random).into()),
            7 => Self::Map(item(random).into()),
            _ => Self::random_struct(random, format, depth),
        }
    }

    fn random_struct(random: &mut Rng, format: Format, depth: usize) -> Self {
        let mut fields: Vec<_> =
            (0..random.usize(1..4)).map(|_| (random.u8(..), Self::random(random, format, depth + 1))).collect();
        let covered = fields.iter().fold(0, |all, (versions, _)| all | versions);
        fields[0].0 |= !covered;
        Self::Struct(random.u64(..), fields)
    }

    fn fields(&self, version: i32) -> impl Iterator<Item = (usize, &Self)> {
        let Self::Struct(_, fields) = self else { panic!("only a struct has fields") };
        (1..)
            .zip(fields)
            .filter(move |(_, (versions, _))| versions >> version & 1 == 1)
            .map(|(number, (_, kind))| (number, kind))
    }

    fn schema(&self, format: Format, version: i32) -> String {
        match format {
            Format::Avro => self.avro(version).to_string(),
            Format::Json => self.json_schema(version).to_string(),
            Format::Protobuf => {
                let mut messages = String::new();
                self.protobuf(version, &mut messages);
                format!("syntax = 'proto3'; {messages}")
            }
        }
    }

    fn avro(&self, version: i32) -> Value {
        let plain = match self {
            Self::Boolean => json!("boolean"),
            Self::Integer => json!(if version == 1 { "int" } else { "long" }),
            Self::Double => json!("double"),
            Self::Text => json!("string"),
            Self::Union => return json!(["long", "null", "string"]),
            Self::List(item) => json!({"type": "array", "items": item.avro(version)}),
            Self::Map(value) => json!({"type": "map", "values": value.avro(version)}),
            Self::Struct(name, _) => {
                let fields = self
                    .fields(version)
                    .map(|(number, kind)| json!({"name": format!("f{number}"), "type": kind.avro(version)}));
                json!({"type": "record", "name": format!("R{name}"), "fields": Value::from_iter(fields)})
            }
        };
        if version == 2 { json!([plain, "null"]) } else { json!(["null", plain]) }
    }

    fn json_schema(&self, version: i32) -> Value {
        let plain = match self {
            Self::Boolean => json!({"type": "boolean"}),
            Self::Integer => json!({"type": "integer"}),
            Self::Double => json!({"type": "number"}),
            Self::Text => json!({"type": "string"}),
            Self::Union => json!({"type": ["integer", "string"]}),
            Self::List(item) => json!({"type": "array", "items": item.json_schema(version)}),
            Self::Map(value) => json!({"type": "object", "additionalProperties": value.json_schema(version)}),
            Self::Struct(..) => {
                let fields =
                    self.fields(version).map(|(number, kind)| (format!("f{number}"), kind.json_schema(version)));
                json!({"type": "object", "properties": Map::from_iter(fields)})
            }
        };
        json!({"oneOf": [{"type": "null"}, plain]})
    }

    /// Returns the name of the type, and puts its message before the others.
    fn protobuf(&self, version: i32, messages: &mut String) -> String {
        match self {
            Self::Boolean => "bool".to_owned(),
            Self::Integer => if version == 1 { "sint32" } else { "sint64" }.to_owned(),
            Self::Double => "double".to_owned(),
            Self::Text | Self::Union => "string".to_owned(),
            Self::List(item) => format!("repeated {}", item.protobuf(version, messages)),
            Self::Map(value) => format!("map<string, {}>", value.protobuf(version, messages)),
            Self::Struct(name, _) => {
                let fields = self.fields(version).map(|(number, kind)| {
                    format!(
                        "{} {} f{number} = {number};",
                        if kind.repeats() { "" } else { "optional" },
                        kind.protobuf(version, messages)
                    )
                });
                let message = format!("message M{name} {{ {} }}", fields.collect::<Vec<_>>().join(" "));
                messages.insert_str(0, &message);
                format!("M{name}")
            }
        }
    }

    fn repeats(&self) -> bool {
        matches!(self, Self::List(_) | Self::Map(_))
    }

    /// Returns the JSON of a value, and that of its column.
    fn value(&self, random: &mut Rng, format: Format, version: i32, may_be_null: bool) -> (Value, Value) {
        let has_nulls = format != Format::Protobuf;
        let plain = match self {
            _ if may_be_null && random.usize(..5) == 0 => Value::Null,
            Self::Boolean => json!(random.bool()),
            Self::Integer => json!(random.i64(..) >> random.u32(if version == 1 { 32..64 } else { 0..64 })),
            Self::Double => json!((random.f64() - 0.5) * 10f64.powi(random.i32(-300..300))),
            Self::Text => json!(
                (0..random.usize(..20))
                    .filter_map(|_| random.choice(['a', 'é', '"', '\\', '\0', '😀']))
                    .collect::<String>()
            ),
            Self::Union if random.bool() => return (json!("seven"), json!({"string": "seven"})),
            Self::Union => {
                return (json!(7), if format == Format::Avro { json!({"long": 7}) } else { json!({"number": 7}) });
            }
            Self::List(item) | Self::Map(item) => {
                let (sent, stored) =
                    (0..random.usize(..4)).map(|_| item.value(random, format, version, has_nulls)).unzip();
                let wrap = |items: Vec<Value>| match self {
                    Self::List(_) => Value::Array(items),
                    _ => ["", "b", "c"].into_iter().zip(items).collect(),
                };
                return (wrap(sent), wrap(stored));
            }
            Self::Struct(..) => {
                let (mut sent, mut stored) = (Map::new(), Map::new());
                for (number, kind) in self.fields(version) {
                    let (value, cell) = kind.value(random, format, version, has_nulls || !kind.repeats());
                    sent.extend((format == Format::Avro || !value.is_null()).then(|| (format!("f{number}"), value)));
                    stored.extend((!cell.is_null()).then(|| (format!("f{number}"), cell)));
                }
                return (sent.into(), stored.into());
            }
        };
        (plain.clone(), plain)
    }
}

#[test]
fn random_values_survive_writing_and_merging() {
    let seeds = if std::env::var_os("TEST_ALL_SEEDS").is_some() { 2000 } else { 60 };
    for seed in 0..seeds {
        Format::ALL.into_iter().for_each(|format| check(format, seed));
    }
}

#[test]
fn the_records_of_a_version_keep_their_columns() {
    let seeds = if std::env::var_os("TEST_ALL_SEEDS").is_some() { 5000 } else { 100 };
    for seed in 0..seeds {
        for is_one_subject in [false, true] {
            check_columns(&[Format::Avro, Format::Avro, Format::Json], is_one_subject, seed);
            check_columns(&[Format::Protobuf], is_one_subject, seed);
        }
    }
}

/// Returns a schema whose few names other versions use too, and a record with a different value in each field.
fn random_version(random: &mut Rng, format: Format) -> (String, Map<String, Value>) {
    let (mut names, mut numbers) = (["a", "b", "c", "d"], [1, 2, 3, 4]);
    random.shuffle(&mut names);
    random.shuffle(&mut numbers);
    let (mut fields, mut record) = (Vec::new(), Map::new());
    for (name, number) in names.into_iter().zip(numbers).take(random.usize(1..4)) {
        let is_text = random.usize(..7) == 0;
        let aliases = Vec::from_iter(names.into_iter().filter(|alias| *alias != name && random.usize(..3) == 0));
        let kind = |integer: &'static str| if is_text { "string" } else { integer };
        fields.push(match format {
            Format::Avro => format!("{name}: '{}','aliases':{aliases:?}", kind("int")),
            Format::Json => format!("'{name}':{{'type':'{}'}}", kind("integer")),
            Format::Protobuf => format!("{} {name} = {number};", kind("int32")),
        });
        record.insert(name.to_owned(), if is_text { json!(name) } else { json!(number) });
    }
    let schema = match format {
        Format::Avro => avro(&fields.join(";")),
        Format::Json => format!("{{'properties':{{{}}}}}", fields.join(",")),
        Format::Protobuf => format!("syntax = 'proto3'; message M {{ {} }}", fields.join(" ")),
    };
    (schema, record)
}

fn check_columns(formats: &[Format], is_one_subject: bool, seed: u64) {
    let (random, mut table, mut records) = (&mut Rng::with_seed(seed), Table::new(APPEND), Vec::new());
    table.registry.is_one_subject = is_one_subject;
    for format in formats.iter().cycle().take(6) {
        let (schema, record) = random_version(random, *format);
        table.register(*format, &schema);
        records.push(record);
    }
    let (mut order, mut has_shifted) = (Vec::new(), Vec::new());
    for _ in 0..14 {
        let version = random.usize(..records.len());
        table.send(version as i32 + 1, Value::Object(records[version].clone()));
        order.push(version);
        has_shifted.push(table.writer.mapping().property().contains("renumbered"));
        if random.bool() {
            table.commit();
        }
    }
    let (rows, mut last_columns) = (values(&table.merged()), BTreeMap::new());
    for ((row, version), has_shifted) in rows.iter().zip(order).zip(has_shifted) {
        for (name, value) in &records[version] {
            let found = row.as_object().unwrap().iter().find(|(_, cell)| *cell == value);
            let (column, _) = found.unwrap_or_else(|| panic!("{formats:?}, seed {seed}: {row} lacks {name}"));
            let last = last_columns.insert((version, name), column).unwrap_or(column);
            // Shifted numbers put a rename in doubt, and a column with the field's own name comes first.
            assert!(
                last == column || (has_shifted && column.starts_with(name.as_str())),
                "{formats:?}, seed {seed}: {name} of version {version} went from {last} to {column}"
            );
        }
    }
}

fn check(format: Format, seed: u64) {
    let random = &mut Rng::with_seed(seed);
    let kind = Kind::random_struct(random, format, 0);
    let mut table = Table::new(Options { file_bytes: random.usize(4000..40_000), ..APPEND });
    (1..=VERSIONS).for_each(|version| table.register(format, &kind.schema(format, version)));
    let mut expected = Vec::new();
    for _ in 0..6 {
        let version = random.i32(1..=VERSIONS);
        for _ in 0..random.usize(1..12) {
            let (sent, stored) = kind.value(random, format, version, false);
            let mut bytes = table.encode(version, &sent);
            table.send_bytes(&bytes);
            expected.push(Some(stored));
            let at = random.usize(5..bytes.len());
            bytes[at] ^= 1 << random.u8(..7);
            let is_bad = matches!(table.send_bytes(&bytes), Pushed::Row { is_bad: true, .. });
            expected.push(is_bad.then(|| json!({"_raw": latin1(&bytes)})));
        }
        if random.bool() {
            table.commit();
        }
    }
    table.commit();
    let (mut expected, mut merger, mut live) = (expected.into_iter(), Merger::new(table.writer.mapping()), Vec::new());
    for file in &table.files {
        let dead: Vec<_> = (0..random.u64(..=file.rows)).map(|_| random.u64(..=file.rows)).collect();
        for (position, mut row) in (0..).zip(values(file)) {
            live.extend((!dead.contains(&position)).then(|| row.clone()));
            row.as_object_mut().unwrap().remove("_error");
            expected.next().unwrap().inspect(|expected| assert_eq!(row, *expected, "{format}, seed {seed}"));
        }
        merger.append(file.bytes.clone(), &dead).unwrap();
    }
    assert_eq!((expected.len(), merger.rows()), (0, live.len() as u64));
    assert_eq!(values(&merger.finish().unwrap().unwrap()), live, "{format}, seed {seed}");
}
