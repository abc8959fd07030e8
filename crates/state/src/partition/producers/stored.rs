//! The producers of a partition as bytes in a checkpoint (docs/format.md).

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::transactions::{RecentMarker, Transactions};
use super::{AbortedIndex, Appended, BATCHES_REMEMBERED, ProducerState, Producers, Remembered};
use crate::ids::ProducerId;
use crate::snapshot::{SnapshotError, SnapshotReader, SnapshotWriter};

/// Written for a partition that never had a transaction, so that earlier versions can read it.
const PLAIN_VERSION: u8 = 1;
const TRANSACTIONS_VERSION: u8 = 2;

impl Producers {
    /// The state as bytes for a checkpoint, all remembered batches included.
    pub fn snapshot(&self) -> Vec<u8> {
        self.write(self.states.len(), self.iter()).finish()
    }

    /// The state that [`snapshot`](Self::snapshot) wrote.
    pub fn restore(bytes: &[u8]) -> Result<Self, SnapshotError> {
        Self::restore_with_changes(bytes, &[])
    }

    /// Returns the changes since [`mark_stored`](Self::mark_stored) as bytes. None if it takes a whole snapshot.
    pub fn changes(&self) -> Option<Vec<u8>> {
        let ids = self.changed.0.as_ref()?;
        let (known, forgotten): (Vec<ProducerId>, Vec<ProducerId>) = ids.iter().partition(|id| self.knows(**id));
        let mut writer = self.write(known.len(), known.iter().map(|id| (*id, &*self.states[id])));
        writer.unsigned(forgotten.len() as u64);
        forgotten.into_iter().for_each(|id| writer.signed(id));
        Some(writer.finish())
    }

    /// Notes that the checkpoint has the present state.
    pub fn mark_stored(&mut self) {
        self.changed.0 = (!self.is_empty()).then(BTreeSet::new);
    }

    /// Notes that the checkpoint needs a whole snapshot.
    pub fn mark_all_changed(&mut self) {
        self.changed.0 = None;
    }

    /// The state of a snapshot after the [`changes`](Self::changes) that followed it, oldest first.
    pub fn restore_with_changes(snapshot: &[u8], changes: &[Vec<u8>]) -> Result<Self, SnapshotError> {
        let mut producers = Producers::default();
        producers.read(snapshot)?.finish()?;
        for bytes in changes {
            let mut reader = producers.read(bytes)?;
            for _ in 0..reader.unsigned()? {
                producers.states.remove(&reader.signed()?);
            }
            reader.finish()?;
        }
        producers.list_open_transactions();
        Ok(producers)
    }

    fn write<'a>(&self, count: usize, states: impl Iterator<Item = (ProducerId, &'a ProducerState)>) -> SnapshotWriter {
        let version = if self.transactions.is_some() { TRANSACTIONS_VERSION } else { PLAIN_VERSION };
        let mut writer = SnapshotWriter::new(version);
        writer.unsigned(count as u64);
        for (producer_id, state) in states {
            writer.signed(producer_id);
            state.write(&mut writer, version);
        }
        self.transactions.iter().for_each(|transactions| transactions.write(&mut writer));
        writer
    }

    fn read<'a>(&mut self, bytes: &'a [u8]) -> Result<SnapshotReader<'a>, SnapshotError> {
        let (mut reader, mut last_id) = (SnapshotReader::open(bytes, TRANSACTIONS_VERSION)?, None);
        for _ in 0..reader.unsigned()? {
            let producer_id = reader.signed()?;
            if last_id.replace(producer_id) >= Some(producer_id) {
                return Err(SnapshotError::Malformed { what: "producer ids that are not in ascending order" });
            }
            self.states.insert(producer_id, ProducerState::read(&mut reader)?.into());
        }
        if reader.version() >= TRANSACTIONS_VERSION {
            self.transactions = Some(Box::new(Transactions::read(&mut reader)?));
        }
        Ok(reader)
    }
}

