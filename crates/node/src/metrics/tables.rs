//! The tables that this node writes. A node without tables declares these metrics, and has no series of them.

use chronik_table::{TableStatus, Tables};

use super::catalogue::*;
use super::text::Text;

pub(super) fn write(text: &mut Text, tables: &Tables) {
    let own = tables.own_status();
    let mut states = text.family(&TABLE_STATE);
    for table in &own {
        states.sample(&[&table.topic, table.state], 1.0);
    }
    let mut per_table = |metric, value: fn(&TableStatus) -> Option<f64>| {
        let mut family = text.family(metric);
        for table in &own {
            if let Some(value) = value(table) {
                family.sample(&[&table.topic], value);
            }
        }
    };
    per_table(&TABLE_ROWS, |table| Some(table.rows as f64));
    per_table(&TABLE_BAD_ROWS, |table| Some(table.bad_rows as f64));
    // Switching a table off ends its alert.
    per_table(&TABLE_STALE_ROWS, |table| Some(if table.state == "off" { 0.0 } else { table.stale_rows as f64 }));
    per_table(&TABLE_FILES, |table| Some(table.files as f64));
    per_table(&TABLE_SIZE, |table| Some(table.bytes as f64));
    per_table(&TABLE_MISSED, |table| table.writer.map(|_| table.missed_offsets as f64));
    per_table(&TABLE_LAG, |table| {
        let is_first_copy = table.state == "running";
        table.behind_ms.map(|ms| ms as f64 / 1e3).or(is_first_copy.then_some(f64::INFINITY))
    });
    let (used, limit) = tables.key_memory_bytes();
    for (metric, bytes) in [(&TABLE_KEY_MEMORY, used), (&TABLE_KEY_MEMORY_LIMIT, limit)] {
        let mut family = text.family(metric);
        if !own.is_empty() {
            family.sample(&[], bytes as f64);
        }
    }
}
