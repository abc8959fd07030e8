//! Chooses the saved tables that a restore continues (ADR 0083).

use std::collections::BTreeSet;

use chronik_client::links::{SavedRecord, SavedState};
use chronik_metadata_raft::codec::decode;
use chronik_state::ids::TopicId;
use chronik_state::metadata::record::Record;
use chronik_state::table::{TableRecord, TableSettings};
use chronik_tier::backup::{Contents, StateRecord, Topic};
use chronik_units::text::{harmless, listed};

use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::point::parse_id;
use crate::progress::Observer;

/// Two clusters must not write one table, so only a successor or the operator's word continues one. `is_own`: the backup is of this cluster.
pub(super) fn choose(
    Contents { topics, state, .. }: &mut Contents,
    target: &SavedState,
    (is_successor, is_own): (bool, bool),
    options: &RestoreOptions,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let is_same_place = !state.tables_url.is_empty() && state.tables_url == target.tables_url;
    let continues = target.can_restore && (is_successor || options.include.contains(&Part::Tables));
    let topic_of = |name: &str| topics.iter().find(|topic| topic.name == name);
    let saved = state.records.iter().filter(|record| record.kind == SavedRecord::TABLE);
    let with_older_rows = saved.filter(|saved| topic_of(&saved.topic).is_none_or(|topic| lacks_rows(topic, saved)));
    let with_older_rows = BTreeSet::from_iter(with_older_rows.map(|saved| saved.topic.clone()));
    let has_older_rows = |name: &str| with_older_rows.contains(name);
    // Without its files, the table waits for them, for `table rebuild` or for `table delete`, and the status says so.
    let is_restored = |name: &str| continues && (is_same_place || has_older_rows(name));
    let left_out =
        state.records.extract_if(.., |record| record.kind == SavedRecord::TABLE && !is_restored(&record.topic));
    let left_out = Vec::from_iter(left_out.map(|record| record.topic));
    let (shorter, equal): (Vec<&str>, Vec<&str>) =
        left_out.iter().map(String::as_str).partition(|name| has_older_rows(name));
    // The table may have got older rows after the backup, or below level 14.
    let doubtful = if shorter.is_empty() && !is_own { &equal } else { &shorter };
    if !doubtful.is_empty() && is_same_place && target.can_restore && options.automatic_number.is_none() {
        let lacks = if shorter.is_empty() { "may lack" } else { "lacks" };
        return Err(Error::NeedsChoice {
            what: format!("{}: the backup {lacks} records of which the table has rows", listed("table", doubtful)),
            fix: "if the old cluster is lost, continue its tables with --include tables\n\
                  if it still runs, add --skip tables; new tables then begin with the restored records"
                .to_owned(),
        });
    }
    let place = if state.tables_url.is_empty() { "the data directory of the old node" } else { &state.tables_url };
    for (names, kind, rows) in [(shorter, "warning", ", and lacks its older rows"), (equal, "note", "")] {
        if !names.is_empty() {
            let names = listed("table", &names);
            observer.remark(&harmless(&format!(
                "{kind}: {names}: not continued. A new table begins with the restored records{rows}. The old files are in {place}"
            )));
        }
    }
    Ok(())
}

/// Returns whether the `saved` table of a topic may have rows that a new one would lack.
fn lacks_rows(topic: &Topic, saved: &StateRecord) -> bool {
    let Ok(Record::Table(TableRecord { table: Some(table), .. })) = decode(&saved.record) else { return true };
    let keeps_replaced = TableSettings::of(&topic.configs).is_none_or(|settings| !settings.mode.is_upsert());
    table.outlives_records_of(TopicId(parse_id(&topic.id).to_be_bytes()))
        || topic.partitions.iter().any(|partition| partition.start_offset > 0)
        || (topic.is_compacted() && keeps_replaced)
}
