//! Tells whether a table may have *older rows*: those that a new table of its topic would lack (ADR 0083).
//!
//! The topic shows only its present starts and policy. So the table's record remembers an earlier topic, a stop after which it has
//! kept its rows, and a compaction.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Phase, Table, TableRecord};
use crate::ids::TopicId;
use crate::metadata::Controller;
use crate::metadata::record::{ConfigResourceKind, Record};

const LEVEL: i16 = 14;

impl Table {
    /// Returns whether the table's history shows older rows, whatever records this topic has now. The counts stand in for the mark,
    /// which a table from below level 14 lacks.
    pub fn outlives_records_of(&self, topic_id: TopicId) -> bool {
        let offsets = self.head.offsets.iter().map(|offset| offset.unsigned_abs()).fold(0, u64::saturating_add);
        let rows = self.head.totals.rows;
        rows > 0 && (self.has_older_rows || self.head.topic_id != topic_id || rows > offsets)
    }

    /// Returns whether the rows stay through a change that the table's topic does not show.
    fn keeps_rows_in(&self, next: &Table) -> bool {
        let is_resumed = (self.phase, next.phase) == (Phase::Stopped, Phase::Resuming);
        self.id == next.id && self.head.totals.rows > 0 && (is_resumed || self.head.topic_id != next.head.topic_id)
    }
}

impl Controller {
    /// Marks the tables that have older rows after `records`.
    pub(super) fn mark_older_rows(&self, records: &mut Vec<Record>) {
        let tables = self.image().tables();
        if self.image().chronik_version() < LEVEL {
            return;
        }
        let mut unchanged = BTreeSet::<&str>::new();
        for record in records.iter() {
            let Record::Config(config) = record else { continue };
            match (config.resource.kind, &*config.name) {
                (ConfigResourceKind::Topic, "cleanup.policy") => {
                    unchanged.extend(self.image().topic(&config.resource.name).map(|topic| &*topic.name));
                }
                (ConfigResourceKind::Broker, "log.cleanup.policy") => {
                    unchanged.extend(tables.names().into_iter().map(|name| &**name));
                }
                _ => {}
            }
        }
        for record in records.iter_mut() {
            let Record::Table(TableRecord { name, table }) = record else { continue };
            unchanged.remove(name.as_str());
            if let Some(next) = table.as_mut().filter(|next| !next.has_older_rows)
                && (tables.table(name).is_some_and(|now| now.keeps_rows_in(next)) || self.has_replaced_rows(name, next))
            {
                Arc::make_mut(next).has_older_rows = true;
            }
        }
        for name in unchanged {
            if let Some(table) = tables.table(name).filter(|it| !it.has_older_rows && self.has_replaced_rows(name, it))
            {
                let table = Some(Table { has_older_rows: true, ..Table::clone(table) }.into());
                records.push(Record::Table(TableRecord { name: String::from(name), table }));
            }
        }
    }

    /// Returns whether compaction may remove the records of an append table's rows.
    fn has_replaced_rows(&self, name: &str, table: &Table) -> bool {
        !table.head.mode.is_upsert()
            && table.head.totals.rows > 0
            && self.image().topic(name).is_some_and(|topic| self.topic_settings(&topic.configs).compact)
    }
}
