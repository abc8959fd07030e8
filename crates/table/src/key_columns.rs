//! The fingerprint of the names, the order and the quoting of the properties of a JSON key without a schema. They are the columns
//! of the primary key if Debezium has written it; other producers may vary them. Tables store the result.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use twox_hash::XxHash32;

/// The fingerprint of a key that is no JSON object, and was stored without its quoting.
const NO_OBJECT: u32 = 2;
const BARE_VALUE: u32 = 3;
const QUOTED_VALUE: u32 = 4;
/// Each column doubles or triples the fingerprints that a key could have with other nulls.
const COMPARED_COLUMNS_MAX: usize = 6;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quoting {
    Bare = 0,
    Quoted = 1,
    Null = 2,
}

/// Returns the last `known` fingerprint that differs from that of the key at most by nulls, or else its own. The known one learns
/// the quoting of columns that were null so far. `None` for a key without a value, or with a null and too many columns.
pub(crate) fn fingerprint(key: &[u8], known: &mut [u32]) -> Option<u32> {
    let Some(columns) = columns(key) else { return value_fingerprint(key, known) };
    let own = columns.iter().fold(1, |hash, (name, quoting)| quoting.hash(hash, name));
    if known.last() == Some(&own) {
        return Some(own);
    }
    if columns.len() > COMPARED_COLUMNS_MAX {
        return columns.iter().all(|(_, quoting)| *quoting != Quoting::Null).then_some(own);
    }
    let found = known.iter().rev().find_map(|&earlier| Some((earlier, merge(&columns, earlier, 1, 1)?)));
    let Some((earlier, merged)) = found else { return Some(own) };
    Some(refine(known, earlier, merged))
}

/// The same for a key that is a single value.
fn value_fingerprint(key: &[u8], known: &mut [u32]) -> Option<u32> {
    let own = match key {
        b"" | b"null" => return None,
        [b'"', .., b'"'] if serde_json::from_slice::<&RawValue>(key).is_ok() => QUOTED_VALUE,
        // Connect's StringConverter escapes nothing, so only the first name is certain.
        _ if key.starts_with(b"Struct{") => XxHash32::oneshot(1, key.split(|byte| *byte == b'=').next()?),
        _ => BARE_VALUE,
    };
    Some(refine(known, NO_OBJECT, own))
}

/// Gives a `known` fingerprint of single values the form of an earlier key, if it has none.
pub(crate) fn learn_value(earlier: &[u8], known: &mut [u32]) {
    if known.last() == Some(&NO_OBJECT) {
        fingerprint(earlier, known);
    }
}

/// Returns whether both keys are JSON objects, and have other columns.
pub(crate) fn differ(one: &[u8], other: &[u8]) -> bool {
    let Some(first) = columns(one).and(columns(other)).and_then(|_| fingerprint(one, &mut [])) else { return false };
    let mut known = [first];
    fingerprint(other, &mut known).is_some_and(|found| found != known[0])
}

fn refine(known: &mut [u32], earlier: u32, refined: u32) -> u32 {
    known.iter_mut().filter(|other| **other == earlier).for_each(|other| *other = refined);
    refined
}

/// Tries the quotings that agree with `columns` until they give the `earlier` fingerprint, and returns the one that has a null only
/// where both have one. `tried` and `merged` are the hashes of the preceding columns.
fn merge(columns: &[(String, Quoting)], earlier: u32, tried: u32, merged: u32) -> Option<u32> {
    let Some(((name, own), rest)) = columns.split_first() else { return (tried == earlier).then_some(merged) };
    [Quoting::Bare, Quoting::Quoted, Quoting::Null].into_iter().find_map(|other| {
        let common = match (*own, other) {
            (Quoting::Null, typed) | (typed, Quoting::Null) => typed,
            (own, other) => (own == other).then_some(own)?,
        };
        merge(rest, earlier, other.hash(tried, name), common.hash(merged, name))
    })
}

fn columns(key: &[u8]) -> Option<Vec<(String, Quoting)>> {
    let object = Some(key).filter(|key| key.trim_ascii_start().starts_with(b"{"))?;
    let mut columns = Vec::from_iter(serde_json::from_slice::<BTreeMap<String, &RawValue>>(object).ok()?);
    // The values are slices of the key.
    columns.sort_unstable_by_key(|(_, value)| value.get().as_ptr());
    Some(columns.into_iter().map(|(name, value)| (name, Quoting::of(value.get()))).collect())
}

impl Quoting {
    fn of(value: &str) -> Quoting {
        match value {
            "null" => Quoting::Null,
            _ if value.starts_with('"') => Quoting::Quoted,
            _ => Quoting::Bare,
        }
    }

    fn hash(self, earlier: u32, name: &str) -> u32 {
        XxHash32::oneshot(earlier ^ self as u32, name.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_null_hides_the_type_of_a_column_but_not_its_name() {
        for (one, other, is_same) in [
            (r#"{"a":null,"b":1}"#, r#"{"a":"x","b":null}"#, true),
            (r#"{"a":null,"b":1}"#, r#"{"a":null,"b":"1"}"#, false),
            (r#"{"a":null,"b":1}"#, r#"{"c":null,"b":1}"#, false),
            (r#"{"a":1}"#, r#"{"a":1,"b":null}"#, false),
            (r#"{"a":1}"#, "1", false),
            ("{text", "1", true),
            ("Struct{id=1}", "Struct{id=2}", true),
            ("Struct{id=1}", "Struct{no=1}", false),
            (r#""1""#, "1", false),
        ] {
            for (first, next) in [(one, other), (other, one)] {
                let mut known = [fingerprint(first.as_bytes(), &mut []).unwrap()];
                assert_eq!(
                    fingerprint(next.as_bytes(), &mut known).unwrap() == known[0],
                    is_same,
                    "{first}, then {next}"
                );
            }
        }
    }

    #[test]
    fn the_first_value_of_a_column_sets_its_quoting() {
        let mut known = [fingerprint(br#"{"a":null}"#, &mut []).unwrap()];
        let keys = [r#"{"a":1}"#, r#"{"a":null}"#, "null", "", r#"{"a":"1"}"#];
        let are_same = keys.map(|key| fingerprint(key.as_bytes(), &mut known).is_none_or(|found| found == known[0]));
        assert_eq!(are_same, [true, true, true, true, false]);
    }

    #[test]
    fn a_row_shows_the_quoting_that_was_not_stored() {
        let mut known = [NO_OBJECT];
        learn_value(b"1", &mut known);
        assert_ne!(fingerprint(br#""1""#, &mut known), Some(known[0]));
    }

    #[test]
    fn a_key_without_nulls_has_the_stored_format() {
        let stored = XxHash32::oneshot(XxHash32::oneshot(1, b"b") ^ 1, b"a");
        assert_eq!(fingerprint(br#"{"b":1,"a":"x"}"#, &mut []), Some(stored));
    }
}
