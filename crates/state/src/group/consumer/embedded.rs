//! `ConsumerProtocolSubscription` and `ConsumerProtocolAssignment`, which classic consumers embed in JoinGroup and
//! SyncGroup. Later versions only add fields at the end. Partitions that do not exist are left out.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::group::subscription::Cursor;
use crate::group::topics::Assignment;
use crate::metadata::Image;

pub(super) struct Subscription {
    pub(super) topics: BTreeSet<String>,
    /// The partitions that a cooperative consumer keeps reading while it joins (KIP-429).
    pub(super) owned: Assignment,
    pub(super) rack_id: Option<String>,
}

/// Returns `None` if the bytes are no subscription.
pub(super) fn read_subscription(bytes: &[u8], image: &Image) -> Option<Subscription> {
    let mut cursor = Cursor(bytes);
    let (version, topics, _user_data) = (cursor.version()?, cursor.names()?, cursor.bytes()?);
    let owned = if version >= 1 { read_partitions(&mut cursor, image)? } else { Assignment::new() };
    let _generation_id = if version >= 2 { cursor.i32()? } else { -1 };
    let rack_id = if version >= 3 { cursor.nullable_string()? } else { None };
    Some(Subscription { topics, owned, rack_id: rack_id.filter(|rack_id| !rack_id.is_empty()).map(String::from) })
}

/// Returns `None` if the bytes are no assignment, or carry data of a custom assignor.
pub(super) fn read_assignment(bytes: &[u8], image: &Image) -> Option<Assignment> {
    if bytes.is_empty() {
        return Some(Assignment::new());
    }
    let mut cursor = Cursor(bytes);
    cursor.version()?;
    let assignment = read_partitions(&mut cursor, image)?;
    cursor.bytes()?.is_empty().then_some(assignment)
}

/// Writes version 0, which has the same fields as the later ones.
pub(super) fn write_assignment(assignment: &Assignment, image: &Image) -> Vec<u8> {
    let topics: Vec<_> =
        assignment.iter().filter_map(|(id, partitions)| Some((&image.topic_by_id(*id)?.name, partitions))).collect();
    let mut out = Vec::from(0_i16.to_be_bytes());
    out.extend((topics.len() as i32).to_be_bytes());
    for (name, partitions) in topics {
        out.extend((name.len() as i16).to_be_bytes());
        out.extend(name.as_bytes());
        out.extend((partitions.len() as i32).to_be_bytes());
        out.extend(partitions.iter().flat_map(|partition| partition.to_be_bytes()));
    }
    // Empty user data: some clients cannot read null here.
    out.extend(0_i32.to_be_bytes());
    out
}

fn read_partitions(cursor: &mut Cursor<'_>, image: &Image) -> Option<Assignment> {
    let mut assignment = Assignment::new();
    for _ in 0..cursor.i32()? {
        let topic = image.topic(cursor.nullable_string()??);
        for _ in 0..cursor.i32()? {
            let partition = cursor.i32()?;
            if let Some(topic) = topic.filter(|topic| topic.partitions.contains_key(&partition)) {
                assignment.entry(topic.id).or_default().insert(partition);
            }
        }
    }
    Some(assignment)
}
