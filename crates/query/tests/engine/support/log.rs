//! A partition in memory.

use std::cell::RefCell;
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::Arc;

use chronik_query::{
    Batch, Decoder, Decoding, Item, Part, PartitionId, Reason, Record, Run, RunBuilder, RunError, RunOptions, Source,
};

pub(crate) const TOPIC_ID: [u8; 16] = [7; 16];

/// A record before it has an offset.
#[derive(Debug, Clone, Default)]
pub(crate) struct Produced {
    pub(crate) timestamp: i64,
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) headers: Vec<(String, Option<Vec<u8>>)>,
}

impl Produced {
    pub(crate) fn new(timestamp: i64, value: impl Into<Vec<u8>>) -> Self {
        Self { timestamp, value: Some(value.into()), ..Self::default() }
    }
}

#[derive(Clone)]
pub(crate) struct StoredBatch {
    pub(crate) offsets: Range<i64>,
    pub(crate) timestamps: RangeInclusive<i64>,
    /// The latest timestamp of this batch and all before it.
    latest_so_far: i64,
    pub(crate) bytes: Vec<u8>,
    pub(crate) has_append_time: bool,
    pub(crate) failure: Option<Reason>,
}

impl StoredBatch {
    fn item(&self) -> Item<'_> {
        let (offsets, (base_timestamp, max_timestamp)) = (self.offsets.clone(), self.timestamps.clone().into_inner());
        match self.failure {
            Some(reason) => Item::Unreadable(offsets, reason),
            None => Item::Batch(Batch {
                offsets,
                base_timestamp,
                max_timestamp,
                has_append_time: self.has_append_time,
                records: &self.bytes,
            }),
        }
    }
}

#[derive(Clone)]
pub(crate) struct Log {
    pub(crate) id: PartitionId,
    /// From the start of the log to its last stable offset.
    pub(crate) offsets: Range<i64>,
    pub(crate) committed_end: i64,
    pub(crate) batches: Vec<StoredBatch>,
    pub(crate) runs: Vec<Arc<Run>>,
    /// Whether the log knows the latest timestamp before each offset, as a time index does.
    pub(crate) has_time_index: bool,
    pub(crate) has_decoder: bool,
    /// A read fails when it reaches this offset.
    pub(crate) fails_at: Option<i64>,
    pub(crate) discarded: RefCell<Vec<String>>,
}

impl Log {
    pub(crate) fn new(topic: &str, partition: i32) -> Self {
        let (id, (batches, runs, discarded)) = (PartitionId { topic: topic.into(), partition }, Default::default());
        Self {
            id,
            offsets: 0..0,
            committed_end: 0,
            batches,
            runs,
            has_time_index: true,
            has_decoder: false,
            fails_at: None,
            discarded,
        }
    }

    /// Returns a partition with a batch for each value, and the offsets as timestamps.
    pub(crate) fn of_values<V: Into<Vec<u8>>>(values: impl IntoIterator<Item = V>) -> Self {
        let mut log = Self::new("t", 0);
        (0..).zip(values).for_each(|(timestamp, value)| log.append(&[Produced::new(timestamp, value)]));
        log
    }

    pub(crate) fn append(&mut self, records: &[Produced]) {
        self.append_with_gaps(&records.iter().map(Some).collect::<Vec<_>>());
    }

    /// `None` is an offset whose record compaction has removed.
    pub(crate) fn append_with_gaps(&mut self, records: &[Option<&Produced>]) {
        let times = || records.iter().flatten().map(|record| record.timestamp);
        let timestamps = times().min().unwrap_or(0)..=times().max().unwrap_or(0);
        let mut bytes = Vec::new();
        for (delta, record) in (0..).zip(records).filter_map(|(delta, record)| Some((delta, (*record)?))) {
            let mut body = vec![0];
            put_varint(&mut body, record.timestamp.wrapping_sub(*timestamps.start()));
            put_varint(&mut body, delta);
            put_bytes(&mut body, record.key.as_deref());
            put_bytes(&mut body, record.value.as_deref());
            put_varint(&mut body, record.headers.len() as i64);
            for (name, value) in &record.headers {
                put_bytes(&mut body, Some(name.as_bytes()));
                put_bytes(&mut body, value.as_deref());
            }
            put_bytes(&mut bytes, Some(&body));
        }
        let offsets = self.offsets.end..self.offsets.end + records.len() as i64;
        self.offsets.end = offsets.end;
        let latest_so_far = self.batches.last().map_or(i64::MIN, |last| last.latest_so_far).max(*timestamps.end());
        self.batches.push(StoredBatch {
            offsets,
            timestamps,
            latest_so_far,
            bytes,
            has_append_time: false,
            failure: None,
        });
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        self.batches.iter().map(|batch| batch.bytes.len() as u64).sum()
    }

