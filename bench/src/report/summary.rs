//! The generated part of `docs/performance.md`: the medians of selected rows, and the missed limits.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use super::record::Record;
use super::text::{bound, cells, number, systems};
use crate::figure::{Row, Verdict};
use crate::peer::Peer;

/// A table of the page. Its columns are the systems that its rows have.
struct Section {
    heading: &'static str,
    lines: &'static [Line],
}

/// A row of a stored figure, with the text that the page shows for it.
struct Line {
    figure: &'static str,
    /// Start of the row's name. The first row of the figure with this start and unit is taken.
    row: &'static str,
    unit: &'static str,
    label: &'static str,
}

const fn line(figure: &'static str, row: &'static str, unit: &'static str, label: &'static str) -> Line {
    Line { figure, row, unit, label }
}

/// The figures whose limits the page shows also when they are met.
const DISK_FIGURES: [&str; 5] = ["neighbours", "neighbours-local", "network-disk", "local-disk", "three-disks"];

const SECTIONS: &[Section] = &[
    Section {
        heading: "Produce",
        lines: &[
            line("produce-synced", "produce", "CPU-s/GB", "one producer, batches of 100 KiB"),
            line("produce-synced", "throughput", "MB/s", "the same"),
            line("produce-synced", "resident memory", "MiB", "the same, resident memory"),
            line("produce-compressed", "produce, 100 × 1 KiB batches, zstd", "CPU-s/GB", "the same with zstd"),
            line("produce-compressed", "produce, 100 × 1 KiB batches, lz4", "CPU-s/GB", "the same with lz4"),
            line("shapes", "1 record per batch", "CPU-s/GB", "one producer, one record per batch"),
            line("shapes", "1 record per batch", "MB/s", "the same"),
            line("shapes", "1,000 partitions", "CPU-s/GB", "50 producers, 1,000 partitions, batches of 10 KiB"),
            line("shapes", "1,000 partitions", "MB/s", "the same"),
        ],
    },
    Section {
        heading: "Several producers at full speed",
        lines: &[
            line("large-batches", "900 KiB", "MB/s", "4 producers, 4 partitions, batches of 900 KiB"),
            line("large-batches", "900 KiB batches, 4 producers, 4 partitions, p99", "ms", "the same, p99"),
            line("large-batches", "processor time", "CPU-s/GB", "the same"),
            line("large-batches", "bytes written", "×", "the same, bytes written per produced byte"),
            line("medium-batches", "10 KiB", "MB/s", "16 producers, 64 partitions, batches of 10 KiB"),
            line("medium-batches", "10 KiB batches, 16 producers, 64 partitions, p99", "ms", "the same, p99"),
            line("medium-batches", "processor time", "CPU-s/GB", "the same"),
            line("medium-batches", "bytes written", "×", "the same, bytes written per produced byte"),
        ],
    },
    Section {
        heading: "Runs of 10 GB on the local disk",
        lines: &[
            line("local-disk", "local disk", "MB/s", "4 producers, 16 partitions, batches of 100 KiB"),
            line("local-disk", "processor time", "CPU-s/GB", "the same"),
            line("local-disk", "busiest thread", "CPU-s/GB", "the same, busiest thread"),
        ],
    },
    Section {
        heading: "Network disk",
        lines: &[
            line("network-disk", "900 KiB", "MB/s", "900 KiB on 4 partitions, until all is on the disk"),
            line("network-disk", "100 KiB", "MB/s", "100 KiB on 16 partitions"),
            line("network-disk", "100 KiB", "×", "the same, bytes written per produced byte"),
            line("network-disk", "16 KiB", "MB/s", "16 KiB on 64 partitions"),
            line("network-disk", "4 Java", "MB/s", "4 Java producers with keys, 32 partitions"),
            line("network-disk", "4 Java", "×", "the same, bytes written per produced byte"),
            line("network-disk", "10 MB/s: p50", "ms", "a producer of 10 MB/s, p50"),
            line("network-disk", "10 MB/s: p99", "ms", "the same, p99"),
            line("neighbours", "a cold reader: producer, p99", "ms", "the same beside a cold reader"),
            line("neighbours", "a cold reader: its rate", "MB/s", "that reader"),
            line("three-disks", "one record at a time: p50", "ms", "a disk per node: one record at a time, p50"),
            line("three-disks", "10 MB/s: p50", "ms", "the same at 10 MB/s"),
            line("three-disks", "100 KiB", "MB/s", "the same, 100 KiB on 6 partitions"),
        ],
    },
    Section {
        heading: "Latency",
        lines: &[
            line("one-record", "one record at a time, p50", "µs", "a producer that waits for each record, p50"),
            line("one-record", "one record at a time, p99", "µs", "the same, p99"),
            line("many-producers", "64 producers on 64 partitions, p50", "µs", "64 such producers, p50"),
            line("end-to-end", "end to end at 1000/s, p50", "µs", "producer to consumer at 1,000 records/s, p50"),
            line("end-to-end", "end to end at 1000/s, p99", "µs", "the same, p99"),
        ],
    },
    Section {
        heading: "Fetch",
        lines: &[
            line("fetch", "fetch from cache, 8 MiB", "CPU-s/GB", "one consumer, from the cache, 8 MiB per fetch"),
            line("fetch", "throughput", "MB/s", "the same"),
            line("fetch", "fetch from cache, 1 MiB", "CPU-s/GB", "the same with 1 MiB per fetch"),
            line("fetch", "ten consumers", "MB/s", "ten consumers together"),
        ],
    },
    Section {
        heading: "Idle node and start",
        lines: &[
            line("idle", "idle: resident memory", "MiB", "idle, resident memory"),
            line("idle", "idle: processor time", "% of a core", "idle"),
            line("partitions", "added memory while idle", "MiB", "memory for 10,000 idle partitions"),
            line("start", "start", "ms", "empty directory to the first acknowledged record"),
            line("restart", "kill -9, 1 GB on disk in one", "ms", "the same after `kill -9` with 1 GB on disk"),
            line("restart", "kill -9, 10 GB", "ms", "the same with 10 GB"),
            line("partitions", "start to first", "ms", "the same with 10,000 partitions"),
        ],
    },
    Section {
        heading: "Three nodes on one machine",
        lines: &[
            line("cluster", "produce to three", "CPU-s/GB", "three replicas, acks=all, batches of 100 KiB, all nodes"),
            line("cluster", "produce to three", "MB/s", "the same"),
            line("cluster", "resident memory", "MiB", "the same, resident memory of all nodes"),
            line("cluster", "commit latency at the same rate, p50", "ms", "commit latency at the same rate, p50"),
            line("cluster", "commit latency at the same rate, p99", "ms", "the same, p99"),
            line("cluster", "1,000 idle partitions", "% of a core", "1,000 idle partitions, per node"),
        ],
    },
    Section {
        heading: "Quorum commit",
        lines: &[
            line("slow-follower", "all healthy: p99", "ms", "all healthy, p99"),
            line("slow-follower", "a follower is stopped: p99", "ms", "a follower is stopped, p99"),
            line("slow-follower", "a follower is 500 ms away: p99", "ms", "a follower is 500 ms away, p99"),
            line("sites", "sites 20 and 140 ms away: commit p50", "ms", "sites 20 and 140 ms away, p50"),
            line("sites", "one partition over 140 ms", "MB/s", "one partition over 140 ms"),
            line("quorum-cost", "failover after kill", "ms", "failover after `kill -9`"),
        ],
    },
    Section {
        heading: "Links",
        lines: &[
            line("links", "processor time with", "CPU-s/GB", "with the destination node"),
            line("links", "memory with", "MiB", "the same"),
            line("links", "processor time of", "CPU-s/GB", "the copying alone"),
            line("links", "memory of", "MiB", "the same"),
            line("links", "throughput without delay", "MB/s", "a backlog on 8 partitions"),
            line("links", "throughput over 100 ms", "MB/s", "the same over 100 ms"),
            line("links", "throughput with 1,000", "MB/s", "on 1,000 partitions"),
            line("links", "lag at that load", "ms", "lag at half of MirrorMaker's throughput, p99"),
            line("links", "lag without delay", "ms", "lag at half of each one's own throughput, p99"),
            line("links", "lag over 100 ms", "ms", "the same over 100 ms"),
            line("links", "producer at the source", "ms", "a producer at the source, p99"),
        ],
    },
    Section {
        heading: "Transactions and groups",
        lines: &[
            line("transactions", "small transactions, 16", "commits/s", "16 producers, one record per transaction"),
            line("transactions", "large transactions", "CPU-s/GB", "transactions of 10 MB"),
            line("rebalance", "protocol `classic`: time", "ms", "rebalance of 100 members, protocol `classic`"),
            line("rebalance", "protocol `consumer`: time", "ms", "the same, protocol `consumer`"),
            line("coordinator-load", "100,000 groups", "ms", "start with 100,000 groups"),
            line("coordinator-load", "100,000 groups", "MiB", "the same, resident memory"),
        ],
    },
    Section {
        heading: "Compaction",
        lines: &[
            line("compaction", "from the switch", "s", "1 GB with 1,000,000 keys"),
            line("compaction", "peak resident memory during", "MiB", "peak resident memory"),
            line("compaction", "p99 of the producer before", "ms", "p99 of another topic's producer, before"),
            line("compaction", "p99 of the producer during", "ms", "the same during compaction"),
        ],
    },
    Section {
        heading: "TLS",
        lines: &[
            line("tls", "produce over TLS", "CPU-s/GB", "produce, batches of 100 KiB"),
            line("tls", "fetch over TLS", "CPU-s/GB", "fetch, 1 MiB at a time"),
            line("logins", "SASL_SSL: broker", "CPU-µs per login", "handshake and SCRAM login"),
        ],
    },
    Section { heading: "ACLs", lines: &[line("acls", "broker", "CPU-µs per request", "produce of one record")] },
    Section {
        heading: "Tiering",
        lines: &[
            line("tiering", "sequential read", "MB/s", "sequential read from a directory on the node's disk"),
            line("tiering", "tiering: p99", "ms", "p99 of a producer during an upload without a limit"),
            line("tiering", "new replica", "s", "new replica of a tiered partition, until it is in sync"),
            line("tiering", "peak resident memory while reading", "MiB", "peak resident memory with 32 consumers"),
        ],
    },
    Section {
        heading: "Search in 10 GB",
        lines: &[
            line("search", "a rare id by the index", "ms", "a rare id by the index"),
            line("search", "a rare id by a scan", "ms", "the same by a scan"),
            line("search", "a rare id by a scan", "CPU-s/GB", "the same"),
            line("search", "the newest 50", "ms", "the newest 50 hits of a frequent word"),
            line("search", "the exact count", "ms", "their exact count"),
            line("search", "indexing", "CPU-s/GB", "indexing, or ingestion"),
        ],
    },
    Section {
        heading: "Schema registry",
        lines: &[
            line("schemas", "lookups by id", "1/s", "lookups by id"),
            line("schemas", "registration", "ms", "a registration"),
            line("schemas", "resident memory", "MiB", "resident memory"),
        ],
    },
    Section {
        heading: "Half an hour of load",
        lines: &[
            line("long", "throughput", "records/s", "a quarter of the maximum rate, with consumers and retention"),
            line("long", "acknowledgement p99", "µs", "acknowledgement, p99"),
            line("long", "raw fdatasync p99", "µs", "a raw fdatasync on the same disk meanwhile, p99"),
            line("long", "resident memory", "MiB", "resident memory"),
        ],
    },
    Section {
        heading: "Compared with an earlier Chronik",
        lines: &[
            line("baseline", "start to first", "ms", "empty directory to the first acknowledged record"),
            line("baseline", "one record at a time: p50", "µs", "a producer that waits for each record, p50"),
            line("baseline", "produce, 100 × 1 KiB batches", "CPU-s/GB", "one producer, batches of 100 KiB"),
            line("baseline", "fetch from cache", "CPU-s/GB", "one consumer, 1 MiB per fetch"),
        ],
    },
];

