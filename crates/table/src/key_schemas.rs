//! Finds the fingerprints of a record's key, by which an upsert table notices that its keys change their bytes.

use chronik_state::table::{Accepted, KeyList, KeySchema, NO_KEY_SCHEMA, Progress, Reading, is_plain_key};
use chronik_table_rows::Record;
use serde::Deserialize;
use serde_json::value::RawValue;
use twox_hash::XxHash32;

use crate::error::Trouble;
use crate::key_columns;
use crate::registry::{CONNECT_JSON, Registry, key_header};

/// Stops the table if the same key would have had other bytes in an earlier record. `kept_sample` is the key of one of its rows.
pub(crate) fn check(
    record: &Record<'_>,
    kept_sample: &mut Option<Vec<u8>>,
    progress: &mut Progress,
    registry: &mut Registry,
    reading: Reading,
) -> Result<(), Trouble> {
    let &Record { partition, offset, timestamp_ms, key: Some(key), .. } = record else { return Ok(()) };
    let schema =
        |fingerprint, list| KeySchema { fingerprint, list, partition: partition as usize, offset, timestamp_ms };
    let sample = kept_sample.as_deref();
    if let Some(sample) = sample.filter(|_| progress.key_schemas.is_empty()) {
        progress.key_schemas.extend(registry.key_schema(sample, &[])?);
    }
    if let Some(fingerprint) = registry.key_schema(key, &progress.key_schemas)? {
        progress.pass_key_schema(schema(fingerprint, KeyList::Schemas), reading)?;
    }
    let mut loose = loose_key_schema(record, registry)?;
    // The check above covers keys with a schema.
    let are_plain = progress.key_schemas.last().copied().is_some_and(is_plain_key) || key.starts_with(b"{");
    let has_columns = progress.has_primary_keys();
    if has_columns
        && are_plain
        && let Some(form) = key_columns::value_form(key)
    {
        if progress.key_values.is_empty() && progress.key_schemas.len() == 1 {
            progress.key_values.extend(sample.and_then(key_columns::value_form));
        }
        progress.pass_key_schema(schema(form, KeyList::Values), reading)?;
    }
    // A table of an earlier version that has accepted several forms would stop for each again.
    let compares_names = progress.key_values.len() <= 1 || !progress.key_names.is_empty();
    if has_columns
        && are_plain
        && compares_names
        && let Some(mut names) = key_columns::inner_columns(key, &mut progress.key_names)
    {
        if progress.key_names.is_empty() {
            progress.key_names.extend(sample.and_then(|sample| key_columns::inner_columns(sample, &mut [])));
            names = key_columns::inner_columns(key, &mut progress.key_names).unwrap_or(names);
        }
        progress.pass_key_schema(schema(names, KeyList::Names), reading)?;
    }
    let is_first = progress.loose_key_schemas.is_empty() && progress.key_schemas.len() == 1;
    if loose.is_none() && has_columns && are_plain && !key.starts_with(CONNECT_JSON) {
        let known = &mut progress.loose_key_schemas;
        // A table of an earlier version has not stored the columns of its keys.
        if let Some(sample) = sample.filter(|_| is_first) {
            known.extend(key_columns::fingerprint(sample, &mut []));
        }
        loose = key_columns::fingerprint(key, known);
    } else if let Some(sample) = sample.filter(|_| is_first && loose.is_some()) {
        // The keys may be gaining this schema. A row does not show whether its key had a header.
        let earlier = loose_key_schema(&Record { key: Some(sample), ..Record::default() }, registry)?;
        progress.loose_key_schemas.push(earlier.unwrap_or(NO_KEY_SCHEMA));
    }
    let Some(loose) = loose.map(|fingerprint| schema(fingerprint, KeyList::Loose)) else { return Ok(()) };
    let has_other_columns = || sample.is_some_and(|sample| key_columns::differ(sample, key, has_columns));
    let is_harmless =
        progress.expects_key_schema(loose) || !(has_other_columns() || registry.changes_key_bytes(record, sample)?);
    let accepted = if is_harmless { Accepted::ALL } else { reading.accepted };
    progress.pass_key_schema(loose, Reading { accepted, ..reading })?;
    // The next schema is compared with a key of this one.
    kept_sample.take_if(|_| !is_harmless);
    Ok(())
}

/// Returns the fingerprint for [`Progress::loose_key_schemas`].
fn loose_key_schema(record: &Record<'_>, registry: &mut Registry) -> Result<Option<u32>, Trouble> {
    let Some(key) = record.key else { return Ok(None) };
    let schema = match key_header(record) {
        None => registry.key_guid(key)?.or_else(|| schema_in_json(key)),
        header => header,
    };
    Ok(schema.map(|bytes| XxHash32::oneshot(0, bytes)))
}

/// Returns the schema of a key that Connect would spell differently.
fn schema_in_json(key: &[u8]) -> Option<&[u8]> {
    #[derive(Deserialize)]
    struct Envelope<'a> {
        #[serde(borrow)]
        schema: &'a RawValue,
        #[serde(rename = "payload")]
        _payload: serde::de::IgnoredAny,
    }

    let is_other_json = key.trim_ascii_start().starts_with(b"{") && !key.starts_with(CONNECT_JSON);
    if !is_other_json || !key.windows(b"payload".len()).any(|part| part == b"payload") {
        return None;
    }
    let schema = serde_json::from_slice::<Envelope<'_>>(key).ok()?.schema.get();
    schema.starts_with('{').then_some(schema.as_bytes())
}
