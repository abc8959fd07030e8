//! Tests of the crate through its public items. The row reader of the `parquet` crate reads the files back.

mod bad_rows;
mod debezium;
mod evolution;
mod files;
mod histories;
mod json_properties;
mod placeholders;
mod protobuf_numbers;
mod random;
mod rebuilds;
mod reused_names;
mod types;

use std::sync::Arc;

use chronik_iceberg::{Field, Type};
use chronik_schema::{Format, Guid, Schema, SchemaId, Validation, decimal_text};
use chronik_table_rows::{
    Mapping, Merger, Options, ParquetFile, Pushed, Record, Registered, RowWriter, SchemaOwner, Schemas, Unavailable,
};
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::Field as Cell;
use serde_json::{Value, json};

const APPEND: Options =
    Options { file_bytes: 64 << 20, is_upsert: false, unwraps_debezium: false, arranges_columns: false };

#[derive(Clone, Default)]
struct Registry {
    schemas: Vec<Registered>,
    is_down: bool,
    /// The schemas are the versions of one subject.
    is_one_subject: bool,
    /// The IDs of its versions, if these do not rise.
    order: Option<Vec<i32>>,
    /// The IDs that are deleted, or of another subject.
    uncompared: Vec<i32>,
    breaks: Vec<i32>,
}

impl Schemas for Registry {
    fn owner(&mut self, _: SchemaId) -> Result<SchemaOwner, Unavailable> {
        Ok(SchemaOwner::ThisTopicOrNone)
    }

    fn versions(&mut self, _: i32) -> Result<Vec<i32>, Unavailable> {
        let rising = || self.schemas.iter().filter(|_| self.is_one_subject).map(|schema| schema.id).collect();
        Ok(self.order.clone().unwrap_or_else(rising))
    }

    fn live_versions(&mut self, _: i32) -> Result<Vec<i32>, Unavailable> {
        Ok(self.schemas.iter().map(|schema| schema.id).filter(|id| !self.uncompared.contains(id)).collect())
    }

    fn breaks(&mut self, _: i32) -> Result<Vec<(i32, bool)>, Unavailable> {
        Ok(self.breaks.iter().map(|id| (*id, false)).collect())
    }

    fn by_id(&mut self, id: SchemaId) -> Result<Option<Registered>, Unavailable> {
        // The GUID of a schema repeats its ID in each byte.
        let has_id =
            |schema: &&Registered| [SchemaId::Id(schema.id), SchemaId::Guid(Guid([schema.id as u8; 16]))].contains(&id);
        self.latest().map(|_| self.schemas.iter().find(has_id).cloned())
    }

    fn latest(&mut self) -> Result<Option<Registered>, Unavailable> {
        if self.is_down { Err(Unavailable) } else { Ok(self.schemas.last().cloned()) }
    }
}

struct Table {
    options: Options,
    registry: Registry,
    writer: RowWriter,
    files: Vec<ParquetFile>,
    offset: i64,
}

impl Table {
    fn new(options: Options) -> Self {
        let writer = RowWriter::new(Mapping::default(), options);
        Self { options, registry: Registry::default(), writer, files: Vec::new(), offset: 0 }
    }

    /// The schemas get the IDs from 1 on, and may have single quotes.
    fn of(format: Format, schemas: &[impl AsRef<str>]) -> Self {
        let mut table = Self::new(APPEND);
        schemas.iter().for_each(|text| table.register(format, text.as_ref()));
        table
    }

    fn register(&mut self, format: Format, text: &str) {
        let schema = Schema::parse(format, &text.replace('\'', "\""), &[], Validation::Strict);
        let schema = Arc::new(schema.unwrap_or_else(|error| panic!("{error}: {text}")));
        self.registry.schemas.push(Registered { id: self.registry.schemas.len() as i32 + 1, schema });
    }

    fn encode(&self, id: i32, value: &Value) -> Vec<u8> {
        let schema = &self.registry.schemas[id as usize - 1].schema;
        schema.encode(SchemaId::Id(id), &value.to_string(), None).unwrap_or_else(|error| panic!("{error}: {value}"))
    }

    fn send(&mut self, id: i32, value: Value) -> Pushed {
        self.send_bytes(self.encode(id, &value))
    }

    fn send_bytes(&mut self, value: impl AsRef<[u8]>) -> Pushed {
        self.push(Record { key: Some(b"key"), value: Some(value.as_ref()), ..Record::default() })
    }

