//! A leader that lives, and whose records do not arrive.
//!
//! Records have connections of their own. Where those of one leader fail and all else works, its followers fall behind through no fault of theirs: they
//! would leave the in-sync set, and the leader stay alone in it. So every broker says from whom it hears nothing on those connections, and who is not
//! heard by most of the others leads no partition that another in-sync replica can lead. That takes no records from anybody, as the in-sync set has all
//! that is committed; and it does not go back and forth, as the broker is not given its partitions back while that lasts.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::ids::BrokerId;
use crate::metadata::elect::Edit;
use crate::metadata::record::Record;
use crate::metadata::{Controller, Decision};
use crate::rule::{Rule, upheld};

/// What a broker says of the connections on which others send it records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hearing {
    /// From these it has heard nothing for as long as a broker may be silent.
    pub unheard: Vec<BrokerId>,
    /// From so many it has.
    pub heard: usize,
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

impl Controller {
    /// Others lead in the place of brokers that are not heard, where they are in sync. How many partitions that are.
    pub fn replace_unheard(&self, unheard: &[BrokerId]) -> Decision<usize> {
        let may_lead = |id: BrokerId| self.image.is_active(id) && !unheard.contains(&id);
        let mut records = Vec::new();
        for topic in self.image.topics() {
            for (index, partition) in
                topic.partitions.iter().filter(|(_, partition)| unheard.contains(&partition.leader))
            {
                let mut edit = Edit::of(partition);
                edit.depose(may_lead);
                let after = edit.finish().filter(|_| upheld(Rule::UnheardLeadNothing));
                records
                    .extend(after.map(|after| Record::PartitionChange(partition.change_to(&after, topic.id, *index))));
            }
        }
        let reply = records.len();
        Decision { records, reply }
    }
}
