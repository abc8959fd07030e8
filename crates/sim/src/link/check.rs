//! The promises of links. The checks compare the stamps in the logs of both sites.

use std::collections::BTreeSet;

use chronik_state::access::acl::Acl;
use chronik_state::ids::{LogId, Offset, TopicId};
use chronik_state::link::{Finding, MirrorPartition, Phase};
use chronik_state::metadata::Image;

use super::Checked;
use super::copy::Place;
use super::log::{Cleaning, Entry, Log, Message};
use super::operator::PlannedReversal;
use super::site::{Replicated, Route, logs_of};
use super::world::World;

/// Returns the first offset from `start` on at which `source` does not continue `copy`.
fn difference(copy: &Log, source: &Log, start: Offset) -> Option<Offset> {
    (start.max(copy.start)..copy.end()).find(|offset| copy.stamp(*offset) != source.stamp(*offset))
}

impl World {
    fn sides(&self, place: Place) -> (&Replicated, &Log, &Replicated) {
        let mirror = &self.sites[place.at].logs[&place.log];
        (mirror, &mirror.replicas[place.node].log, &self.sites[1 - place.at].logs[&place.source])
    }

    /// A copy grows only from a log that continues it. Offsets that the source has deleted cannot be compared.
    pub(super) fn check_history(&self, place: Place, source: &Log) -> Checked {
        let (_, own, original) = self.sides(place);
        let offset = difference(own, source, original.deleted_until);
        ensure!(offset.is_none(), "a mirror mixes two histories: {place:?} from {offset:?}");
        Ok(())
    }

    /// Each offset gets the source's committed record, unless the status reports its loss.
    pub(super) fn check_copied(
        &self,
        place: Place,
        stored: &MirrorPartition,
        source: &Log,
        offset: Offset,
        entry: &Entry,
    ) -> Checked {
        let (mirror, own, original) = self.sides(place);
        ensure!(offset == own.end() && offset < source.high_watermark, "an offset is changed: {place:?} at {offset}");
        if offset < source.start {
            let is_loss = offset >= mirror.first_source_start && !mirror.was_unclean;
            let is_reported = offset < stored.missed_until && (mirror.was_overtaken || !is_loss);
            ensure!(is_reported, "missed offsets are not reported: {place:?} at {offset}");
            return Ok(());
        }
        ensure!(entry.message == source.visible(offset), "a record is lost or made up: {place:?} at {offset}");
        if let Entry { cleaning: Cleaning::Expired, message: Some(Message { key, .. }), .. } = source.at(offset) {
            let has_key = own.table(own.start.max(original.deleted_until)..offset).contains_key(key);
            let is_excused = stored.is_stale || mirror.was_unclean || original.was_unclean;
            ensure!(!has_key || is_excused, "a deleted key stays without a report: {place:?} at {offset}");
        }
        Ok(())
    }

    /// Each replica that could be elected would ask the source for the epoch of its last batch.
    pub(super) fn check_marks(&self, at: usize, log: LogId) -> Checked {
        let (site, partition) = (&self.sites[at], &self.sites[at].logs[&log]);
        let stored = site.image().links().partition(log);
        if partition.was_unclean || site.closed_mirror(log.topic).is_none() {
            return Ok(());
        }
        for own in partition.replicas.iter().map(|replica| &replica.log).filter(|own| own.start < own.end()) {
            let last = own.at(own.end() - 1);
            let marked = stored.last_mark(own.end(), Some(last.epoch)).map(|mark| mark.source_epoch);
            let is_copied = last.source_epoch.is_some() && stored.cut.is_none_or(|cut| last.epoch >= cut.leader_epoch);
            ensure!(
                !is_copied
                    || marked == last.source_epoch
                    || own.shared_end(&partition.committed) < partition.committed.end(),
                "a mark names the wrong epoch: {log} ends at {} with {last:?}, and has {marked:?}",
                own.end()
            );
        }
        Ok(())
    }

    /// DIVERGED needs a loss of committed records on one side.
    pub(super) fn check_divergence(&mut self, place: Place) -> Checked {
        let (mirror, _, original) = self.sides(place);
        // A node may not know yet that its topic has opened, and the source was reversed. Its report changes nothing.
        let is_open = self.sites[place.at].closed_mirror(place.log.topic).is_none();
        ensure!(mirror.was_unclean || original.was_unclean || is_open, "a sound copy is called diverged: {place:?}");
        self.note("divergences", &place);
        Ok(())
    }

