//! Seeded mutations of schemas and records. Nothing may panic, and whatever is accepted must survive a second pass.
//! `TEST_ALL_SEEDS` makes the runs 50 times as long.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chronik_schema::Format::{self, Avro, Json, Protobuf};
use chronik_schema::MessageIndexes::Descriptor;
use chronik_schema::{CompatibilityCheck, Level, Schema};
use fastrand::Rng;

use crate::{decode, encode, kinds, parse, quotes, try_parse};

/// A schema and a record of it. The spaces separate the tokens that mutations move.
const SAMPLES: [(Format, &str, &str); 3] = [
    (
        Avro,
        "{ 'type' : 'record' , 'name' : 'a.R' , 'aliases' : [ 'Q' ] , 'doc' : 'é\\n' , 'fields' : [
           { 'name' : 'next' , 'type' : [ 'null' , 'R' , 'string' ] , 'default' : null } ,
           { 'name' : 'e' , 'type' : { 'type' : 'enum' , 'name' : 'E' , 'namespace' : 'b' , 'symbols' : [ 'A' , 'B' ] } } ,
           { 'name' : 'm' , 'type' : { 'type' : 'map' , 'values' : { 'type' : 'array' , 'items' : 'double' } } } ,
           { 'name' : 'd' , 'type' : { 'type' : 'bytes' , 'logicalType' : 'decimal' , 'precision' : 30 , 'scale' : 2 } } ,
           { 'name' : 't' , 'type' : { 'type' : 'long' , 'logicalType' : 'timestamp-micros' } , 'default' : 0 } ,
           { 'name' : 'f' , 'type' : { 'type' : 'fixed' , 'name' : 'F' , 'size' : 2 } , 'x' : 1.5e300 } ] }",
        "{ 'next' : 'text' , 'e' : 'B' , 'm' : { 'k' : [ 1.5 , 'NaN' ] } , 'd' : -12.5 , 't' : '2026-01-31T10:00:00.5Z' , 'f' : 'ab' }",
    ),
    (
        Protobuf,
        "syntax = 'proto2' ; package a.b ; import 'google/protobuf/struct.proto' ; import 'google/protobuf/duration.proto' ;
         message M { optional M next = 1 ; repeated sint32 list = 2 [ packed = true ] ; map < int32 , E > m = 3 ;
           optional group G = 4 { optional bytes b = 5 [ default = '\\377' ] ; } enum E { A = 0 ; B = -1 ; }
           oneof o { string s = 6 [ json_name = 'x' ] ; float f = 7 [ default = inf ] ; } reserved 20 to 30 ; extensions 100 to max ;
           optional google.protobuf.Value v = 8 ; optional google.protobuf.Duration d = 9 [ deprecated = true , ( x . y ) . z = { a : [ 'b' , - 1.5 ] } ] ; }
         extend M { optional M more = 100 ; } service S { rpc R ( M ) returns ( stream M ) ; }",
        "{ 'next' : { 'f' : 0.5 } , 'list' : [ 1 , -2 ] , 'm' : { '3' : 'B' } , 'g' : { 'b' : 'AP8=' } , 's' : 'text' ,
           'v' : { 'k' : [ null , 1 , true ] } , 'd' : '-1.5s' }",
    ),
    (
        Json,
        "{ '$schema' : 'https://json-schema.org/draft/2020-12/schema' , '$id' : 'urn:a' , 'type' : [ 'object' , 'null' ] ,
           'properties' : { 'next' : { '$ref' : '#' } , 'n' : { '$ref' : '#n' , 'multipleOf' : 0.5 } ,
             'list' : { 'prefixItems' : [ { 'enum' : [ 1 , 'a' ] } ] , 'contains' : true , 'uniqueItems' : true } } ,
           'patternProperties' : { '^x' : { 'oneOf' : [ { 'pattern' : 'a+' , 'type' : 'string' } , { 'not' : { } } ] } } ,
           'required' : [ 'n' ] , 'additionalProperties' : false , 'dependencies' : { 'n' : [ 'n' ] } ,
           '$defs' : { 'n' : { '$anchor' : 'n' , 'if' : { 'minimum' : 1 } , 'then' : { 'maximum' : 9 } } } }",
        "{ 'next' : { 'n' : 1.5 } , 'n' : 2 , 'list' : [ 'a' , { } ] , 'xy' : 'aa' }",
    ),
];

fn rounds(in_gate: usize) -> usize {
    if std::env::var_os("TEST_ALL_SEEDS").is_some() { in_gate * 50 } else { in_gate }
}

