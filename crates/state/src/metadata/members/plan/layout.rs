//! The places of all replicas while a plan is made. Nodes and partitions are named by their positions here.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Range;

use super::{FreeDisks, PlannedMove, Sizes};
use crate::ids::{BrokerId, LogId};
use crate::metadata::record::{BrokerRecord, NO_LEADER, Room, Transition};
use crate::metadata::sites::replicas_per_site_max;
use crate::metadata::{Image, Partition};

/// The replicas of topics with more partitions are counted once, and not at each question.
const SMALL_TOPIC_PARTITIONS_MAX: usize = 256;
/// Nodes in a suitable rack among which a destination is chosen.
const DESTINATIONS_MAX: usize = 16;
/// The costs of [`Layout::crowding`]. A replica in the same rack costs 1.
const SAME_SITE_COST: usize = 1 << 16;
const NO_LEADER_SITE_COST: usize = SAME_SITE_COST / 2;

pub(super) struct Layout<'a> {
    /// By ascending number.
    pub(super) nodes: Vec<Node<'a>>,
    pub(super) partitions: Vec<Placed<'a>>,
    /// The partitions of each topic.
    pub(super) topics: Vec<Range<usize>>,
    /// The nodes that receive replicas, by their number of replicas and then their bytes.
    by_load: BTreeSet<(usize, u64, usize)>,
    /// The number of racks among these nodes.
    racks: usize,
    /// The number of sites among them.
    sites: usize,
    /// No site may get a majority of a partition's replicas.
    limits_sites: bool,
}

pub(super) struct Node<'a> {
    pub(super) record: &'a BrokerRecord,
    /// A node without a rack is alone in one.
    pub(super) rack: usize,
    pub(super) site: Option<usize>,
    /// It runs, stays, and has a disk.
    pub(super) receives: bool,
    pub(super) held: BTreeSet<usize>,
    /// The number of replicas of each large topic.
    of_large_topics: BTreeMap<usize, usize>,
    pub(super) bytes: u64,
    /// Does not grow when a replica leaves, since that may happen last.
    disks: FreeDisks,
    /// The disk of each replica that this plan adds.
    planned_disks: BTreeMap<usize, usize>,
}

pub(super) struct Placed<'a> {
    pub(super) log: LogId,
    pub(super) agreed: &'a Partition,
    pub(super) topic: usize,
    pub(super) replicas: Vec<usize>,
    /// The site that its topic names for the leaders.
    leader_site: Option<usize>,
    pub(super) bytes: u64,
    /// An operator moves it, or it has no leader to copy from.
    is_pinned: bool,
}

impl<'a> Layout<'a> {
    pub(super) fn of(image: &'a Image, sizes: &Sizes) -> Self {
        let (mut racks, mut sites) = (BTreeMap::new(), BTreeMap::new());
        let nodes = image.brokers().enumerate().map(|(at, record)| Node {
            record,
            rack: record.rack.as_deref().map_or(at, |rack| *racks.entry((record.site_name(), rack)).or_insert(at)),
            site: record.site_name().map(|site| *sites.entry(site).or_insert(at)),
            receives: record.may_lead()
                && record.takes_replicas()
                && record.transition != Some(Transition::Away)
                && record.room < Room::NoDisk,
            held: BTreeSet::new(),
            of_large_topics: BTreeMap::new(),
            bytes: 0,
            disks: FreeDisks::new(sizes.free_bytes.get(&record.id).map_or(&[], Vec::as_slice)),
            planned_disks: BTreeMap::new(),
        });
        let partitions = Vec::with_capacity(image.partition_count());
        let mut layout = Layout {
            nodes: nodes.collect(),
            partitions,
            topics: Vec::new(),
            by_load: BTreeSet::new(),
            racks: 0,
            sites: 0,
            limits_sites: image.has_sites(),
        };
        for (at, (log, agreed)) in image.partitions().enumerate() {
            match layout.topics.last_mut() {
                Some(topic) if log.partition > 0 => topic.end += 1,
                _ => layout.topics.push(at..at + 1),
            }
            let replicas: Vec<usize> = agreed.target().filter_map(|id| layout.node(id)).collect();
            let bytes = sizes.partition_bytes.get(&log).copied().unwrap_or(0);
            for node in &replicas {
                let node = &mut layout.nodes[*node];
                node.held.insert(at);
                node.bytes += bytes;
                if agreed.adding().contains(&node.record.id) && !agreed.in_sync.contains(&node.record.id) {
                    node.disks.take(bytes);
                }
            }
            let is_pinned = agreed.leader == NO_LEADER || (agreed.moving.is_some() && image.move_origin(log).is_none());
            let topic = (!sites.is_empty()).then(|| image.topic_by_id(log.topic)).flatten();
            let leader_site = topic.and_then(|topic| sites.get(topic.leader_site()?)).copied();
            layout.partitions.push(Placed {
                log,
                agreed,
                topic: layout.topics.len() - 1,
                replicas,
                leader_site,
                bytes,
                is_pinned,
            });
        }
        for (topic, partitions) in
            layout.topics.iter().enumerate().filter(|(_, of)| of.len() > SMALL_TOPIC_PARTITIONS_MAX)
        {
            layout
                .nodes
                .iter_mut()
                .for_each(|node| _ = node.of_large_topics.insert(topic, node.held.range(partitions.clone()).count()));
        }
        layout.by_load =
            (0..layout.nodes.len()).filter(|at| layout.nodes[*at].receives).map(|at| layout.load(at)).collect();
        layout.racks = layout.receivers().map(|at| layout.nodes[at].rack).collect::<BTreeSet<_>>().len();
        layout.sites = layout.receivers().filter_map(|at| layout.nodes[at].site).collect::<BTreeSet<_>>().len();
        layout
    }

