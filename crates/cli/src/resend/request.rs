//! Turns the arguments into the body of a request.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use chronik_config::{Code, Problem, decode_text};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value as Json, json};

use super::arguments::{ResendArguments, Source};
use crate::connection::Failure;
use crate::exit::Exit;
use crate::search::syntax;

/// As Base64 it fits a body of 8 MiB.
const VALUE_BYTES_MAX: usize = 5 << 20;

#[derive(Serialize)]
pub(super) struct Request {
    #[serde(flatten)]
    pub(super) options: Json,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<NewValue>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum NewValue {
    Null,
    Bytes {
        base64: String,
    },
    /// The JSON stays text, so that its numbers keep all digits.
    Encoded {
        json: Box<RawValue>,
        subject: String,
        version: Option<i32>,
        message: Option<String>,
    },
}

impl Request {
    /// Returns the request for the preview.
    pub(super) fn of(arguments: &ResendArguments) -> Result<Request, Failure> {
        let (query, value) = (arguments.query.join(" "), new_value(arguments)?);
        syntax::check(&query)?;
        let headers: Json =
            arguments.header.iter().map(|(name, value)| json!({"name": name, "value": value})).collect();
        let mut options = json!({
            "query": query,
            "from": arguments.from,
            "to": arguments.to,
            "to_topic": arguments.to_topic,
            "to_origin": arguments.to_origin,
            "to_partition": arguments.to_partition,
            "set_headers": headers,
            "drop_headers": arguments.drop_header,
            "drop_error_headers": arguments.drop_error_headers,
            "keep_timestamps": arguments.keep_timestamps,
            "plan": arguments.plan,
            "skip": arguments.skip.unwrap_or(0),
            "dry_run": true,
            "stream": true,
        });
        if let Some(key) = &arguments.key {
            options["key"] = key.as_str().into();
        }
        match &arguments.source {
            Source::Record { .. } if !query.is_empty() || arguments.from.or(arguments.to).is_some() => {
                return Err(usage(
                    "one record takes no query and no times",
                    "leave them out; the target is --to-topic TOPIC",
                ));
            }
            Source::Record { topic, partition, offset } => {
                options["record"] = json!({"topic": topic, "partition": partition, "offset": offset});
            }
            Source::Topics(_) if value.is_some() || arguments.key.is_some() => {
                return Err(usage("a new key or value applies to one record", "name it as TOPIC/PARTITION@OFFSET"));
            }
            Source::Topics(_) if arguments.to_topic.is_none() && !arguments.to_origin => {
                return Err(usage("the hits have no target", "give --to-topic TOPIC, or --to-origin for dead letters"));
            }
            Source::Topics(topics) => options["topics"] = json!(topics),
        }
        Ok(Request { options, value })
    }
}

fn new_value(arguments: &ResendArguments) -> Result<Option<NewValue>, Failure> {
    let bytes = match (&arguments.value, &arguments.value_file) {
        (Some(text), _) => text.as_bytes().to_vec(),
        (None, Some(path)) => read(path)?,
        (None, None) => return Ok(arguments.tombstone.then_some(NewValue::Null)),
    };
    let Some(subject) = arguments.subject.clone() else {
        return Ok(Some(NewValue::Bytes { base64: BASE64_STANDARD.encode(bytes) }));
    };
    let text = decode_text(bytes).map_err(|error| usage(&error.why, error.fix))?;
    let json = serde_json::from_str(text.trim_start_matches('\u{feff}'))
        .map_err(|error| usage(&format!("the new value is not JSON: {error}"), "correct it, or leave out --subject"))?;
    Ok(Some(NewValue::Encoded { json, subject, version: arguments.schema_version, message: arguments.message.clone() }))
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let (mut bytes, limit) = (Vec::new(), VALUE_BYTES_MAX as u64 + 1);
    let read = match path == Path::new("-") {
        true => io::stdin().take(limit).read_to_end(&mut bytes),
        false => File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes)),
    };
    read.map_err(|error| {
        let problem = Problem::error(Code::File, format!("cannot read {}", path.display())).why(error.to_string());
        Failure::new(problem.fix("check the path and its permissions"), Exit::Usage)
    })?;
    match bytes.len() {
        // An earlier command of a pipe has probably failed.
        0 => Err(usage("the file with the new value is empty", "give --value '' for an empty value, or --tombstone")),
        1..=VALUE_BYTES_MAX => Ok(bytes),
        _ => Err(usage("the new value is larger than 5 MiB", "send it with chronik-server produce --whole")),
    }
}

fn usage(what: &str, fix: &str) -> Failure {
    Failure::new(Problem::error(Code::Argument, what).fix(fix), Exit::Usage)
}
