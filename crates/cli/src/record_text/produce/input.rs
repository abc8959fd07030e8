//! Splits files into records, with a buffer that is as large as the longest record.

use std::fs::File;
use std::io::{self, Read};
use std::ops::Range;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use memchr::memmem::Finder;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

const BUFFER_BYTES: usize = 256 << 10;
/// Longest record, in bytes: far above what brokers take.
const RECORD_BYTES_MAX: usize = 256 << 20;
const BOM: &[u8] = b"\xef\xbb\xbf";
const UTF_16_MARKS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];

/// The separator of records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Split {
    /// Ends of lines as people's files have them: a carriage return before the line feed belongs to the end, and a byte
    /// order mark at the start of the file to no record.
    Lines,
    /// Exactly these bytes; all others belong to records.
    At(Vec<u8>),
    /// Nothing: a file is one record.
    Whole,
}

/// Why a file cannot be read on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InputError {
    #[error("cannot read {name}: {source}")]
    Io { name: String, source: io::Error },
    #[error("{name} is UTF-16")]
    Utf16 { name: String },
    #[error("{name} has carriage returns and no line feed, so it would be one record")]
    CarriageReturns { name: String },
    #[error("{name} has a record of more than {} MiB", RECORD_BYTES_MAX >> 20)]
    TooLong { name: String },
}

/// One file, or standard input.
#[derive(Debug)]
pub(super) struct Input {
    name: String,
    file: File,
    split: Split,
    delimiter: Finder<'static>,
    buffer: Vec<u8>,
    unread: Range<usize>,
    /// Bytes of `unread` in which no delimiter begins.
    searched: usize,
    is_at_start: bool,
    has_records: bool,
    is_over: bool,
}

impl Input {
    /// Opens a file; `-` is standard input.
    pub(super) fn open(path: &Path, split: &Split) -> Result<Input, InputError> {
        let (file, name) = open(path)?;
        Ok(Input::of(file, name, split))
    }

    fn of(file: File, name: String, split: &Split) -> Input {
        let delimiter = match split {
            Split::At(bytes) => Finder::new(bytes).into_owned(),
            Split::Lines | Split::Whole => Finder::new(b"\n").into_owned(),
        };
        Input {
            name,
            file,
            split: split.clone(),
            delimiter,
            buffer: vec![0; BUFFER_BYTES],
            unread: 0..0,
            searched: 0,
            is_at_start: true,
            has_records: false,
            is_over: false,
        }
    }

    /// The next record that is whole; [`read`](Input::read) brings more.
    pub(super) fn next(&mut self) -> Option<&[u8]> {
        let unread = &self.buffer[self.unread.clone()];
        let found = match self.split {
            Split::Whole => None,
            _ => self.delimiter.find(&unread[self.searched..]).map(|at| self.searched + at),
        };
        let length = self.delimiter.needle().len();
        let (record, skipped) = match found {
            Some(at) => (at, at + length),
            // The last record needs no delimiter; an empty file is a record only as a whole.
            None if self.is_over && (!unread.is_empty() || self.is_whole_and_unread()) => (unread.len(), unread.len()),
            None => {
                self.searched = (unread.len() + 1).saturating_sub(length);
                return None;
            }
        };
        let start = self.unread.start;
        (self.unread.start, self.searched, self.is_at_start) = (start + skipped, 0, false);
        self.has_records = true;
        let record = &self.buffer[start..start + record];
        Some(match self.split {
            Split::Lines => record.strip_suffix(b"\r").unwrap_or(record),
            _ => record,
        })
    }

    /// Whether everything was read.
    pub(super) fn is_over(&self) -> bool {
        self.is_over && self.unread.is_empty() && !self.is_whole_and_unread()
    }

    /// Reads more, and waits for it.
    pub(super) fn read(&mut self) -> Result<(), InputError> {
        self.make_room()?;
        let read = loop {
            match self.file.read(&mut self.buffer[self.unread.end..]) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => break result,
            }
        };
        let read = read.map_err(|source| InputError::Io { name: self.name.clone(), source })?;
        self.unread.end += read;
        self.is_over = read == 0;
        if self.is_at_start && self.split == Split::Lines {
            self.skip_mark()?;
        }
        let before_last = self.buffer[self.unread.clone()].split_last().map_or(&[][..], |(_, before)| before);
        if self.is_over && !self.has_records && self.split == Split::Lines && before_last.contains(&b'\r') {
            return Err(InputError::CarriageReturns { name: self.name.clone() });
        }
        Ok(())
    }

    /// Whether there is more to read, or the end, within this time.
    pub(super) fn is_ready(&self, timeout: Duration) -> bool {
        let mut descriptors = [PollFd::new(&self.file, PollFlags::IN)];
        let timeout = Timespec { tv_sec: timeout.as_secs() as i64, tv_nsec: timeout.subsec_nanos().into() };
        // macOS cannot poll some terminals. A typed line must not wait for the next one there.
        !matches!(poll(&mut descriptors, Some(&timeout)), Ok(0)) && !descriptors[0].revents().contains(PollFlags::NVAL)
    }

    pub(super) fn is_whole(&self) -> bool {
        self.split == Split::Whole
    }

    fn is_whole_and_unread(&self) -> bool {
        self.split == Split::Whole && self.is_at_start
    }

    fn make_room(&mut self) -> Result<(), InputError> {
        if self.unread.end < self.buffer.len() {
            return Ok(());
        }
        self.buffer.copy_within(self.unread.clone(), 0);
        self.unread = 0..self.unread.len();
        if self.unread.end > self.buffer.len() / 2 {
            if self.buffer.len() >= RECORD_BYTES_MAX {
                return Err(InputError::TooLong { name: self.name.clone() });
            }
            self.buffer.resize(self.buffer.len() * 2, 0);
        }
        Ok(())
    }

    /// Skips the byte order mark with which some editors begin a file: it would become part of the first record.
    fn skip_mark(&mut self) -> Result<(), InputError> {
        let unread = &self.buffer[self.unread.clone()];
        // Without a mark, UTF-16 shows by a zero beside each ASCII character.
        let has_zeros = matches!(
            unread,
            [b' '..=b'~', 0, b'\t'..=b'~', 0, b'\t'..=b'~', 0, ..]
                | [0, b' '..=b'~', 0, b'\t'..=b'~', 0, b'\t'..=b'~', ..]
        );
        if has_zeros || UTF_16_MARKS.iter().any(|mark| unread.starts_with(mark)) {
            return Err(InputError::Utf16 { name: self.name.clone() });
        }
        if unread.starts_with(BOM) {
            self.unread.start += BOM.len();
            self.is_at_start = false;
        }
        Ok(())
    }
}