    fn push(&mut self, record: Record<'_>) -> Pushed {
        let pushed = self.writer.push(&Record { offset: self.offset, ..record }, &mut self.registry).unwrap();
        if pushed == Pushed::FileFull {
            self.files.push(self.writer.finish().unwrap().expect("an empty file is never full"));
            return self.push(record);
        }
        self.offset += 1;
        pushed
    }

    /// Goes on with a writer that has only the stored mapping.
    fn commit(&mut self) {
        self.files.extend(self.writer.finish().unwrap());
        let mapping = self.writer.mapping();
        let loaded = Mapping::load(&mapping.fields(), mapping.last_column_id(), Some(&mapping.property())).unwrap();
        assert_eq!(loaded, *mapping);
        self.writer = RowWriter::new(loaded, self.options);
    }

    fn merged(&mut self) -> ParquetFile {
        self.commit();
        let mut merger = Merger::new(self.writer.mapping());
        self.files.iter().for_each(|file| merger.append(file.bytes.clone(), &[]).unwrap());
        merger.finish().unwrap().unwrap()
    }

    fn values(&mut self) -> Value {
        values(&self.merged()).into()
    }

    fn errors(&mut self) -> Vec<String> {
        rows(&self.merged()).iter().map(|row| row["_error"].as_str().unwrap_or_default().to_owned()).collect()
    }

    /// Describes the columns of the values.
    fn columns(&self) -> String {
        let fields = self.writer.mapping().fields();
        describe(&fields[..fields.len() - 8])
    }
}

fn describe(fields: &[Field]) -> String {
    fn kind(field: &Field) -> String {
        match &field.kind {
            Type::Struct(fields) => format!("({})", describe(fields)),
            Type::List(item) => format!("[{}]", kind(item)),
            Type::Map(key, value) => format!("<{} {}>", kind(key), kind(value)),
            other => other.to_string().replace(' ', ""),
        }
    }
    fields.iter().map(|field| format!("{} {}", field.name, kind(field))).collect::<Vec<_>>().join(", ")
}

/// Returns an Avro record with fields of the form `name: type`, separated by semicolons.
fn avro(fields: &str) -> String {
    let fields = fields.split(';').map(|field| field.split_once(':').unwrap());
    let fields: Vec<_> = fields.map(|(name, kind)| format!("{{'name':'{}','type':{kind}}}", name.trim())).collect();
    format!("{{'type':'record','name':'R','fields':[{}]}}", fields.join(","))
}

fn rows(file: &ParquetFile) -> Vec<Value> {
    let reader = SerializedFileReader::new(file.bytes.clone()).unwrap();
    let rows: Vec<_> = reader.get_row_iter(None).unwrap().map(|row| to_json(&Cell::Group(row.unwrap()))).collect();
    assert_eq!(rows.len() as u64, file.rows);
    assert_eq!(rows.iter().filter(|row| row["_error"].is_string()).count() as u64, file.bad_rows);
    rows
}

/// Returns the rows without the columns that come from other parts of the record.
fn values(file: &ParquetFile) -> Vec<Value> {
    let others = ["_partition_id", "_offset", "_timestamp", "_key", "_headers", "_schema_id"];
    let mut rows = rows(file);
    rows.iter_mut().for_each(|row| row.as_object_mut().unwrap().retain(|name, _| !others.contains(&name.as_str())));
    rows
}

/// A struct lacks its null fields. Bytes are the characters up to U+00FF.
fn to_json(cell: &Cell) -> Value {
    let key = |key: &Cell| if let Cell::Str(text) = key { text.clone() } else { key.to_string() };
    match cell {
        Cell::Null => Value::Null,
        Cell::Bool(value) => json!(value),
        Cell::Int(number) | Cell::Date(number) => json!(number),
        Cell::Long(number) | Cell::TimeMicros(number) | Cell::TimestampMicros(number) => json!(number),
        Cell::Float(number) => json!(number),
        Cell::Double(number) => json!(number),
        Cell::Decimal(number) => decimal_text(number.data(), number.scale().into()).unwrap().into(),
        Cell::Str(text) => json!(text),
        Cell::Bytes(bytes) => latin1(bytes.data()).into(),
        Cell::Group(row) => row
            .get_column_iter()
            .filter(|(_, cell)| **cell != Cell::Null)
            .map(|(name, cell)| (name.clone(), to_json(cell)))
            .collect(),
        Cell::ListInternal(list) => list.elements().iter().map(to_json).collect(),
        Cell::MapInternal(map) => map.entries().iter().map(|(name, cell)| (key(name), to_json(cell))).collect(),
        other => panic!("Iceberg has no {other:?}"),
    }
}

fn latin1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}
