use chronik_schema::Format::Protobuf;

use crate::{check_changes, kinds, parse, refusal, try_parse};

fn proto3(declarations: &str) -> String {
    format!("syntax = \"proto3\"; {declarations}")
}

const ORDER: &str = r#"syntax = "proto3";
package shop;

import "google/protobuf/timestamp.proto";
import "confluent/meta.proto";

option java_package = "com.shop";

message Order {
  reserved 5, 9 to 11;

  google.protobuf.Timestamp time = 2;
  map<string, Line> lines = 1 [(confluent.field_meta) = {
    tags: [
      "PII"
    ]
  }];

  oneof payer {
    string person = 4;
    Kind company = 3;
  }

  message Line {}
}
enum Kind {
  NONE = 0;
  LARGE = 2;
  SMALL = 1;
}
"#;

#[test]
fn a_schema_has_one_text_however_it_is_sent() {
    let schema = parse(Protobuf, ORDER);
    assert_eq!(schema.text(), ORDER);
    let reworded = ORDER.replace("Kind company", "/* Why. */ .shop.Kind company").replace('\n', " ");
    assert_eq!(parse(Protobuf, &reworded).text(), ORDER);
    let described = parse(Protobuf, &schema.serialized().unwrap());
    assert_eq!((described.key(), described.message_positions(false)), (schema.key(), schema.message_positions(false)));
    let flat = parse(Protobuf, &(ORDER.replace("message Line {}", "") + "message Line {}"));
    assert_eq!(parse(Protobuf, &flat.serialized().unwrap()).text(), flat.text());
    assert_eq!(parse(Protobuf, &ORDER.replace("import \"confluent/meta.proto\";", "")).text(), ORDER);
}

#[test]
fn normalization_sorts_and_qualifies() {
    let normalized = parse(Protobuf, ORDER).normalized().unwrap();
    let order = [
        "confluent/meta",
        "google/protobuf",
        "reserved 5;",
        "map<string, .shop.Order.Line>",
        " time",
        ".shop.Kind company",
        "person",
        "SMALL",
        "LARGE",
    ];
    assert!(order.map(|part| normalized.find(part).expect(part)).is_sorted(), "{normalized}");
    assert_eq!(parse(Protobuf, &normalized).normalized().unwrap(), normalized);
}

#[test]
fn printing_keeps_the_position_of_a_message_before_a_map() {
    let schema = parse(Protobuf, &proto3("message M { message A {} map<int32, A> m = 1; message B {} }"));
    assert_eq!(
        schema.text(),
        "syntax = \"proto3\";\n\nmessage M {\n  message A {}\n  map<int32, A> m = 1;\n\n  message B {}\n}\n"
    );
}

#[test]
fn a_hidden_name_is_printed_with_enough_of_its_path() {
    let text = proto3("package p; message A { message A {} message p {} .p.A outer = 1; A inner = 2; }");
    assert!(parse(Protobuf, &text).text().contains("  .p.A outer = 1;\n  A inner = 2;\n"));
}

#[test]
fn an_import_is_a_reference_or_built_in_and_never_a_file() {
    let path = format!("{}/importable.proto", env!("CARGO_TARGET_TMPDIR"));
    std::fs::write(&path, proto3("message Other {}")).unwrap();
    let text = |import: &str| proto3(&format!("\nimport \"{import}\"; message M {{ Other other = 1; }}"));
    assert!(try_parse(Protobuf, &text(&path), &[]).is_err());
    let expected = "line 2, column 1: the import \"Cargo.toml\" is not among the references; register it, and add a reference with this name";
    assert_eq!(refusal(Protobuf, &text("Cargo.toml")), expected);
    try_parse(Protobuf, &text("default"), &[("default", &proto3("message Other {}"))]).unwrap();
    parse(
        Protobuf,
        &proto3(
            "import 'google/type/color.proto'; import 'confluent/type/decimal.proto'; message M { google.type.Color c = 1; confluent.type.Decimal d = 2; }",
        ),
    );
}

#[test]
fn an_error_names_its_line_and_cause() {
    assert_eq!(
        refusal(Protobuf, &proto3("message M {\n  Other a = 1;\n}")),
        "line 2, column 3: name 'Other' is not defined"
    );
    assert!(refusal(Protobuf, &proto3("message M {\n  int32 a = ;\n}")).starts_with("line 2, column 13: expected"));
    assert!(
        refusal(Protobuf, &proto3("message M { int32 a = 1;\nint32 b = 1; }"))
            .starts_with("line 2, column 11: field number '1'")
    );
    assert_eq!(refusal(Protobuf, "abcd"), "the schema is neither a .proto file nor a FileDescriptorProto in base64");
}

