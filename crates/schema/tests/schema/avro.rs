use chronik_schema::Format::{self, Avro};
use chronik_schema::{CompatibilityCheck, Level, Schema, Validation};

use crate::{check_changes, kinds, parse, quotes, refusal, try_parse};

fn record(fields: &str) -> String {
    quotes(&format!("{{'type':'record','name':'R','fields':[{fields}]}}"))
}

#[test]
fn a_schema_is_printed_as_java_prints_it() {
    let text = "{'fields': [ // A comment.
        {'default': 1e7, 'type': {'type': 'double'}, 'name': 'd', 'order': 'ascending', 'x': -0},
        {'name': 's', 'type': {'avro.java.string': 'String', 'type': 'string'}},
        {'name': 'e', 'type': {'symbols': ['A'], 'name': 'n.E', 'type': 'enum', 'aliases': ['n.F', 'm.G']}},
        {'name': 'again', 'type': 'n.E'}], 'namespace': 'n', 'name': 'R', 'type': 'record'}";
    let printed = "{'type':'record','name':'R','namespace':'n','fields':[{'name':'d','type':'double','default':1.0E7,'x':0},\
        {'name':'s','type':{'type':'string','avro.java.string':'String'}},\
        {'name':'e','type':{'type':'enum','name':'E','symbols':['A'],'aliases':['F','m.G']}},{'name':'again','type':'E'}]}";
    assert_eq!(parse(Avro, &quotes(text)).text(), quotes(printed));
}

#[test]
fn normalization_sorts_properties_and_aliases_and_keeps_defaults() {
    let first =
        parse(Avro, &record("{'name':'f','type':'float','default':1,'b':{'y':1,'x':2},'a':0,'aliases':['h','g']}"));
    let second =
        parse(Avro, &record("{'name':'f','type':'float','default':1.0,'a':0,'b':{'x':2,'y':1},'aliases':['g','h']}"));
    assert_ne!(first.text(), second.text());
    assert_eq!(first.normalized().unwrap(), second.text());
}

#[test]
fn a_referenced_type_is_printed_by_name_until_it_is_resolved() {
    let inner = quotes("{'type':'fixed','name':'Id','namespace':'n','size':2}");
    let by_name = try_parse(Avro, &record("{'name':'id','type':'n.Id'}"), &[("n.Id", &inner)]).unwrap();
    let in_place = record(&format!("{{'name':'id','type':{inner}}}"));
    assert_eq!(by_name.text(), record("{'name':'id','type':'n.Id'}"));
    assert_eq!(by_name.resolved().unwrap(), in_place);
    assert_eq!(try_parse(Avro, &in_place, &[("n.Id", &inner)]).unwrap().text(), by_name.text());
    let error = try_parse(Avro, "\"int\"", &[("n.Id", "\n[1]")]).unwrap_err();
    assert_eq!(error.to_string(), "reference n.Id: line 2, column 2: expected a type, found 1");
}

#[test]
fn an_error_names_its_line_and_cause() {
    for (fields, expected) in [
        ("{'name':'a','type':'Other'}", "line 2, column 20: the type Other is not defined here or in a reference"),
        (
            "{'name':'a','type':'int','default':'x'}",
            "line 2, column 36: the default of the field a, \"x\", is not a value of its type int",
        ),
        ("{'name':'a','type':['int','int']}", "line 2, column 27: the union contains int twice"),
        ("{'name':'a','type':'int'},{'name':'a','type':'int'}", "line 2, column 27: the record has the field a twice"),
        ("{'name':'a'}", "line 2, column 1: \"type\" is missing"),
        ("{'name':'a' 'type'}", "line 2, column 13: expected `,` or `}`, found '\"'"),
        (
            "{'name':'a','type':{'type':'fixed','name':'R','size':1}}",
            "line 2, column 20: the type R has another definition already",
        ),
    ] {
        assert_eq!(refusal(Avro, &record(&format!("\n{fields}"))), expected);
    }
}

#[test]
fn an_imported_schema_may_have_invalid_names_and_defaults() {
    let text = record("{'name':'a-b','type':'int','default':null}");
    assert!(refusal(Avro, &text).contains("\"a-b\" is not a valid name"));
    assert_eq!(Schema::parse(Avro, &text, &[], Validation::Lenient).unwrap().text(), text);
}

#[test]
fn types_are_resolved_by_the_rules_of_avro() {
    check_changes(
        Avro,
        quotes,
        "'int' => 'double' =>
         'long' => 'int' => TYPE_MISMATCH
         'string' => 'bytes' =>
         'int' => ['null','long'] =>
         ['null','int'] => 'int' => TYPE_MISMATCH
         ['null','int'] => ['int'] => MISSING_UNION_BRANCH
         {'type':'array','items':'int'} => {'type':'map','values':'int'} => TYPE_MISMATCH
         {'type':'fixed','name':'F','size':1} => {'type':'fixed','name':'G','size':2} => NAME_MISMATCH FIXED_SIZE_MISMATCH
         {'type':'fixed','name':'a.F','size':1} => {'type':'fixed','name':'b.F','size':1} =>
         {'type':'enum','name':'E','symbols':['A','B']} => {'type':'enum','name':'E','symbols':['A']} => MISSING_ENUM_SYMBOLS
         {'type':'enum','name':'E','symbols':['A','B']} => {'type':'enum','name':'F','aliases':['E'],'symbols':['A'],'default':'A'} =>
         {'type':'bytes','logicalType':'decimal','precision':4} => {'type':'bytes','logicalType':'decimal','precision':2,'scale':1} =>",
    );
    check_changes(
        Avro,
        record,
        "=> {'name':'a','type':'int'} => READER_FIELD_MISSING_DEFAULT_VALUE
         => {'name':'a','type':'int','default':0} =>
         {'name':'a','type':'int'} => =>
         {'name':'a','type':'int'} => {'name':'b','type':'long','aliases':['a']} =>
         {'name':'a','type':'int'},{'name':'b','type':'int'} => {'name':'b','type':'int','aliases':['a']} => AMBIGUOUS_FIELD_ALIAS
         {'name':'next','type':['null','R']} => {'name':'next','type':['null','R']},{'name':'a','type':'int','default':0} =>",
    );
}

#[test]
fn each_level_compares_in_its_directions() {
    let (int, long) = (parse(Avro, "\"int\""), parse(Avro, "\"long\""));
    let accepting = |old, new| {
        let levels = Level::ALL
            .into_iter()
            .filter(|&level| CompatibilityCheck::new(new, level, false).against(old).unwrap().is_empty());
        levels.map(Level::name).collect::<Vec<_>>()
    };
    assert_eq!(accepting(&int, &long), ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE"]);
    assert_eq!(accepting(&long, &int), ["NONE", "FORWARD", "FORWARD_TRANSITIVE"]);
    assert_eq!(kinds(&int, &parse(Format::Json, "{}")), "SCHEMA_TYPE_CHANGED");
}

#[test]
fn a_reason_says_which_schema_is_the_reader() {
    let (old, new) = (parse(Avro, &record("{'name':'a','type':'int'}")), parse(Avro, &record("")));
    let reasons = CompatibilityCheck::new(&new, Level::Full, false).against(&old).unwrap();
    let expected = "{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', description:'The field 'a' of the old schema needs a \
                    default: the new lacks it (path '/fields/0')', additionalInfo:'a'}";
    assert_eq!(reasons.iter().map(ToString::to_string).collect::<Vec<_>>(), [expected]);
}
