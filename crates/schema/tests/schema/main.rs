//! Tests of the crate through its public items. `tests/schemas/compare.py` adds the comparison with Java Avro and protoc.

mod avro;
mod dialects;
mod exact;
mod fuzz;
mod json_schema;
mod limits;
mod proposal;
mod protobuf;
mod records;

use chronik_schema::{
    CompatibilityCheck, Dependency, Format, Framed, Level, Schema, SchemaError, SchemaId, Validation,
};

fn try_parse(format: Format, text: &str, references: &[(&str, &str)]) -> Result<Schema, SchemaError> {
    let dependencies: Vec<_> = references.iter().map(|&(name, text)| Dependency { name, text }).collect();
    Schema::parse(format, text, &dependencies, Validation::Strict)
}

#[track_caller]
fn parse(format: Format, text: &str) -> Schema {
    try_parse(format, text, &[]).unwrap_or_else(|error| panic!("{error}: {text}"))
}

#[track_caller]
fn refusal(format: Format, text: &str) -> String {
    try_parse(format, text, &[]).map(drop).expect_err(text).to_string()
}

/// Returns the kinds of the reasons why `new` cannot read the records of `old`.
fn kinds(old: &Schema, new: &Schema) -> String {
    let reasons = CompatibilityCheck::new(new, Level::Backward, false).against(old).unwrap();
    reasons.iter().map(|reason| reason.kind.as_str()).collect::<Vec<_>>().join(" ")
}

/// Checks lines of the form `old => new => kinds`.
#[track_caller]
fn check_changes(format: Format, complete: impl Fn(&str) -> String, table: &str) {
    for line in table.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let [old, new, expected] = line.split("=>").map(str::trim).collect::<Vec<_>>()[..] else { panic!("{line}") };
        let (old, new) = (parse(format, &complete(old)), parse(format, &complete(new)));
        assert_eq!(kinds(&old, &new), expected, "{line}");
        assert_eq!(kinds(&old, &old) + &kinds(&new, &new), "", "{line}");
    }
}

/// Returns the record without its id.
fn encode(schema: &Schema, json: &str) -> Result<Vec<u8>, String> {
    schema.encode(SchemaId::Id(7), json, None).map(|record| record[5..].to_vec()).map_err(|error| error.to_string())
}

fn decode(schema: &Schema, payload: &[u8]) -> Result<String, String> {
    let (record, mut json) = ([&[0, 0, 0, 0, 7], payload].concat(), String::new());
    let result = schema.decode(&Framed::read(&record, None).unwrap(), &mut json);
    assert!(result.is_ok() || json.is_empty());
    result.map(|()| json).map_err(|error| error.to_string())
}

/// Lets tests write JSON with single quotes.
fn quotes(text: &str) -> String {
    text.replace('\'', "\"")
}
