//! ConsumerGroupHeartbeat: members join, report their partitions, get their assignment, and leave.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::draft::Draft;
use super::message::{Context, Heartbeat, JOIN_EPOCH, LEAVE_EPOCH, Matched, Outcome, STATIC_LEAVE_EPOCH};
use super::record::{ConsumerRecord, Current, Member, MemberState, PatternTopics, partitions};
use super::timeouts::Timeout;
use crate::group::event::Then;
use crate::group::{Effects, GroupError, GroupRecord, GroupType, Groups, Refusal, Reply, Ticket};
use crate::ids::TimestampMs;
use crate::rule::{Rule, upheld};

impl Groups {
    /// ConsumerGroupHeartbeat. A member that joins creates the group, or converts a classic group.
    pub fn on_consumer_heartbeat(
        &mut self,
        ticket: Ticket,
        request: &Heartbeat,
        context: &Context,
        now: TimestampMs,
    ) -> Effects {
        let mut effects = Effects::default();
        match self.decide_consumer_heartbeat(request, context, now) {
            Ok((outcome @ Outcome::Accepted { .. }, records)) => {
                let reply = Reply::ConsumerHeartbeat(Ok(outcome));
                if self.classic(&request.group_id).is_some() {
                    effects.append(records, Then::Convert(request.group_id.clone(), (ticket, reply)));
                } else {
                    effects.apply(records);
                    effects.answer(ticket, reply);
                }
            }
            undecided => effects.answer(ticket, Reply::ConsumerHeartbeat(undecided.map(|(outcome, _)| outcome))),
        }
        effects
    }

    fn decide_consumer_heartbeat(
        &mut self,
        request: &Heartbeat,
        context: &Context,
        now: TimestampMs,
    ) -> Result<(Outcome, Vec<GroupRecord>), Refusal> {
        request.validate(&context.settings)?;
        let group_id = request.group_id.as_str();
        if request.member_epoch != JOIN_EPOCH && self.consumer_group(group_id).is_none() {
            return Err(self.not_found(group_id, GroupType::Consumer));
        }
        let (mut records, converted) = self.upgrade(group_id, context)?;
        let (outcome, decided) = self.draft(group_id, now, |draft| {
            if !converted.is_empty() {
                converted.into_iter().for_each(|record| draft.write(record));
                draft.resume(context.settings.session_timeout_ms);
            }
            if request.member_epoch < JOIN_EPOCH { draft.leave(request) } else { draft.heartbeat(request, context) }
        });
        records.extend(decided);
        Ok((outcome?, records))
    }
}

