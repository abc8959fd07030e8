use chronik_schema::Format::Json;
use chronik_schema::{CompatibilityCheck, Level, Schema, Validation};
use fastrand::Rng;
use serde_json::{Value, json};

use crate::{check_changes, encode, kinds, parse, quotes, refusal, try_parse};

#[test]
fn the_text_keeps_its_order_and_digits_until_it_is_normalized() {
    let schema = parse(Json, &quotes("{ 'type': 'number', 'maximum': 1.50,\n 'x': {'b': 1, 'a': 2} }"));
    assert_eq!(schema.text(), quotes("{'type':'number','maximum':1.50,'x':{'b':1,'a':2}}"));
    assert_eq!(schema.normalized().unwrap(), quotes("{'maximum':1.50,'type':'number','x':{'a':2,'b':1}}"));
}

#[test]
fn an_error_names_its_line_and_cause() {
    for (text, expected) in [
        (
            "{\n'type':'text'}",
            "line 2, column 8: \"text\" is not a type; the types are null, boolean, integer, number, string, array, object",
        ),
        ("{'properties':{\n'a':3}}", "line 2, column 5: a schema is an object, true or false, not 3"),
        ("{'minLength':-1}", "line 1, column 14: \"minLength\" must be a count, and is -1"),
        (
            "{'$ref':'#/definitions/a'}",
            "line 1, column 9: the $ref \"#/definitions/a\" points to a place that does not exist",
        ),
        ("{'$ref':'#'}", "line 1, column 1: the $ref leads in a circle, or through more than 64 others"),
    ] {
        assert_eq!(refusal(Json, &quotes(text)), expected);
    }
    parse(Json, &quotes("{'pattern':'^(?=a)','properties':{'$ref':{'enum':[{'$ref':'data'}]}}}"));
}

#[test]
fn a_ref_is_never_fetched_or_read_from_a_file() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let path = format!("{}/referable.json", env!("CARGO_TARGET_TMPDIR"));
    std::fs::write(&path, "{}").unwrap();
    for uri in [format!("http://{}/a.json", listener.local_addr().unwrap()), format!("file://{path}"), path] {
        let text = json!({ "$ref": uri }).to_string();
        assert!(refusal(Json, &text).contains("is not among the references, and is never fetched"));
        let imported = Schema::parse(Json, &text, &[], Validation::Lenient).unwrap();
        assert_eq!(kinds(&imported, &imported), "");
        assert_eq!(kinds(&parse(Json, "{}"), &imported), "TYPE_CHANGED");
    }
    assert_eq!(listener.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
}

#[test]
fn a_ref_finds_names_ids_pointers_and_anchors() {
    let other = quotes(
        "{'$id':'https://shop.example/s/other.json','type':'integer','$defs':{'a/b':{'$anchor':'here','type':'integer'}}}",
    );
    for reference in [
        "named",
        "./named#",
        "other.json",
        "https://shop.example/s/other.json#/$defs/a~1b",
        "named#here",
        "named#/%24defs/a~1b",
    ] {
        let text = json!({ "$id": "https://shop.example/s/main.json", "items": { "$ref": reference } }).to_string();
        let schema = try_parse(Json, &text, &[("named", &other)]).expect(reference);
        assert_eq!(encode(&schema, "[1, true]").unwrap_err(), "/1: expected integer, found true");
    }
}

#[test]
fn normalization_keeps_the_target_of_a_repeated_anchor() {
    let text =
        "{'items':{'$ref':'#n'},'$defs':{'b':{'$anchor':'n','type':'null'},'a':{'$anchor':'n','type':'string'}}}";
    let schema = parse(Json, &quotes(text));
    assert_eq!(kinds(&schema, &parse(Json, &schema.normalized().unwrap())), "");
}

