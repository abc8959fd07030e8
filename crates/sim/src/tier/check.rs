//! The checks during a run and at its end.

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

    pub(super) fn check(&self) -> Result<(), String> {
        let image = self.controller.image();
        let in_store = self.read_tier(image)?;
        ensure(self.images.last().map(Image::tier) == Some(image.tier()), || "a snapshot is whole: it differs".into())?;
        if let Some(leader) = self.leader() {
            let replica = &self.nodes[leader].replica;
            for (offset, epoch) in self.acknowledged.range(self.deleted_until..) {
                let is_read = match *offset < replica.start {
                    true => in_store.binary_search(&(*offset, *epoch)).is_ok(),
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
        ensure(directories.len() == log.segment_count(), || format!("no garbage is left: {directories:?}"))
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
        for segment in log.segments_from(0) {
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
