//! Schemas of each format, and their records. An input is a byte for the format, followed by four parts with a zero byte
//! between them: a schema, an earlier schema, JSON, and the payload of a record.

use chronik_schema::{CompatibilityCheck, Format, Framed, Level, Schema, SchemaId, Validation};

use crate::memory::Limits;

/// A few bytes of Avro can stand for the 64 MiB of JSON that a record may have, in a buffer that doubles.
pub const LIMITS: Limits = Limits { fixed_bytes: 512 << 20, bytes_per_byte: 64 << 10 };

const ID: [u8; 5] = [0, 0, 0, 0, 7];

/// Parses, prints and compares the schemas, and converts the records.
///
/// # Panics
/// If a printed schema parses to another text, a decoded record is not JSON, or JSON does not survive encoding.
pub fn run(bytes: &[u8]) {
    let Some((format, rest)) = bytes.split_first() else { return };
    let format = Format::ALL[usize::from(*format) % Format::ALL.len()];
    let mut parts = rest.splitn(4, |byte| *byte == 0);
    let [text, earlier, json] = [(); 3].map(|()| String::from_utf8_lossy(parts.next().unwrap_or_default()));
    let parse = |text: &str| Schema::parse(format, text, &[], Validation::Lenient);
    let Ok(schema) = parse(&text) else { return };
    assert_eq!(parse(schema.text()).expect("a stored text parses").text(), schema.text());
    // A descriptor keeps the entries of maps that a text loses in normalization.
    if let (Ok(normalized), false) = (schema.normalized(), schema.is_descriptor()) {
        assert_eq!(parse(&normalized).expect("a normalized text parses").normalized(), Ok(normalized));
    }
    if let Ok(earlier) = parse(&earlier) {
        // Either result is right, also that the comparison is too complex.
        let _ = CompatibilityCheck::new(&schema, Level::Full, false).against(&earlier);
    }
    decode(&schema, &[&ID, parts.next().unwrap_or_default()].concat());
    if let Ok(record) = schema.encode(SchemaId::Id(7), &json, None) {
        let decoded = decode(&schema, &record).expect("an encoded record can be decoded");
        schema.encode(SchemaId::Id(7), &decoded, None).expect("decoded JSON can be encoded");
    }
}

fn decode(schema: &Schema, record: &[u8]) -> Option<String> {
    let mut json = String::new();
    schema.decode(&Framed::read(record, None).expect("it begins with an id"), &mut json).ok()?;
    serde_json::from_str::<&serde_json::value::RawValue>(&json).expect("a decoded record is JSON");
    Some(json)
}

/// Returns a schema of each format with many kinds of types, and a record of it.
pub fn seeds() -> Vec<(String, Vec<u8>)> {
    let avro = r#"{"type":"record","name":"a.R","aliases":["Q"],"fields":[
        {"name":"n","type":["null","R","string"],"default":null},
        {"name":"e","type":{"type":"enum","name":"E","symbols":["A","B"],"default":"A"}},
        {"name":"m","type":{"type":"map","values":{"type":"array","items":"double"}}},
        {"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}},
        {"name":"t","type":{"type":"long","logicalType":"timestamp-micros"},"default":0},
        {"name":"f","type":{"type":"fixed","name":"F","size":2}}]}"#;
    let protobuf = r#"syntax = "proto2"; package a.b; import "google/protobuf/duration.proto";
        message M { optional M n = 1; repeated sint32 l = 2 [packed = true]; map<int32, E> m = 3;
          optional group G = 4 { optional bytes b = 5 [default = "\377"]; } enum E { A = 0; B = -1; }
          oneof o { string s = 6; float f = 7; } reserved 20 to 30; extensions 100 to max;
          optional google.protobuf.Duration d = 9; } extend M { optional M more = 100; }"#;
    let json = r##"{"type":"object","properties":{"n":{"$ref":"#"},"x":{"$ref":"#/$defs/x"},
        "l":{"prefixItems":[{"enum":[1,"a"]}],"uniqueItems":true}},"required":["x"],"additionalProperties":false,
        "patternProperties":{"^p":{"oneOf":[{"type":"string","pattern":"a+"},{"not":{}}]}},
        "$defs":{"x":{"multipleOf":0.5,"if":{"minimum":1},"then":{"maximum":9}}}}"##;
    let samples = [
        (Format::Avro, avro, r#"{"n":"a","e":"B","m":{"k":[1.5]},"d":-12.5,"t":"2026-01-31T10:00:00.5Z","f":"ab"}"#),
        (Format::Protobuf, protobuf, r#"{"n":{"f":0.5},"l":[1,-2],"m":{"3":"B"},"g":{"b":"AP8="},"d":"-1.5s"}"#),
        (Format::Json, json, r#"{"n":{"x":1.5},"x":2,"l":["a",{}],"pq":"aa"}"#),
    ];
    let seed = |(format, text, json): (Format, &str, &str)| {
        let schema = Schema::parse(format, text, &[], Validation::Strict).expect("a seed is valid");
        let record = schema.encode(SchemaId::Id(7), json, None).expect("its record fits");
        let index = Format::ALL.iter().position(|other| *other == format).unwrap_or_default() as u8;
        let parts = [text.as_bytes(), text.as_bytes(), json.as_bytes(), &record[ID.len()..]].join(&0);
        (format.name().to_lowercase(), [&[index], parts.as_slice()].concat())
    };
    samples.map(seed).into()
}