#[test]
fn scalars_may_only_be_widened() {
    check_changes(
        Json,
        quotes,
        "{'type':'integer'} => {'type':'number','title':'t'} =>
         {'type':'number'} => {'type':'integer'} => TYPE_NARROWED
         {'type':'string'} => {'type':'number'} => TYPE_CHANGED
         {'type':'string'} => {} =>
         true => {'type':'string'} => TYPE_CHANGED
         false => {'type':'string'} =>
         {'type':'string','maxLength':3,'minLength':2,'pattern':'a'} => {'type':'string','maxLength':4} =>
         {'type':'string','maxLength':3} => {'type':'string','maxLength':2,'minLength':1} => MAX_LENGTH_DECREASED MIN_LENGTH_ADDED
         {'type':'string','pattern':'a'} => {'type':'string','pattern':'b'} => PATTERN_CHANGED
         {'type':'number','minimum':1} => {'type':'number','minimum':2} => MINIMUM_INCREASED
         {'type':'number','maximum':1} => {'type':'number','maximum':1,'exclusiveMaximum':true} => EXCLUSIVE_MAXIMUM_ADDED
         {'type':'number','multipleOf':0.3} => {'type':'number','multipleOf':0.1} =>
         {'type':'number','multipleOf':2} => {'type':'number','multipleOf':4} => MULTIPLE_OF_EXPANDED
         {'enum':[1,{'a':1,'b':2}]} => {'enum':[{'b':2,'a':1},1.0,3]} =>
         {'enum':[1,2]} => {'const':1} => ENUM_ARRAY_NARROWED
         {'type':'string','enum':['a']} => {'type':'string'} =>
         {'type':'string','enum':['a']} => {'type':'string','enum':['a','b']} =>",
    );
}

#[test]
fn properties_follow_the_content_model() {
    check_changes(
        Json,
        |keywords| quotes(&format!("{{'type':'object'{}{keywords}}}", if keywords.is_empty() { "" } else { "," })),
        "=> 'properties':{'a':{'type':'string'}} => OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL
         => 'properties':{'a':{}} =>
         => 'properties':{'a':{}},'required':['a'] => REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL
         'properties':{'a':{'type':'string'}} => =>
         'additionalProperties':false => 'additionalProperties':false,'properties':{'a':{'type':'string'}} =>
         'additionalProperties':false => 'properties':{'a':{}},'required':['a'] => REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL
         'additionalProperties':false => 'properties':{'a':{'default':1}},'required':['a'] =>
         'additionalProperties':false,'properties':{'a':{}} => 'additionalProperties':false => PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL
         => 'additionalProperties':false => ADDITIONAL_PROPERTIES_REMOVED
         => 'unevaluatedProperties':{'type':'string'} => UNEVALUATED_PROPERTIES_NARROWED
         'additionalProperties':{'type':'integer'} => 'properties':{'a':{'type':'number'}} =>
         'patternProperties':{'^a':{'type':'number'}} => 'properties':{'ab':{'type':'integer'}} => PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
         'properties':{'a':{}} => 'properties':{'a':{}},'required':['a'] => REQUIRED_ATTRIBUTE_ADDED
         'dependencies':{'a':['b']} => 'dependentRequired':{'a':['b','c']} => DEPENDENCY_ARRAY_EXTENDED
         => 'dependencies':{'a':{'required':['b']}} => DEPENDENCY_SCHEMA_ADDED
         'properties':{'next':{'$ref':'#'},'a':{'type':'integer'}} => 'properties':{'next':{'$ref':'#'},'a':{'type':'number'}} =>",
    );
}

#[test]
fn arrays_and_combinations_are_compared_member_by_member() {
    check_changes(
        Json,
        quotes,
        "{'items':{'type':'number'}} => {'items':{'type':'integer'},'uniqueItems':true} => TYPE_NARROWED UNIQUE_ITEMS_ADDED
         {'items':[{}]} => {'items':[{},{'type':'string'}]} => ITEM_ADDED_TO_OPEN_CONTENT_MODEL
         {'items':[{}],'additionalItems':false} => {'prefixItems':[{},{'type':'string'}],'items':false} =>
         {'items':{'type':'integer'}} => {'items':[{'type':'integer'}]} => ITEM_ADDED_TO_OPEN_CONTENT_MODEL
         {'prefixItems':[{},{}],'items':false} => {'prefixItems':[{}],'items':false} => ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL
         {'type':'string'} => {'type':['null','string']} =>
         {'type':['null','string']} => {'type':'string'} => TYPE_CHANGED
         {'oneOf':[{'type':'string'},{'type':'null'}]} => {'anyOf':[{'type':'null'},{'type':'number'},{'type':'string'}]} =>
         {'type':['null','string','number']} => {'type':['null','string']} => SUM_TYPE_NARROWED
         {'anyOf':[{'type':'null'},{'type':'string'}]} => {'oneOf':[{'type':'null'},{'type':'string'}]} => COMBINED_TYPE_CHANGED
         {'type':['null','number']} => {'type':['null','integer']} => COMBINED_TYPE_SUBSCHEMAS_CHANGED TYPE_NARROWED
         {'allOf':[{'minimum':1}]} => {'allOf':[{'minimum':1},{'maximum':2}]} => PRODUCT_TYPE_EXTENDED
         {'allOf':[{'minimum':1}]} => {'allOf':[{'minimum':1},{'minimum':1.0}]} =>
         {'additionalItems':true} => {'additionalItems':false} => ADDITIONAL_ITEMS_REMOVED
         {'not':{'type':'number'}} => {'not':{'type':'integer'}} =>
         {'not':{'type':'integer'}} => {'not':{'type':'number'}} => NOT_TYPE_EXTENDED",
    );
}

