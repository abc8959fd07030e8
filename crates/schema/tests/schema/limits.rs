//! Each test ends in an error where unlimited work would overflow the stack, or take hours or gigabytes.

use chronik_schema::Format::{Avro, Json, Protobuf};
use chronik_schema::limits::{DEPTH_MAX, SCHEMA_BYTES_MAX};
use chronik_schema::{CompatibilityCheck, Format, Level, SchemaError, TooComplex};

use crate::{decode, encode, kinds, parse, quotes, refusal, try_parse};

fn nested(open: &str, inner: &str, close: &str, depth: usize) -> String {
    quotes(&[&open.repeat(depth), inner, &close.repeat(depth)].concat())
}

fn list(count: usize, item: impl Fn(usize) -> String) -> String {
    quotes(&(0..count).map(item).collect::<Vec<_>>().join(","))
}

#[test]
fn a_long_schema_is_refused_before_it_is_parsed() {
    for format in Format::ALL {
        let error = try_parse(format, &"?".repeat(SCHEMA_BYTES_MAX + 1), &[]).unwrap_err();
        assert_eq!(error, SchemaError::TooLarge { bytes: SCHEMA_BYTES_MAX + 1 });
    }
    let filler = "?".repeat(SCHEMA_BYTES_MAX);
    assert!(
        try_parse(Json, "{}", &[("a", &*filler); 8]).unwrap_err().to_string().contains("and its references have more")
    );
}

#[test]
fn nesting_is_accepted_up_to_its_limit() {
    for (format, open, inner) in [(Avro, "{'type':'array','items':", "'int'"), (Json, "{'items':", "{}")] {
        let deepest = parse(format, &nested(open, inner, "}", DEPTH_MAX - 1));
        assert_eq!(kinds(&deepest, &deepest), "");
        assert!(refusal(format, &nested(open, inner, "}", DEPTH_MAX)).contains("nested deeper than 64 levels"));
        assert!(refusal(format, &"[".repeat(100_000)).contains("nested deeper than 256 levels"));
    }
    assert!(refusal(Protobuf, &nested("message M {", "", "}", 10_000)).contains("nest"));
}

#[test]
fn deep_options_long_names_and_long_lists_are_refused() {
    let header = "import 'google/protobuf/descriptor.proto'; message M { optional M m = 1; optional string s = 2; }
                  extend google.protobuf.FileOptions { optional M o = 5000; }";
    for option in [nested("{ s: '}' m ", "{}", "}", 20_000), format!("{{ {} }}", nested("m <", "", ">", 20_000))] {
        assert!(refusal(Protobuf, &format!("{header} option (o) = {option};")).contains("an option is nested deeper"));
    }
    assert!(
        refusal(Protobuf, &format!("{header} option (o){}.s = '';", ".m".repeat(20_000)))
            .contains("an option is nested deeper")
    );
    let ranges = list(1001, |index| (2 * index + 1).to_string());
    assert!(refusal(Protobuf, &format!("message M {{ reserved {ranges}; }}")).contains("more than 1000 ranges"));
    assert!(refusal(Protobuf, &format!("package a{};", ".a".repeat(32))).contains("more than 32 parts"));
    let fields: String = (1..=1001).map(|number| format!("optional E f{number} = {number} [default = A];")).collect();
    assert!(
        refusal(Protobuf, &format!("enum E {{ A = 0; }} message M {{ {fields} }}"))
            .contains("more than 1000 enum fields")
    );
    let long = "n".repeat(2000);
    assert!(refusal(Json, &quotes(&format!("{{'required':['{long}']}}"))).contains("more than 1024 bytes"));
    assert!(refusal(Protobuf, &format!("package {long};")).contains("more than 1024 bytes"));
    assert!(
        refusal(Avro, &quotes(&format!("{{'type':'fixed','size':1,'name':'{long}'}}")))
            .contains("more than 1024 bytes")
    );
    assert!(refusal(Json, &quotes(&format!("{{'$id':'{long}'}}"))).contains("more than 1024 bytes"));
}

