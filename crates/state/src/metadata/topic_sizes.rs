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
    ///
    /// The topics without a remainder begin at one node after the other, because the leader of partition 0 writes the table.
    pub(crate) fn turns(&self, partitions: usize, nodes: usize) -> impl Iterator<Item = Turn> + Clone {
        let whole_rounds: usize = self.0.iter().map(|(size, topics)| size / nodes * topics).sum();
        let remainders: usize = self.0.iter().map(|(size, topics)| size % nodes * topics).sum();
        let even_topics: usize =
            self.0.iter().filter(|(size, _)| size.is_multiple_of(nodes)).map(|(_, topics)| topics).sum();
        let first = if partitions.is_multiple_of(nodes) { even_topics } else { remainders };
        (0..partitions).map(move |index| {
            let is_whole = index / nodes < partitions / nodes;
            let round = if is_whole { whole_rounds + index / nodes } else { (remainders + index % nodes) / nodes };
            Turn { leader: (first + index) % nodes, round }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_partitions_of_equal_topics_have_all_nodes_as_leaders() {
        for partitions in [1, 3, 4, 6, 12] {
            let (mut sizes, mut firsts) = (TopicSizes::default(), [0; 3]);
            for _ in 0..9 {
                firsts[sizes.turns(partitions, 3).next().unwrap().leader] += 1;
                sizes.resize(0, partitions);
            }
            assert_eq!(firsts, [3; 3], "{partitions} partitions");
        }
    }
}
