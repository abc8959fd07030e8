use crate::query::Query;

const NOW_MS: i64 = 1_797_761_700_000;

#[test]
fn queries_are_understood_as_written_on_the_right() {
    for (text, expected) in [
        ("", "*"),
        ("a b OR c", r#"("a" AND "b") OR "c""#),
        ("a AND (b OR -c) NOT d", r#""a" AND ("b" OR NOT "c") AND NOT "d""#),
        (r#""card declined" decl* *cline*"#, r#""card declined" AND decl* AND *cline*"#),
        ("customer.id:cust-42 customer.*:x", r#"customer.id:"cust-42" AND customer.*:"x""#),
        (r#"status:="Paid" "a b":c"#, r#"status:="Paid" AND "a b":"c""#),
        (r#"region:IN [eu, "u s"]"#, r#"region:="eu" OR region:="u s""#),
        (
            r#"key:cust-4* headers.trace-id:ab12 key:"\x00\n""#,
            r#"key:=cust-4* AND headers.trace-id:="ab12" AND key:="\x00\x0a""#,
        ),
        ("value.key:a value:b value:null value:*", r#"value.key:"a" AND value:"b" AND value:null AND NOT value:null"#),
        ("value.:*", "NOT value:null"),
        ("partition:3 offset:[100 TO 200}", "partition:3 AND offset:[100 TO 199]"),
        ("timestamp:>-15m", "timestamp:[2026-12-20T10:00:00.001Z TO *]"),
        ("timestamp:>=20261220T101538Z", "timestamp:[2026-12-20T10:15:38.000Z TO *]"),
        ("timestamp:2026-12-20", "timestamp:[2026-12-20T00:00:00.000Z TO 2026-12-20T23:59:59.999Z]"),
        ("amount:>=1e2 amount:{* TO 5.50}", "amount:[100 TO *] AND amount:[* TO 5.5}"),
        ("due:<2026-12-20 name:[a TO b]", r#"due:[* TO 2026-12-20T00:00:00.000Z} AND name:["a" TO "b"]"#),
        ("delta:(-5 OR >5 -x)", r#"delta:"-5" OR (delta:{5 TO *] AND NOT delta:"x")"#),
        (r"/ref-[0-9]+/ path:/a\/b/", r"/ref-[0-9]+/ AND path:/a\/b/"),
        (r#"a:* a:null a:"null" null"#, r#"a.*:* AND a:null AND a:"null" AND "null""#),
        ("10:15:38 https://example.com/a?b [INFO]", r#""10:15:38" AND "https://example.com/a?b" AND "[INFO]""#),
        ("ORDER NOTE ANDES a:INDIA", r#""ORDER" AND "NOTE" AND "ANDES" AND a:"INDIA""#),
    ] {
        assert_eq!(Query::parse(text, NOW_MS).unwrap().to_string(), expected, "{text}");
        assert_eq!(Query::parse(expected, 0).unwrap().to_string(), expected);
    }
}

#[test]
fn an_error_has_its_position_and_a_hint() {
    for (text, marks, message, hint) in [
        ("a (b OR c", "  ^", "this `(` is not closed", "add a `)`"),
        ("a) b", " ^", "this `)` has no `(`", "remove it"),
        ("a OR", "    ^", "a condition is missing", "in quotes"),
        ("()", " ^", "a condition is missing", "add a word"),
        ("ü \"ab", "  ^^^", "the quotes are not closed", "add a"),
        ("error: timeout", "^^^^^^", "the field `error` has no value", "`error:value`"),
        ("amount > 5", "       ^", "`>` has no letter or digit", "`amount:>100`"),
        ("amount:> 5", "        ^", "a value is missing", "without a space"),
        ("a && b", "  ^^", "`&&` has no letter or digit", "AND, OR"),
        ("a:[eu us]", "      ^", "`TO` is missing", "`IN [a b]`"),
        ("a:[1 TO 2", "         ^", "the range is not closed", "[1 TO 5]"),
        ("a:IN [1", "  ^^^^^", "the list is not closed", "add a `]`"),
        ("/api/v1", "     ^", "text follows the end of the pattern", "path in quotes"),
        ("/a(/", "^^^^", "the pattern is refused", "regular expression"),
        (r"C\dir", " ^^", r"`\d` is not an escape", "backslash"),
        ("offset:x", "       ^", "`x` is not a whole number", "`value.offset`"),
        ("timestamp:>yesterday", "          ^^^^^^^^^^", "`yesterday` is not a time", "`-15m`"),
        ("a*b:c", "^^^^", "the name of the field has a wildcard", "`parent.*`"),
    ] {
        let error = Query::parse(text, NOW_MS).unwrap_err();
        assert_eq!(error.excerpt(text), format!("{text}\n{marks}"));
        assert!(error.message.starts_with(message) && error.hint.contains(hint), "{error}");
    }
}

#[test]
fn each_limit_admits_its_value_and_refuses_the_next() {
    let cases: [(fn(usize) -> String, usize, &str); 9] = [
        (|count| "a".repeat(count), 16_384, "longer than 16384 bytes"),
        (|count| "a ".repeat(count), 256, "more than 256 conditions"),
        (|count| format!("a:IN [{}]", "b ".repeat(count)), 256, "more than 256 conditions"),
        (|count| format!("{}a{}", "(".repeat(count), ")".repeat(count)), 32, "more than 32 levels"),
        (|count| format!("{}a", "NOT ".repeat(count)), 32, "more than 32 levels"),
        (|count| "a-".repeat(count), 256, "more than 256 words"),
        (|count| format!("*{}", "a".repeat(count - 1)), 256, "longer than 256 bytes"),
        (|count| format!("/{}/", "a".repeat(count)), 256, "longer than 256 bytes"),
        (|count| "/a/ ".repeat(count), 8, "more than 8 patterns"),
    ];
    for (query, limit, message) in cases {
        assert!(Query::parse(&query(limit), 0).is_ok(), "{message}");
        assert!(Query::parse(&query(limit + 1), 0).unwrap_err().message.contains(message), "{message}");
    }
    assert!(Query::parse("/(a{100}){100}/", 0).unwrap_err().message.contains("size limit"));
}

#[test]
fn text_that_looks_like_an_operator_gets_a_warning() {
    let warnings = |text| Query::parse(text, 0).unwrap().warnings;
    assert_eq!(warnings("a or b or c"), ["`or` is searched as a word; the operator is `OR`"]);
    assert!(warnings("amount>5")[0].starts_with("`amount>5` is searched as text"));
    assert_eq!(warnings(r#""or" "a>b" state:or"#), [""; 0]);
}
