//! Answers the questions of `tests/schemas/compare.py`, one JSON object per line.

use std::error::Error;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chronik_schema::{
    CompatibilityCheck, Dependency, Format, Framed, Level, MessageIndexes, Schema, SchemaId, Validation,
};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
struct Question {
    format: String,
    schema: String,
    /// Names and texts.
    #[serde(default)]
    references: Vec<(String, String)>,
    /// A schema whose records `schema` is to read.
    writer: Option<String>,
    /// A record in base64, without the id.
    decode: Option<String>,
    encode: Option<String>,
    message: Option<String>,
}

const PREFIX: [u8; 5] = [0, 0, 0, 0, 1];

fn main() -> Result<(), Box<dyn Error>> {
    for line in std::io::stdin().lines() {
        let question = serde_json::from_str(&line?)?;
        println!("{}", answer(&question).unwrap_or_else(|error| json!({ "error": error.to_string() })));
    }
    Ok(())
}

fn answer(question: &Question) -> Result<Value, Box<dyn Error>> {
    let format: Format = question.format.parse()?;
    let dependencies: Vec<_> = question.references.iter().map(|(name, text)| Dependency { name, text }).collect();
    let parse = |text| Schema::parse(format, text, &dependencies, Validation::Strict);
    // `protoc` is the reference for the order of messages.
    let schema = parse(&question.schema)?.with_message_indexes(MessageIndexes::Descriptor);
    let mut answer =
        json!({ "text": schema.text(), "normalized": schema.normalized()?, "serialized": schema.serialized() });
    answer["with_maps"] = schema.level_9_text(false).into();
    if let Some(writer) = &question.writer {
        let reasons = CompatibilityCheck::new(&schema, Level::Backward, false).against(&parse(writer)?)?;
        answer["reasons"] = reasons.iter().map(|reason| json!([reason.kind, reason.detail])).collect();
    }
    if let Some(payload) = &question.decode {
        let (record, mut decoded) = ([&PREFIX[..], &BASE64_STANDARD.decode(payload)?].concat(), String::new());
        let (framed, mut exact) = (Framed::read(&record, None).ok_or("the record has no id")?, String::new());
        schema.decode(&framed, &mut decoded)?;
        schema.decode_exactly(&framed, &mut exact)?;
        answer["survives"] = (schema.encode(SchemaId::Id(1), &exact, question.message.as_deref())? == record).into();
        answer["decoded"] = decoded.into();
    }
    if let Some(value) = &question.encode {
        let record = schema.encode(SchemaId::Id(1), value, question.message.as_deref())?;
        answer["encoded"] = BASE64_STANDARD.encode(&record[PREFIX.len()..]).into();
    }
    Ok(answer)
}
