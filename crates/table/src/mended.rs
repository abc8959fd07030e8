//! Looks for the bad and doubled rows that a table has got since its [`Baseline`], and ends their report if they are gone.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use chronik_iceberg::ManifestContent;
use chronik_state::table::{Baseline, RowFlaw};
use chronik_table_rows::{RowKey, read_keys};

use crate::commit::{Draft, bad_rows};
use crate::context::compute;
use crate::error::Trouble;
use crate::keys::Keys;
use crate::open::OpenTable;
use crate::scan::unreadable;

impl OpenTable<'_> {
    /// Commits a snapshot without files if only acknowledged rows have a reported flaw.
    pub(crate) async fn end_mended_flaws(&mut self) -> Result<(), Trouble> {
        for flaw in [RowFlaw::Bad, RowFlaw::Doubled] {
            let Some(baseline) = self.progress.baseline_to_compare(flaw).cloned() else { continue };
            let has_new_row = match flaw {
                RowFlaw::Bad => self.has_new_bad_row(&baseline).await?,
                RowFlaw::Doubled => self.has_new_doubled_row(&baseline).await?,
            };
            if !has_new_row {
                let mut draft = Draft { keys: self.keys.take(), ..self.draft() };
                draft.progress.return_to_baseline(flaw);
                self.commit(draft).await?;
                self.publish().await?;
            }
        }
        Ok(())
    }

    async fn has_new_bad_row(&self, baseline: &Baseline) -> Result<bool, Trouble> {
        let mut dead_rows = self.deletes().await?.unwrap_or_default().positions;
        let mut files = Vec::new();
        for manifest in self.manifests.iter().filter(|manifest| manifest.content == ManifestContent::Data) {
            let entries = self.live_entries(manifest).await?.into_iter();
            let later = entries.filter(|entry| entry.sequence_number > baseline.sequence);
            let flawed = later.filter(|entry| bad_rows(std::slice::from_ref(&entry.file)) > 0);
            files.extend(flawed.map(|entry| (Reverse(entry.sequence_number), entry.file.path)));
        }
        files.sort_unstable();
        for (_, path) in files {
            let dead = dead_rows.remove(&path).unwrap_or_default();
            let is_flawed = move |row: RowKey<'_>| row.is_bad && dead.binary_search(&row.position).is_err();
            if self.has_new_row(path, baseline, Box::new(is_flawed)).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn has_new_doubled_row(&mut self, baseline: &Baseline) -> Result<bool, Trouble> {
        self.keys = self.take_keys().await?;
        let mut by_file = BTreeMap::<_, Vec<u64>>::new();
        for place in self.keys.iter().flat_map(Keys::doubled_places) {
            by_file.entry(place.file).or_default().push(place.position);
        }
        while let Some(((file, mut doubled), keys)) = by_file.pop_last().zip(self.keys.as_ref()) {
            doubled.sort_unstable();
            let is_flawed = move |row: RowKey<'_>| doubled.binary_search(&row.position).is_ok();
            if self.has_new_row(keys.path(file).to_owned(), baseline, Box::new(is_flawed)).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn has_new_row(
        &self,
        path: String,
        baseline: &Baseline,
        is_flawed: Box<dyn Fn(RowKey<'_>) -> bool + Send>,
    ) -> Result<bool, Trouble> {
        let (bytes, baseline) = (self.read(&path).await?, baseline.clone());
        let look = move |is_found: &mut bool| {
            read_keys(bytes, &mut |row| *is_found |= baseline.precedes(row.partition, row.offset) && is_flawed(row))
                .map_err(|error| unreadable(&path, &error))
        };
        compute(false, look).await
    }
}