#[test]
fn mutated_schemas_are_refused_or_print_to_a_fixed_point() {
    for (format, text, json) in SAMPLES {
        let (mut random, original, mut accepted) = (Rng::with_seed(1), parse(format, &quotes(text)), 0);
        for _ in 0..rounds(1000) {
            if let Ok(schema) = try_parse(format, &mutate_text(&mut random, &quotes(text)), &[]) {
                check_schema(&schema, &original, &quotes(json));
                accepted += 1;
            }
        }
        assert!(accepted > 40, "{format}: {accepted}");
    }
}

#[test]
fn mutated_descriptors_are_refused_or_print_to_a_fixed_point() {
    let (_, text, json) = SAMPLES[1];
    let (mut random, original, mut accepted) = (Rng::with_seed(2), parse(Protobuf, &quotes(text)), 0);
    let descriptor = BASE64_STANDARD.decode(original.serialized().unwrap()).unwrap();
    for _ in 0..rounds(1000) {
        if let Ok(schema) = try_parse(Protobuf, &BASE64_STANDARD.encode(mutate_bytes(&mut random, &descriptor)), &[]) {
            check_schema(&schema, &original, &quotes(json));
            accepted += 1;
        }
    }
    assert!(accepted > 20, "{accepted}");
}

#[test]
fn mutated_records_are_refused_or_become_json() {
    for (format, text, json) in SAMPLES {
        let (mut random, schema, mut accepted) = (Rng::with_seed(3), parse(format, &quotes(text)), [0, 0]);
        let payload = encode(&schema, &quotes(json)).unwrap();
        for _ in 0..rounds(3000) {
            if let Ok(json) = decode(&schema, &mutate_bytes(&mut random, &payload)) {
                serde_json::from_str::<serde::de::IgnoredAny>(&json).expect(&json);
                accepted[0] += 1;
            }
            accepted[1] += usize::from(check_record(&schema, &mutate_text(&mut random, &quotes(json))));
        }
        assert!(accepted.iter().all(|&count| count > 100), "{format}: {accepted:?}");
    }
}

fn check_schema(schema: &Schema, original: &Schema, json: &str) {
    let (format, text) = (schema.format(), schema.text());
    assert_eq!(parse(format, text).text(), text);
    let normalized = parse(format, &schema.normalized().unwrap());
    let normalized = if schema.is_descriptor() { normalized.with_message_indexes(Descriptor) } else { normalized };
    assert_eq!(normalized.normalized(), schema.normalized());
    assert_eq!(kinds(schema, &normalized) + &kinds(&normalized, schema), "", "{text}");
    CompatibilityCheck::new(schema, Level::Full, false).against(original).unwrap();
    check_record(schema, json);
}

/// Returns whether the JSON fits. If so, its record decodes to JSON that gives the same JSON again.
fn check_record(schema: &Schema, json: &str) -> bool {
    let Ok(payload) = encode(schema, json) else { return false };
    let decoded = decode(schema, &payload).expect(json);
    assert_eq!(encode(schema, &decoded).and_then(|payload| decode(schema, &payload)).as_ref(), Ok(&decoded), "{json}");
    true
}

fn mutate_text(random: &mut Rng, text: &str) -> String {
    const ODD: [&str; 10] = ["0", "-1", "4294967296", "1e999", "null", "{}", "[]", "\"\"", "\"\\ud800\"", "\"#/a~\""];
    if random.u8(..8) == 0 {
        return String::from_utf8_lossy(&mutate_bytes(random, text.as_bytes())).into_owned();
    }
    let mut tokens: Vec<&str> = text.split_whitespace().collect();
    let words: Vec<usize> = (0..tokens.len()).filter(|&index| tokens[index].contains(char::is_alphanumeric)).collect();
    let (word, other) = (words[random.usize(..words.len())], words[random.usize(..words.len())]);
    let run = word..tokens.len().min(word + random.usize(..9));
    match random.u8(..6) {
        0 => tokens[word] = ODD[random.usize(..ODD.len())],
        1 => drop(tokens.drain(run)),
        2 => drop(tokens.splice(other..other, tokens[run].to_vec())),
        3 => tokens.swap(word, other),
        _ => tokens[word] = tokens[other],
    }
    tokens.join(" ")
}

fn mutate_bytes(random: &mut Rng, original: &[u8]) -> Vec<u8> {
    let mut bytes = original.to_vec();
    for _ in 0..random.usize(1..3) {
        let index = random.usize(..bytes.len());
        match random.u8(..6) {
            0 => drop(bytes.remove(index)),
            1 => drop(bytes.splice(index..index, vec![0xff; random.usize(1..11)])),
            2 => bytes[index] = random.u8(..),
            _ => bytes[index] ^= 1 << random.u8(..4),
        }
    }
    bytes
}
