//! The messages for the state of links, from `chronik.version` 9 on.

use chronik_state::access::quota::{Limits, QuotaRecord};
use chronik_state::ids::LogId;
use chronik_state::link::{self as state, LinkRecord};
use prost::Message;

use super::{CodecError, acl, quota, topic};

/// Concerns an ACL if it has `acl`, quotas if it has `quota`, a partition if it has `index`, and else a topic. Without its
/// value (`cluster_id`, `partition` or `mirror`) it removes the entry.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Link {
    #[prost(bytes = "vec", tag = "1")]
    topic_id: Vec<u8>,
    #[prost(sint32, optional, tag = "2")]
    index: Option<i32>,
    #[prost(message, optional, tag = "3")]
    mirror: Option<Mirror>,
    #[prost(message, optional, tag = "4")]
    partition: Option<Partition>,
    #[prost(message, optional, tag = "5")]
    acl: Option<acl::Acl>,
    /// Only its entity.
    #[prost(message, optional, tag = "6")]
    quota: Option<quota::Quota>,
    #[prost(string, optional, tag = "7")]
    cluster_id: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
struct Mirror {
    #[prost(string, tag = "1")]
    link: String,
    #[prost(string, tag = "2")]
    cluster_id: String,
    #[prost(string, tag = "3")]
    topic: String,
    #[prost(bytes = "vec", tag = "4")]
    topic_id: Vec<u8>,
    #[prost(uint32, tag = "5")]
    phase: u32,
    #[prost(sint64, tag = "6")]
    since_ms: i64,
    #[prost(bool, tag = "7")]
    was_compacted: bool,
    #[prost(bool, tag = "8")]
    source_has_registry_copy: bool,
    #[prost(bool, tag = "9")]
    has_foreign_ids: bool,
    #[prost(bool, tag = "10")]
    may_have_closed_source: bool,
}

#[derive(Clone, PartialEq, Message)]
struct Partition {
    #[prost(uint64, tag = "1")]
    revision: u64,
    #[prost(message, repeated, tag = "2")]
    marks: Vec<Mark>,
    #[prost(sint64, optional, tag = "3")]
    diverged_at: Option<i64>,
    #[prost(sint64, tag = "4")]
    missed_offsets: i64,
    #[prost(sint64, tag = "5")]
    missed_until: i64,
    #[prost(bool, tag = "6")]
    is_stale: bool,
    #[prost(sint64, tag = "7")]
    complete_ms: i64,
    #[prost(sint32, optional, tag = "8")]
    opened_epoch: Option<i32>,
    #[prost(sint64, optional, tag = "9")]
    cut_offset: Option<i64>,
    #[prost(sint32, tag = "10")]
    cut_epoch: i32,
    #[prost(sint64, optional, tag = "11")]
    earlier_reached_ms: Option<i64>,
    #[prost(bool, tag = "12")]
    is_doubted: bool,
    /// From level 14 on.
    #[prost(bool, tag = "13")]
    has_open_gaps: bool,
}

#[derive(Clone, PartialEq, Message)]
struct Mark {
    #[prost(sint32, tag = "1")]
    leader_epoch: i32,
    #[prost(sint64, tag = "2")]
    start_offset: i64,
    #[prost(sint32, tag = "3")]
    source_epoch: i32,
    #[prost(bool, tag = "4")]
    has_batches: bool,
}

impl From<&LinkRecord> for Link {
    fn from(record: &LinkRecord) -> Self {
        let none = Link::default();
        match record {
            LinkRecord::Mirror { topic, mirror } => {
                Link { topic_id: topic.0.to_vec(), mirror: mirror.as_ref().map(Into::into), ..none }
            }
            LinkRecord::Partition { log, partition } => Link {
                topic_id: log.topic.0.to_vec(),
                index: Some(log.partition),
                partition: partition.as_ref().map(Into::into),
                ..none
            },
            LinkRecord::Acl { acl, cluster_id } => {
                Link { acl: Some(acl.into()), cluster_id: cluster_id.clone(), ..none }
            }
            LinkRecord::Quota { entity, cluster_id } => {
                let quota = QuotaRecord { entity: entity.clone(), limits: Limits::default() };
                Link { quota: Some((&quota).into()), cluster_id: cluster_id.clone(), ..none }
            }
        }
    }
}

impl TryFrom<Link> for LinkRecord {
    type Error = CodecError;

    fn try_from(link: Link) -> Result<Self, CodecError> {
        let Link { topic_id, index, mirror, partition, acl, quota, cluster_id } = link;
        Ok(match (acl, quota, index) {
            (Some(acl), ..) => LinkRecord::Acl { acl: acl.try_into()?, cluster_id },
            (_, Some(quota), _) => LinkRecord::Quota { entity: QuotaRecord::try_from(quota)?.entity, cluster_id },
            (.., Some(index)) => {
                let log = LogId { topic: topic(&topic_id)?, partition: index };
                LinkRecord::Partition { log, partition: partition.map(Into::into) }
            }
            _ => LinkRecord::Mirror { topic: topic(&topic_id)?, mirror: mirror.map(TryInto::try_into).transpose()? },
        })
    }
}

impl From<&state::Mirror> for Mirror {
    fn from(
        &state::Mirror {
            ref source,
            phase,
            since_ms,
            was_compacted,
            source_has_registry_copy,
            has_foreign_ids,
            may_have_closed_source,
        }: &state::Mirror,
    ) -> Self {
        let state::Source { link, cluster_id, topic, topic_id } = source.clone();
        Mirror {
            link,
            cluster_id,
            topic,
            topic_id: topic_id.0.to_vec(),
            phase: phase as u32,
            since_ms,
            was_compacted,
            source_has_registry_copy,
            has_foreign_ids,
            may_have_closed_source,
        }
    }
}

