//! Mutated queries, requests, records, runs, cursors and results. Nothing panics, and what is accepted can be used.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use chronik_query::elastic::{Endpoint, Search};
use chronik_query::{Aggregation, Cursor, Order, Partial, Query, Request, Run, RunOptions, merge_runs, readings};
use serde_json::{Value, json};

use crate::support::log::{Log, Produced};
use crate::support::naive::Naive;
use crate::support::random::Random;
use crate::support::{
    NOW_MS, answer, elastic_requests, first_cursor, for_seeds, offsets_of, page, partial, records, request,
};

const SMALL_BLOCKS: RunOptions = RunOptions { block_bytes: 1, hash_bits: 32 };
const TOKENS: &[&str] = &[
    " ",
    " ",
    "(",
    ")",
    "\"",
    ":",
    "*",
    "?",
    "/",
    "\\",
    "[",
    "]",
    "{",
    "}",
    " TO ",
    "IN ",
    " OR ",
    " AND ",
    "NOT ",
    "-",
    "+",
    "=",
    ">=",
    "<",
    ",",
    ".",
    "^",
    "~",
    "~\"",
    "_",
    "a",
    "ü",
    "北",
    "\\xc3",
    "\\u00",
    "1e",
    "9223372036854775807",
    "null",
    "timestamp:",
    "offset:",
    "key:",
    "value.",
    "_exists_:",
    "@timestamp:",
    "now-1d/d",
    "||",
    "2026-12-20",
    "\u{a0}",
];

fn mutate(random: &mut Random, bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for _ in 0..1 + random.below(3) {
        let start = random.below(bytes.len() + 1);
        let range = start..bytes.len().min(start + random.pick(&[0, 1, 1, 4]));
        let replacement = match random.below(5) {
            0 => Vec::new(),
            1 => vec![random.bits() as u8],
            2 => bytes[random.below(start + 1)..start].iter().copied().take(20).collect(),
            _ => random.pick(TOKENS).into(),
        };
        bytes.splice(range, replacement);
    }
    bytes
}

/// Changes bytes, and keeps the length.
fn overwrite(random: &mut Random, bytes: &mut [u8]) {
    for _ in 0..1 + random.below(3) {
        let position = random.below(bytes.len());
        let choices = [0, 1, 0x7f, 0x80, 0xff, bytes[position] ^ 1 << random.below(8)];
        bytes[position] = random.pick(&choices);
    }
}

fn random_log(random: &mut Random) -> Log {
    let mut log = Log::new("t", 0);
    for _ in 0..4 {
        let times = [0, 1, -1, NOW_MS, i64::MIN, i64::MAX]
            .map(|time| if random.one_in(3) { time } else { NOW_MS - random.below(9000) as i64 });
        log.append(
            &times[random.below(6)..]
                .iter()
                .map(|&time| records::known(random, time, false).record)
                .collect::<Vec<_>>(),
        );
    }
    log
}

#[test]
fn any_text_is_a_query_or_an_error_within_it() {
    for_seeds(20, |random| {
        let log = random_log(random);
        let (scanned, indexed) = ([log.clone()], [log.indexed(SMALL_BLOCKS)]);
        for _ in 0..100 {
            let text = match random.one_in(2) {
                true => (0..random.below(9)).map(|_| random.pick(TOKENS)).collect(),
                false => {
                    let valid = Naive::random(random, 1).text();
                    String::from_utf8_lossy(&mutate(random, valid.as_bytes())).into_owned()
                }
            };
            for reading in [false, true].into_iter().flat_map(|has_hits| readings(&text, NOW_MS, has_hits)) {
                assert!(Query::parse(&reading.query, NOW_MS).is_ok(), "{text}: {reading:?}");
            }
            let lucene = Search::parse(b"", &[("q", &text)], NOW_MS).map(|search| search.request);
            let native = Query::parse(&text, NOW_MS).map(Request::new).inspect_err(|error| {
                assert!(
                    text.get(error.span.clone()).is_some()
                        && !error.hint.is_empty()
                        && error.excerpt(&text).ends_with('^'),
                    "{text}"
                );
            });
            // A negation has neither terms nor needles, so this is the matcher alone, on the query as it is printed.
            let negated = native.as_ref().ok().map(|request| format!("NOT (NOT ({}) OR offset:<0)", request.query));
            if let (Ok(request), Some(Ok(negated))) = (&native, negated.map(|text| Query::parse(&text, 0))) {
                assert_eq!(
                    offsets_of(&answer(&Request::new(negated), &scanned)),
                    offsets_of(&answer(request, &scanned)),
                    "{text}"
                );
            }
            for request in native.into_iter().chain(lucene) {
                let hits = answer(&request, &scanned).hits;
                assert_eq!(answer(&request, &indexed).hits, hits, "{text}");
                hits.iter().for_each(|hit| drop(request.query.highlights(&hit.record(), None)));
            }
        }
    });
}