#[test]
fn a_change_that_is_not_known_to_be_safe_is_named() {
    check_changes(
        Json,
        quotes,
        "{'type':'object'} => {'type':'object','patternProperties':{'a':{'type':'null'}}} => PATTERN_PROPERTY_ADDED
         {'patternProperties':{'a':{}},'additionalProperties':false} => {'additionalProperties':false} => PATTERN_PROPERTY_REMOVED
         {'type':'object'} => {'type':'object','required':['unlisted']} => REQUIRED_ATTRIBUTE_ADDED
         {'type':'object'} => {'type':'object','propertyNames':{'maxLength':1}} => TYPE_CHANGED
         {'type':'array'} => {'type':'array','contains':{}} => MIN_CONTAINS_ADDED CONTAINS_ADDED
         {'if':{'minimum':1},'then':false} => {'if':{'minimum':0},'then':false} => CONDITION_CHANGED
         {'if':{'minimum':1},'then':false} => {'if':{'minimum':1},'then':{'maximum':3}} =>",
    );
}

#[test]
fn the_lenient_policy_allows_optional_properties() {
    let old = parse(Json, &quotes("{'properties':{'a':{'type':'string'}}}"));
    let reasons =
        |new: &str| CompatibilityCheck::new(&parse(Json, &quotes(new)), Level::Full, true).against(&old).unwrap();
    assert_eq!(reasons("{'properties':{'b':{'type':'string'}},'additionalProperties':false}"), []);
    assert_eq!(reasons("{'properties':{'a':{'type':'null'}}}")[0].path, "#/properties/a");
}

/// `a` fails because of `v`, after `b` was found compatible on the assumption that `a` is.
#[test]
fn a_result_that_rests_on_a_refuted_assumption_is_forgotten() {
    let schema = |kind: &str, first: Value| {
        let a = json!({ "properties": { "b": { "$ref": "#/$defs/b" }, "v": { "type": kind } } });
        let b = json!({ "properties": { "a": { "$ref": "#/$defs/a" } } });
        parse(Json, &json!({ "$defs": { "a": a, "b": b }, "items": [first, { "$ref": "#/$defs/b" }] }).to_string())
    };
    let old = schema("number", json!({ "$ref": "#/$defs/a" }));
    assert_eq!(kinds(&old, &schema("integer", json!({ "anyOf": [{ "$ref": "#/$defs/a" }, true] }))), "TYPE_NARROWED");
}

/// Leaves out the changes that Confluent's registry accepts although they can refuse a value: a default for a required
/// property, a `type` added to its keywords, and `oneOf`.
#[test]
fn a_compatible_reader_accepts_every_value_of_the_writer() {
    let mut random = Rng::with_seed(1);
    let schemas: Vec<Schema> = (0..250).map(|_| parse(Json, &random_schema(&mut random, 2).to_string())).collect();
    let values: Vec<String> = (0..80).map(|_| random_value(&mut random, 2).to_string()).collect();
    let accepted: Vec<Vec<bool>> =
        schemas.iter().map(|schema| values.iter().map(|value| encode(schema, value).is_ok()).collect()).collect();
    let mut witnessed = 0;
    for (old, by_old) in schemas.iter().zip(&accepted) {
        for (new, by_new) in schemas.iter().zip(&accepted).filter(|(new, _)| kinds(old, new).is_empty()) {
            let refused = (0..values.len()).find(|&index| by_old[index] && !by_new[index]).map(|index| &values[index]);
            assert_eq!(refused, None, "{} => {}", old.text(), new.text());
            witnessed += usize::from(by_old != by_new && by_old.contains(&true));
        }
    }
    assert!(witnessed > 1000, "{witnessed}");
}

