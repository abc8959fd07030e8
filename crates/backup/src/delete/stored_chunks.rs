//! Tells whether the store has the chunks of a partition.

use std::collections::BTreeMap;

use chronik_tier::backup::{Chunk, Inventory, Partition, Repository};

use crate::chain::is_damage;
use crate::error::Error;

pub(super) struct StoredChunks<'a> {
    repository: &'a Repository,
    inventory: Inventory,
    /// By key, whether a chunk that was read is intact.
    read: BTreeMap<String, bool>,
}

impl<'a> StoredChunks<'a> {
    pub(super) async fn load(repository: &'a Repository) -> Result<StoredChunks<'a>, Error> {
        Ok(StoredChunks { repository, inventory: repository.inventory().await?, read: BTreeMap::new() })
    }

    pub(super) async fn is_whole(&mut self, topic_id: &str, log: (i32, &Partition)) -> Result<bool, Error> {
        self.is_whole_by(topic_id, log, |_| true).await
    }

    /// Compares the sizes of all chunks, and in a directory reads the `doubted` ones. An object store keeps checksums itself, and
    /// charges for downloads.
    pub(super) async fn is_whole_by(
        &mut self,
        topic_id: &str,
        (index, partition): (i32, &Partition),
        doubted: impl Fn(&Chunk) -> bool,
    ) -> Result<bool, Error> {
        for chunk in &partition.chunks {
            let key = chunk.key(topic_id, index);
            if self.inventory.get(&key) != Some(&chunk.size_bytes) {
                return Ok(false);
            }
            if self.repository.store.is_directory() && !self.read.contains_key(&key) && doubted(chunk) {
                let is_intact = match self.repository.read_chunk(&key, chunk).await {
                    Err(error) if is_damage(&error) => false,
                    read => read.map(|_| true)?,
                };
                self.read.insert(key.clone(), is_intact);
            }
            if self.read.get(&key) == Some(&false) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