#[test]
fn fields_are_compared_by_number_and_encoding() {
    check_changes(
        Protobuf,
        |fields| proto3(&format!("enum E {{ Z = 0; }} message A {{}} message B {{}} message M {{ {fields} }}")),
        "int32 a = 1; => string b = 2; =>
         int32 a = 1; => uint64 renamed = 1; =>
         bool a = 1; => E a = 1; =>
         string a = 1; => repeated bytes a = 1; =>
         int32 a = 1; => sint32 a = 1; => FIELD_SCALAR_KIND_CHANGED
         float a = 1; => double a = 1; => FIELD_SCALAR_KIND_CHANGED
         bytes a = 1; => A a = 1; => FIELD_KIND_CHANGED
         A a = 1; => B a = 1; => FIELD_NAMED_TYPE_CHANGED
         repeated A a = 1; => map<string, A> a = 1; => FIELD_KIND_CHANGED
         map<string, A> a = 1; => map<string, A> b = 1; =>
         map<string, A> a = 1; => map<int32, A> a = 1; => FIELD_SCALAR_KIND_CHANGED
         optional int32 a = 1; => repeated int32 a = 1; => FIELD_NUMERIC_LABEL_CHANGED
         message N {} => => MESSAGE_REMOVED
         enum F { Y = 0; } => message N {} =>
         int32 a = 1; => oneof o { int32 a = 1; int32 b = 2; } =>
         int32 a = 1; int32 b = 2; => oneof o { int32 a = 1; int32 b = 2; } => MULTIPLE_FIELDS_MOVED_TO_ONEOF
         oneof o { int32 a = 1; } int32 b = 2; => oneof o { int32 a = 1; int32 b = 2; } => FIELD_MOVED_TO_EXISTING_ONEOF
         oneof o { int32 a = 1; int32 b = 2; } => oneof o { int32 a = 1; } => ONEOF_FIELD_REMOVED
         oneof o { int32 a = 1; int32 b = 2; } => oneof o { int32 a = 1; } int32 b = 2; => ONEOF_FIELD_REMOVED
         oneof o { int32 a = 1; int32 b = 2; } => oneof o { int32 a = 1; } optional int32 b = 2; => ONEOF_FIELD_REMOVED
         oneof o { int32 a = 1; int32 b = 2; } => oneof o { int32 a = 1; } oneof p { int32 b = 2; } => ONEOF_FIELD_REMOVED
         oneof o { int32 a = 1; } => oneof o { int32 b = 2; } int32 a = 1; => ONEOF_FIELD_REMOVED
         oneof o { int32 a = 1; int32 b = 2; } => oneof p { int32 a = 1; int32 b = 2; } =>
         oneof o { int32 a = 1; int32 b = 2; } => int32 a = 1; int32 b = 2; =>
         oneof o { int32 a = 1; } optional int32 b = 2; => =>",
    );
    check_changes(
        Protobuf,
        str::to_owned,
        "message M {} => message M { required int32 a = 1; } => REQUIRED_FIELD_ADDED
         message M { required int32 a = 1; } => message M {} => REQUIRED_FIELD_REMOVED
         edition = \"2023\"; message M {} => edition = \"2023\"; message M { int32 a = 1 [features.field_presence = LEGACY_REQUIRED]; } => REQUIRED_FIELD_ADDED
         message M {} message N {} => message N {} message M {} =>
         package a; message M { optional M m = 1; } => package b; message M { optional M m = 1; } => PACKAGE_CHANGED",
    );
}

#[test]
fn a_change_in_an_imported_message_counts_where_it_is_used() {
    let with = |imported: &str| {
        try_parse(Protobuf, &proto3("import 'o'; message M { Used used = 1; }"), &[("o", &proto3(imported))]).unwrap()
    };
    let old = with("message Used { int32 a = 1; } message Unused {}");
    assert_eq!(kinds(&old, &with("message Used { int64 a = 1; }")), "");
    assert_eq!(kinds(&old, &with("message Used { string a = 1; }")), "FIELD_SCALAR_KIND_CHANGED");
    assert_eq!(kinds(&with("message Used { message Inner {} }"), &old), "MESSAGE_REMOVED");
    let wrapper =
        |imported: &str| try_parse(Protobuf, &proto3("import public 'o';"), &[("o", &proto3(imported))]).unwrap();
    assert_eq!(
        kinds(&wrapper("message A { int32 a = 1; }"), &wrapper("message A { string a = 1; }")),
        "FIELD_SCALAR_KIND_CHANGED"
    );
}

/// Confluent's registry prints a descriptor in this way, so imported schemas have it.
#[test]
fn a_map_may_be_written_as_its_entry_and_an_enum_may_have_aliases() {
    let rest = "enum E { option allow_alias = true; A = 0; B = 0; }";
    let entry =
        "repeated .M.TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; .E value = 2; }";
    let text = |fields: &str| parse(Protobuf, &proto3(&format!("message M {{ {fields} }} {rest}"))).text().to_owned();
    assert_eq!(text(entry), text("map<string, E> tags = 1;"));
}

#[test]
fn options_that_no_import_defines_are_kept_as_text() {
    let options = [
        "(a.file) = \"x\\n\"",
        "(message).inner = -1.5",
        "(field) = { min : 1 all : [ A , B ] }",
        "(oneof) = -3",
        "(enum) = NAME",
        "(value) = 7",
        "(service) = true",
        "(method) = 1e999",
    ];
    let [file, message, field, oneof, enumeration, value, service, method] = options;
    let schema = parse(
        Protobuf,
        &proto3(&format!(
            "option {file}; enum E {{ option {enumeration}; A = 0 [{value}]; }}
             message M {{ option {message}; oneof o {{ option {oneof}; int32 a = 1; }} int32 b = 2 [{field}, deprecated = true]; }}
             service S {{ option {service}; rpc R (M) returns (M) {{ option {method}; }} }}"
        )),
    );
    for text in [schema.text(), &schema.normalized().unwrap()] {
        assert!(options.iter().all(|option| text.contains(option)) && text.contains("int32 a = 1;"), "{text}");
    }
    assert_eq!(parse(Protobuf, schema.text()).text(), schema.text());
    assert!(parse(Protobuf, &proto3("option (confluent.file_meta).absent = 1;")).text().contains(".absent = 1;"));
}

#[test]
fn a_text_without_extensions_keeps_the_options_of_confluent() {
    let kept = "optional int32 a = 1 [deprecated = true]; optional int32 b = 2 [(confluent.field_meta).doc = 'd'];";
    let extended =
        format!("option (x) = 1; message M {{ {kept} extensions 10 to 20; }} extend M {{ optional int32 e = 10; }}");
    let plain = parse(Protobuf, &format!("message M {{ {kept} }}"));
    assert_eq!(parse(Protobuf, &extended).without_extensions().unwrap(), plain.text());
}
