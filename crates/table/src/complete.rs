//! Gives the rows that have Debezium's placeholders their values, before they are committed (ADR 0087).
//!
//! The commit deletes these rows, and adds complete ones in files of their own. Of the table's earlier files, one at a time
//! is in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use chronik_iceberg::{Content, DataFile};
use chronik_runtime::blocking::on_another_thread;
use chronik_state::ids::Offset;
use chronik_state::table::{Borrowed, Progress};
use chronik_table_rows::{Completer, FileError, Mapping, RowPlace, Stub, read_keys};

use crate::context::compute;
use crate::error::Trouble;
use crate::keys::Keys;
use crate::names::FileKind;
use crate::open::OpenTable;
use crate::scan::unreadable;

/// The partition and the offset of rows.
type Origins = BTreeMap<RowPlace, (i32, Offset)>;

impl OpenTable<'_> {
    /// Writes the complete rows of `stubs` to files, which it puts into `added`. `new_files` are the last ones of `keys`.
    pub(crate) async fn complete_rows(
        &self,
        stubs: Vec<(Stub, Vec<Borrowed>)>,
        progress: &Progress,
        new_files: Vec<Bytes>,
        mapping: &Mapping,
        mut keys: Keys,
        added: &mut Vec<DataFile>,
    ) -> Result<Keys, Trouble> {
        let first_new = keys.current_file() - new_files.len() as u32;
        // Only with unread offsets does it matter which record a source has.
        let has_doubts = !progress.unread.is_empty()
            || !progress.doubted_ends.is_empty()
            || !progress.runs.is_empty()
            || stubs.iter().flat_map(|(_, all)| all).any(|value| value.doubt.is_some());
        let sources = stubs.iter().filter(|_| has_doubts).flat_map(|(stub, _)| &stub.values);
        let sources = Arc::new(BTreeSet::from_iter(sources.filter_map(|(_, source)| *source)));
        let wanted = Arc::clone(&sources);
        let open_all = move |(completer, origins): &mut (Completer, Origins)| {
            for (number, bytes) in (first_new..).zip(new_files) {
                add_origins(origins, &wanted, number, &bytes)?;
                completer.open(number, bytes)?;
            }
            Ok(())
        };
        let (mut completer, mut origins) = compute((Completer::new(mapping), Origins::new()), open_all).await?;
        // A key has one row in the earlier files, so a stub needs at most one of them.
        let mut by_file: BTreeMap<u32, Vec<(Stub, Vec<Borrowed>)>> = BTreeMap::new();
        stubs.into_iter().for_each(|stub| by_file.entry(stub.0.oldest_source().file).or_default().push(stub));
        while let Some((number, stubs)) = by_file.pop_first() {
            let path = keys.path(number).to_owned();
            let earlier = if number < first_new { Some(self.read(&path).await?) } else { None };
            let (wanted, progress) = (Arc::clone(&sources), progress.clone());
            let append = move |(completer, origins): &mut (Completer, Origins)| {
                let opened = earlier.map_or(Ok(()), |bytes| {
                    add_origins(origins, &wanted, number, &bytes).and_then(|()| completer.open(number, bytes))
                });
                let stubs =
                    Vec::from_iter(stubs.into_iter().map(|(stub, values)| proven(stub, &values, origins, &progress)));
                opened.and_then(|()| completer.append(&stubs)).map_err(|error| unreadable(&path, &error))
            };
            (completer, origins) = compute((completer, origins), append).await?;
            if number < first_new {
                completer.close(number);
            }
            if by_file.is_empty() || completer.is_full(self.context.budget.file_bytes / 2) {
                let finished;
                (finished, completer) = on_another_thread(move || (completer.finish(), completer)).await;
                let Some(file) = finished? else { continue };
                let bytes = file.bytes.clone();
                let file = self.write_file(self.new_url(FileKind::Parquet), Content::Data, file).await?;
                keys = self.add_keys(keys, &file, bytes, Vec::new()).await?;
                added.push(file);
            }
        }
        Ok(keys)
    }
}

/// Adds those of the `wanted` rows that lie in a file.
fn add_origins(origins: &mut Origins, wanted: &BTreeSet<RowPlace>, file: u32, bytes: &Bytes) -> Result<(), FileError> {
    if wanted.is_empty() {
        return Ok(());
    }
    read_keys(bytes.clone(), &mut |row| {
        let place = RowPlace { file, position: row.position };
        if wanted.contains(&place) {
            origins.insert(place, (row.partition, row.offset));
        }
    })
}

/// Removes the sources whose values an unread record may have changed.
fn proven(mut stub: Stub, values: &[Borrowed], origins: &Origins, progress: &Progress) -> Stub {
    for ((_, source), value) in stub.values.iter_mut().zip(values) {
        source.take_if(|row| {
            origins.get(&*row).is_some_and(|(partition, offset)| !value.is_proven_by(*partition, *offset, progress))
        });
    }
    stub
}
