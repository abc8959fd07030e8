//! `bench/results/figures.md`: all limits, the charts, and every row of every figure with its interval.

use std::fmt::Write;

use super::charts;
use super::record::Record;
use super::text::{bound, cells, number, spread, systems};
use crate::figure::Verdict;
use crate::long;
use crate::sample::Samples;

const INTRODUCTION: &str = "\
# All figures

`cargo xtask bench page` generates this page from the JSON files beside it. A value is the median of the rounds, followed by its
interval. [README.md](README.md) describes the method, and [docs/performance.md](../../docs/performance.md) the compared systems.

";

pub(super) fn text(records: &[Record]) -> String {
    let mut out = INTRODUCTION.to_owned();
    limits(&mut out, records);
    out.push_str("## Charts\n\n");
    for chart in charts::ALL.iter().filter(|chart| charts::has_lines(chart, records)) {
        let _ = writeln!(out, "![{}]({}.svg)\n", chart.title, chart.name);
    }
    for record in records {
        figure(&mut out, record);
    }
    format!("{}\n", out.trim_end())
}

fn limits(out: &mut String, records: &[Record]) {
    out.push_str("## Limits\n\n| figure | measured | limit | aim | result |\n|---|---|---|---|---|\n");
    for claim in records.iter().flat_map(|record| &record.outcome.claims) {
        let measured = format!("{} {}", spread(&claim.middle()), claim.unit);
        let verdict = match claim.verdict() {
            Verdict::Missed => "**limit missed**",
            other => other.word(),
        };
        let (limit, aim) = (bound(claim, claim.must), bound(claim, claim.aim));
        let _ = writeln!(out, "| {} | {} | {limit} | {aim} | {verdict} |", claim.what, measured.trim_end());
    }
    out.push('\n');
}

fn figure(out: &mut String, record: &Record) {
    let _ = writeln!(out, "## {}\n\n{}.\n\n{}\n", record.figure, upper(&record.about), conditions(record));
    let systems = systems(&record.outcome.rows);
    if !systems.is_empty() {
        let _ = writeln!(out, "| | {} |", systems.join(" | "));
        let _ = writeln!(out, "|---|{}", "---|".repeat(systems.len()));
    }
    for row in &record.outcome.rows {
        let unit = if row.unit.is_empty() { String::new() } else { format!(", {}", row.unit) };
        let _ = writeln!(out, "| {}{unit} | {} |", row.what, cells(row, &systems, value).join(" | "));
    }
    out.push('\n');
    for remark in &record.outcome.remarks {
        let _ = writeln!(out, "{remark}\n");
    }
    if record.figure == long::FIGURE.name {
        out.push_str("![The long run over time: throughput, latency, memory and disk space](long.svg)\n\n");
    }
}

/// Returns the sentences on version, date, machine and load of a measurement.
fn conditions(record: &Record) -> String {
    let Record { version, commit, date, machine, .. } = record;
    let level = record.outcome.chronik_version.map(|level| format!(", `chronik.version` {level}")).unwrap_or_default();
    let columns = record.outcome.rows.iter().flat_map(|row| &row.columns);
    let load = columns.flat_map(|column| &column.samples.loads).copied().reduce(f64::max);
    let load = load.map(|load| format!(", at a load average of up to {load:.1}")).unwrap_or_default();
    let seconds = number(record.seconds);
    format!("Version {version} (commit {commit}{level}), {date} UTC, on {machine}. It took {seconds} s{load}.")
}

/// Returns the median, with its interval if there are several samples.
fn value(samples: &Samples) -> String {
    let middle = samples.middle();
    if samples.values.len() > 1 { spread(&middle) } else { number(middle.median) }
}

fn upper(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map(|first| first.to_uppercase().chain(letters).collect()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_has_its_interval_and_verdict() {
        let page = text(&[Record::example(3.0)]);
        let line = "| a thing against another | 3.00 (3.00 – 3.00) × | ≤ 2 | ≤ 1 | **limit missed** |";
        assert!(page.contains(line), "{page}");
    }

    #[test]
    fn a_figure_states_its_version_commit_level_and_date() {
        let mut record = Record::example(1.0);
        record.outcome.chronik_version = Some(5);
        let page = text(&[record]);
        let line = "Version 0.7.0 (commit abc, `chronik.version` 5), 2026-01-01 00:00 UTC, on a machine.";
        assert!(page.contains(line), "{page}");
    }
}
