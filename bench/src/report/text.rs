//! A figure on the terminal, and the numbers and table cells of the pages.

use crate::figure::{Better, Claim, Outcome, Row};
use crate::sample::{Middle, Samples};

pub(crate) fn print(outcome: &Outcome) {
    for row in &outcome.rows {
        println!("  {} [{}]", row.what, row.unit);
        for column in &row.columns {
            let middle = column.samples.middle();
            println!("    {:<26} {}", column.system, spread(&middle));
        }
    }
    for claim in &outcome.claims {
        println!(
            "  {}: {} {} (limit {}, aim {}): {}",
            claim.what,
            spread(&claim.middle()),
            claim.unit,
            bound(claim, claim.must),
            bound(claim, claim.aim),
            claim.verdict().word()
        );
    }
    for remark in &outcome.remarks {
        println!("  {remark}");
    }
}

/// Returns a limit or an aim of the claim with its sign, such as `≤ 2`.
pub(super) fn bound(claim: &Claim, value: f64) -> String {
    format!("{} {value}", if claim.better == Better::Less { "≤" } else { "≥" })
}

/// Returns the systems of the rows, in the order in which they first appear.
pub(super) fn systems<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Vec<&'a str> {
    let mut systems = Vec::new();
    for column in rows.into_iter().flat_map(|row| &row.columns) {
        if !systems.contains(&column.system.as_str()) {
            systems.push(column.system.as_str());
        }
    }
    systems
}

/// Returns a cell of the row for each system; it is empty if the system was not measured.
pub(super) fn cells(row: &Row, systems: &[&str], format: fn(&Samples) -> String) -> Vec<String> {
    let column = |system: &str| row.columns.iter().find(|column| column.system == system);
    systems.iter().map(|system| column(system).map(|column| format(&column.samples)).unwrap_or_default()).collect()
}

/// A median with its interval, in three digits.
pub(crate) fn spread(middle: &Middle) -> String {
    format!("{} ({} – {})", number(middle.median), number(middle.low), number(middle.high))
}

/// A number in three digits that mean something.
pub(crate) fn number(value: f64) -> String {
    match value.abs() {
        size if size >= 100.0 => format!("{value:.0}"),
        size if size >= 10.0 => format!("{value:.1}"),
        size if size >= 1.0 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

#[cfg(test)]
mod tests {
    use super::number;

    #[test]
    fn three_digits() {
        assert_eq!([1234.5, 99.96, 9.994, 0.1234].map(number), ["1234", "100.0", "9.99", "0.123"]);
    }
}
