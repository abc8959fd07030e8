//! ShareGroupHeartbeat, and the removal of members that send none.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{CurrentAssignment, GroupEpoch, ShareGroup, ShareMember, ShareRecord, TargetEpoch, assignor, of_group};
use crate::group::timers::Timer;
use crate::group::topics::{Assignment, metadata_hash};
use crate::group::{Effects, Group, GroupError, Groups, Refusal, Reply, Ticket};
use crate::ids::TimestampMs;
use crate::metadata::Image;
use crate::metadata::configs::ShareGroupSettings;

const JOINING_EPOCH: i32 = 0;
const LEAVING_EPOCH: i32 = -1;
/// The pause before the removal of a member is repeated if the log has refused it.
const REMOVE_AGAIN_MS: i64 = 1_000;

/// A heartbeat. `None` stands for an unchanged value.
#[derive(Clone, Default, Debug)]
pub struct ShareHeartbeat {
    pub group_id: String,
    pub member_id: String,
    /// 0 to join, −1 to leave.
    pub member_epoch: i32,
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub topics: Option<BTreeSet<String>>,
}

/// The answer to an accepted heartbeat.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShareHeartbeatReply {
    pub member_epoch: i32,
    pub heartbeat_interval_ms: i32,
    /// `None` if the member has its assignment already.
    pub assignment: Option<Assignment>,
}

impl Groups {
    /// Lets a member join, stay in or leave a share group. The first member creates the group.
    pub fn on_share_heartbeat(
        &mut self,
        ticket: Ticket,
        request: &ShareHeartbeat,
        image: &Image,
        settings: &ShareGroupSettings,
        now: TimestampMs,
    ) -> Effects {
        let (mut effects, mut records, new_group) = (Effects::default(), Vec::new(), ShareGroup::default());
        let reply = validate(request).and_then(|()| {
            let is_new = request.member_epoch == JOINING_EPOCH && !self.groups.contains_key(&request.group_id);
            let group = if is_new { &new_group } else { self.share_group(&request.group_id)? };
            group.check_member(request, settings)?;
            if request.member_epoch == LEAVING_EPOCH {
                records = group.remove_member(&request.member_id);
                return Ok(ShareHeartbeatReply {
                    member_epoch: LEAVING_EPOCH,
                    heartbeat_interval_ms: 0,
                    assignment: None,
                });
            }
            Ok(Decision { group, request, image, settings, now, records: &mut records }.decide())
        });
        if reply.is_ok() {
            let deadline = now + i64::from(settings.session_timeout_ms);
            self.timers.schedule(session_timer(&request.group_id, &request.member_id), deadline);
        }
        effects.apply(of_group(&request.group_id, records));
        effects.answer(ticket, Reply::ShareHeartbeat(reply));
        effects
    }

    /// Gives each member of the share groups a whole session, after the log was loaded.
    pub fn resume_share_groups(&mut self, session_timeout_ms: &dyn Fn(&str) -> i32, now: TimestampMs) {
        for (group_id, group) in &self.groups {
            let Group::Share(group) = group else { continue };
            let deadline = now + i64::from(session_timeout_ms(group_id));
            group.members.keys().for_each(|id| self.timers.schedule(session_timer(group_id, id), deadline));
        }
    }

    pub(in crate::group) fn on_share_session_deadline(
        &mut self,
        group_id: &str,
        member_id: &str,
        now: TimestampMs,
        effects: &mut Effects,
    ) {
        if let Some(Group::Share(group)) = self.groups.get(group_id)
            && group.members.contains_key(member_id)
        {
            effects.apply(of_group(group_id, group.remove_member(member_id)));
            self.timers.schedule(session_timer(group_id, member_id), now + REMOVE_AGAIN_MS);
        }
    }
}

pub(super) fn session_timer(group_id: &str, member_id: &str) -> Timer {
    Timer::ShareSession { group_id: group_id.into(), member_id: member_id.into() }
}

fn validate(request: &ShareHeartbeat) -> Result<(), Refusal> {
    let has_no_topics = request.topics.as_ref().is_none_or(BTreeSet::is_empty);
    let faults = [
        (request.member_id.trim().is_empty(), "MemberId can't be empty."),
        (request.group_id.trim().is_empty(), "GroupId can't be empty."),
        (request.rack_id.as_ref().is_some_and(|rack| rack.trim().is_empty()), "RackId can't be empty."),
        (request.member_epoch < LEAVING_EPOCH, "MemberEpoch is invalid."),
        (request.member_epoch == JOINING_EPOCH && has_no_topics, "SubscribedTopicNames must be set in first request."),
    ];
    faults
        .iter()
        .find(|(is_fault, _)| *is_fault)
        .map_or(Ok(()), |(_, why)| Err(GroupError::InvalidRequest.because(*why)))
}

impl ShareGroup {
    fn check_member(&self, request: &ShareHeartbeat, settings: &ShareGroupSettings) -> Result<(), Refusal> {
        match (self.current.get(&request.member_id), request.member_epoch) {
            (None, JOINING_EPOCH) if self.members.len() >= settings.size_max => {
                let why = format!(
                    "The share group has reached its limit of {} members (group.share.max.size).",
                    settings.size_max
                );
                Err(GroupError::GroupMaxSizeReached.because(why))
            }
            (_, JOINING_EPOCH) | (Some(_), LEAVING_EPOCH) => Ok(()),
            (None, _) => Err(Refusal::unknown_member(&request.group_id, &request.member_id)),
            (Some(current), epoch) if epoch == current.epoch || epoch == current.previous_epoch => Ok(()),
            (Some(current), epoch) => Err(Refusal::fenced_epoch("share", epoch, current.epoch)),
        }
    }