/// Returns the machines, the tables and the missed limits. `notes` has the cause of each miss, by the name of its claim.
pub(super) fn text(records: &[Record], notes: &BTreeMap<String, String>) -> String {
    let machines: BTreeSet<&str> = records.iter().map(|record| record.machine.as_str()).collect();
    let mut out = format!("Measured on: {}.\n\n", Vec::from_iter(machines).join("; "));
    for section in SECTIONS {
        table(&mut out, section, records);
    }
    limits(&mut out, "Met limits for disks", &DISK_FIGURES, records);
    limits(&mut out, "Met limits for search, the console and schemas", &["search", "console", "schemas"], records);
    misses(&mut out, records, notes);
    out
}

/// Lists the limits of these figures that are met. [`misses`] lists the others.
fn limits(out: &mut String, heading: &str, figures: &[&str], records: &[Record]) {
    let records = records.iter().filter(|record| figures.contains(&record.figure.as_str()));
    let claims = records.flat_map(|record| &record.outcome.claims);
    let claims: Vec<_> = claims.filter(|claim| claim.verdict() != Verdict::Missed).collect();
    if claims.is_empty() {
        return;
    }
    let _ = writeln!(out, "### {heading}\n\n| ratio | measured | limit | aim |\n|---|---|---|---|");
    for claim in claims {
        let (measured, limit) = (number(claim.middle().median), bound(claim, claim.must));
        let _ = writeln!(out, "| {} | {measured} | {limit} | {} |", claim.what, claim.aim);
    }
    out.push('\n');
}

