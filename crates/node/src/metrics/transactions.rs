//! Open transactions in the partitions that this node leads.

use chronik_replica::partition::registry::PartitionRegistry;
use chronik_state::metadata::Image;

use super::catalogue::{Detail, OPEN_TRANSACTION_AGE, STABLE_OFFSET_LAG};
use super::text::Text;
use crate::report::held_back;

pub(super) fn write(text: &mut Text, partitions: &PartitionRegistry, image: &Image) {
    let partitions = held_back(partitions, image);
    text.one(&OPEN_TRANSACTION_AGE, partitions.iter().map(|held| held.age_ms).max().unwrap_or(0) as f64 / 1e3);
    if text.tells(Detail::Partition) {
        let mut lags = text.family(&STABLE_OFFSET_LAG);
        partitions.iter().for_each(|held| lags.sample(&[held.topic, &held.partition.to_string()], held.records as f64));
    }
}
