//! The steps of a node, each by its own image.

use std::sync::Arc;

use chronik_state::ids::{LeaderEpoch, Offset};
use chronik_state::metadata::Image;
use chronik_state::partition::epochs::LeaderEpochs;
use chronik_state::tier::collect::{is_dead_segment, is_dead_topic};
use chronik_state::tier::{
    Action, CatchUp, Change, Outcome, PendingChecks, Retention, SegmentId, Span, TieredLog, TieredSegment, next_upload,
    owner,
};

use super::replica::{Entry, Replica};
use super::store::{Directory, PARTS, Request};
use super::world::{LOG, World};

const LOCAL: Retention = Retention { ms: None, bytes: Some(12) };
const TOTAL: Retention = Retention { ms: None, bytes: Some(60) };

#[derive(Default)]
pub(super) struct Node {
    pub(super) image: Image,
    /// The number of images that it has applied.
    pub(super) applied: usize,
    pub(super) store: usize,
    pub(super) replica: Replica,
    pub(super) leads_in: Option<LeaderEpoch>,
    pub(super) upload: Option<Upload>,
    pub(super) is_paused: bool,
    /// As a follower it does not reach its leader.
    pub(super) is_cut_off: bool,
}

pub(super) struct Upload {
    directory: Directory,
    entries: Vec<Entry>,
    stored_parts: usize,
    change: Change,
}

pub(super) fn tiered(image: &Image) -> Arc<TieredLog> {
    image.tier().log(LOG).cloned().unwrap_or_default()
}

/// Returns the leader and its epoch.
pub(super) fn leadership(image: &Image) -> Option<(usize, LeaderEpoch)> {
    image.partition(LOG.topic, LOG.partition).map(|partition| (partition.leader as usize, partition.leader_epoch))
}

impl World {
    pub(super) fn step_node(&mut self, id: usize) {
        match self.random.below(if self.nodes[id].is_paused { 1 } else { 14 }) {
            0 => self.collect(id),
            1..=3 => self.apply_image(id),
            4..=6 => self.produce(id),
            7 => _ = self.copy_from_store(id),
            8 => _ = self.replicate(id),
            9 if self.random.chance(20) => self.inspect(id),
            9 => self.retain(id),
            _ => self.upload(id),
        }
    }

    /// Each node has other segment boundaries.
    pub(super) fn files(&self, id: usize) -> Vec<Span> {
        self.nodes[id].replica.files(4 + id as Offset)
    }

    fn apply_image(&mut self, id: usize) {
        let node = &mut self.nodes[id];
        let Some(image) = self.images.get(node.applied) else { return };
        (node.image, node.applied) = (image.clone(), node.applied + 1);
        let leads_in = leadership(image).filter(|(leader, _)| *leader == id).map(|(_, epoch)| epoch);
        let is_elected = std::mem::replace(&mut node.leads_in, leads_in) != leads_in && leads_in.is_some();
        if let Some(offset) = tiered(image).leader_restart(node.replica.view()).filter(|_| is_elected) {
            node.replica = Replica::empty_at(offset);
            self.note("restarted leaders", &(id, offset));
        }
    }

    fn produce(&mut self, id: usize) {
        let node = &mut self.nodes[id];
        node.leads_in.filter(|_| !self.is_healed).into_iter().for_each(|epoch| node.replica.append(epoch));
    }

    fn replicate(&mut self, id: usize) -> Option<()> {
        let (leader_id, epoch) = leadership(&self.nodes[id].image)?;
        let is_current = self.leader() == Some(leader_id);
        let [follower, leader] = self.nodes.get_disjoint_mut([id, leader_id]).ok()?;
        leader.leads_in.filter(|own| *own == epoch && !follower.is_cut_off)?;
        if is_current {
            leader.replica.high_watermark = leader.replica.end();
        }
        follower.replica.follow(&leader.replica, &tiered(&leader.image).epochs_with(&leader.replica.epochs));
        Some(())
    }

    fn copy_from_store(&mut self, id: usize) -> Option<()> {
        let leader_start = self.nodes[leadership(&self.nodes[id].image)?.0].replica.start;
        let Node { image, replica, store, leads_in: None, .. } = &mut self.nodes[id] else { return None };
        let (log, store) = (tiered(image), Some(&self.stores[*store]).filter(|store| !store.is_down)?);
        if let CatchUp::RestartAt(offset) = log.catch_up(LOCAL, replica.view(), leader_start, 0)? {
            *replica = Replica::empty_at(offset);
        }
        let segment = log.segments_from(replica.end()).next()?;
        for (offset, epoch) in store.read((image.tier().generation(LOG.topic)?, segment.id))? {
            if offset == replica.end() {
                replica.append(epoch);
            }
        }
        self.note("copied segments", &(id, segment.id));
        Some(())
    }

