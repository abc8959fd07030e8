//! The budget also ends the work on one record.

use chronik_query::{Order, Reason, Request};
use regex_lite::Regex;

use crate::support::log::Log;
use crate::support::{answer, first_cursor, offsets_of, page, partial, request};

#[test]
fn each_costly_condition_stops_within_a_record_and_the_next_page_decides_it() {
    let (words, word) = (format!("{}b", "a ".repeat(10_000)), format!("{}b", "a".repeat(30_000)));
    for (query, value) in [
        ("/.{0,100}b/".to_owned(), &word),
        (format!(r#""{}b""#, "a ".repeat(20)), &words),
        ("*a*a*a*b".to_owned(), &word),
        ("value:=*a*a*a*b".to_owned(), &word),
        (r#"~"x" OR ~"y" OR ~"z" OR ~"b""#.to_owned(), &word),
    ] {
        let (request, logs) =
            (Request { order: Order::Oldest, ..request(&query) }, [Log::of_values(["-", value.as_str()])]);
        let cursor = first_cursor(&request, &logs);
        let first = partial(&request, &cursor, &logs, 0).finish(&request, &cursor);
        let missing: Vec<_> = first.missing.iter().map(|missing| (missing.offsets.clone(), missing.reason)).collect();
        assert_eq!(missing, [(1..2, Reason::Budget)], "{query}");
        let cursor = first.cursor.unwrap();
        assert_eq!(offsets_of(&partial(&request, &cursor, &logs, 0).finish(&request, &cursor)), [1], "{query}");
    }
}

#[test]
fn a_record_that_outlasts_a_whole_budget_is_not_tried_again() {
    let logs = [Log::of_values(["a".repeat(100_000)])];
    let request = request(&(0..200).map(|number| format!("-x{number} ")).collect::<String>());
    let cursor = first_cursor(&request, &logs);
    let stopped = partial(&request, &cursor, &logs, 0).finish(&request, &cursor);
    assert_eq!((stopped.missing[0].reason, stopped.cursor), (Reason::TooLarge, None));
    assert_eq!(offsets_of(&page(&request, &cursor, &logs)), [0]);
}

#[test]
fn a_pattern_means_the_same_in_a_long_value() {
    let ends = ["Müller", "MÜLLER", "muller", "\u{212a}m", "Km", "北京 ٣", "é\nb", "αω"];
    let values = ends.map(|end| format!("{}{end}", " ".repeat(4100)));
    let logs = [Log::of_values(values.clone())];
    let patterns =
        r"(?i)müller M.ller (?i)km \d \w{6} \bller [α-ψ][^α-ψ]$ [a-é]\s (?m)^b ^b é.b (?s)\xe9.b \x{5317}\W x*";
    for pattern in patterns.split(' ') {
        let regex = Regex::new(pattern).unwrap();
        let expected: Vec<i64> = (0..8).rev().filter(|offset| regex.is_match(&values[*offset as usize])).collect();
        let found = answer(&request(&format!("/{pattern}/")), &logs);
        assert_eq!((offsets_of(&found), found.is_complete()), (expected, true), "{pattern}");
    }
    let request = request("/ül+/");
    let highlight = request.query.highlights(&answer(&request, &logs).hits[0].record(), None).remove(0);
    assert_eq!(&highlight.text[highlight.spans[0].clone()], "üll");
}
