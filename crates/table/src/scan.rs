//! Reads the position deletes and the keys of a table from its files, which other programs may have written.

use std::collections::BTreeMap;

use bytes::Bytes;
use chronik_iceberg::{Content, DataFile, ManifestContent};
use chronik_table_rows::{FileError, read_deletes, read_keys};

use crate::context::compute;
use crate::error::Trouble;
use crate::keys::Keys;
use crate::open::{OpenTable, unsigned};

/// The delete files of a snapshot.
#[derive(Default)]
pub(crate) struct Deletes {
    pub(crate) files: Vec<String>,
    /// The sorted positions, by the path of the data file.
    pub(crate) positions: BTreeMap<String, Vec<u64>>,
}

impl OpenTable<'_> {
    /// Returns `None` if the table has deletes that the writer cannot apply.
    pub(crate) async fn deletes(&self) -> Result<Option<Deletes>, Trouble> {
        let mut deletes = Deletes::default();
        for manifest in self.manifests.iter().filter(|manifest| manifest.content == ManifestContent::Deletes) {
            for file in self.live_entries(manifest).await?.into_iter().map(|entry| entry.file) {
                if file.content != Content::PositionDeletes || !is_parquet(&file) {
                    return Ok(None);
                }
                let bytes = self.read(&file.path).await?;
                deletes = compute(deletes, move |deletes| deletes.add(file.path, bytes)).await?;
            }
        }
        for positions in deletes.positions.values_mut() {
            positions.sort_unstable();
            positions.dedup();
        }
        Ok(Some(deletes))
    }

    /// Takes the keys of an upsert table, and reads them from all its files if they are not in memory.
    pub(crate) async fn take_keys(&mut self) -> Result<Option<Keys>, Trouble> {
        if self.keys.is_some() || !self.progress.mode.is_upsert() {
            return Ok(self.keys.take());
        }
        let unsupported =
            || Trouble::invalid("another program has added deletes that are no position deletes in Parquet");
        let (mut keys, mut deletes) = (Keys::new(&self.progress), self.deletes().await?.ok_or_else(unsupported)?);
        for manifest in self.manifests.iter().filter(|manifest| manifest.content == ManifestContent::Data) {
            for file in self.live_entries(manifest).await?.into_iter().map(|entry| entry.file) {
                let dead = deletes.positions.remove(&file.path).unwrap_or_default();
                keys = self.add_keys(keys, &file, self.read(&file.path).await?, dead).await?;
            }
        }
        Ok(Some(keys))
    }

    /// Adds the rows of a file, except for those at the sorted positions `dead`.
    pub(crate) async fn add_keys(
        &self,
        keys: Keys,
        file: &DataFile,
        bytes: Bytes,
        dead: Vec<u64>,
    ) -> Result<Keys, Trouble> {
        let (path, rows) = (file.path.clone(), unsigned(file.record_count));
        let add = move |keys: &mut Keys| {
            let read = read_keys(bytes, &mut |row| {
                if dead.binary_search(&row.position).is_err() {
                    keys.insert(row.partition, row.key, row.position, row.is_bad);
                }
            });
            read.map_err(|error| unreadable(&path, &error)).map(|()| keys.finish_file(path, rows))
        };
        let keys = compute(keys, add).await?;
        self.context.charge_keys(&self.name, &keys).map(|()| keys)
    }
}

impl Deletes {
    fn add(&mut self, path: String, bytes: Bytes) -> Result<(), Trouble> {
        let read = read_deletes(bytes, &mut |file, position| match self.positions.get_mut(file) {
            Some(positions) => positions.push(position),
            None => _ = self.positions.insert(file.to_owned(), vec![position]),
        });
        read.map_err(|error| unreadable(&path, &error)).map(|()| self.files.push(path))
    }
}

pub(crate) fn is_parquet(file: &DataFile) -> bool {
    file.format.eq_ignore_ascii_case("parquet")
}

pub(crate) fn unreadable(path: &str, error: &FileError) -> Trouble {
    Trouble::Wait(format!("{path} cannot be read: {error}. Restore the file, or replace all rows with `table rebuild`"))
}
