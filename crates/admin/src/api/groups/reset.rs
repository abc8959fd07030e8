//! Resets the offsets of a group. The answer has the request that undoes the reset.

use std::collections::BTreeSet;

use chronik_client::{Cluster, ErrorCode, Topics, code_text};
use chronik_operations::groups::changes::{self, Codes};
use chronik_operations::groups::committed::Offsets;
use chronik_operations::groups::gather::Group;
use chronik_operations::groups::plan::{Step, Target, plan};
use chronik_operations::groups::share;
use chronik_operations::partitions::{PartitionId, Partitions};
use chronik_operations::position::Position;
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::readers::require_partition;
use crate::api::values::Long;
use crate::api::{Answer, Problem, Request, response};

/// A coordinator refuses a commit from outside with one of these if the group has members.
const HAS_MEMBERS: [ErrorCode; 4] = [
    ErrorCode::UnknownMemberId,
    ErrorCode::RebalanceInProgress,
    ErrorCode::IllegalGeneration,
    ErrorCode::NonEmptyGroup,
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Reset {
    to: Option<String>,
    shift_by: Option<Long>,
    offsets: Option<Vec<NewOffset>>,
    #[serde(default)]
    topics: Vec<Scope>,
    #[serde(default)]
    dry_run: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewOffset {
    topic: String,
    partition: i32,
    /// Null removes the offset. The key must be there, so that a forgotten one removes nothing.
    #[serde(deserialize_with = "Option::deserialize")]
    offset: Option<Long>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Scope {
    topic: String,
    partitions: Option<Vec<i32>>,
}

pub(super) async fn reset(request: Request) -> Result<Answer, Problem> {
    let (reset, name): (Reset, _) = (request.json()?, request.param("group"));
    let (target, cluster) = (reset.target()?, request.kafka().await?);
    let group = super::described(&request, &cluster, name).await?;
    let members = group.as_ref().map_or(0, |group| group.membership.members.len());
    if members > 0 && !reset.dry_run {
        return Err(has_members(name));
    }
    let committed = group.as_ref().map(Group::committed).unwrap_or_default();
    let partitions = reset.partitions(&cluster, &target, &committed).await?;
    let removed = reset.removed(group.as_ref(), &committed)?;
    if partitions.is_empty() && reset.offsets.is_none() {
        let problem = Problem::not_found(format!("group `{name}` has no committed offsets in existing topics"));
        return Err(problem.fix("name the topics in `topics`"));
    }
    let steps = plan(&cluster, &partitions, &committed, &target).await?;
    let refused = match reset.dry_run {
        true => Codes::new(),
        false => apply(&cluster, name, group.as_ref(), &steps, &removed).await?,
    };
    let before = steps.iter().map(|step| ((step.topic.clone(), step.index), step.before));
    let before = before.chain(removed.iter().map(|(id, offset)| (id.clone(), Some(*offset))));
    let undo = before.filter(|(id, _)| !refused.contains_key(id)).map(
        |((topic, partition), offset)| json!({ "topic": topic, "partition": partition, "offset": offset.map(Long) }),
    );
    Ok(response::json(&json!({
        "group": name,
        "is_dry_run": reset.dry_run,
        "members": members,
        "offsets": rows(&steps, &removed, &refused),
        "undo": { "offsets": Vec::from_iter(undo) },
    })))
}

impl Reset {
    fn target(&self) -> Result<Target, Problem> {
        if BTreeSet::from_iter(self.topics.iter().map(|scope| &scope.topic)).len() < self.topics.len() {
            return Err(Problem::bad_request("`topics` names a topic twice").fix("name each topic once"));
        }
        match (&self.to, self.shift_by, &self.offsets) {
            (Some(to), None, None) => Ok(Target::To(to.parse::<Position>().map_err(Problem::bad_request)?)),
            (None, Some(Long(count)), None) => Ok(Target::ShiftBy(count)),
            (None, None, Some(offsets)) if self.topics.is_empty() => {
                if BTreeSet::from_iter(offsets.iter().map(NewOffset::id)).len() < offsets.len() {
                    return Err(
                        Problem::bad_request("`offsets` names a partition twice").fix("name each partition once")
                    );
                }
                Ok(Target::Offsets(offsets.iter().filter_map(|new| Some((new.id(), new.offset?.0))).collect()))
            }
            _ => Err(Problem::bad_request("the request does not name exactly one target")
                .fix("send `to` or `shift_by`, with or without `topics`; or only `offsets`")),
        }
    }

    /// Returns the partitions that get an offset: the named ones, or else those with an offset whose topics still exist.
    async fn partitions(&self, cluster: &Cluster, target: &Target, committed: &Offsets) -> Result<Partitions, Problem> {
        let mut partitions = Partitions::new();
        for Scope { topic, partitions: indexes } in &self.topics {
            let topic = cluster.topic(topic).await?;
            let all = || topic.partitions.iter().map(|partition| partition.index).collect();
            for index in indexes.clone().unwrap_or_else(all) {
                require_partition(&topic, index)?;
                partitions.insert((topic.name.clone(), index));
            }
        }
        match target {
            Target::Offsets(offsets) => Ok(offsets.keys().cloned().collect()),
            _ if !self.topics.is_empty() => Ok(partitions),
            _ => {
                let names = Vec::from_iter(BTreeSet::from_iter(committed.keys().map(|(topic, _)| topic.as_str())));
                let existing = cluster.metadata(Topics::Named(&names)).await?.topics;
                Ok(committed.keys().filter(|(topic, _)| existing.contains_key(topic)).cloned().collect())
            }
        }
    }

    /// Returns the committed offsets that the request removes.
    fn removed(&self, group: Option<&Group>, committed: &Offsets) -> Result<Offsets, Problem> {
        let named = || self.offsets.iter().flatten();
        let removed = named().filter(|new| new.offset.is_none()).map(NewOffset::id);
        let removed: Offsets = removed.filter_map(|id| Some((id.clone(), *committed.get(&id)?))).collect();
        if group.is_some_and(|group| group.listed.kind == share::KIND) {
            let topics = BTreeSet::from_iter(removed.keys().map(|(topic, _)| topic));
            let named: Partitions = named().map(NewOffset::id).collect();
            if let Some((topic, _)) = committed.keys().find(|id| topics.contains(&id.0) && !named.contains(id)) {
                let problem = Problem::bad_request("a share group cannot remove the offsets of single partitions");
                return Err(problem.fix(format!("name all partitions of topic `{topic}` in `offsets`")));
            }
        }
        Ok(removed)
    }
}

impl NewOffset {
    fn id(&self) -> PartitionId {
        (self.topic.clone(), self.partition)
    }
}

/// Returns the error codes of the partitions that were refused. Fails if all were.
async fn apply(
    cluster: &Cluster,
    name: &str,
    group: Option<&Group>,
    steps: &[Step],
    removed: &Offsets,
) -> Result<Codes, Problem> {
    let mut refused = Codes::new();
    // Removals come first: in a share group they take the whole topic.
    if let Some(group) = group.filter(|_| !removed.is_empty()) {
        refused = changes::delete_offsets(cluster, &group.listed, removed).await?;
        refused.retain(|_, code| *code != 0);
    }
    if !steps.is_empty() {
        refused.extend(match group.is_some_and(|group| group.listed.kind == share::KIND) {
            true => share::alter(cluster, name, steps).await?,
            false => changes::commit(cluster, name, steps).await?,
        });
    }
    match refused.values().next().filter(|_| refused.len() == steps.len() + removed.len()) {
        Some(code) if HAS_MEMBERS.iter().any(|known| known.code() == *code) => Err(has_members(name)),
        Some(code) => Err(Problem::of_kafka(*code, None)),
        None => Ok(refused),
    }
}

fn rows(steps: &[Step], removed: &Offsets, refused: &Codes) -> Vec<Value> {
    let row = |id: &PartitionId, before: Option<i64>, step: Option<&Step>| {
        json!({
            "topic": id.0,
            "partition": id.1,
            "before": before.map(Long),
            "after": step.map(|step| Long(step.after)),
            "end_offset": step.map(|step| Long(step.end)),
            "requested": step.and_then(|step| step.missed).map(Long),
            "error": refused.get(id).map(|code| code_text(*code, None)),
        })
    };
    let set = steps.iter().map(|step| row(&(step.topic.clone(), step.index), step.before, Some(step)));
    set.chain(removed.iter().map(|(id, before)| row(id, Some(*before), None))).collect()
}

fn has_members(name: &str) -> Problem {
    let detail = format!("group `{name}` has members, which would commit their own positions over the new offsets");
    Problem::new(StatusCode::CONFLICT, "NON_EMPTY_GROUP", detail).fix("stop its consumers, and repeat the request")
}
