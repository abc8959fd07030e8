//! An object store whose requests may take effect long after their senders have given up.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::tier::SegmentId;
use chronik_state::tier::owner::Owner;

use super::replica::Entry;
use crate::random::Random;

/// The generation of the topic, and the upload.
pub(super) type Directory = (u64, SegmentId);
/// The number of objects of an upload.
pub(super) const PARTS: usize = 2;

pub(super) enum Request {
    Put(Directory, usize, Vec<Entry>),
    /// The index of a replacement, which switches to all its parts at once.
    Replace(Directory, Vec<Entry>),
    Delete(Directory),
}

#[derive(Default)]
pub(super) struct Store {
    /// The segments of which the store has ever lost an object.
    pub(super) damaged: BTreeSet<Directory>,
    pub(super) owner: Option<Owner>,
    pub(super) is_down: bool,
    pub(super) is_reliable: bool,
    objects: BTreeMap<(Directory, usize), Vec<Entry>>,
    /// The result of a listing, which lags behind `objects`.
    pub(super) listed: BTreeSet<Directory>,
    delayed: Vec<Request>,
}

impl Store {
    /// Returns the fault if the sender gets no confirmation.
    pub(super) fn send(&mut self, request: Request, random: &mut Random) -> Result<(), &'static str> {
        if self.is_down {
            return Err("failed requests");
        }
        if !self.is_reliable && random.chance(10) {
            self.delayed.push(request);
            return Err("delayed requests");
        }
        self.apply(request);
        if !self.is_reliable && random.chance(10) { Err("lost answers") } else { Ok(()) }
    }

    /// Carries out a delayed request, and updates the listing.
    pub(super) fn catch_up(&mut self, random: &mut Random) {
        if !self.delayed.is_empty() {
            let request = self.delayed.swap_remove(random.below(self.delayed.len() as u64) as usize);
            self.apply(request);
        }
        self.listed = self.directories();
    }

    pub(super) fn directories(&self) -> BTreeSet<Directory> {
        self.objects.keys().map(|(directory, _)| *directory).collect()
    }

    /// Returns `None` if a part is missing.
    pub(super) fn read(&self, directory: Directory) -> Option<Vec<Entry>> {
        let parts: Option<Vec<_>> =
            (0..PARTS).map(|part| self.objects.get(&(directory, part)).map(Vec::as_slice)).collect();
        Some(parts?.concat())
    }

    pub(super) fn lose(&mut self, directory: Directory, part: usize) {
        self.objects.remove(&(directory, part));
        self.damaged.insert(directory);
    }

    fn apply(&mut self, request: Request) {
        match request {
            Request::Put(directory, part, entries) => _ = self.objects.insert((directory, part), entries),
            Request::Replace(directory, entries) => {
                self.objects.extend((1..PARTS).map(|part| ((directory, part), Vec::new())));
                self.objects.insert((directory, 0), entries);
            }
            Request::Delete(directory) => self.objects.retain(|(other, _), _| *other != directory),
        }
    }
}
