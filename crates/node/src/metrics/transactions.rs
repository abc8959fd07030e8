//! Open transactions in the partitions that this node leads.

use chronik_state::metadata::Image;

use super::catalogue::{Detail, OPEN_TRANSACTION_AGE, STABLE_OFFSET_LAG};
use super::text::Text;
use crate::node::Node;

/// A partition with an open transaction.
pub(crate) struct HeldBack<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    pub(crate) age_ms: u64,
    /// Between the last stable offset and the high watermark.
    records: i64,
}

pub(crate) fn held_back<'a>(node: &Node, image: &'a Image) -> Vec<HeldBack<'a>> {
    let found = node.partitions.ids().into_iter().filter_map(|id| {
        let partition = node.partitions.partition(id)?;
        let age_ms = partition.transaction_age_ms()?;
        let high_watermark = partition.high_watermark();
        let records = high_watermark - partition.log.last_stable_offset(high_watermark);
        Some(HeldBack { topic: &image.topic_by_id(id.topic)?.name, partition: id.partition, age_ms, records })
    });
    found.collect()
}

pub(super) fn write(text: &mut Text, node: &Node, image: &Image) {
    let partitions = held_back(node, image);
    text.one(&OPEN_TRANSACTION_AGE, partitions.iter().map(|held| held.age_ms).max().unwrap_or(0) as f64 / 1e3);
    if text.tells(Detail::Partition) {
        let mut lags = text.family(&STABLE_OFFSET_LAG);
        partitions.iter().for_each(|held| lags.sample(&[held.topic, &held.partition.to_string()], held.records as f64));
    }
}
