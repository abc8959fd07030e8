//! Counts the topics by their number of partitions, from which the placement continues its rounds over the nodes.

use alloc::collections::BTreeMap;

/// The number of topics for each number of partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TopicSizes(BTreeMap<usize, usize>);

/// The place of a new partition in the round robin.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Turn {
    /// The position of its leader among the nodes.
    pub(crate) leader: usize,
    /// Each node leads one partition of a round.
    pub(crate) round: usize,
}

impl TopicSizes {
    /// Notes a topic's new number of partitions. A topic that does not exist has 0.
    pub(crate) fn resize(&mut self, from: usize, to: usize) {
        if let Some(topics @ 2..) = self.0.remove(&from) {
            self.0.insert(from, topics - 1);
        }
        if to > 0 {
            *self.0.entry(to).or_default() += 1;
        }
    }

    /// Returns the turns of the partitions of a further topic. It fills whole rounds of its own, so that it is even by
    /// itself. The remainders of all topics fill rounds together, so that the cluster is even too.
    pub(crate) fn turns(&self, partitions: usize, nodes: usize) -> impl Iterator<Item = Turn> + Clone {
        let whole_rounds: usize = self.0.iter().map(|(size, topics)| size / nodes * topics).sum();
        let remainders: usize = self.0.iter().map(|(size, topics)| size % nodes * topics).sum();
        (0..partitions).map(move |index| {
            let is_whole = index / nodes < partitions / nodes;
            let round = if is_whole { whole_rounds + index / nodes } else { (remainders + index % nodes) / nodes };
            Turn { leader: (remainders + index) % nodes, round }
        })
    }
}
