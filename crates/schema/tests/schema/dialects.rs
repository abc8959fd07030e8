//! Protobuf that `protoc` or Confluent's registry accepts, and the libraries alone do not.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chronik_schema::Format::Protobuf;
use chronik_schema::Schema;

use crate::{decode, encode, kinds, parse, quotes, refusal, try_parse};

fn proto3(declarations: &str) -> String {
    format!("syntax = 'proto3'; {declarations}")
}

#[track_caller]
fn stable(text: &str) -> Schema {
    let schema = parse(Protobuf, text);
    assert_eq!(parse(Protobuf, schema.text()).text(), schema.text());
    assert_eq!(kinds(&schema, &parse(Protobuf, &schema.normalized().unwrap())), "");
    schema.tags().unwrap();
    schema
}

#[track_caller]
fn converts(schema: &Schema, json: &str, payload: &[u8]) {
    assert_eq!(decode(schema, payload), Ok(quotes(json)), "{}", schema.text());
    assert_eq!(encode(schema, &quotes(json)).unwrap(), payload);
}

#[test]
fn conflicting_names_and_numbers_keep_their_meaning() {
    for (declarations, json) in [
        ("message M { int32 op = 1; int32 __op = 2; }", "{'op':1,'__op':2}"),
        ("message M { int32 zip_4 = 1; int32 zip4 = 2; }", "{'zip_4':1,'zip4':2}"),
        ("message M { optional int32 a = 1; optional int32 _a = 2; }", "{'a':1,'_a':2}"),
        ("message M { int32 a = 1; oneof b { int32 b = 2; } oneof none {} reserved 1; }", "{'a':1,'b':2}"),
        (
            "message M { E e = 1; F f = 2; } enum E { NO = 0; ON = 1; } enum F { NO = 0; ON = 2; }",
            "{'e':'ON','f':'ON'}",
        ),
        (
            "message M { E e = 1; F f = 2; F g = 3; } enum E { L = -1; Z = 0; Y = 0; M = 1; } enum F { B = 2; }",
            "{'e':'M','f':'B','g':0}",
        ),
    ] {
        let schema = stable(&proto3(declarations));
        converts(&schema, json, &[0, 8, 1, 16, 2]);
        assert_eq!(parse(Protobuf, &schema.serialized().unwrap()).text(), schema.text());
    }
    assert!(
        stable("enum E { U = 0; } enum F { U = 1; } message M { optional F f = 1 [default = U]; }")
            .text()
            .contains("[default = U]")
    );
    assert!(refusal(Protobuf, &proto3("message M { int32 a = 1; int32 a = 2; }")).contains("'a'"));
    assert!(refusal(Protobuf, &proto3("option (a) = [1,\n2];\nmessage M { N n = 1; }")).starts_with("line 3"));
}

#[test]
fn options_may_be_lists_in_parts_or_unknown() {
    let with = |options: &str| {
        stable(&proto3(&format!(
            "package a.confluent; import 'google/protobuf/descriptor.proto'; message M {{ int32 n = 1 [{options}]; }}
             message Check {{ Check inner = 1; double low = 2; double high = 3; }}
             extend google.protobuf.FieldOptions {{ Check check = 7000; }}"
        )))
    };
    assert_eq!(with("(confluent.field_meta).tags = ['X', 'Y']").tags().unwrap()[0].tags, ["X", "Y"]);
    assert_eq!(
        with("(check) = { inner: [{ low: -inf }, { high: 2 }] }").text(),
        with("(check).inner.high = 2, (check).inner.low = -inf").text()
    );
    assert!(stable("message M { optional bytes b = 1 [default = ab]; }").text().contains("default = \"ab\""));
    for option in ["default = 5", "future_option = a.B", "(other) = [1, 2]", "(check).absent = 1"] {
        assert!(with(option).text().contains(option), "{option}");
    }
}

#[test]
fn imports_may_be_unused_repeated_relative_or_passed_on() {
    stable(&proto3("import 'style.proto'; import 'style.proto'; /* a /* b */ message M { option (style) = 'a\\.b'; }"));
    let [a, b, c] = ["message A { int32 n = 1; }", "import public '../a';", "import public 'b';"].map(proto3);
    let references = [("../a", &*a), ("b", &*b), ("c", &*c)];
    converts(
        &try_parse(Protobuf, &proto3("import 'c'; message M { A a = 1; }"), &references).unwrap(),
        "{'a':{'n':1}}",
        &[0, 10, 2, 8, 1],
    );
    converts(&try_parse(Protobuf, &b, &references[..1]).unwrap(), "{'n':1}", &[0, 8, 1]);
}

