//! The fingerprint of the names, the order and the quoting of the properties of a JSON key without a schema. They are the columns
//! of the primary key if Debezium has written it; other producers may vary them. Tables store the result.

use std::collections::BTreeMap;

use chronik_schema::ConnectSchema;
use serde_json::value::RawValue;
use twox_hash::XxHash32;

/// The fingerprint of any key that is no JSON object.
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
    let Some(columns) = columns(key) else { return (!matches!(key, b"" | b"null")).then_some(NO_OBJECT) };
    let own = columns.iter().fold(1, |hash, (name, quoting)| quoting.hash(hash, name));
    if known.last() == Some(&own) {
        return Some(own);
    }
    if columns.len() > COMPARED_COLUMNS_MAX {
        return columns.iter().all(|(_, quoting)| *quoting != Quoting::Null).then_some(own);
    }
    let found = known.iter().rev().find_map(|&earlier| Some((earlier, merge(&columns, earlier, 1, 1)?)));
    let Some((earlier, merged)) = found else { return Some(own) };
    known.iter_mut().filter(|other| **other == earlier).for_each(|other| *other = merged);
    Some(merged)
}

/// Returns the form of a key that is a single value.
pub(crate) fn value_form(key: &[u8]) -> Option<u32> {
    match key.trim_ascii_start() {
        b"" | b"null" | [b'{', ..] => None,
        [b'"', .., b'"'] if serde_json::from_slice::<&RawValue>(key).is_ok() => Some(QUOTED_VALUE),
        // Connect's StringConverter escapes nothing, so only the first name is certain.
        _ if key.starts_with(b"Struct{") => Some(XxHash32::oneshot(1, key.split(|byte| *byte == b'=').next()?)),
        _ => Some(BARE_VALUE),
    }
}

/// Returns the [`fingerprint`] of the payload in a key with `"schema":null`, or else the [`further_names`] of the key.
pub(crate) fn inner_columns(key: &[u8], known: &mut [u32]) -> Option<u32> {
    match ConnectSchema::schemaless_payload(key) {
        Some(payload) => fingerprint(payload, known),
        None => further_names(key),
    }
}

/// Returns the fingerprint of the names after the first in a key that reads `Struct{a=1,b=2}`. `None` for other keys, and if
/// a value evidently has `=`, as in `Struct{dn=cn=a,ou=b}`.
fn further_names(key: &[u8]) -> Option<u32> {
    let is_name = |text: &&[u8]| text.first().is_some_and(|first| *first != b' ');
    let mut hash = 1;
    for (index, part) in key.strip_prefix(b"Struct{")?.split(|byte| *byte == b',').enumerate() {
        let mut pieces = part.split(|byte| *byte == b'=');
        match (pieces.next().filter(is_name), pieces.count()) {
            (_, 2..) => return None,
            (Some(name), 1) if index > 0 => hash = XxHash32::oneshot(hash, name),
            _ => {}
        }
    }
    Some(hash)
}

/// Returns whether only one of two keys is a JSON object, or with `are_columns` whether their properties differ.
pub(crate) fn differ(one: &[u8], other: &[u8], are_columns: bool) -> bool {
    let Some(mut known) = fingerprint(one, &mut []).map(|first| [first]) else { return false };
    fingerprint(other, &mut known)
        .is_some_and(|found| found != known[0] && (are_columns || [found, known[0]].contains(&NO_OBJECT)))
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
    fn quotes_and_the_first_name_of_a_struct_make_the_form_of_a_value() {
        let [number, text, quoted, first, second, renamed] =
            ["1", "a", r#""1""#, "Struct{id=1}", "Struct{id=2}", "Struct{no=1}"]
                .map(|key| value_form(key.as_bytes()).unwrap());
        assert!(number == text && number != quoted && first == second && first != renamed);
        assert!(differ(b"1", br#"{"a":1}"#, false) && !differ(br#"{"b":1}"#, br#"{"a":1}"#, false));
    }

    #[test]
    fn only_the_columns_of_a_struct_change_its_further_names() {
        let names = |key: &str| further_names(key.as_bytes());
        let (single, double) = (names("Struct{id=1}"), names("Struct{id=1,shop=7}"));
        assert!(single.is_some() && single != double && double != names("Struct{id=1,store=7}"));
        assert_eq!([names("Struct{id=a,b}"), names("Struct{id=a, b=c}"), names("Struct{id=}")], [single; 3]);
        assert_eq!(names("Struct{id=Smith, J.,shop=8}"), double);
        assert_eq!([names("Struct{dn=cn=a,ou=b}"), names("id=1,shop=7")], [None; 2]);
    }

    #[test]
    fn a_key_without_nulls_has_the_stored_format() {
        let stored = XxHash32::oneshot(XxHash32::oneshot(1, b"b") ^ 1, b"a");
        assert_eq!(fingerprint(br#"{"b":1,"a":"x"}"#, &mut []), Some(stored));
    }
}