#[test]
fn on_mutated_values_the_index_and_the_prefilter_agree_with_the_matcher() {
    for_seeds(10, |random| {
        let value = |random: &mut Random| {
            let valid = records::known(random, 0, false).record.value.unwrap_or_default();
            mutate(random, &valid)
        };
        let log = Log::of_values((0..40).map(|_| value(random)));
        let (scanned, indexed) = ([log.clone()], [log.indexed(SMALL_BLOCKS)]);
        for _ in 0..30 {
            let text = Naive::random(random, 2).text();
            let expected = offsets_of(&answer(&request(&format!("NOT (NOT {text} OR offset:<0)")), &scanned));
            assert_eq!(offsets_of(&answer(&request(&text), &scanned)), expected, "{text}");
            assert_eq!(offsets_of(&answer(&request(&text), &indexed)), expected, "{text}");
        }
    });
}

#[test]
fn the_walker_finds_the_texts_that_serde_json_finds() {
    fn texts(value: &Value, path: &str, all: &mut Vec<(String, String)>) {
        match value {
            Value::String(text) => all.push((path.to_owned(), text.clone())),
            Value::Array(elements) => elements.iter().for_each(|element| texts(element, path, all)),
            Value::Object(members) => {
                members.iter().for_each(|(name, value)| texts(value, &format!("{path}.{name}"), all))
            }
            _ => {}
        }
    }
    let quoted = |text: &str| format!("\"{}\"", text.bytes().map(|byte| format!("\\x{byte:02x}")).collect::<String>());
    for_seeds(10, |random| {
        for _ in 0..200 {
            let valid = records::known(random, 0, false).record.value.unwrap_or_default();
            let bytes = mutate(random, &valid);
            let Ok(document @ Value::Object(_)) = serde_json::from_slice(&bytes) else { continue };
            let mut all = Vec::new();
            texts(&document, "value", &mut all);
            let clauses: Vec<String> =
                all.iter().map(|(path, text)| format!("{}:={}", quoted(path), quoted(text))).collect();
            // Only a broken document is also one text.
            let query = format!("{} -value:={}", clauses.join(" "), quoted(&String::from_utf8_lossy(&bytes)));
            assert_eq!(offsets_of(&answer(&request(&query), &[Log::of_values([bytes])])), [0], "{document}");
        }
    });
}

#[test]
fn a_malformed_batch_gives_no_hit_twice() {
    for_seeds(200, |random| {
        let mut log = random_log(random);
        log.batches.iter_mut().for_each(|batch| overwrite(random, &mut batch.bytes));
        let aggregations =
            vec![Aggregation::histogram(None), Aggregation::histogram(Some(7)), Aggregation::facet("headers")];
        let request =
            Request { aggregations, lists_fields: true, ..request(random.pick(&["", "card", "-a:42", "b:>1"])) };
        for log in [log.clone(), log.indexed(SMALL_BLOCKS)] {
            let mut offsets = offsets_of(&answer(&request, &[log]));
            offsets.sort_unstable();
            assert!(offsets.windows(2).all(|pair| pair[0] < pair[1]));
        }
    });
}

#[test]
fn a_forged_run_with_right_checksums_is_refused_or_harmless() {
    for_seeds(20, |random| {
        let log = random_log(random);
        let file = log.run_file(log.offsets.clone(), RunOptions { block_bytes: 1, hash_bits: random.pick(&[8, 32]) });
        let sections = sections_of(&file);
        let mut resealed = file.clone();
        seal_run(&mut resealed, &sections);
        assert_eq!(resealed, file, "the checksums are those of format.md");
        for _ in 0..60 {
            let mut forged = file.clone();
            let (_, start, end) = if random.one_in(3) { (0, 0, 116) } else { random.pick(&sections) };
            overwrite(random, &mut forged[start..end]);
            if random.one_in(5) {
                overwrite(random, &mut forged);
            }
            seal_run(&mut forged, &sections);
            let Ok(run) = Run::open(Box::new(forged)) else { continue };
            drop(run.verify());
            if let Ok(merged) = merge_runs(&[&run], RunOptions::default()) {
                Run::open(Box::new(merged)).unwrap().verify().unwrap();
            }
            let request = Request {
                order: random.pick(&[Order::Newest, Order::Oldest]),
                ..request(random.pick(&["", "card", "a:>1 OR 42"]))
            };
            let honest = answer(&request, std::slice::from_ref(&log)).hits;
            let hits = answer(&request, &[Log { runs: vec![Arc::new(run)], ..log.clone() }]).hits;
            assert!(hits.iter().all(|hit| honest.contains(hit)) && hits.windows(2).all(|pair| pair[0] != pair[1]));
        }
    });
}

