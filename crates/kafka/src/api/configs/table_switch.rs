//! Lets a table take the records of its last interval before a change of the configs switches it off.

use std::time::Duration;

use chronik_state::metadata::record::{ConfigResource, ConfigResourceKind};
use chronik_state::metadata::{AlterConfigs, ConfigChange, ConfigOperation, IncrementalAlterConfigs};
use chronik_state::table::TABLE_CONFIG;
use futures_util::future::LocalBoxFuture;

use super::ConfigApis;
use crate::api::common::tables::{enables_table, reader_wait};

/// The writers of the cluster's tables.
pub trait TableWriters: Send + Sync {
    /// Gives the running tables among these topics the time `wait` to reach the present ends.
    fn catch_up(&self, topics: Vec<String>, wait: Duration) -> LocalBoxFuture<'_, ()>;
}

pub(super) async fn before_changes(apis: &ConfigApis, command: &IncrementalAlterConfigs) {
    let switches_off = |change: &ConfigChange| {
        let value = change.value.as_deref().filter(|_| change.operation == ConfigOperation::Set);
        change.name == TABLE_CONFIG && !enables_table(&change.name, value)
    };
    let items = command.resources.iter().filter(|item| !command.validate_only && item.changes.iter().any(switches_off));
    catch_up(apis, items.map(|item| &item.resource)).await;
}

/// A replacement switches a table off by leaving its config out.
pub(super) async fn before_replacement(apis: &ConfigApis, command: &AlterConfigs) {
    let keeps_on = |(name, value): &(String, Option<String>)| enables_table(name, value.as_deref());
    let items = command.resources.iter().filter(|item| !command.validate_only && !item.configs.iter().any(keeps_on));
    catch_up(apis, items.map(|item| &item.resource)).await;
}

async fn catch_up(apis: &ConfigApis, resources: impl Iterator<Item = &ConfigResource>) {
    let topics = Vec::from_iter(resources.filter(|it| it.kind == ConfigResourceKind::Topic).map(|it| it.name.clone()));
    if let Some(writers) = apis.table_writers.get().filter(|_| !topics.is_empty()) {
        writers.catch_up(topics, reader_wait(&apis.config)).await;
    }
}
