//! The `simple` assignor: each partition gets a member, each member gets a partition, and few partitions move.
//!
//! Topics with the same subscribers form a pool. Partitions are shared only if their pool has more members than partitions.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::group::topics::Assignment;
use crate::ids::LogId;
use crate::metadata::Image;

/// Topic names by member id.
pub(super) type Subscriptions<'a> = BTreeMap<&'a str, &'a BTreeSet<String>>;

/// Returns the assignment of each member.
pub(super) fn assign(
    subscriptions: &Subscriptions<'_>,
    previous: &BTreeMap<String, Assignment>,
    image: &Image,
) -> BTreeMap<String, Assignment> {
    let mut targets: BTreeMap<String, Assignment> =
        subscriptions.keys().map(|id| ((*id).into(), Assignment::new())).collect();
    for (members, partitions) in pools(subscriptions, image) {
        let held = |member: &str| -> Vec<LogId> {
            let topics = previous.get(member).into_iter().flatten();
            let all =
                topics.flat_map(|(&topic, indexes)| indexes.iter().map(move |&partition| LogId { topic, partition }));
            all.filter(|id| partitions.contains(id)).collect()
        };
        let mut shares: Vec<(&str, Vec<LogId>)> = members.into_iter().map(|member| (member, held(member))).collect();
        spread(&partitions, &mut shares);
        for (member, share) in shares {
            let target = targets.entry(member.into()).or_default();
            for id in share {
                target.entry(id.topic).or_default().insert(id.partition);
            }
        }
    }
    targets
}

/// Returns the partitions by their subscribers.
fn pools<'a>(subscriptions: &Subscriptions<'a>, image: &Image) -> BTreeMap<Vec<&'a str>, BTreeSet<LogId>> {
    let mut subscribers = BTreeMap::new();
    for (member, names) in subscriptions {
        for topic in names.iter().filter_map(|name| image.topic(name)) {
            subscribers.entry(topic.id).or_insert((topic, Vec::new())).1.push(*member);
        }
    }
    let mut pools: BTreeMap<_, BTreeSet<LogId>> = BTreeMap::new();
    for (topic, members) in subscribers.into_values().filter(|(topic, _)| !topic.partitions.is_empty()) {
        let partitions = topic.partitions.iter().map(|(&partition, _)| LogId { topic: topic.id, partition });
        pools.entry(members).or_default().extend(partitions);
    }
    pools
}

/// Changes the previous `shares` of a pool's members so that their sizes differ by at most one.
fn spread(partitions: &BTreeSet<LogId>, shares: &mut [(&str, Vec<LogId>)]) {
    let members = shares.len();
    let readers = members.div_ceil(partitions.len());
    let places = readers * partitions.len();
    let quota = |rank: usize| places / members + usize::from(rank < places % members);
    let mut vacancies: BTreeMap<LogId, usize> = partitions.iter().map(|id| (*id, readers)).collect();

    shares.sort_by_key(|(_, share)| Reverse(share.len()));
    for (rank, (_, share)) in shares.iter_mut().enumerate() {
        *share = share.iter().copied().filter(|id| occupy(&mut vacancies, *id)).take(quota(rank)).collect();
    }
    for (rank, (_, share)) in shares.iter_mut().enumerate() {
        while share.len() < quota(rank)
            && let Some(id) = vacancies.keys().copied().find(|id| readers == 1 || !share.contains(id))
        {
            occupy(&mut vacancies, id);
            share.push(id);
        }
    }
}

/// Returns false if the partition has all its readers.
fn occupy(vacancies: &mut BTreeMap<LogId, usize>, id: LogId) -> bool {
    let Some(count) = vacancies.remove(&id) else { return false };
    if count > 1 {
        vacancies.insert(id, count - 1);
    }
    true
}
