//! Which brokers get the replicas of a new partition: round robin, so that leaders are spread evenly, each copy in a rack of its own as far as
//! there are racks.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::BrokerId;
use crate::metadata::image::Image;
use crate::metadata::sites::place_by_site;

/// Replicas for `count` partitions, the preferred leader of each first; `start` is how many partitions were placed
/// before. Brokers that may lead come first, fenced ones only fill up. Errors are in Kafka's words.
pub(crate) fn place(
    image: &Image,
    start: usize,
    count: usize,
    replication_factor: usize,
    leader_site: Option<&str>,
) -> Result<Vec<Vec<BrokerId>>, String> {
    let active = by_turns(image);
    let fenced: Vec<BrokerId> = image
        .brokers()
        .filter(|broker| !broker.may_lead() && broker.takes_replicas())
        .map(|broker| broker.id)
        .collect();
    let registered = active.len() + fenced.len();
    if active.is_empty() {
        return Err("All brokers are currently fenced.".into());
    }
    if replication_factor > registered {
        return Err(format!(
            "The target replication factor of {replication_factor} cannot be reached because only {registered} \
             broker(s) are registered."
        ));
    }
    if image.brokers().any(|broker| broker.site.is_some()) {
        return place_by_site(image, start..start + count, replication_factor, leader_site);
    }
    let ring = |turn: usize| {
        let rotated = active.iter().cycle().skip(turn % active.len()).take(active.len());
        let mut racks = BTreeSet::new();
        let (firsts, others): (Vec<_>, Vec<_>) = rotated.partition(|(rack, _)| racks.insert(rack));
        let ids = firsts.into_iter().chain(others).map(|(_, id)| id);
        ids.chain(fenced.iter().copied()).take(replication_factor).collect()
    };
    Ok((start..start + count).map(ring).collect())
}

/// Where a broker stands: one that does not say is in a rack of its own.
type Rack<'a> = Result<&'a str, BrokerId>;

/// The brokers that may lead, one of each rack after the other.
fn by_turns(image: &Image) -> Vec<(Rack<'_>, BrokerId)> {
    let mut seen: BTreeMap<Rack<'_>, usize> = BTreeMap::new();
    let mut brokers: Vec<_> = image
        .active_brokers()
        .filter(|broker| broker.takes_replicas())
        .map(|broker| {
            let rack = broker.rack.as_deref().ok_or(broker.id);
            let turn = seen.entry(rack).or_default();
            *turn += 1;
            (*turn, rack, broker.id)
        })
        .collect();
    brokers.sort_by_key(|(turn, _, id)| (*turn, *id));
    brokers.into_iter().map(|(_, rack, id)| (rack, id)).collect()
}
