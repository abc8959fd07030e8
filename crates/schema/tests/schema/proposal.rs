//! Proposed schemas, and the reader of JSON records under them.

use chronik_schema::{Format, Proposal, unscaled};
use serde_json::{Value, json};

use crate::{encode, kinds, parse};

/// Also checks that the schema accepts every sample.
fn propose(samples: &[Value]) -> String {
    let mut proposal = Proposal::default();
    samples.iter().for_each(|sample| proposal.add(sample.to_string().as_bytes()).unwrap());
    let schema = parse(Format::Json, &proposal.text());
    samples.iter().for_each(|sample| drop(encode(&schema, &sample.to_string()).unwrap()));
    proposal.text()
}

fn properties(samples: &[Value]) -> Value {
    serde_json::from_str::<Value>(&propose(samples)).unwrap()["properties"].take()
}

#[test]
fn a_proposal_has_the_narrowest_types_of_all_samples() {
    let found = properties(&[
        json!({"id": 1, "price": 2, "at": "2026-12-20T10:00:00Z", "day": "2026-12-20", "mixed": 1, "tags": [], "a\n\"": null}),
        json!({"id": null, "price": 2.5, "day": "soon", "mixed": "1", "tags": ["1-2-3"], "huge": u64::MAX}),
    ]);
    let expected = json!({
        "id": {"type": ["integer", "null"]}, "price": {"type": "number"}, "at": {"type": "string", "format": "date-time"},
        "day": {"type": "string"}, "mixed": {}, "tags": {"type": "array", "items": {"type": "string"}}, "a\n\"": {}, "huge": {},
    });
    assert_eq!(found, expected);
}

#[test]
fn a_later_proposal_with_more_properties_is_compatible() {
    let [old, new] = [json!({"a": {"b": 1}}), json!({"a": {"b": 1, "c": 2}, "d": 3})]
        .map(|sample| parse(Format::Json, &propose(&[sample])));
    assert_eq!(kinds(&old, &new), "");
}

#[test]
fn keys_that_are_data_do_not_grow_a_proposal() {
    let keyed: Vec<_> = (0..2000).map(|id| json!({ format!("user{id}"): id })).collect();
    assert_eq!(properties(&keyed).as_object().unwrap().len(), 900);
    let nested: Vec<_> = keyed.iter().map(|scores| json!({ "scores": scores })).collect();
    assert_eq!(properties(&nested), json!({"scores": {}}));
}

#[test]
fn damaged_json_is_refused_as_serde_json_refuses_it() {
    let mut random = fastrand::Rng::with_seed(1);
    let whole =
        r#"{"a long key, é": [1, -0.5e+1, true, null, {}], "b": {"c": "x\n\u00e9\ud83d\ude00 and more"}, "d": []}"#;
    for _ in 0..20_000 {
        let mut text = whole.as_bytes().to_vec();
        let at = random.usize(..text.len());
        let inserted = random.choice(*b"{}[]\",:\\ 01.-eu\n\x1f\xff").filter(|_| random.bool());
        text.splice(at..(at + random.usize(..3)).min(text.len()), inserted);
        let is_object = serde_json::from_slice::<Value>(&text).is_ok_and(|value| value.is_object());
        assert_eq!(Proposal::default().add(&text).is_ok(), is_object, "{}", text.escape_ascii());
    }
    assert!(Proposal::default().add(&b"{\"a\":".repeat(100_000)).is_err());
}

#[test]
fn a_number_is_scaled_without_rounding() {
    let scaled =
        ["1", "-0.50", "1e2", "1200e-4", "-0.0", "0.001", "1e99", "1e9999999999"].map(|number| unscaled(number, 2));
    assert_eq!(scaled, [Some(100), Some(-50), Some(10_000), Some(12), Some(0), None, None, None]);
}