impl TryFrom<Mirror> for state::Mirror {
    type Error = CodecError;

    fn try_from(mirror: Mirror) -> Result<Self, CodecError> {
        let topic_id = topic(&mirror.topic_id)?;
        Ok(state::Mirror {
            source: state::Source { link: mirror.link, cluster_id: mirror.cluster_id, topic: mirror.topic, topic_id },
            phase: *state::Phase::ALL.get(mirror.phase as usize).ok_or(CodecError::UnknownKind)?,
            since_ms: mirror.since_ms,
            was_compacted: mirror.was_compacted,
            source_has_registry_copy: mirror.source_has_registry_copy,
            has_foreign_ids: mirror.has_foreign_ids,
            may_have_closed_source: mirror.may_have_closed_source,
        })
    }
}

impl From<&state::MirrorPartition> for Partition {
    fn from(partition: &state::MirrorPartition) -> Self {
        let mark = |&state::Mark { leader_epoch, start_offset, source_epoch, has_batches }| Mark {
            leader_epoch,
            start_offset,
            source_epoch,
            has_batches,
        };
        Partition {
            revision: partition.revision,
            marks: partition.marks.iter().map(mark).collect(),
            diverged_at: partition.diverged_at,
            missed_offsets: partition.missed_offsets,
            missed_until: partition.missed_until,
            is_stale: partition.is_stale,
            is_doubted: partition.is_doubted,
            has_open_gaps: partition.has_open_gaps,
            complete_ms: partition.complete_ms,
            earlier_reached_ms: partition.earlier_reached_ms,
            opened_epoch: partition.opened_epoch,
            cut_offset: partition.cut.map(|cut| cut.offset),
            cut_epoch: partition.cut.map_or(0, |cut| cut.leader_epoch),
        }
    }
}

impl From<Partition> for state::MirrorPartition {
    fn from(partition: Partition) -> Self {
        let mark = |Mark { leader_epoch, start_offset, source_epoch, has_batches }| state::Mark {
            leader_epoch,
            start_offset,
            source_epoch,
            has_batches,
        };
        state::MirrorPartition {
            revision: partition.revision,
            marks: partition.marks.into_iter().map(mark).collect(),
            diverged_at: partition.diverged_at,
            missed_offsets: partition.missed_offsets,
            missed_until: partition.missed_until,
            is_stale: partition.is_stale,
            is_doubted: partition.is_doubted,
            has_open_gaps: partition.has_open_gaps,
            complete_ms: partition.complete_ms,
            earlier_reached_ms: partition.earlier_reached_ms,
            opened_epoch: partition.opened_epoch,
            cut: partition.cut_offset.map(|offset| state::Cut { offset, leader_epoch: partition.cut_epoch }),
        }
    }
}

#[cfg(test)]
mod tests {
    use chronik_state::access::acl::{Acl, Operation, PatternType, Permission, ResourceType};
    use chronik_state::access::quota::{Entity, Scope};
    use chronik_state::ids::TopicId;
    use chronik_state::metadata::record::Record;

    use super::super::{decode, encode};
    use super::*;

    #[test]
    fn each_record_of_a_link_is_read_as_it_was_written() {
        let (topic, cluster_id) = (TopicId([7; 16]), Some("c".to_owned()));
        let source =
            state::Source { link: "l".into(), cluster_id: "c".into(), topic: "t".into(), topic_id: TopicId([8; 16]) };
        let partition = state::MirrorPartition {
            revision: 1,
            marks: vec![state::Mark { leader_epoch: -1, start_offset: 2, source_epoch: 3, has_batches: true }],
            diverged_at: Some(0),
            missed_offsets: 4,
            missed_until: 5,
            is_stale: true,
            is_doubted: true,
            has_open_gaps: true,
            complete_ms: 6,
            earlier_reached_ms: Some(0),
            opened_epoch: Some(0),
            cut: Some(state::Cut { offset: 0, leader_epoch: 7 }),
        };
        let acl = Acl {
            principal: "User:a".into(),
            resource_type: ResourceType::Topic,
            pattern_type: PatternType::Literal,
            name: "t".into(),
            host: "*".into(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        let entity = Entity { scope: Scope::User, name: "".into(), client_id: "".into() };
        let log = LogId { topic, partition: 0 };
        let mut records = vec![
            LinkRecord::Mirror { topic, mirror: None },
            LinkRecord::Partition { log, partition: Some(partition) },
            LinkRecord::Partition { log, partition: Some(state::MirrorPartition::default()) },
            LinkRecord::Partition { log, partition: None },
            LinkRecord::Acl { acl: acl.clone(), cluster_id: cluster_id.clone() },
            LinkRecord::Acl { acl, cluster_id: None },
            LinkRecord::Quota { entity: entity.clone(), cluster_id },
            LinkRecord::Quota { entity, cluster_id: None },
        ];
        let mirror = |phase| {
            Some(state::Mirror {
                source: source.clone(),
                phase,
                since_ms: 9,
                was_compacted: true,
                source_has_registry_copy: true,
                has_foreign_ids: true,
                may_have_closed_source: true,
            })
        };
        records.extend(state::Phase::ALL.map(|phase| LinkRecord::Mirror { topic, mirror: mirror(phase) }));
        for record in records.into_iter().map(Record::Link) {
            let mut bytes = Vec::new();
            encode(&record, &mut bytes);
            assert_eq!(decode(&bytes), Ok(record));
        }
    }
}