    /// A source whose mirror was promoted acknowledges nothing more.
    pub(super) fn check_acknowledgement(&self, at: usize, log: LogId) -> Checked {
        let is_lost = self.is_retiring(at, log.topic, &[Phase::Promoted]) && !self.sites[at].logs[&log].was_unclean;
        ensure!(!is_lost, "a promotion loses a racing producer's record: {log}");
        Ok(())
    }

    /// No group skips new records. After a promotion, the mirror has each acknowledged record, and the offsets of the groups.
    pub(super) fn check_opening(&self, at: usize, id: TopicId, is_promotion: bool) -> Checked {
        for (log, source) in self.copies(at).into_iter().filter(|(log, _)| log.topic == id) {
            let (mirror, original) = (&self.sites[at].logs[&log], &self.sites[1 - at].logs[&source]);
            if mirror.was_unclean {
                continue;
            }
            ensure!(mirror.group_offset <= Some(mirror.committed.end()), "a group would skip new records: {log}");
            if is_promotion {
                let mut kept = original.acknowledged.range(original.deleted_until..);
                let lost = kept.find(|offset| mirror.committed.stamp(**offset) != original.committed.stamp(**offset));
                ensure!(lost.is_none(), "a promotion loses a record: {log} at {lost:?}");
                let stored = self.sites[at].image().links().partition(log);
                ensure!(!stored.is_stale && stored.missed_offsets == 0, "a promotion hides a reported loss: {log}");
                let has_offset = mirror.group_offset == original.group_offset || original.group_offset.is_none();
                ensure!(has_offset || original.was_unclean, "a promotion loses a group's offset: {log}");
            }
        }
        Ok(())
    }

    /// A reversal drops only the records that it has listed, and keeps a log that consumers can read as before.
    pub(super) fn check_reversal(&self, planned: &PlannedReversal) -> Checked {
        for (index, compared) in planned.partitions.iter().enumerate() {
            let log = LogId { topic: planned.id, partition: index as i32 };
            let Replicated { committed, deleted_until, was_unclean, .. } = &self.sites[planned.at].logs[&log];
            let kept = planned.reversal.kept.as_ref().map(|kept| kept[index].offset);
            // A new copy does not depend on the leaders. A later one may commit records that no producer had an answer for.
            let end = if kept.is_some() { committed.end() } else { compared.committed_end.min(committed.end()) };
            let is_lost = |offset: &Offset| {
                !compared.dropped.contains(offset) && committed.stamp(*offset) != compared.opened.stamp(*offset)
            };
            let lost = (*deleted_until..end).find(is_lost).filter(|_| kept.is_some() || !was_unclean);
            ensure!(lost.is_none(), "a reversal drops a record that it has not listed: {log} at {lost:?}");
            let Some(kept) = kept.filter(|kept| (*deleted_until..=committed.end()).contains(kept)) else { continue };
            let (mut left, mut whole) = (committed.clone(), committed.clone());
            whole.entries.iter_mut().for_each(|entry| entry.cleaning = Cleaning::Dirty);
            left.start = *deleted_until;
            ensure!(left.stable_end(kept) == kept, "a reversal leaves a transaction open: {log}");
            ensure!(left.table(left.start..kept) == whole.table(left.start..kept), "a reversal loses a key: {log}");
        }
        Ok(())
    }