    pub(super) fn node(&self, id: BrokerId) -> Option<usize> {
        self.nodes.binary_search_by_key(&id, |node| node.record.id).ok()
    }

    /// Returns the nodes that receive replicas, the emptiest first.
    pub(super) fn receivers(&self) -> impl DoubleEndedIterator<Item = usize> + ExactSizeIterator {
        self.by_load.iter().map(|(_, _, node)| *node)
    }

    /// Returns whether a rebalance may move the partition. A move ends only when all its nodes run.
    pub(super) fn is_movable(&self, partition: usize) -> bool {
        let placed = &self.partitions[partition];
        !placed.is_pinned && placed.replicas.iter().all(|node| self.nodes[*node].receives)
    }

    /// Returns whether the node can get a replica of the partition.
    pub(super) fn accepts(&self, node: usize, partition: usize) -> bool {
        let has_room = self.nodes[node].disks.fits(self.partitions[partition].bytes) || self.is_stored(node, partition);
        self.nodes[node].receives && has_room && !self.partitions[partition].replicas.contains(&node)
    }

    /// Returns whether a rebalance may move a replica, without harm to the spread over sites and racks.
    pub(super) fn may_shift(&self, partition: usize, from: usize, to: usize) -> bool {
        self.accepts(to, partition)
            && self.is_movable(partition)
            && self.crowding(partition, to, Some(from)) <= self.crowding(partition, from, Some(from))
    }

    /// Returns whether a topic stays even when one of its replicas moves.
    pub(super) fn has_more_of(&self, topic: usize, from: usize, to: usize) -> bool {
        self.of_topic(topic, from) > self.of_topic(topic, to)
    }

    pub(super) fn has_free_space(&self, node: usize) -> bool {
        self.nodes[node].disks.fits(0)
    }

    /// Returns whether the node has a replica of the partition before this plan.
    pub(super) fn is_stored(&self, node: usize, partition: usize) -> bool {
        self.partitions[partition].agreed.replicas.contains(&self.nodes[node].record.id)
    }

    /// Returns the cost of a replica on `node`, beside all others except the one on `without`: first for those in its site,
    /// then for leaving the site of the leader empty, then for those in its rack.
    pub(super) fn crowding(&self, partition: usize, node: usize, without: Option<usize>) -> usize {
        let in_rack = self.others(partition, without).filter(|other| self.nodes[*other].rack == self.nodes[node].rack);
        let lacks_leader = self.others(partition, without).chain([node]).all(|other| !self.may_lead(partition, other));
        self.in_site(partition, node, without) * SAME_SITE_COST
            + usize::from(lacks_leader) * NO_LEADER_SITE_COST
            + in_rack.count()
    }

    /// Returns the lowest crowding that a further replica, or the successor of `from`, can hope for.
    pub(super) fn crowding_min(&self, partition: usize, from: Option<usize>) -> usize {
        let others = self.others(partition, from).filter(|node| self.nodes[*node].receives).count();
        others.checked_div(self.sites).unwrap_or(0) * SAME_SITE_COST + others / self.racks.max(1)
    }

    /// Returns whether the node is in the site that the topic names for its leaders, or the topic names none.
    pub(super) fn may_lead(&self, partition: usize, node: usize) -> bool {
        self.partitions[partition].leader_site.is_none_or(|site| self.nodes[node].site == Some(site))
    }

