//! The names of partitions in messages and requests.

use std::collections::{BTreeMap, BTreeSet};

use chronik_units::text::listed;

/// A topic and the index of one of its partitions.
pub type PartitionId = (String, i32);
pub type Partitions = BTreeSet<PartitionId>;

/// Groups partitions as requests list them.
pub fn by_topic<'a>(partitions: impl Iterator<Item = &'a PartitionId>) -> BTreeMap<&'a str, Vec<i32>> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, index) in partitions {
        topics.entry(topic).or_default().push(*index);
    }
    topics
}

/// ``partition `orders-0` ``, ``2 partitions (`orders-0`, `orders-1`)``.
pub fn named<'a>(partitions: impl IntoIterator<Item = &'a PartitionId>) -> String {
    let names: Vec<String> = partitions.into_iter().map(|(topic, index)| format!("{topic}-{index}")).collect();
    listed("partition", &names.iter().map(String::as_str).collect::<Vec<_>>())
}