    fn remove_member(&self, member_id: &str) -> Vec<ShareRecord> {
        let epoch = ShareRecord::Epoch(Some(self.next_epoch(self.epoch.metadata_hash)));
        ShareRecord::member_tombstones(member_id).into_iter().chain([epoch]).collect()
    }

    fn next_epoch(&self, metadata_hash: i64) -> GroupEpoch {
        GroupEpoch { epoch: self.epoch.epoch.checked_add(1).unwrap_or(1), metadata_hash }
    }
}

/// Collects the records that follow from the heartbeat of a member that joins or stays.
struct Decision<'a> {
    group: &'a ShareGroup,
    request: &'a ShareHeartbeat,
    image: &'a Image,
    settings: &'a ShareGroupSettings,
    now: TimestampMs,
    records: &'a mut Vec<ShareRecord>,
}

impl Decision<'_> {
    fn decide(mut self) -> ShareHeartbeatReply {
        let (group, member_id) = (self.group, self.request.member_id.as_str());
        let member = self.update_member();
        let mut subscriptions: assignor::Subscriptions<'_> =
            group.members.iter().map(|(id, member)| (id.as_str(), &member.topics)).collect();
        let has_resubscribed = subscriptions.insert(member_id, &member.topics) != Some(&member.topics);
        let epoch = self.update_epoch(&subscriptions, has_resubscribed);

        let is_outdated = epoch != group.target_epoch.epoch;
        let (target_epoch, target) = match is_outdated && (subscriptions.len() == 1 || self.may_assign()) {
            true => (epoch, self.update_targets(&subscriptions, epoch).remove(member_id)),
            false => (
                group.target_epoch.epoch,
                group.targets.get(member_id).cloned().or_else(|| self.add_target(&subscriptions)),
            ),
        };
        // An outdated target may have topics that the member has given up.
        let mut partitions = target.unwrap_or_default();
        partitions
            .retain(|id, _| self.image.topic_by_id(*id).is_some_and(|topic| member.topics.contains(&*topic.name)));
        let has_changed = self.update_current(target_epoch, &partitions);
        let is_needed = has_changed || self.request.topics.is_some() || self.request.member_epoch != target_epoch;
        ShareHeartbeatReply {
            member_epoch: target_epoch,
            heartbeat_interval_ms: self.settings.heartbeat_interval_ms,
            assignment: is_needed.then_some(partitions),
        }
    }

    fn update_member(&mut self) -> ShareMember {
        let (request, known) = (self.request, self.group.members.get(&self.request.member_id));
        let member = ShareMember {
            rack_id: request.rack_id.clone().or_else(|| known?.rack_id.clone()),
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            topics: request.topics.as_ref().or(known.map(|known| &known.topics)).cloned().unwrap_or_default(),
        };
        if known != Some(&member) {
            self.records.push(ShareRecord::Member(request.member_id.clone(), Some(member.clone())));
        }
        member
    }

    /// Returns the group epoch.
    fn update_epoch(&mut self, subscriptions: &assignor::Subscriptions<'_>, has_resubscribed: bool) -> i32 {
        let distinct: BTreeSet<&BTreeSet<String>> = subscriptions.values().copied().collect();
        let names: BTreeSet<&str> = distinct.into_iter().flatten().map(String::as_str).collect();
        let hash = metadata_hash(self.image, names);
        if !has_resubscribed && hash == self.group.epoch.metadata_hash {
            return self.group.epoch.epoch;
        }
        let next = self.group.next_epoch(hash);
        self.records.push(ShareRecord::Epoch(Some(next)));
        next.epoch
    }

    /// False during the minimum interval between two assignments (KIP-1263).
    fn may_assign(&self) -> bool {
        let elapsed_ms = self.now.saturating_sub(self.group.target_epoch.timestamp_ms);
        !(0..i64::from(self.settings.assignment_interval_ms)).contains(&elapsed_ms)
    }

    fn update_targets(
        &mut self,
        subscriptions: &assignor::Subscriptions<'_>,
        epoch: i32,
    ) -> BTreeMap<String, Assignment> {
        let targets = assignor::assign(subscriptions, &self.group.targets, self.image);
        let changed = targets.iter().filter(|(id, target)| self.group.targets.get(*id) != Some(target));
        self.records.extend(changed.map(|(id, target)| ShareRecord::Target(id.clone(), Some(target.clone()))));
        self.records.push(ShareRecord::TargetEpoch(Some(TargetEpoch { epoch, timestamp_ms: self.now })));
        targets
    }

    /// Gives a new member partitions at once. It shares them with their readers until the next assignment.
    fn add_target(&mut self, subscriptions: &assignor::Subscriptions<'_>) -> Option<Assignment> {
        let member_id = &self.request.member_id;
        let target = assignor::assign(subscriptions, &self.group.targets, self.image).remove(member_id);
        self.records.push(ShareRecord::Target(member_id.clone(), target.clone()));
        target
    }

    /// Returns whether the epoch or the partitions of the member change.
    fn update_current(&mut self, epoch: i32, partitions: &Assignment) -> bool {
        let known = self.group.current.get(&self.request.member_id);
        let has_changed = known.is_none_or(|known| known.epoch != epoch || known.partitions != *partitions);
        if has_changed {
            let current =
                CurrentAssignment { epoch, previous_epoch: self.request.member_epoch, partitions: partitions.clone() };
            self.records.push(ShareRecord::Current(self.request.member_id.clone(), Some(current)));
        }
        has_changed
    }
}