impl Line {
    fn find<'a>(&self, records: &'a [Record]) -> Option<(&'a Record, &'a Row)> {
        let record = records.iter().find(|record| record.figure == self.figure)?;
        let row = record.outcome.rows.iter().find(|row| row.what.starts_with(self.row) && row.unit == self.unit)?;
        Some((record, row))
    }
}

fn table(out: &mut String, section: &Section, records: &[Record]) {
    let found: Vec<_> = section.lines.iter().filter_map(|line| Some((line, line.find(records)?))).collect();
    if found.is_empty() {
        return;
    }
    let mut systems = systems(found.iter().map(|(_, (_, row))| *row));
    // The earlier program has a section of its own, and its other columns are in the page with all figures.
    if section.lines.iter().any(|line| DISK_FIGURES.contains(&line.figure)) {
        systems.retain(|system| !system.starts_with(Peer::Baseline.name()));
    }
    // A version that all rows share stands in the corner instead of a column.
    let versions: BTreeSet<&str> = found.iter().map(|(_, (record, _))| minor_version(record)).collect();
    let shared = versions.first().filter(|_| versions.len() == 1);
    let header = match shared {
        Some(version) => format!("| version {version} | {} |", systems.join(" | ")),
        None => format!("| | {} | version |", systems.join(" | ")),
    };
    let rule = "---|".repeat(1 + systems.len() + usize::from(shared.is_none()));
    let _ = writeln!(out, "### {}\n\n{header}\n|{rule}", section.heading);
    for (line, (record, row)) in found {
        let medians = cells(row, &systems, |samples| number(samples.middle().median)).join(" | ");
        let version = if shared.is_some() { String::new() } else { format!(" {} |", minor_version(record)) };
        let _ = writeln!(out, "| {}, {} | {medians} |{version}", line.label, line.unit);
    }
    out.push('\n');
}

