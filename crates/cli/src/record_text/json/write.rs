//! Writes a record as a document. By hand, since a topic is larger than any other thing that is printed.

use std::io::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chronik_client::records::Record;
use chronik_schema::SchemaId;
use chronik_units::time;

/// JSON numbers are exact below this everywhere (2^53).
const EXACT_BELOW: i64 = 1 << 53;
const MEMORY: &str = "memory takes what is written";

/// Appends the document and a line feed. `ids` has the schema of the key and of the value, where they are decoded JSON.
pub(crate) fn write(out: &mut Vec<u8>, topic: &str, partition: i32, record: &Record<'_>, ids: [Option<SchemaId>; 2]) {
    out.extend_from_slice(b"{\"topic\":");
    put_text(out, topic);
    write!(out, ",\"partition\":{partition},\"offset\":").expect(MEMORY);
    match record.offset {
        offset if offset < EXACT_BELOW => write!(out, "{offset}").expect(MEMORY),
        offset => write!(out, "\"{offset}\"").expect(MEMORY),
    }
    out.extend_from_slice(b",\"timestamp\":");
    put_timestamp(out, record.timestamp_ms);
    out.push(b',');
    put_part(out, "key", record.key, ids[0]);
    out.push(b',');
    put_part(out, "value", record.value, ids[1]);
    out.extend_from_slice(b",\"headers\":[");
    for (index, header) in record.headers.iter().enumerate() {
        out.extend_from_slice(if index == 0 { b"{" } else { b",{" });
        put_field(out, "key", Some(header.key));
        out.push(b',');
        put_field(out, "value", header.value);
        out.push(b'}');
    }
    out.extend_from_slice(b"]}\n");
}

/// Null for a record without a time; milliseconds where a date has no four digits for the year.
fn put_timestamp(out: &mut Vec<u8>, timestamp_ms: i64) {
    match timestamp_ms {
        -1 => out.extend_from_slice(b"null"),
        timestamp_ms if time::has_plain_year(timestamp_ms) => {
            write!(out, "\"{}\"", time::rfc3339(timestamp_ms)).expect(MEMORY);
        }
        timestamp_ms => write!(out, "{timestamp_ms}").expect(MEMORY),
    }
}

fn put_part(out: &mut Vec<u8>, name: &str, bytes: Option<&[u8]>, id: Option<SchemaId>) {
    let (Some(id), Some(json)) = (id, bytes) else { return put_field(out, name, bytes) };
    write!(out, "\"{name}\":").expect(MEMORY);
    out.extend_from_slice(json);
    match id {
        SchemaId::Id(id) => write!(out, ",\"{name}_schema_id\":{id}").expect(MEMORY),
        SchemaId::Guid(guid) => write!(out, ",\"{name}_schema_id\":\"{guid}\"").expect(MEMORY),
    }
}

fn put_field(out: &mut Vec<u8>, name: &str, bytes: Option<&[u8]>) {
    match bytes.map(|bytes| (std::str::from_utf8(bytes), bytes)) {
        None => write!(out, "\"{name}\":null").expect(MEMORY),
        Some((Ok(text), _)) => {
            write!(out, "\"{name}\":").expect(MEMORY);
            put_text(out, text);
        }
        Some((Err(_), bytes)) => {
            write!(out, "\"{name}_base64\":\"").expect(MEMORY);
            out.extend_from_slice(STANDARD.encode(bytes).as_bytes());
            out.push(b'"');
        }
    }
}

fn put_text(out: &mut Vec<u8>, text: &str) {
    serde_json::to_writer(out, text).expect(MEMORY);
}