    /// Returns the file of the run for `offsets`, which end between two batches.
    pub(crate) fn run_file(&self, offsets: Range<i64>, options: RunOptions) -> Vec<u8> {
        let decoder = self.has_decoder.then_some(&Scrambled as &dyn Decoder);
        let mut builder = RunBuilder::new(TOPIC_ID, self.id.partition, offsets.start, decoder, options);
        for batch in self.overlapping(&offsets) {
            match batch.item() {
                Item::Batch(batch) => builder.add(&batch),
                Item::Unreadable(offsets, _) => builder.add_unreadable(offsets),
            }
        }
        builder.finish(offsets.end, 3)
    }

    /// Adds one run for the whole log.
    pub(crate) fn indexed(mut self, options: RunOptions) -> Self {
        self.runs = vec![open(self.run_file(self.offsets.clone(), options))];
        self
    }

    fn overlapping(&self, offsets: &Range<i64>) -> &[StoredBatch] {
        let first = self.batches.partition_point(|batch| batch.offsets.end <= offsets.start);
        &self.batches[first..self.batches.partition_point(|batch| batch.offsets.start < offsets.end).max(first)]
    }
}

pub(crate) fn open(file: Vec<u8>) -> Arc<Run> {
    Arc::new(Run::open(Box::new(file)).unwrap())
}

impl Source for &Log {
    fn offsets(&self) -> Range<i64> {
        self.offsets.clone()
    }

    fn committed_end(&self) -> i64 {
        self.committed_end
    }

    fn read(&self, offsets: Range<i64>, visit: &mut dyn FnMut(Item<'_>) -> ControlFlow<()>) -> Result<(), Reason> {
        assert!(
            self.offsets.start <= offsets.start && offsets.start < offsets.end && offsets.end <= self.offsets.end,
            "{offsets:?}"
        );
        for batch in self.overlapping(&offsets) {
            if self.fails_at.is_some_and(|offset| batch.offsets.contains(&offset)) {
                return Err(Reason::Unavailable);
            }
            if visit(batch.item()).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn timestamps(&self, offsets: Range<i64>) -> RangeInclusive<i64> {
        let last = self.overlapping(&offsets).last().filter(|_| self.has_time_index);
        i64::MIN..=last.map_or(i64::MAX, |batch| batch.latest_so_far)
    }

    fn runs(&self) -> Vec<Arc<Run>> {
        self.runs.clone()
    }

    fn discard(&self, _: &Run, error: &RunError) {
        self.discarded.borrow_mut().push(error.to_string());
    }

    fn decoder(&self) -> Option<&dyn Decoder> {
        self.has_decoder.then_some(&Scrambled)
    }
}

/// A format whose bytes show nothing of its contents: 0, then 1 if the schema is available, 0 if not, or 2 if it is unknown, and
/// then JSON with every byte complemented.
pub(crate) struct Scrambled;

impl Scrambled {
    pub(crate) fn encode(fields: &[(&str, &str)], is_available: bool) -> Vec<u8> {
        Self::of_json(&fields.iter().copied().collect::<serde_json::Value>().to_string(), is_available)
    }

    pub(crate) fn of_json(json: &str, is_available: bool) -> Vec<u8> {
        [0, is_available.into()].into_iter().chain(json.bytes().map(|byte| !byte)).collect()
    }
}

impl Decoder for Scrambled {
    fn version(&self) -> u32 {
        1
    }

    fn claims(&self, record: &Record<'_>) -> bool {
        [record.key, record.value].iter().any(|part| matches!(part, Some([0, _, ..])))
    }

    fn decode(&self, record: &Record<'_>, part: Part, json: &mut String) -> Decoding {
        match if part == Part::Key { record.key } else { record.value } {
            Some([0, 1, scrambled @ ..]) => {
                json.push_str(&String::from_utf8_lossy(&scrambled.iter().map(|byte| !byte).collect::<Vec<u8>>()));
                Decoding::Json
            }
            Some([0, 2, ..]) => Decoding::Failed,
            Some([0, _, ..]) => Decoding::Unavailable,
            _ => Decoding::Plain,
        }
    }
}

fn put_bytes(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    put_varint(out, bytes.map_or(-1, |bytes| bytes.len() as i64));
    out.extend_from_slice(bytes.unwrap_or_default());
}

fn put_varint(out: &mut Vec<u8>, value: i64) {
    let mut rest = (value << 1 ^ value >> 63) as u64;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}
