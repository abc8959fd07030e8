//! A node that lives, and whose records do not arrive.
//!
//! Records have connections of their own, which can fail while heartbeats arrive. So each broker reports the nodes from
//! which it hears nothing on those connections. `fitness.rs` draws the consequences.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::ids::BrokerId;
use crate::rule::{Rule, upheld};

/// What a broker says of the connections on which others send it records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hearing {
    /// From these it has heard nothing for as long as a broker may be silent.
    pub unheard: Vec<BrokerId>,
    /// From so many it has.
    pub heard: usize,
}

impl Hearing {
    /// Combines the lanes from all other nodes, each given as its node and whether it is heard.
    pub fn of_lanes(lanes: impl IntoIterator<Item = (BrokerId, bool)>) -> Hearing {
        let mut nodes = BTreeMap::new();
        for (id, is_heard) in lanes {
            let node = nodes.entry(id).or_insert(is_heard);
            *node = if upheld(Rule::EveryLaneIsHeard) { *node && is_heard } else { *node || is_heard };
        }
        let unheard: Vec<BrokerId> = nodes.iter().filter(|(_, is_heard)| !**is_heard).map(|(id, _)| *id).collect();
        Hearing { heard: nodes.len() - unheard.len(), unheard }
    }
}

/// Those of the `active` brokers that most of the others do not hear, by what each says last. A broker that hears nobody is at fault itself, and
/// nothing is said of one that does not know of this.
pub fn unheard(active: &[BrokerId], said: &BTreeMap<BrokerId, Hearing>) -> Vec<BrokerId> {
    let is_deaf_to = |other: BrokerId, id: BrokerId| {
        let is_believed = |hearing: &Hearing| hearing.heard > 0 || !upheld(Rule::DeafAreNotBelieved);
        other != id && said.get(&other).is_some_and(|hearing| is_believed(hearing) && hearing.unheard.contains(&id))
    };
    let is_unheard = |id: &BrokerId| {
        let deaf = active.iter().filter(|other| is_deaf_to(**other, *id)).count();
        said.contains_key(id) && 2 * deaf > active.len() - 1
    };
    active.iter().copied().filter(is_unheard).collect()
}
