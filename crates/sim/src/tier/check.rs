//! The checks during a run and at its end.

use std::collections::BTreeSet;
use std::ops::Range;

use chronik_state::ids::Offset;
use chronik_state::metadata::Image;

use super::node::tiered;
use super::replica::Entry;
use super::world::{LOG, World};

fn ensure(holds: bool, failure: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(failure()) }
}

impl World {
    /// Notes the records below the leader's high watermark.
    pub(super) fn acknowledge(&mut self) {
        let Some(replica) = self.leader().map(|leader| &self.nodes[leader].replica) else { return };
        let next = self.acknowledged.last_key_value().map_or(0, |(offset, _)| offset + 1);
        self.acknowledged.extend(replica.records.range(next.min(replica.high_watermark)..replica.high_watermark));
    }

    /// Notes the first of the offsets that a replica deletes although the store has lost it.
    pub(super) fn check_deletion(&mut self, id: usize, mut offsets: Range<Offset>) {
        let (image, own) = (self.controller.image(), tiered(&self.nodes[id].image));
        let is_tiered = |offset: &Offset| *offset >= own.start_offset().max(tiered(image).start_offset());
        let lost = offsets.find(|offset| is_tiered(offset) && self.is_lost(&self.nodes[id].image, *offset));
        let is_current = image.tier().generation(LOG.topic) == self.nodes[id].image.tier().generation(LOG.topic);
        self.unchecked_deletion = self.unchecked_deletion.or(lost.filter(|_| is_current));
    }

    /// Returns whether the store has lost an object of the segment with `offset`, and no replica has replaced it.
    fn is_lost(&self, image: &Image, offset: Offset) -> bool {
        let (store, log) = (&self.stores[self.store_of(image)], tiered(image));
        let segment = log.segments_from(offset).next().filter(|segment| segment.id.base_offset <= offset);
        let directory = image.tier().generation(LOG.topic).zip(segment.map(|segment| segment.id));
        directory.is_some_and(|directory| store.damaged.contains(&directory) && store.read(directory).is_none())
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let image = self.controller.image();
        let in_store = self.read_tier(image)?;
        let deleted = self.unchecked_deletion;
        ensure(deleted.is_none(), || format!("a replica keeps what the store has lost: not offset {deleted:?}"))?;
        ensure(self.images.last().map(Image::tier) == Some(image.tier()), || "a snapshot is whole: it differs".into())?;
        if let Some(leader) = self.leader() {
            let replica = &self.nodes[leader].replica;
            for (offset, epoch) in self.acknowledged.range(self.deleted_until..) {
                let is_read = match *offset < replica.start {
                    true => in_store.binary_search(&(*offset, *epoch)).is_ok() || self.is_lost(image, *offset),
                    false => replica.records.get(offset) == Some(epoch),
                };
                ensure(is_read, || format!("acknowledged records are readable: not offset {offset} on node {leader}"))?;
            }
        }
        let mut kept = in_store.iter().filter(|(offset, _)| *offset >= self.deleted_until);
        let wrong = kept.find(|(offset, epoch)| self.acknowledged.get(offset) != Some(epoch));
        ensure(wrong.is_none(), || format!("tiered records are acknowledged: not {wrong:?}"))
    }

    pub(super) fn check_at_rest(&self, store: usize) -> Result<(), String> {
        let (log, directories) = (tiered(self.controller.image()), self.stores[store].directories());
        let sealed_end = self.leader().and_then(|leader| self.files(leader).pop()).map_or(0, |file| file.end_offset);
        ensure(log.end_offset() >= sealed_end, || format!("uploads catch up: not to offset {sealed_end}"))?;
        let generation = self.controller.image().tier().generation(LOG.topic).unwrap_or(0);
        let mut live = BTreeSet::from_iter(log.segments_from(0).map(|segment| (generation, segment.id)));
        // The store may have lost all objects of a segment.
        live.retain(|directory| directories.contains(directory) || !self.stores[store].damaged.contains(directory));
        ensure(directories == live, || format!("no garbage is left: {directories:?}"))
    }

    /// Returns the number of the store that `image` names.
    pub(super) fn store_of(&self, image: &Image) -> usize {
        self.stores[1]
            .owner
            .zip(image.tier().root())
            .is_some_and(|(owner, root)| owner.store_id == root.store_id)
            .into()
    }

    pub(super) fn read_tier(&self, image: &Image) -> Result<Vec<Entry>, String> {
        let (store, generation) = (&self.stores[self.store_of(image)], image.tier().generation(LOG.topic).unwrap_or(0));
        let (log, mut entries) = (tiered(image), Vec::new());
        for segment in log.segments_from(0).filter(|segment| !self.is_lost(image, segment.id.base_offset)) {
            entries.extend(
                store
                    .read((generation, segment.id))
                    .ok_or_else(|| format!("live objects exist: not {:?}", segment.id))?,
            );
        }
        entries.retain(|(offset, _)| *offset >= log.start_offset());
        Ok(entries)
    }
}
