//! Warns that a table stops when its topic is copied again, which gives the topic a new ID.

use chronik_client::Cluster;
use chronik_operations::configs::{TOPIC, describe};
use chronik_state::table::TableSettings;

use crate::print;
use crate::text::listed;

/// The command leaves out the topics whose configs the user may not read.
pub(super) async fn warn_of_new_copies(cluster: &Cluster, names: &[&str]) {
    if names.is_empty() {
        return;
    }
    let described = describe(cluster, TOPIC, names).await.unwrap_or_default();
    let with_tables =
        names.iter().zip(described).filter_map(|(name, configs)| TableSettings::of(&configs.ok()?.own).map(|_| *name));
    let with_tables = Vec::from_iter(with_tables);
    if !with_tables.is_empty() {
        print::remark(&format!(
            "warning: the table of {} stops. `table rebuild` then drops the rows whose records the source no longer has, and \
             `table resume` doubles the other rows of an append table. Save such older rows first",
            listed("topic", &with_tables)
        ));
    }
}