#[test]
fn an_edition_is_read_as_text_and_as_descriptor() {
    let schema = stable(
        "edition = '2024'; export message M { int32 n = 1; M m = 2 [features.message_encoding = DELIMITED]; reserved old; oneof o { bool b = 3; } }",
    );
    converts(&schema, "{'n':0,'m':{'b':true}}", &[0, 8, 0, 19, 24, 1, 20]);
    let plain = stable("edition = '2023'; message M { int32 n = 1; }");
    let descriptor = BASE64_STANDARD.decode(plain.serialized().unwrap()).unwrap();
    let with = |tail: &[u8]| BASE64_STANDARD.encode([&descriptor, tail].concat());
    assert_eq!(stable(&with(b"\x62\x08editions\x70\xe8\x07")).text(), plain.text());
    assert!(refusal(Protobuf, &with(b"\x62\x06proto4")).contains("syntax"));
    assert!(refusal(Protobuf, "edition = '2099';").contains("the editions are"));
}

#[test]
fn an_entry_that_no_map_can_have_stays_a_message() {
    let entry = "message MEntry { option map_entry = true; double key = 1; bool value = 2; }";
    assert!(stable(&proto3(&format!("message M {{ repeated MEntry m = 1; {entry} }}"))).text().contains("double key"));
}

#[test]
fn a_type_or_a_package_may_be_named_map() {
    for text in [
        proto3("message M { map map = 1; } message map { int32 n = 1; } enum E { A = 0; }"),
        proto3("package map.v1; message M { oneof o { map.v1.N map = 1; } } message N { int32 n = 1; }"),
        "edition = '2023'; message M { map map = 1; } message map { int32 n = 1; } message O { map<int32, map> a = 1; repeated map b = 2; }".to_owned(),
    ] {
        converts(&stable(&text), "{'map':{'n':1}}", &[0, 10, 2, 8, 1]);
    }
}

#[test]
fn a_field_may_have_a_number_that_protoc_keeps_for_itself() {
    let schema = stable(&proto3("message M { int32 b = 20000; int32 a_a = 19000; reserved 30000 to max; }"));
    let payload = [0, 0xc0, 0xa3, 9, 1, 0x80, 0xe2, 9, 2];
    converts(&schema, "{'a_a':1,'b':2}", &payload);
    assert_eq!(encode(&schema, &quotes("{'aA':1,'b':2}")).unwrap(), payload);
    assert!(schema.normalized().unwrap().contains("a_a = 19000;\n  int32 b = 20000;") && schema.needs_level_10());
    assert_eq!(parse(Protobuf, &schema.serialized().unwrap()).text(), schema.text());
    assert_ne!(kinds(&schema, &parse(Protobuf, &proto3("message M { string a_a = 19000; }"))), "");
}

#[test]
fn extensions_and_ranges_that_only_java_allows_keep_their_numbers() {
    let extension = |number| format!("extend M {{ optional int32 e_e = {number}; }}");
    let option = "import 'google/protobuf/descriptor.proto'; extend google.protobuf.MessageOptions { optional int32 o = 19001; }";
    for (inside, outside, printed) in [
        ("extensions 100 to max;", extension(19_000), "e_e = 19000;"),
        ("extensions 5, 19000 to 19999;", extension(19_999), "e_e = 19999;"),
        ("extensions 19500; reserved 20000 to max;", extension(19_500), "e_e = 19500;"),
        ("extensions 1 to 9;", extension(2), "e_e = 2;"),
        ("extensions 20000 to max; optional int32 b = 19000;", extension(20_000), "e_e = 20000;"),
        ("option (o) = 5;", option.to_owned(), "o = 19001;"),
        ("", "enum E { A = 0; B = 1; reserved -3 to 0, 1, 7 to max; }".to_owned(), "reserved -3 to 0, 1, 7 to max;"),
    ] {
        let schema = stable(&format!("syntax = 'proto2'; {outside} message M {{ optional int32 a = 1; {inside} }}"));
        let mut statements = inside.split_inclusive(';').map(str::trim).chain([printed]);
        assert!(statements.all(|statement| schema.text().contains(statement)), "{}", schema.text());
        assert!(schema.needs_level_10());
        converts(&schema, "{'a':1}", &[0, 8, 1]);
        let serialized = schema.serialized().unwrap();
        assert_eq!(parse(Protobuf, &serialized).text(), schema.text());
        let has_option =
            BASE64_STANDARD.decode(serialized).unwrap().windows(4).any(|bytes| bytes == [0xc8, 0xa3, 9, 5]);
        assert_eq!(has_option, outside == option);
    }
    let cause = refusal(Protobuf, &format!("message M {{ extensions 100 to 200; }} {}", extension(19_000)));
    assert!(cause.contains("'19000' as an extension number"), "{cause}");
}
