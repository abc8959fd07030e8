//! The coverage, the cost and the limits of answers.

use chronik_query::{
    Aggregation, Cursor, CursorError, Extent, OPEN_END, Order, Partial, PartialError, Reason, Request, RequestError,
    RunOptions, Value, search,
};

use crate::support::log::{Log, Produced};
use crate::support::realistic::{filled, order};
use crate::support::{NOW_MS, answer, extent_of, first_cursor, offsets_of, page, partial, request};

#[test]
fn the_newest_hits_need_only_the_ends_of_the_logs() {
    let log = filled(1 << 20, 10, order);
    let logs: Vec<Log> = (0..20).map(|partition| Log { id: Log::new("t", partition).id, ..log.clone() }).collect();
    let answer = answer(&request("customer:*"), &logs);
    let places: Vec<_> =
        answer.hits.iter().map(|hit| (log.offsets.end - hit.place.offset, hit.place.partition.partition)).collect();
    assert_eq!(places, (0..50).map(|index| (1 + i64::from(index) / 20, 19 - index % 20)).collect::<Vec<_>>());
    assert!(answer.is_complete() && answer.cursor.is_some() && !answer.is_count_exact);
    assert!(answer.cost.scanned_bytes < 20 * 10_000, "{:?}", answer.cost);
}

#[test]
fn a_record_with_a_late_timestamp_at_an_early_offset_comes_first() {
    let mut log = Log::new("t", 0);
    (0..500).for_each(|offset| log.append(&[Produced::new(if offset == 3 { 9999 } else { offset }, "x")]));
    let indexed = answer(
        &Request { limit: 2, ..request("x") },
        &[log.clone().indexed(RunOptions { block_bytes: 1, hash_bits: 32 })],
    );
    let scanned = answer(&Request { limit: 2, ..request("x") }, &[log]);
    assert_eq!((offsets_of(&indexed), offsets_of(&scanned)), (vec![3, 499], vec![3, 499]));
    assert_eq!(indexed.cost.examined_records, 3);
}

#[test]
fn later_pages_do_not_read_the_offsets_of_earlier_ones_again() {
    let (logs, request) = ([filled(1 << 20, 10, order)], Request { limit: 200, ..request("") });
    let (mut cursor, mut scanned_bytes) = (Some(first_cursor(&request, &logs)), 0);
    while let Some(next) = cursor {
        assert!(next.encode().len() < 120);
        let answer = page(&request, &next, &logs);
        (cursor, scanned_bytes) = (answer.cursor, scanned_bytes + answer.cost.scanned_bytes);
    }
    assert!(scanned_bytes < 2 * logs[0].size_bytes(), "{scanned_bytes}");
}

#[test]
fn the_prefilter_keeps_records_without_the_words_from_the_matcher() {
    let logs = [filled(1 << 20, 40, order)];
    for (query, examined) in [
        ("1000777", 1),
        ("number:1000777", 1),
        ("note:refund", 0),
        ("refund OR /chargeback-[0-9]/", 0),
        ("absent:>1", 0),
        ("amount:>300", 0),
        ("number:[1000005 TO 1000009]", 5),
    ] {
        let cost = answer(&request(query), &logs).cost;
        assert_eq!((cost.examined_records, cost.scanned_bytes), (examined, logs[0].size_bytes()), "{query}");
    }
}

#[test]
fn a_spent_budget_leaves_one_range_missing_and_a_cursor_for_it() {
    let (logs, request) = ([Log::of_values(vec!["x"; 100])], request("y"));
    let cursor = first_cursor(&request, &logs);
    let first = partial(&request, &cursor, &logs, 0).finish(&request, &cursor);
    assert_eq!(
        first.missing.iter().map(|missing| (missing.offsets.clone(), missing.reason)).collect::<Vec<_>>(),
        [(0..84, Reason::Budget)]
    );
    let second = page(&request, &first.cursor.unwrap(), &logs);
    assert_eq!((&second.extents[0].1, second.count, second.is_count_exact, second.cursor), (&(0..84), 0, true, None));
}

#[test]
fn the_end_of_an_answer_repeats_the_search_or_follows_the_log() {
    let (mut logs, request) = ([Log::of_values(["x", "x"])], request("x"));
    let as_of = answer(&request, &logs).extents[0].1.end;
    logs[0].append(&[Produced::new(9, "x")]);
    let within = |offsets| {
        offsets_of(&page(
            &request,
            &Cursor::start(&request, NOW_MS, [Extent { offsets, ..extent_of(&logs[0]) }]),
            &logs,
        ))
    };
    assert_eq!((within(0..as_of), within(as_of..OPEN_END)), (vec![1, 0], vec![2]));
}

#[test]
fn offsets_that_are_demanded_but_not_stable_are_missing_until_they_are() {
    let (mut logs, request) = ([Log::of_values(["x"])], request("x"));
    let first =
        page(&request, &Cursor::start(&request, NOW_MS, [Extent { at_least: 2, ..extent_of(&logs[0]) }]), &logs);
    assert_eq!((&first.missing[0].offsets, first.missing[0].reason), (&(1..2), Reason::NotStable));
    logs[0].append(&[Produced::new(1, "x"), Produced::new(2, "x")]);
    assert_eq!(offsets_of(&page(&request, &first.cursor.unwrap(), &logs)), [1]);
}

#[test]
fn a_partition_that_cannot_be_opened_is_missing_to_its_unknown_end() {
    let request = request("x");
    let cursor = first_cursor(&request, &[Log::new("t", 0)]);
    let answer =
        search(&request, &cursor, &mut |_, _| Err(Reason::Unavailable), &mut |_| false).finish(&request, &cursor);
    assert_eq!((&answer.missing[0].offsets, answer.cursor), (&(0..OPEN_END), Some(cursor)));
}