    /// A round creates mirrors only of the source's own topics, reports lost sources, and leaves local topics and ACLs alone.
    pub(super) fn check_round(&self, at: usize, before: &Image) -> Checked {
        let (site, source) = (&self.sites[at], &self.sites[1 - at]);
        for (topic, mirror) in site.image().mirrors_of(source.name) {
            let (name, original) = (&topic.name, source.image().topic_by_id(mirror.source.topic_id));
            ensure!(mirror.source.cluster_id == source.name, "a link copies from another cluster: {name}");
            match before.topic_by_id(topic.id) {
                Some(earlier) => {
                    ensure!(earlier.mirror_link().is_some(), "a link takes over a local topic: {name}");
                }
                None => {
                    ensure!(
                        original.is_some_and(|original| original.mirror_link().is_none()),
                        "a mirror is copied: {name}"
                    );
                }
            }
            let is_gone = matches!(site.findings.get(&**name), Some(Finding::SourceGone(_)));
            ensure!(
                site.route != Route::Open || is_gone == original.is_none(),
                "a lost source is not reported: {name}"
            );
            ensure!(!is_gone || original.is_none(), "a source is wrongly called gone: {name}");
        }
        ensure!(
            site.own_acls.iter().all(|acl| site.image().acls().contains(acl)),
            "a link removes a local ACL: {}",
            site.name
        );
        let is_foreign = |acl: &&Acl| !acl.principal.ends_with(source.name) && !site.own_acls.contains(*acl);
        let foreign = site.image().acls().iter().find(is_foreign);
        ensure!(foreign.is_none(), "a link creates an ACL that is not the source's own: {foreign:?}");
        Ok(())
    }

    /// After the faults, each mirror equals its source.
    pub(super) fn check_at_rest(&self, at: usize) -> Checked {
        let (site, source) = (&self.sites[at], &self.sites[1 - at]);
        if site.is_kafka {
            return Ok(());
        }
        for topic in source.image().topics().filter(|topic| topic.mirror_link().is_none()) {
            let is_copied = site.image().links().mirrors().any(|(_, mirror)| mirror.source.topic_id == topic.id);
            let has_finding = site.findings.contains_key(&format!("{}{}", self.prefix, topic.name));
            ensure!(is_copied || has_finding, "a topic is left out without a report: {}", topic.name);
        }
        for (topic, mirror) in site.image().mirrors_of(source.name) {
            let original = source.image().topic_by_id(mirror.source.topic_id).filter(|original| {
                original.partitions.len() == topic.partitions.len()
                    && original.configs.get("retention.ms") == topic.configs.get("retention.ms")
            });
            let Some(original) = original.filter(|_| mirror.phase == Phase::Copying) else {
                return Err(format!("a mirror does not converge: {} is {mirror:?}", topic.name));
            };
            logs_of(topic).zip(logs_of(original)).try_for_each(|(log, source)| self.check_equal(at, log, source))?;
        }
        if site.image().copies_access(source.name) {
            let copied =
                source.own_acls.iter().map(|acl| Acl { name: format!("{}{}", self.prefix, acl.name), ..acl.clone() });
            let expected: BTreeSet<Acl> = copied.chain(site.own_acls.iter().cloned()).collect();
            let found: BTreeSet<Acl> = site.image().acls().iter().cloned().collect();
            // After an opening the source decides only on the ACLs of the remaining mirrors.
            let has_opened = site.image().links().mirrors().any(|(_, mirror)| mirror.phase.is_open());
            let follows = |acl: &Acl| {
                !has_opened || site.image().topic(&acl.name).is_some_and(|topic| topic.mirror_link().is_some())
            };
            ensure!(!expected.symmetric_difference(&found).any(follows), "the ACLs do not converge: {}", site.name);
        }
        Ok(())
    }

    fn check_equal(&self, at: usize, log: LogId, source: LogId) -> Checked {
        let (mirror, original) = (&self.sites[at].logs[&log], &self.sites[1 - at].logs[&source]);
        let (Some(own), Some(theirs)) = (self.sites[at].leader_log(log), self.sites[1 - at].leader_log(source)) else {
            return Err(format!("a mirror does not converge: {log} or its source has no leader"));
        };
        let is_equal = own.high_watermark == theirs.end()
            && own.end() == theirs.end()
            && own.start >= theirs.start
            && difference(own, theirs, original.deleted_until).is_none();
        ensure!(is_equal, "a mirror does not converge: {log} has {:?}, its source {:?}", own.local(), theirs.local());
        ensure!(
            own.start
                <= original
                    .deleted_until
                    .max(self.sites[at].image().links().partition(log).cut.map_or(0, |_| mirror.deleted_until)),
            "a mirror deletes records that its source has: {log}"
        );
        let expected = original.group_offset.map(|offset| offset.min(own.end()));
        ensure!(expected.is_none() || mirror.group_offset == expected, "a group's offset does not converge: {log}");
        Ok(())
    }
}
