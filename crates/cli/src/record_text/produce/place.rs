//! Places of records in the input, as one ascending number: file and line.

use std::path::{Path, PathBuf};

const LINE_BITS: u32 = 40;

/// A line of a file, both in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place(pub(crate) u64);

impl Place {
    /// The first line of the file with this index.
    pub(crate) fn first(file: usize) -> Place {
        Place((file as u64) << LINE_BITS | 1)
    }

    /// Another line of the same file.
    pub(crate) fn at_line(self, line: u64) -> Place {
        Place(self.0 - self.line() + line)
    }

    pub(crate) fn file(self) -> usize {
        (self.0 >> LINE_BITS) as usize
    }

    /// Counted from 1.
    pub(crate) fn line(self) -> u64 {
        self.0 & ((1 << LINE_BITS) - 1)
    }

    /// `line 17`, `line 17 of FILE`.
    pub(crate) fn text(self, files: &[PathBuf]) -> String {
        match files.get(self.file()).filter(|file| file.as_path() != Path::new("-")) {
            Some(file) => format!("line {} of {}", self.line(), file.display()),
            None => format!("line {}", self.line()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_ascend_with_files_and_lines() {
        let last = Place(Place::first(0).0 + 5_000_000_000);
        assert!(last < Place::first(1));
        assert_eq!((last.file(), last.line(), Place::first(3).file()), (0, 5_000_000_001, 3));
        let files = ["-", "a.txt"].map(PathBuf::from);
        assert_eq!(Place::first(0).text(&files), "line 1");
        assert_eq!(Place(Place::first(1).0 + 1).text(&files), "line 2 of a.txt");
    }
}