#[test]
fn a_page_that_one_node_has_cut_by_size_is_not_filled_past_that_cut() {
    let (mut large, mut small) = (Log::new("t", 0), Log::new("t", 1));
    (0..4).for_each(|index| {
        large.append(&[Produced::new(10 + index, vec![b'x'; if index == 0 { 9 << 20 } else { 3 << 20 }])])
    });
    small.append(&[Produced::new(0, "x"), Produced::new(20, "x")]);
    let (logs, request) = ([large, small], request(""));
    let (mut cursor, mut pages) = (Some(first_cursor(&request, &logs)), Vec::new());
    while let Some(next) = cursor {
        let mut all = Partial::empty(&request);
        for share in next.split(|id| id.partition).values() {
            all.merge(partial(&request, share, &logs, u64::MAX), &request).unwrap();
        }
        let answer = all.finish(&request, &next);
        pages.push(answer.hits.iter().map(|hit| hit.place.timestamp).collect::<Vec<_>>());
        cursor = answer.cursor;
    }
    assert_eq!(pages, [&[20, 13, 12][..], &[11], &[10], &[0]]);
}

#[test]
fn results_and_cursors_of_another_search_are_refused() {
    let (logs, request, other) = ([Log::of_values(["x"])], request("x"), request("y"));
    let cursor = first_cursor(&request, &logs);
    let mut result = partial(&request, &cursor, &logs, 9);
    assert_eq!(result.merge(result.clone(), &request), Err(PartialError::Overlap));
    assert_eq!(result.merge(Partial::empty(&other), &request), Err(PartialError::OtherSearch));
    for other in [
        other,
        Request { order: Order::Oldest, ..request.clone() },
        Request { count_up_to: u64::MAX, ..request.clone() },
    ] {
        assert_eq!(cursor.check(&other), Err(CursorError::OtherSearch));
    }
    assert_eq!(Cursor::decode(&cursor.encode()[1..]), Err(CursorError::Malformed));
    assert_eq!(Request { limit: 1001, ..request.clone() }.check(), Err(RequestError::TooManyHits));
    assert_eq!(
        Request { aggregations: vec![Aggregation::facet("a"); 33], ..request }.check(),
        Err(RequestError::TooManyAggregations)
    );
}

#[test]
fn an_automatic_histogram_is_the_same_from_one_node_and_from_several() {
    let mut logs = [Log::new("t", 0), Log::new("t", 1)];
    (0..300).for_each(|index| logs[0].append(&[Produced::new(NOW_MS + 7 * index, "x")]));
    logs[1].append(&[Produced::new(NOW_MS - 3_600_000, "x")]);
    let request = Request { aggregations: vec![Aggregation::histogram(None)], ..request("x") };
    let (cursor, mut all) = (first_cursor(&request, &logs), Partial::empty(&request));
    cursor
        .split(|id| id.partition)
        .values()
        .for_each(|share| all.merge(partial(&request, share, &logs, u64::MAX), &request).unwrap());
    let merged = all.finish(&request, &cursor).tallies;
    assert_eq!(merged, answer(&request, &logs).tallies);
    assert_eq!(merged[0].automatic_interval_ms(), Some(60_000));
    assert_eq!(
        merged[0].counts().collect::<Vec<_>>(),
        [(&Value::Time(NOW_MS - 3_600_000), 1), (&Value::Time(NOW_MS), 300)]
    );
}

#[test]
fn a_facet_with_too_many_values_says_how_many_it_has_left_out() {
    let logs = [Log::of_values((0..10_050).map(|number| format!(r#"{{"n":{number},"rest":{}}}"#, number % 4)))];
    let aggregations = vec![Aggregation::facet("n"), Aggregation::facet("rest")];
    let tallies = answer(&Request { aggregations, limit: 0, ..request("") }, &logs).tallies;
    assert_eq!((tallies[0].counts().count(), tallies[0].left_out(), tallies[1].left_out()), (10_000, 50, 0));
    let long = [Log::of_values((0..1300).map(|number| format!("{number:x<1000}")))];
    let facet = &answer(&Request { aggregations: vec![Aggregation::facet("value")], ..request("") }, &long).tallies[0];
    assert_eq!((facet.counts().count(), facet.left_out()), (1250, 50));
    let [zero, one, two] = ["0", "1", "2"].map(|text| Value::Number(text.to_owned()));
    assert_eq!(tallies[1].top(3), [(&zero, 2513), (&one, 2513), (&two, 2512)]);
}

#[test]
fn the_append_time_of_a_batch_replaces_the_times_of_its_records() {
    let mut log = Log::new("t", 0);
    log.append(&[Produced::new(9, "x"), Produced::new(1, "x")]);
    log.batches[0].has_append_time = true;
    for log in [log.clone(), log.indexed(RunOptions::default())] {
        assert_eq!(offsets_of(&answer(&request("timestamp:9"), &[log])), [1, 0]);
    }
}

#[test]
fn very_many_unreadable_batches_are_all_within_a_bounded_list() {
    let mut logs = [Log::of_values(vec!["x"; 3000])];
    logs[0].batches.iter_mut().step_by(2).for_each(|batch| batch.failure = Some(Reason::Damaged));
    let answer = answer(&Request { limit: 0, ..request("x") }, &logs);
    assert!(answer.missing.len() <= 1000 && answer.count == 1500 && !answer.is_count_exact);
    assert!((0..3000).step_by(2).all(|offset| answer.missing.iter().any(|missing| missing.offsets.contains(&offset))));
}
