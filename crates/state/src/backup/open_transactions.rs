//! The transactions that a restore drops, because they are open at its point (ADR 0083).
//!
//! A mirror or a table reads a transaction after its commit, and need not have reached the marker. So it can have the dropped
//! records and still end within the restored offsets, where the leader epochs show no difference.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::check_note;
use super::lineage::VALUE_BYTES_MAX;
use crate::ids::Offset;
use crate::metadata::configs::ConfigMap;
use crate::metadata::record::Record;
use crate::metadata::{Image, MetadataError};

/// The config that stores [`OpenTransactions`]. It needs level 14.
pub const OPEN_TRANSACTIONS_CONFIG: &str = "chronik.restore.open.transactions";
const LEVEL: i16 = 14;

/// The first offset of a dropped transaction, by partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OpenTransactions(BTreeMap<usize, Offset>);

/// The part of a mirror in which a record that its source lacks counts as dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DroppedSearch {
    Nowhere,
    /// All records from this offset on. A gap of compaction counts too, because it looks the same.
    From(Offset),
    /// Samples of the last records, because a restore below level 14 notes nothing.
    NearTheEnd,
}

impl OpenTransactions {
    /// Returns those that the restore of a topic has noted.
    pub fn of(configs: &ConfigMap) -> OpenTransactions {
        configs.get(OPEN_TRANSACTIONS_CONFIG).and_then(|value| OpenTransactions::parse(value)).unwrap_or_default()
    }

    pub fn first_offset(&self, partition: usize) -> Option<Offset> {
        self.0.get(&partition).copied()
    }

    /// Returns false if that offset or an earlier one is known.
    pub fn insert(&mut self, partition: usize, offset: Offset) -> bool {
        let is_first = self.first_offset(partition).is_none_or(|known| offset < known);
        self.0.extend(is_first.then_some((partition, offset)));
        is_first
    }

    /// Returns the value of the config; `None` if it is too long for one.
    pub fn to_config(&self) -> Option<String> {
        let entries = Vec::from_iter(self.0.iter().map(|(partition, offset)| format!("{partition}:{offset}")));
        Some(entries.join(",")).filter(|value| value.len() <= VALUE_BYTES_MAX)
    }

    /// Chooses the search in the mirror of a partition, which ends at `end_offset`.
    pub fn search(&self, partition: usize, end_offset: Offset, may_be_compacted: bool) -> DroppedSearch {
        match self.first_offset(partition) {
            Some(first) if first < end_offset => DroppedSearch::From(first),
            None if !may_be_compacted => DroppedSearch::NearTheEnd,
            _ => DroppedSearch::Nowhere,
        }
    }

    fn parse(value: &str) -> Option<OpenTransactions> {
        let entry = |entry: &str| {
            let (partition, offset) = entry.split_once(':')?;
            Some((partition.parse().ok()?, offset.parse().ok().filter(|offset| *offset >= 0)?))
        };
        value.split(',').map(entry).collect::<Option<_>>().map(OpenTransactions)
    }
}

impl Image {
    /// Returns the records that remove the config from all topics, before a downgrade below level 14.
    pub(crate) fn drop_open_transactions(&self) -> Vec<Record> {
        self.drop_topic_config(OPEN_TRANSACTIONS_CONFIG)
    }
}

/// Checks [`OPEN_TRANSACTIONS_CONFIG`] among the new configs of a topic. After the restore it can only be deleted.
pub(super) fn check_config(image: &Image, topic: &str, configs: &ConfigMap) -> Result<(), MetadataError> {
    check_note(image, topic, configs, (OPEN_TRANSACTIONS_CONFIG, LEVEL), |it| OpenTransactions::parse(it).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_stays_and_keeps_the_first_offset() {
        let mut open = OpenTransactions::parse("0:7,12:0").unwrap();
        assert_eq!(
            [open.insert(0, 9), open.insert(0, 7), open.insert(0, 5), open.insert(3, 1)],
            [false, false, true, true]
        );
        assert_eq!(open.to_config().as_deref(), Some("0:5,3:1,12:0"));
        assert_eq!(["", "1", "1:-1", "-1:1", "1:2,"].map(OpenTransactions::parse), [const { None }; 5]);
        assert_eq!(OpenTransactions((0..5000).map(|partition| (partition, 1000)).collect()).to_config(), None);
    }

    #[test]
    fn only_a_mirror_beyond_the_first_offset_can_have_dropped_records() {
        let open = OpenTransactions::parse("0:7").unwrap();
        let search = |partition, end| [false, true].map(|is_compacted| open.search(partition, end, is_compacted));
        assert_eq!([search(0, 7), search(0, 8)], [[DroppedSearch::Nowhere; 2], [DroppedSearch::From(7); 2]]);
        assert_eq!(search(1, 8), [DroppedSearch::NearTheEnd, DroppedSearch::Nowhere]);
    }
}