/// Returns the number, start and end of each section, as `docs/format.md` describes them. The run has one page.
fn sections_of(file: &[u8]) -> Vec<(u64, usize, usize)> {
    let int = |at: usize| u32::from_le_bytes(file[at..at + 4].try_into().unwrap()) as usize;
    let sizes = [int(100), int(104), 40 * int(92) + 4].into_iter().chain(vec![16 * int(92) + 4; int(96)]);
    let (mut sections, mut at) = (Vec::new(), 116);
    for size in sizes {
        sections.push((!(at as u64), at, at + size));
        at += size;
    }
    let first = at + 4 * ((1 << file[11]) + 1);
    sections.extend(
        (0..1 << file[11])
            .map(|bucket| (bucket as u64, first + int(at + 4 * bucket), first + int(at + 4 * bucket + 4))),
    );
    sections
}

fn seal_run(file: &mut [u8], sections: &[(u64, usize, usize)]) {
    let seed = crc32c::crc32c(&file[..112]);
    file[112..116].copy_from_slice(&seed.to_le_bytes());
    for &(number, start, end) in sections {
        let checksum = crc32c::crc32c_append(crc32c::crc32c_append(seed, &number.to_le_bytes()), &file[start..end - 4]);
        file[end - 4..end].copy_from_slice(&checksum.to_le_bytes());
    }
}

#[test]
fn a_forged_cursor_or_result_with_a_right_checksum_is_refused_or_harmless() {
    let forge = |random: &mut Random, sealed: &[u8]| {
        let mut bytes = sealed[..sealed.len() - 4].to_vec();
        overwrite(random, &mut bytes);
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    };
    for_seeds(10, |random| {
        let logs = [random_log(random)];
        let aggregations = vec![Aggregation::histogram(None), Aggregation::facet("a")];
        let request = Request { limit: 2, aggregations, ..request("-b:42") };
        let cursor = first_cursor(&request, &logs);
        let result = partial(&request, &cursor, &logs, 0);
        let next = URL_SAFE_NO_PAD
            .decode(result.clone().finish(&request, &cursor).cursor.unwrap_or(cursor.clone()).encode())
            .unwrap();
        let result = result.encode();
        for _ in 0..200 {
            if let Ok(mut forged) = Cursor::decode(&URL_SAFE_NO_PAD.encode(forge(random, &next))) {
                forged.retain(|partition, _| *partition == logs[0].id);
                page(&request, &forged, &logs);
            }
            let mut all = Partial::empty(&request);
            if Partial::decode(&forge(random, &result)).and_then(|forged| all.merge(forged, &request)).is_ok() {
                all.finish(&request, &cursor).tallies.iter().for_each(|tally| drop(tally.top(3)));
            }
        }
    });
}

#[test]
fn any_elasticsearch_request_gets_a_response_or_an_error() {
    fn mutate_json(random: &mut Random, value: &mut Value) {
        let mut children: Vec<&mut Value> = match value {
            Value::Array(elements) => elements.iter_mut().collect(),
            Value::Object(members) => members.values_mut().collect(),
            _ => Vec::new(),
        };
        if !children.is_empty() && !random.one_in(8) {
            let child = random.below(children.len());
            return mutate_json(random, children.swap_remove(child));
        }
        let text = String::from_utf8_lossy(&mutate(random, value.as_str().unwrap_or("1").as_bytes())).into_owned();
        let odd =
            ["9223372036854775807ms", "now+99999999y/y", "1ms", "quarter", "-18:00", "a", "_value", "@timestamp", "*"];
        let choices = [
            json!(text),
            json!(text),
            json!(random.pick(&odd)),
            json!(i64::MIN),
            json!(i64::MAX),
            json!(1e300),
            json!(null),
            json!([]),
            json!({}),
            json!([value.clone()]),
        ];
        *value = choices[random.below(choices.len())].clone();
    }
    for_seeds(10, |random| {
        let mut logs = [if random.one_in(3) { random_log(random) } else { Log::new("t", 0) }];
        logs[0].append(&[Produced::new(NOW_MS, r#"{"level":"error","message":"Timeout, again","took":[1,2.5,"x"]}"#)]);
        for mut body in (0..25).flat_map(|_| elastic_requests()) {
            mutate_json(random, &mut body);
            let bytes =
                if random.one_in(8) { mutate(random, body.to_string().as_bytes()) } else { body.to_string().into() };
            drop(Endpoint::of("POST", &String::from_utf8_lossy(&mutate(random, b"/t/_doc/0-1"))));
            drop(Search::parse_many(
                &[&mutate(random, b"{\"index\":[\"t\"]}\n")[..], &bytes].concat(),
                &[],
                &[],
                NOW_MS,
            ));
            let response = Search::parse(&bytes, &[], NOW_MS)
                .and_then(|search| search.response(&answer(&search.request, &logs), 0, None));
            assert!(response.is_ok() || response.is_err_and(|error| error.status == 400 && !error.reason.is_empty()));
        }
    });
}