    /// Returns whether the site of `to` keeps less than a majority with a further replica, or with the one on `from`. A
    /// partition that is already beyond that limit may move as long as it gets no worse.
    fn has_room_in_site(&self, partition: usize, to: usize, from: Option<usize>) -> bool {
        let (copies, in_site) = (self.others(partition, from).count() + 1, self.in_site(partition, to, from));
        !self.limits_sites
            || in_site < replicas_per_site_max(copies)
            || from.is_some_and(|node| in_site <= self.in_site(partition, node, from))
    }

    fn in_site(&self, partition: usize, node: usize, without: Option<usize>) -> usize {
        let Some(site) = self.nodes[node].site else { return 0 };
        self.others(partition, without).filter(|other| self.nodes[*other].site == Some(site)).count()
    }

    fn others(&self, partition: usize, without: Option<usize>) -> impl Iterator<Item = usize> {
        self.partitions[partition].replicas.iter().copied().filter(move |node| Some(*node) != without)
    }

    /// Returns the number of replicas that the node has of a topic.
    pub(super) fn of_topic(&self, topic: usize, node: usize) -> usize {
        let Node { held, of_large_topics, .. } = &self.nodes[node];
        of_large_topics.get(&topic).copied().unwrap_or_else(|| held.range(self.topics[topic].clone()).count())
    }

    /// Returns the best node for a further replica, or for the one on `from`: by site and rack, by a copy that it still has, by its
    /// share of the topic, and by load.
    pub(super) fn destination(&self, partition: usize, from: Option<usize>) -> Option<usize> {
        let placed = &self.partitions[partition];
        let stored = placed.agreed.removing().iter().filter_map(|id| self.node(*id));
        let (good_enough, mut suitable) = (self.crowding_min(partition, from), 0);
        let nodes = stored
            .chain(self.receivers())
            .filter(|node| self.accepts(*node, partition) && self.has_room_in_site(partition, *node, from));
        let nodes = nodes.map(|node| (self.crowding(partition, node, from), node)).take_while(|(shared, _)| {
            suitable += usize::from(*shared <= good_enough);
            suitable <= DESTINATIONS_MAX
        });
        let best = nodes.min_by_key(|(shared, node)| {
            (*shared, !self.is_stored(*node, partition), self.of_topic(placed.topic, *node))
        });
        best.map(|(_, node)| node)
    }

    /// Moves a replica. Without `from` it is a further one, and without `to` it is dropped.
    pub(super) fn shift(&mut self, partition: usize, from: Option<usize>, to: Option<usize>) {
        let Placed { replicas, bytes, topic, .. } = &mut self.partitions[partition];
        let at = replicas.iter().position(|node| Some(*node) == from);
        replicas.splice(at.map_or(replicas.len()..replicas.len(), |at| at..at + 1), to);
        let (bytes, topic) = (*bytes, *topic);
        for at in from.into_iter().chain(to) {
            let receives = self.by_load.remove(&self.load(at));
            let is_copied = !self.is_stored(at, partition);
            let node = &mut self.nodes[at];
            if Some(at) == to {
                node.held.insert(partition);
                node.of_large_topics.entry(topic).and_modify(|count| *count += 1);
                node.bytes += bytes;
                node.planned_disks.extend(is_copied.then(|| (partition, node.disks.take(bytes))));
            } else {
                node.held.remove(&partition);
                node.of_large_topics.entry(topic).and_modify(|count| *count -= 1);
                node.bytes -= bytes;
                if let Some(disk) = node.planned_disks.remove(&partition) {
                    node.disks.give_back(disk, bytes);
                }
            }
            self.by_load.extend(receives.then_some(self.load(at)));
        }
    }

    /// Returns the differences to the image.
    pub(super) fn moves(&self) -> Vec<PlannedMove> {
        let planned = |placed: &Placed<'_>| {
            let to = || placed.replicas.iter().map(|node| self.nodes[*node].record.id);
            let Placed { log, bytes, agreed, .. } = *placed;
            let differs = !placed.replicas.is_empty() && !agreed.target().eq(to());
            differs.then(|| PlannedMove { log, from: agreed.target().collect(), to: to().collect(), bytes })
        };
        self.partitions.iter().filter_map(planned).collect()
    }

    fn load(&self, node: usize) -> (usize, u64, usize) {
        (self.nodes[node].held.len(), self.nodes[node].bytes, node)
    }
}