#[test]
fn a_chain_of_named_types_does_not_deepen_the_stack() {
    let link =
        |index: usize| format!("'d{index}':{{'properties':{{'a':{{'$ref':'#/$defs/d{}'}}}}}}", (index + 1) % 2000);
    let chain = parse(Json, &quotes(&format!("{{'$ref':'#/$defs/d0','$defs':{{{}}}}}", list(2000, link))));
    assert_eq!(CompatibilityCheck::new(&chain, Level::Backward, false).against(&chain), Err(TooComplex));
    let link = |index: usize| {
        format!("{{'type':'record','name':'R{index}','fields':[{{'name':'a','type':'R{}'}}]}}", (index + 1) % 2000)
    };
    assert!(refusal(Avro, &format!("[{}]", list(2000, link))).contains("nested deeper than 64 levels"));
    let backwards = |index: usize| link(1999 - index).replace("'R0'}", "'int'}");
    let (chain, start) = (format!("[{}]", list(2000, backwards)), "\"R0\"");
    assert!(try_parse(Avro, start, &[("chain", &chain)]).is_err());
}

#[test]
fn a_comparison_of_too_many_pairs_is_given_up() {
    let choice = |offset: usize| {
        parse(Json, &format!("{{\"oneOf\":[{}]}}", list(1500, |index| format!("{{'const':{}}}", index + offset))))
    };
    let (old, new) = (choice(0), choice(5000));
    assert_eq!(kinds(&old, &old), "");
    assert_eq!(CompatibilityCheck::new(&new, Level::Backward, false).against(&old), Err(TooComplex));
}

#[test]
fn values_that_define_themselves_end() {
    let endless = quotes("{'type':'record','name':'R','fields':[{'name':'r','type':'R','default':{}}]}");
    assert!(refusal(Avro, &endless).contains("the default of the field r"));
    let endless = parse(Avro, &endless.replace(",\"default\":{}", ""));
    assert!(decode(&endless, &[]).unwrap_err().ends_with("the record is nested too deeply"));
    let endless = parse(Json, &quotes("{'not':{'$ref':'#'}}"));
    assert!(encode(&endless, "1").unwrap_err().contains("too many steps or levels"));
}

#[test]
fn a_short_record_cannot_become_huge_or_deep() {
    let nulls = parse(Avro, &quotes("{'type':'array','items':'null'}"));
    assert!(decode(&nulls, &[0xfe, 0xff, 0xff, 0xff, 0xff, 0x0f, 0]).unwrap_err().contains("bytes as JSON"));
    let groups = parse(Protobuf, "message M { optional group G = 1 { optional M m = 2; } optional M m = 2; }");
    assert!(decode(&groups, &[&[0][..], &[11; 100_000]].concat()).is_err());
    let deep = (0..1000).fold(Vec::new(), |inner: Vec<u8>, _| {
        [&[18, inner.len() as u8 | 0x80, (inner.len() >> 7) as u8], &inner[..]].concat()
    });
    assert!(decode(&groups, &[&[0], &deep[..]].concat()).unwrap_err().ends_with("the record is nested too deeply"));
}

#[test]
fn the_json_of_a_record_is_limited_by_its_payload() {
    let nulls = parse(Avro, &quotes("{'type':'array','items':'null'}"));
    // One block of 2^17 items, and one of 2^19.
    assert_eq!(decode(&nulls, &[0x80, 0x80, 0x10, 0]).unwrap().len(), (5 << 17) + 1);
    assert!(decode(&nulls, &[0x80, 0x80, 0x40, 0]).unwrap_err().contains("more than 1049600 bytes"));
    let name = "n".repeat(1000);
    let text = format!("syntax = 'proto3'; message M {{ repeated E e = 1; }} message E {{ int32 {name} = 1; }}");
    let messages = |count| decode(&parse(Protobuf, &text), &[&[0], [10, 0].repeat(count).as_slice()].concat());
    assert!(messages(2000).unwrap().len() > 2_000_000);
    assert!(messages(3000).unwrap_err().contains("bytes as JSON"));
}
