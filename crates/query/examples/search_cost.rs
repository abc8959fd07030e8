//! Scans and indexes generated records, for counting instructions with callgrind (`docs/adr/0053-search.md`).
//!
//! `search_cost orders|logs MIB` prints one line for each call of `measured`. With a third argument, it prints the values
//! of the records instead, as input for other tools.

#[path = "../tests/engine/support/mod.rs"]
#[expect(dead_code, reason = "the example uses only the generated records and the partition in memory")]
mod support;

use std::hint::black_box;
use std::io::Write;

use chronik_query::{Aggregation, Request, RunOptions, merge_runs};

use self::support::log::{Log, open};
use self::support::random::Random;
use self::support::realistic::{filled, log_line, order, uuid};
use self::support::{answer, request};

/// A batch of about 16 KiB, the default of the Java producer.
const BATCH_RECORDS: usize = 40;

const ORDER_QUERIES: [&str; 9] = [
    "chargeback",
    "1004711",
    "customer.id:cust-4211",
    "charge*",
    "/ref-[0-9]+/",
    "\"card declined\"",
    "status:=Paid region:eu",
    "amount:>=299",
    "-note:*",
];
const LOG_QUERIES: [&str; 6] =
    ["chargeback", "4711", "10.251.7.42", "timeout", "level:ERROR service:billing", "-level:INFO"];

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [kind, mebibytes, rest @ ..] = arguments.as_slice() else {
        panic!("usage: search_cost orders|logs MIB [values]")
    };
    let record = if kind == "orders" { order } else { log_line };
    let log = filled(mebibytes.parse::<u64>().expect("MIB is a number") << 20, BATCH_RECORDS, record);
    if !rest.is_empty() {
        let (mut random, mut out) = (Random::new(1), std::io::BufWriter::new(std::io::stdout()));
        for value in (0..log.offsets.end as usize).filter_map(|number| record(&mut random, number).value) {
            out.write_all(&[&value[..], b"\n"].concat()).expect("the output is open");
        }
        return;
    }
    let bytes = log.size_bytes();
    let case = |name: &str, work: &mut dyn FnMut() -> u64| println!("{name}\t{bytes}\t{}", measured(work));
    let count = |query: &str| Request { count_up_to: u64::MAX, ..request(query) };
    let id = uuid(&mut Random::new(2));
    let mut logs = [log];
    for query in [id.as_str()].iter().chain(if kind == "orders" { &ORDER_QUERIES[..] } else { &LOG_QUERIES }) {
        let request = count(query);
        case(&format!("scan {query}"), &mut || answer(&request, &logs).count);
    }
    let histogram = Request { aggregations: vec![Aggregation::histogram(None)], ..request("") };
    case("histogram of all", &mut || answer(&histogram, &logs).count);
    let facet = Request {
        aggregations: vec![Aggregation::facet(if kind == "orders" { "status" } else { "level" })],
        ..request("")
    };
    case("facet of all", &mut || answer(&facet, &logs).count);
    case("scan an id, one record per batch", &mut {
        let (request, small) = (count(&id), [filled(bytes, 1, record)]);
        move || answer(&request, &small).count
    });
    index(&mut logs[0], &case);
    let request = count(&id);
    case("look up an id", &mut || answer(&request, &logs).cost.index_bytes);
}

/// Builds four runs and merges them. The result of each case is the size of its files.
fn index(log: &mut Log, case: &dyn Fn(&str, &mut dyn FnMut() -> u64)) {
    let quarters = log
        .batches
        .chunks(log.batches.len().div_ceil(4))
        .map(|part| part[0].offsets.start..part[part.len() - 1].offsets.end);
    let (quarters, mut runs) = (quarters.collect::<Vec<_>>(), Vec::new());
    case("index", &mut || {
        runs = quarters.iter().map(|offsets| open(log.run_file(offsets.clone(), RunOptions::default()))).collect();
        runs.iter().map(|run| run.size_bytes()).sum()
    });
    case("merge", &mut || {
        let file = merge_runs(&runs.iter().map(AsRef::as_ref).collect::<Vec<_>>(), RunOptions::default());
        log.runs = vec![open(file.expect("the runs are neighbours"))];
        log.runs[0].size_bytes()
    });
}

#[inline(never)]
fn measured(work: &mut dyn FnMut() -> u64) -> u64 {
    black_box(black_box(work)())
}