fn misses(out: &mut String, records: &[Record], notes: &BTreeMap<String, String>) {
    let claims = || records.iter().flat_map(|record| record.outcome.claims.iter().map(move |claim| (record, claim)));
    let missed: Vec<_> = claims().filter(|(_, claim)| claim.verdict() == Verdict::Missed).collect();
    let total = claims().count();
    let _ = writeln!(out, "### Missed limits\n\n{} of {total} limits are met.\n", total - missed.len());
    if !missed.is_empty() {
        out.push_str("| figure | measured | limit | version | cause |\n|---|---|---|---|---|\n");
    }
    for (record, claim) in missed {
        let measured = format!("{} {}", number(claim.middle().median), claim.unit);
        let cause = notes.get(&claim.name).map_or("Not profiled.", |note| note.trim());
        let (limit, version) = (bound(claim, claim.must), minor_version(record));
        let _ = writeln!(out, "| {} | {} | {limit} | {version} | {cause} |", claim.what, measured.trim_end());
    }
}

/// Returns `0.7` for version 0.7.0.
fn minor_version(record: &Record) -> &str {
    record.version.rsplit_once('.').map_or(&record.version, |(minor, _)| minor)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::figures::{ALL, APART};
    use crate::sample::Samples;

    #[test]
    fn a_miss_has_its_note_and_a_met_limit_has_none() {
        let notes = BTreeMap::from([("name".to_owned(), "Because.".to_owned())]);
        let missed = text(&[Record::example(3.0)], &notes);
        assert!(missed.contains("0 of 1 limits are met."), "{missed}");
        assert!(missed.contains("| a thing against another | 3.00 × | ≤ 2 | 0.7 | Because. |"), "{missed}");
        assert!(!text(&[Record::example(1.5)], &notes).contains("Because."));
        assert!(text(&[Record::example(3.0)], &BTreeMap::new()).contains("Not profiled."));
    }

    #[test]
    fn a_line_has_the_median_of_its_row_and_the_version() {
        let samples = |values: &[f64]| Samples { values: values.to_vec(), ..Samples::default() };
        let mut record = Record { figure: "tls".to_owned(), ..Record::example(1.0) };
        record.outcome.row("fetch over TLS: throughput", "MB/s", vec![("Chronik", samples(&[500.0]))]);
        record.outcome.row("fetch over TLS: broker", "CPU-s/GB", vec![("Chronik", samples(&[9.0, 1.0, 2.0]))]);
        let page = text(std::slice::from_ref(&record), &BTreeMap::new());
        let table = "| version 0.7 | Chronik |\n|---|---|\n| fetch, 1 MiB at a time, CPU-s/GB | 2.00 |\n\n";
        assert!(page.contains(table), "{page}");
        assert!(!page.contains("### Produce"), "{page}");

        let mut newer = Record { figure: "logins".to_owned(), version: "0.8.0".to_owned(), ..Record::example(1.0) };
        newer.outcome.row("SASL_SSL: broker", "CPU-µs per login", vec![("Chronik", samples(&[300.0]))]);
        let page = text(&[record, newer], &BTreeMap::new());
        let table = "| | Chronik | version |\n|---|---|---|\n| fetch, 1 MiB at a time, CPU-s/GB | 2.00 | 0.7 |\n";
        assert!(page.contains(table), "{page}");
    }

    #[test]
    fn a_met_limit_is_listed_only_for_a_figure_of_disks() {
        let record = Record { figure: "three-disks".to_owned(), ..Record::example(1.5) };
        let page = text(&[record], &BTreeMap::new());
        assert!(page.contains("| a thing against another | 1.50 | ≤ 2 | 1 |\n"), "{page}");
        assert!(!text(&[Record::example(1.5)], &BTreeMap::new()).contains("limits for disks"));
    }

    #[test]
    fn a_missed_limit_is_listed_once() {
        let record = Record { figure: "three-disks".to_owned(), ..Record::example(3.0) };
        assert_eq!(text(&[record], &BTreeMap::new()).matches("a thing against another").count(), 1);
    }

    #[test]
    fn the_stored_results_have_every_line() {
        let records = Record::read_all(&Path::new(env!("CARGO_MANIFEST_DIR")).join("results")).unwrap();
        for line in SECTIONS.iter().flat_map(|section| section.lines) {
            let is_known = ALL.iter().chain(APART).any(|figure| figure.name == line.figure);
            assert!(is_known, "there is no figure `{}`", line.figure);
            // A figure has no section until its first run is stored.
            if records.iter().any(|record| record.figure == line.figure) {
                assert!(line.find(&records).is_some(), "{} has no row `{}` in {}", line.figure, line.row, line.unit);
            }
        }
    }
}