impl Draft<'_> {
    fn heartbeat(&mut self, request: &Heartbeat, context: &Context) -> Result<Outcome, Refusal> {
        let (member_id, settings) = (request.member_id.as_str(), &context.settings);
        self.admit(request)?;
        let member =
            updated(self.group.members.get(member_id).map(|known| Member::clone(known)).unwrap_or_default(), request);
        if !self.update_pattern(&member.pattern, request.matched.as_ref(), context) {
            if self.group.members.contains_key(member_id) {
                self.restart(Timeout::Session, member_id, settings.session_timeout_ms);
            }
            return Ok(Outcome::Evaluate(member.pattern));
        }
        let rebalance_timeout_ms = member.rebalance_timeout_ms;
        self.put_member(member_id, member, context)?;
        self.refresh(context);
        let has_changed = self.reconcile(member_id, request.owned.as_ref());

        let Current { epoch: member_epoch, state, .. } = *self.group.current(member_id);
        self.restart(Timeout::Session, member_id, settings.session_timeout_ms);
        match state {
            MemberState::Revoking if has_changed => self.restart(Timeout::Rebalance, member_id, rebalance_timeout_ms),
            MemberState::Revoking => self.start(Timeout::Rebalance, member_id, rebalance_timeout_ms),
            _ => self.cancel(Timeout::Rebalance, member_id),
        }
        let is_confirmed = self.track_confirmation(request, has_changed);
        let is_news = has_changed || !is_confirmed || request.is_full();
        let assignment = is_news.then(|| self.group.current(member_id).assignment());
        Ok(Outcome::Accepted { member_epoch, heartbeat_interval_ms: settings.heartbeat_interval_ms, assignment })
    }

    /// Returns whether the member has reported its current assignment. Until then each response repeats it, because
    /// librdkafka does not ask for it again after a heartbeat has timed out.
    fn track_confirmation(&mut self, request: &Heartbeat, has_changed: bool) -> bool {
        let member_id = &request.member_id;
        let assigned = self.group.current(member_id).assigned.keys().copied();
        match request.owned.as_ref().map(|owned| partitions(owned).eq(assigned)) {
            // The log may yet refuse a join, and nothing would remove its entry.
            Some(true) if request.member_epoch != JOIN_EPOCH => _ = self.group.confirmed.insert(member_id.clone()),
            None if !has_changed => {}
            _ => _ = self.group.confirmed.remove(member_id),
        }
        self.group.confirmed.contains(member_id)
    }

    /// Checks the identity and epoch of a member. A static member that joins replaces its previous incarnation.
    fn admit(&mut self, request: &Heartbeat) -> Result<(), Refusal> {
        let (member_id, instance_id) = (request.member_id.as_str(), request.instance_id.as_deref());
        if request.member_epoch != JOIN_EPOCH {
            self.group.identify(member_id, instance_id).map_err(|error| match error {
                GroupError::UnknownMemberId => Refusal::unknown_member(&request.group_id, member_id),
                other => Refusal::from(other),
            })?;
            if self.group.accepts_epoch(member_id, request.member_epoch, request.owned.as_ref()) {
                return Ok(());
            }
            let (sent, known) = (request.member_epoch, self.group.current(member_id).epoch);
            return Err(Refusal::fenced_epoch("consumer", sent, known));
        }
        let owner = instance_id.and_then(|instance_id| self.group.instances.get(instance_id));
        let Some(old_id) = owner.filter(|owner| *owner != member_id).cloned() else { return Ok(()) };
        // A static member of the classic protocol stops without a request.
        let has_left = self.group.current(&old_id).epoch == STATIC_LEAVE_EPOCH
            || self.group.identify(&old_id, None)?.classic.is_some();
        if !has_left && upheld(Rule::InstanceIsReleasedFirst) {
            let message =
                format!("The member {old_id} still uses this instance ID. Stop it, or wait for its session to end.");
            return Err(GroupError::UnreleasedInstanceId.because(message));
        }
        self.replace_member(&old_id, member_id)
    }

    /// Stores the topics of the member's pattern. Returns false if the driver has to evaluate the pattern first.
    fn update_pattern(&mut self, pattern: &str, matched: Option<&Matched>, context: &Context) -> bool {
        let version = context.image.topic_set_hash() ^ context.acl_fingerprint;
        let known = self.group.patterns.get(pattern);
        let checked = self.group.patterns_checked.get(pattern).or(known.map(|known| &known.version));
        if pattern.is_empty() || checked == Some(&version) {
            return true;
        }
        let Some(matched) = matched.filter(|matched| matched.pattern == pattern) else { return false };
        // The result may be older than the stored one: keep every known topic that still exists.
        let topics = matched.topics.iter().chain(known.into_iter().flat_map(|known| &known.topics));
        let topics = topics
            .filter(|name| context.image.topic(name).is_some() && !matched.hidden.contains(*name))
            .cloned()
            .collect();
        if known.is_some_and(|known| known.topics == topics) {
            self.group.patterns_checked.insert(pattern.into(), matched.topic_set_hash);
        } else {
            let value = PatternTopics { topics, version: matched.topic_set_hash, timestamp_ms: self.now };
            self.write(ConsumerRecord::Pattern(pattern.into(), Some(Arc::new(value))));
            self.pattern_changed();
        }
        true
    }

    fn leave(&mut self, request: &Heartbeat) -> Result<Outcome, Refusal> {
        let member_id = request.member_id.as_str();
        self.group.identify(member_id, request.instance_id.as_deref())?;
        if request.member_epoch == LEAVE_EPOCH {
            self.remove_member(member_id);
        } else {
            // The next incarnation holds these partitions from its first epoch on.
            let assigned = self.group.current(member_id).assigned.keys().map(|id| (*id, JOIN_EPOCH)).collect();
            self.write_current(member_id, Current { epoch: STATIC_LEAVE_EPOCH, assigned, ..Current::default() });
        }
        Ok(Outcome::Accepted { member_epoch: request.member_epoch, heartbeat_interval_ms: 0, assignment: None })
    }
}

fn updated(mut member: Member, request: &Heartbeat) -> Member {
    if request.member_epoch == JOIN_EPOCH {
        // A restarted static member leaves out the kind of subscription that it no longer uses.
        (member.topics, member.pattern, member.assignor) = (Arc::default(), String::new(), None);
    }
    Member {
        instance_id: request.instance_id.clone().or(member.instance_id),
        rack_id: request.rack_id.clone().or(member.rack_id),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        topics: request.topics.clone().map_or(member.topics, Arc::new),
        pattern: request.pattern.clone().unwrap_or(member.pattern),
        rebalance_timeout_ms: request.rebalance_timeout_ms.unwrap_or(member.rebalance_timeout_ms),
        assignor: request.assignor.clone().or(member.assignor),
        classic: None,
    }
}