impl Transactions {
    fn write(&self, writer: &mut SnapshotWriter) {
        writer.unsigned(u64::from(self.needs_rebuild) + u64::from(self.keeps_outcomes));
        writer.signed(self.settled_end_offset);
        writer.unsigned(self.markers.len() as u64);
        for marker in &self.markers {
            writer.signed(marker.offset);
            writer.signed(marker.producer_id);
            writer.signed(marker.stable_offset);
            writer.unsigned(marker.before.is_some().into());
            marker.before.iter().for_each(|state| state.write(writer, TRANSACTIONS_VERSION));
        }
        self.aborted.write(writer);
    }

    fn read(reader: &mut SnapshotReader<'_>) -> Result<Self, SnapshotError> {
        let (rebuild_flag, settled_end_offset) = (reader.unsigned()?, reader.signed()?);
        let (needs_rebuild, keeps_outcomes) = (rebuild_flag != 0, rebuild_flag == 2);
        let markers = (0..reader.unsigned()?).map(|_| {
            let (offset, producer_id, stable_offset) = (reader.signed()?, reader.signed()?, reader.signed()?);
            let before = (reader.unsigned()? != 0).then(|| ProducerState::read(reader)).transpose()?;
            Ok(RecentMarker { offset, producer_id, stable_offset, before })
        });
        let markers = markers.collect::<Result<_, _>>()?;
        let aborted = AbortedIndex::read(reader)?;
        Ok(Transactions {
            needs_rebuild,
            keeps_outcomes,
            settled_end_offset,
            markers,
            aborted,
            ..Transactions::default()
        })
    }
}

impl ProducerState {
    fn write(&self, writer: &mut SnapshotWriter, version: u8) {
        writer.signed(self.producer_epoch.into());
        writer.signed(self.coordinator_epoch.into());
        writer.signed(self.transaction_first_offset.unwrap_or(-1));
        writer.signed(self.last_seen_ms);
        writer.unsigned(self.batches.len() as u64);
        for batch in self.batches.iter() {
            writer.signed(batch.first_sequence.into());
            writer.signed(batch.last_sequence.into());
            writer.signed(batch.appended.base_offset);
            writer.signed(batch.appended.last_offset.wrapping_sub(batch.appended.base_offset));
            writer.signed(batch.appended.timestamp);
        }
        if version >= TRANSACTIONS_VERSION {
            writer.signed(self.transaction_start_ms);
            writer.signed(self.marker_offset);
            writer.signed(self.marker_timestamp);
        }
    }

    fn read(reader: &mut SnapshotReader<'_>) -> Result<Self, SnapshotError> {
        let mut state = ProducerState::new(reader.narrow()?);
        state.coordinator_epoch = reader.narrow()?;
        let transaction_first_offset = reader.signed()?;
        state.transaction_first_offset = (transaction_first_offset >= 0).then_some(transaction_first_offset);
        state.last_seen_ms = reader.signed()?;
        let count = reader.unsigned()?;
        if count > BATCHES_REMEMBERED as u64 {
            return Err(SnapshotError::Malformed { what: "more batches of a producer than are remembered" });
        }
        for _ in 0..count {
            state.batches.push(Remembered::read(reader)?);
        }
        if reader.version() >= TRANSACTIONS_VERSION {
            state.transaction_start_ms = reader.signed()?;
            state.marker_offset = reader.signed()?;
            state.marker_timestamp = reader.signed()?;
        }
        Ok(state)
    }
}

impl Remembered {
    fn read(reader: &mut SnapshotReader<'_>) -> Result<Self, SnapshotError> {
        let (first_sequence, last_sequence) = (reader.narrow()?, reader.narrow()?);
        let base_offset = reader.signed()?;
        let last_offset = base_offset.wrapping_add(reader.signed()?);
        let timestamp = reader.signed()?;
        let found =
            Remembered { first_sequence, last_sequence, appended: Appended { base_offset, last_offset, timestamp } };
        let is_place = found == Remembered { last_sequence, ..Remembered::NONE };
        if !is_place && (base_offset < 0 || last_offset < base_offset) {
            return Err(SnapshotError::Malformed { what: "a batch that ends before it begins" });
        }
        Ok(found)
    }
}