fn random_schema(random: &mut Rng, depth: usize) -> Value {
    let choice = random.usize(..if depth == 0 { 5 } else { 14 });
    let number = random.u8(..3);
    let mut inner = || random_schema(random, depth.saturating_sub(1));
    let mut schema = match choice {
        0 => return json!(number > 0),
        1 => json!({ "type": "integer", "minimum": number, "multipleOf": 2 }),
        2 => json!({ "type": "number", "exclusiveMaximum": number }),
        3 => json!({ "type": "string", "maxLength": number, "pattern": "^a" }),
        4 => return json!({ "enum": [number, "a"] }),
        5 => return json!({ "anyOf": [inner(), inner()] }),
        6 => return json!({ "allOf": [inner(), inner()] }),
        7 => return json!({ "not": inner() }),
        8 => return json!({ "if": inner(), "then": inner() }),
        9 | 10 => {
            json!({ "type": "array", "prefixItems": [inner()], "items": inner(), "contains": inner(), "maxContains": 1 })
        }
        _ => json!({
            "type": "object", "properties": { ["a", "b", "ab"][usize::from(number)]: inner() }, "required": ["a"],
            "additionalProperties": inner(), "patternProperties": { ["^a", "b$", "^a"][usize::from(number)]: inner() },
        }),
    };
    schema.as_object_mut().unwrap().retain(|key, _| key == "type" || random.bool());
    schema
}

fn random_value(random: &mut Rng, depth: usize) -> Value {
    match random.usize(..if depth == 0 { 2 } else { 6 }) {
        0 => json!(f64::from(random.i8(-1..6)) / 2.0),
        1 => json!(["", "a", "ab", "b"][random.usize(..4)]),
        2 | 3 => (0..random.usize(..3)).map(|_| random_value(random, depth - 1)).collect(),
        _ => (0..random.usize(..3))
            .map(|_| (["a", "b", "ab", "c"][random.usize(..4)], random_value(random, depth - 1)))
            .collect(),
    }
}

#[test]
fn the_lenient_policy_refuses_a_property_against_a_declared_type() {
    let passes = |old: &Value, new: &Value| {
        let [old, new] = [old, new].map(|schema| parse(Json, &schema.to_string()));
        CompatibilityCheck::new(&new, Level::Backward, true).against(&old).unwrap().is_empty()
    };
    let text = json!({ "type": "string" });
    for without in [
        json!({ "additionalProperties": text }),
        json!({ "unevaluatedProperties": text }),
        json!({ "patternProperties": { "^n": text } }),
    ] {
        for (kind, expected) in [("string", true), ("number", false)] {
            let mut with = without.clone();
            with["properties"] = json!({ "note": { "type": kind } });
            assert_eq!([passes(&without, &with), passes(&with, &without)], [expected; 2], "{with}");
        }
    }
    let patterns = json!({ "^x": text });
    assert!(passes(
        &json!({ "patternProperties": patterns }),
        &json!({ "patternProperties": patterns, "properties": { "a": text } })
    ));
}

#[test]
fn the_work_for_event_types_grows_with_their_number_in_any_order() {
    let events = |numbers: Vec<usize>, fields: usize, has_constant: bool| {
        let event = |number: &usize| {
            let mut properties: Value =
                (0..fields).map(|field| (format!("f{number}_{field}"), json!({ "type": "string" }))).collect();
            properties["kind"] = if has_constant { json!({ "type": "integer", "enum": [number] }) } else { json!({}) };
            json!({ "type": "object", "additionalProperties": false, "properties": properties })
        };
        parse(Json, &json!({ "oneOf": numbers.iter().map(event).collect::<Vec<_>>() }).to_string())
    };
    for has_constant in [true, false] {
        let old = events((1..300).collect(), 8, has_constant);
        assert_eq!(kinds(&old, &events((0..300).collect(), 9, has_constant)), "");
        assert_eq!(kinds(&old, &events((0..300).rev().collect(), 8 + usize::from(has_constant), has_constant)), "");
    }
}
