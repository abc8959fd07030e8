//! One file: what a reader sees, what would survive, and what lies between.

use std::sync::Arc;

use super::Device;
use crate::random::Random;

/// What a disk writes at once or not at all.
pub(super) const SECTOR_BYTES: usize = 512;

/// The bytes of a file. Every restart copies the whole disk, so copies share them until one is changed.
type Content = Arc<Vec<u8>>;

/// A change that is not durable yet.
#[derive(Debug, Clone)]
pub(super) enum Change {
    Write { position: usize, bytes: Vec<u8> },
    Length(usize),
}

impl Change {
    pub(super) fn describe(&self) -> String {
        match self {
            Change::Write { position, bytes } => format!("{position}..{}", position + bytes.len()),
            Change::Length(length) => length.to_string(),
        }
    }

    /// The length the file has at least, or has, afterwards.
    pub(super) fn end(&self) -> usize {
        match self {
            Change::Write { position, bytes } => position + bytes.len(),
            Change::Length(length) => *length,
        }
    }

    /// The rest of it, without the bytes from `start` to `end`.
    fn outside(self, start: usize, end: usize) -> Vec<Change> {
        let Change::Write { position, bytes } = self else { return vec![self] };
        let written = position..position + bytes.len();
        let parts = [written.start..written.end.min(start), written.start.max(end)..written.end];
        let part = |part: std::ops::Range<usize>| Change::Write { position: part.start, bytes: bytes[part.start - position..part.end - position].to_vec() };
        parts.into_iter().filter(|part| part.start < part.end).map(part).collect()
    }

    fn apply_to(&self, content: &mut Content) {
        let content = Arc::make_mut(content);
        match self {
            Change::Length(length) => content.resize(*length, 0),
            Change::Write { position, bytes } => {
                let end = position + bytes.len();
                if content.len() < end {
                    content.resize(end, 0);
                }
                content[*position..end].copy_from_slice(bytes);
            }
        }
    }
}

/// See the module.
#[derive(Debug, Clone, Default)]
pub(super) struct FileImage {
    pub(super) device: Device,
    current: Content,
    durable: Content,
    pending: Vec<Change>,
    /// Up to here it has space of its own, however long it is.
    space: usize,
    /// How many have it open.
    handles: usize,
    /// A write was lost: memory holds it as long as somebody has the file open.
    has_lost: bool,
    /// And nobody has been told.
    is_untold: bool,
}

impl FileImage {
    pub(super) fn on(device: Device) -> Self {
        FileImage { device, ..FileImage::default() }
    }

    pub(super) fn current(&self) -> &[u8] {
        &self.current
    }

    pub(super) fn length(&self) -> usize {
        self.current.len()
    }

    /// Bytes that it takes of the disk.
    pub(super) fn taken(&self) -> usize {
        self.current.len().max(self.space)
    }

    pub(super) fn set_aside(&mut self, length: usize) {
        self.space = self.space.max(length);
    }

    pub(super) fn apply(&mut self, change: Change) {
        if let Change::Length(_) = change {
            self.space = 0;
        }
        change.apply_to(&mut self.current);
        self.pending.push(change);
    }

    pub(super) fn handles(&self) -> usize {
        self.handles
    }

    pub(super) fn open(&mut self) {
        self.handles += 1;
    }

    /// With the last handle goes what was to be said of a lost write, and the memory that still held it.
    pub(super) fn close(&mut self) {
        self.handles -= 1;
        if self.handles == 0 && std::mem::take(&mut self.has_lost) {
            self.is_untold = false;
            self.current = self.durable.clone();
            self.pending.iter().for_each(|change| change.apply_to(&mut self.current));
        }
    }

    /// The process is gone that had it open.
    pub(super) fn forget_handles(&mut self) {
        if self.handles > 0 {
            self.handles = 1;
            self.close();
        }
    }

    /// What was written last does not reach the disk.
    pub(super) fn lose_last(&mut self) {
        self.pending.pop();
        self.has_lost = true;
        self.is_untold = true;
    }

    /// Whether a write was lost since this was last asked.
    pub(super) fn tell_lost(&mut self) -> bool {
        std::mem::take(&mut self.is_untold)
    }

    /// Everything is durable.
    pub(super) fn settle(&mut self) {
        for change in self.pending.drain(..) {
            change.apply_to(&mut self.durable);
        }
    }

    /// The bytes of a range are durable, and the length as far as they need it; other changes are not.
    pub(super) fn settle_range(&mut self, start: usize, end: usize) {
        let durable = Arc::make_mut(&mut self.durable);
        if durable.len() < end {
            durable.resize(end, 0);
        }
        durable[start..end].copy_from_slice(&self.current[start..end]);
        // An older write of the same bytes cannot come after the one that is durable.
        self.pending = std::mem::take(&mut self.pending).into_iter().flat_map(|change| change.outside(start, end)).collect();
    }

    pub(super) fn rot(&mut self, byte: usize, bit: u8) {
        for content in [&mut self.current, &mut self.durable] {
            if let Some(byte) = Arc::make_mut(content).get_mut(byte) {
                *byte ^= 1 << bit;
            }
        }
    }

    /// The power was cut: any part of what was pending is there.
    pub(super) fn lose(&mut self, random: &mut Random) {
        let mood = random.below(4);
        for change in std::mem::take(&mut self.pending) {
            match &change {
                Change::Length(_) if random.chance(50) => change.apply_to(&mut self.durable),
                Change::Length(_) => {}
                Change::Write { position, bytes } => keep_sectors(&mut self.durable, *position, bytes, mood, random),
            }
        }
        self.current = self.durable.clone();
    }
}

/// Keeps some of the sectors of a write: none, all, a beginning, or any; one that was just being written may be wrong.
fn keep_sectors(content: &mut Content, position: usize, bytes: &[u8], mood: u64, random: &mut Random) {
    let grows = random.chance(50);
    let kept_until = random.below(bytes.len() as u64 + 1) as usize;
    let mut at = 0;
    while at < bytes.len() {
        let sector_end = ((position + at) / SECTOR_BYTES + 1) * SECTOR_BYTES - position;
        let end = sector_end.min(bytes.len());
        let kept = match mood {
            0 => false,
            1 => true,
            2 => end <= kept_until,
            _ => random.chance(50),
        };
        let fits = position + end <= content.len() || grows;
        if kept && fits {
            let change = Change::Write { position: position + at, bytes: bytes[at..end].to_vec() };
            change.apply_to(content);
            if random.chance(3) {
                let byte = position + at + random.below((end - at) as u64) as usize;
                Arc::make_mut(content)[byte] ^= 1 << random.below(8);
            }
        }
        at = end;
    }
}