    fn retain(&mut self, id: usize) {
        let (files, log) = (self.files(id), tiered(&self.nodes[id].image));
        let start = self.nodes[id].replica.start;
        let expired_until = log.local_start(LOCAL, self.nodes[id].replica.view(), &files, 0);
        let mut pending = PendingChecks::default();
        pending.on_deletion(Some(expired_until));
        while let Some(check) = pending.next(&log, self.nodes[id].replica.view(), 0) {
            match self.find_or_replace(id, &check.segment) {
                Some(()) => pending.on_found(&check),
                None => {
                    let lost = check.offset..check.segment.end_offset;
                    pending.on_loss(&check, check.offset, &lost, &log, self.nodes[id].replica.view(), 0);
                }
            }
        }
        let offset = expired_until.min(log.checked_until(pending.found(start))).max(start);
        self.check_deletion(id, start..offset);
        let Node { replica, leads_in, .. } = &mut self.nodes[id];
        replica.delete_before(offset);
        let requested = (!self.is_healed && self.random.chance(4)).then_some(replica.high_watermark - 1);
        let expired = requested.filter(|offset| *offset > log.readable_from(replica.start)).or(log.expired_until(
            TOTAL,
            replica.view(),
            &files,
            0,
        ));
        if let Some((leader_epoch, offset)) = leads_in.zip(expired) {
            self.send(Change { log: LOG, leader_epoch, action: Action::DeleteBefore(offset) });
        }
    }

    /// A read or a listing comes upon any segment.
    fn inspect(&mut self, id: usize) {
        let log = tiered(&self.nodes[id].image);
        let number = self.random.below(log.segment_count().max(1) as u64) as usize;
        log.segments_from(0).nth(number).and_then(|segment| self.find_or_replace(id, segment));
    }

    /// Returns `None` if the store has not shown the segment.
    fn find_or_replace(&mut self, id: usize, segment: &TieredSegment) -> Option<()> {
        let Node { image, replica, store, .. } = &self.nodes[id];
        let directory = (image.tier().generation(LOG.topic)?, segment.id);
        if Some(&self.stores[*store]).filter(|store| !store.is_down)?.read(directory).is_some() {
            return Some(());
        }
        let log = tiered(image);
        let span = log.replacement(segment, replica.view(), log.committed_until(replica.view()))?;
        let entries =
            replica.records.range(span.base_offset..span.end_offset).map(|(at, epoch)| (*at, *epoch)).collect();
        self.claim(id)?;
        self.note("replacements", &(id, segment.id));
        self.request(id, Request::Replace(directory, entries)).then_some(())
    }

    fn upload(&mut self, id: usize) {
        let Some(mut upload) = self.nodes[id].upload.take() else {
            self.nodes[id].upload = self.begin_upload(id);
            return;
        };
        let bound = |part| upload.entries.len() * part / PARTS;
        let outcome = match upload.stored_parts {
            PARTS => {
                let outcome = self.send(upload.change);
                // A real node has applied the answer before it goes on. Under faults, the simulated one also repeats uploads.
                while self.is_healed && self.nodes[id].applied < self.images.len() {
                    self.apply_image(id);
                }
                outcome
            }
            part if self.request(
                id,
                Request::Put(upload.directory, part, upload.entries[bound(part)..bound(part + 1)].to_vec()),
            ) =>
            {
                upload.stored_parts += 1;
                self.nodes[id].upload = Some(upload);
                return;
            }
            _ => Outcome::NotSent,
        };
        if outcome.frees_objects() {
            self.request(id, Request::Delete(upload.directory));
        }
    }

    fn begin_upload(&mut self, id: usize) -> Option<Upload> {
        let Node { image, replica, leads_in, .. } = &self.nodes[id];
        let leader_epoch = (*leads_in)?;
        let span = next_upload(&self.files(id), tiered(image).end_offset().max(replica.start), replica.high_watermark)?;
        let entries: Vec<Entry> =
            replica.records.range(span.base_offset..span.end_offset).map(|(at, epoch)| (*at, *epoch)).collect();
        let Some(generation) = image.tier().generation(LOG.topic) else {
            self.send(Change { log: LOG, leader_epoch, action: Action::Open });
            return None;
        };
        let (store_id, mut epochs) = (self.claim(id)?, LeaderEpochs::default());
        entries.iter().for_each(|(offset, epoch)| _ = epochs.assign(*epoch, *offset));
        let id = SegmentId::new(span.base_offset, leader_epoch, self.random.number());
        let segment = TieredSegment { id, end_offset: span.end_offset, bytes: span.bytes, ..TieredSegment::default() };
        let action = Action::Append { generation, store_id, segment, epochs: epochs.entries().to_vec() };
        Some(Upload {
            directory: (generation, id),
            entries,
            stored_parts: 0,
            change: Change { log: LOG, leader_epoch, action },
        })
    }

    /// Any node collects here, also one whose image is very old.
    fn collect(&mut self, id: usize) {
        if self.claim(id).is_none() {
            return;
        }
        let image = self.nodes[id].image.clone();
        for (generation, segment) in self.stores[self.nodes[id].store].listed.clone() {
            let is_current = image.tier().generation(LOG.topic) == Some(generation);
            if is_dead_topic(&image, LOG.topic, generation) || (is_current && is_dead_segment(&image, LOG, segment)) {
                self.note("deletions", &(id, generation, segment));
                self.request(id, Request::Delete((generation, segment)));
            }
        }
    }

    fn claim(&mut self, id: usize) -> Option<u64> {
        let (catalog, store) = (self.nodes[id].image.tier(), &mut self.stores[self.nodes[id].store]);
        catalog.root().filter(|_| !store.is_down)?;
        let owner = owner::claim(catalog, store.owner, self.random.number()).ok()?;
        Some(store.owner.insert(owner).store_id)
    }

    fn request(&mut self, id: usize, request: Request) -> bool {
        let answer = self.stores[self.nodes[id].store].send(request, &mut self.random);
        answer.map_err(|fault| self.note(fault, &id)).is_ok()
    }
}