/// Opens a file, or standard input for `-`, and returns it with its name for messages.
pub(super) fn open(path: &Path) -> Result<(File, String), InputError> {
    let is_stdin = path == Path::new("-");
    let name = if is_stdin { "standard input".to_owned() } else { path.display().to_string() };
    let opened = match is_stdin {
        true => io::stdin().as_fd().try_clone_to_owned().map(File::from),
        false => File::open(path),
    };
    let file = opened.map_err(|source| InputError::Io { name: name.clone(), source })?;
    Ok((file, name))
}

/// Files in their order; standard input where none is named.
pub(crate) fn paths(named: &[PathBuf]) -> Vec<PathBuf> {
    if named.is_empty() { vec![PathBuf::from("-")] } else { named.to_vec() }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn records(content: &[u8], split: &Split) -> Result<Vec<Vec<u8>>, InputError> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(content).unwrap();
        std::io::Seek::rewind(&mut file).unwrap();
        let mut input = Input::of(file, "f".to_owned(), split);
        let mut found = Vec::new();
        while !input.is_over() {
            while let Some(record) = input.next() {
                found.push(record.to_vec());
            }
            if !input.is_over() {
                input.read()?;
            }
        }
        Ok(found)
    }

    fn texts(content: &str, split: &Split) -> Vec<String> {
        let found = records(content.as_bytes(), split).unwrap();
        found.into_iter().map(|record| String::from_utf8(record).unwrap()).collect()
    }

    #[test]
    fn lines_end_as_people_end_them() {
        for (content, expected) in [
            ("", vec![]),
            ("a", vec!["a"]),
            ("a\nb\n", vec!["a", "b"]),
            ("a\nb", vec!["a", "b"]),
            ("a\r\nb\r\n", vec!["a", "b"]),
            ("a\n\nb\n\n", vec!["a", "", "b", ""]),
            ("\u{feff}a\n\u{feff}b", vec!["a", "\u{feff}b"]),
            ("a\rb\n", vec!["a\rb"]),
        ] {
            assert_eq!(texts(content, &Split::Lines), expected, "{content:?}");
        }
        assert!(records(b"\xff\xfea\0\n\0", &Split::Lines).unwrap_err().to_string().contains("UTF-16"));
    }

    #[test]
    fn a_file_that_would_be_misread_is_refused() {
        let error = |content: &[u8]| records(content, &Split::Lines).unwrap_err().to_string();
        assert!(error(b"a\rb\r").contains("carriage returns and no line feed"));
        assert!(error(b"a\0b\0\n\0").contains("UTF-16") && error(b"\0a\0b\0\n").contains("UTF-16"));
        assert_eq!(texts("a\r", &Split::Lines), ["a"]);
    }

    #[test]
    fn a_delimiter_is_taken_exactly() {
        let at = |delimiter: &str| Split::At(delimiter.as_bytes().to_vec());
        assert_eq!(texts("a\r\nb\n", &at("\n")), ["a\r", "b"]);
        assert_eq!(texts("a\0b\nc\0", &at("\0")), ["a", "b\nc"]);
        assert_eq!(texts("\u{feff}a||b|c||", &at("||")), ["\u{feff}a", "b|c"]);
    }

    #[test]
    fn a_file_is_one_record_if_that_is_wanted() {
        for content in ["", "a\r\nb\n", "\u{feff}a"] {
            assert_eq!(texts(content, &Split::Whole), [content]);
        }
    }

    #[test]
    fn records_longer_than_the_buffer_are_whole() {
        let long = "x".repeat(3 * BUFFER_BYTES + 17);
        let content = format!("a\n{long}\r\n{long}||");
        assert_eq!(texts(&content, &Split::Lines), ["a".to_owned(), long.clone(), format!("{long}||")]);
        let many: Vec<String> = (0..200_000).map(|number| number.to_string()).collect();
        assert_eq!(texts(&many.join("||"), &Split::At(b"||".to_vec())), many);
    }
}
