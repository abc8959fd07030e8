//! The two files that tie a data directory to its `wal_dir`. Format: `docs/format.md`.

use std::ffi::OsString;
use std::fmt::{self, Write};
use std::io::{self, IoSlice};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use crate::disk::{Disk, OpenMode};
use crate::errors::{StorageError, WalDirectoryError};
use crate::wal::files::LOCATION_FILE;

/// The marker in a `wal_dir`.
pub(super) const OWNER_FILE: &str = "wal.properties";
/// The name of either marker while it is written.
pub(super) const TEMPORARY_FILE: &str = "marker.tmp";
const VERSION: &str = "1";
/// More than any marker has.
const BYTES_MAX: u64 = 64 << 10;

/// A directory that can hold the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Place {
    /// `wal` in the data directory.
    Internal,
    /// A `wal_dir`. Each move to it draws a new id.
    External { id: u64, path: PathBuf },
}

/// Changes in both markers at each start and each clean stop, so that copies from different times differ.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) generation: u64,
    /// Differs between two copies that were started equally often.
    pub(super) nonce: u64,
}

/// The marker in the data directory: where the log is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Location {
    pub(super) log: Place,
    /// The target of a move before the switch, and its source after it. The log files there are to be removed,
    /// unless its stamp differs from this one: then a copy of the data directory has used them.
    pub(super) obsolete: Option<(Place, Stamp)>,
    pub(super) stamp: Stamp,
    /// The stamp that is being written to the `wal_dir`, which has either one.
    pub(super) next_stamp: Option<Stamp>,
}

/// The marker in a `wal_dir`: which data directory the log belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) id: u64,
    pub(super) stamp: Stamp,
    pub(super) data_directory: PathBuf,
}

impl Location {
    /// Returns the location of a log that is not being moved or stamped.
    pub(super) fn at(log: Place, stamp: Stamp) -> Self {
        Location { log, obsolete: None, stamp, next_stamp: None }
    }

    pub(super) fn read(disk: &dyn Disk, data_directory: &Path) -> Result<Option<Self>, StorageError> {
        read(disk, &data_directory.join("wal").join(LOCATION_FILE), Self::parse)
    }

    pub(super) fn write(&self, disk: &dyn Disk, data_directory: &Path) -> Result<(), StorageError> {
        write(disk, &data_directory.join("wal"), LOCATION_FILE, &self.text())
    }

    fn text(&self) -> String {
        let mut text = format!("log={}\nstamp={}\n", self.log, self.stamp);
        text.extend(self.next_stamp.map(|stamp| format!("next.stamp={stamp}\n")));
        text.extend(self.obsolete.as_ref().map(|(place, stamp)| format!("obsolete={place}\nobsolete.stamp={stamp}\n")));
        text
    }

    fn parse(text: &str) -> Option<Self> {
        Some(Location {
            log: Place::parse(field(text, "log")?)?,
            obsolete: match field(text, "obsolete") {
                Some(place) => Some((Place::parse(place)?, Stamp::parse(field(text, "obsolete.stamp")?)?)),
                None => None,
            },
            stamp: Stamp::parse(field(text, "stamp")?)?,
            next_stamp: field(text, "next.stamp").map_or(Some(None), |text| Stamp::parse(text).map(Some))?,
        })
    }
}

impl Owner {
    pub(super) fn read(disk: &dyn Disk, directory: &Path) -> Result<Option<Self>, StorageError> {
        read(disk, &directory.join(OWNER_FILE), |text| {
            Some(Owner {
                id: u64::from_str_radix(field(text, "id")?, 16).ok()?,
                stamp: Stamp::parse(field(text, "stamp")?)?,
                data_directory: unescape(field(text, "data.dir")?)?,
            })
        })
    }

    pub(super) fn write(&self, disk: &dyn Disk, directory: &Path) -> Result<(), StorageError> {
        let text = format!("id={:016x}\nstamp={}\ndata.dir={}\n", self.id, self.stamp, escape(&self.data_directory));
        write(disk, directory, OWNER_FILE, &text)
    }
}

impl Place {
    pub(super) fn directory(&self, data_directory: &Path) -> PathBuf {
        match self {
            Place::Internal => data_directory.join("wal"),
            Place::External { path, .. } => path.clone(),
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let Some((id, path)) = text.split_once(' ') else { return (text == "internal").then_some(Place::Internal) };
        Some(Place::External { id: u64::from_str_radix(id, 16).ok()?, path: unescape(path)? })
    }
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Internal => formatter.write_str("internal"),
            Place::External { id, path } => write!(formatter, "{id:016x} {}", escape(path)),
        }
    }
}

impl Stamp {
    fn parse(text: &str) -> Option<Self> {
        let (generation, nonce) = text.split_once('-')?;
        Some(Stamp { generation: generation.parse().ok()?, nonce: u64::from_str_radix(nonce, 16).ok()? })
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{:016x}", self.generation, self.nonce)
    }
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
}

fn escape(path: &Path) -> String {
    let mut text = String::new();
    for &byte in path.as_os_str().as_bytes() {
        match byte.is_ascii_graphic() && byte != b'%' {
            true => text.push(char::from(byte)),
            false => _ = write!(text, "%{byte:02x}"),
        }
    }
    text
}

fn unescape(text: &str) -> Option<PathBuf> {
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(code, 16).ok()?);
        bytes.extend_from_slice(rest.as_bytes());
    }
    Some(OsString::from_vec(bytes).into())
}

/// Adds the version and the checksum.
fn seal(fields: &str) -> String {
    let text = format!("version={VERSION}\n{fields}");
    format!("{text}crc32c={:08x}\n", crc32c::crc32c(text.as_bytes()))
}

fn unseal(text: &str) -> Result<&str, &'static str> {
    if field(text, "version").is_some_and(|version| version != VERSION) {
        return Err("it has a version that this program does not know");
    }
    let fields = text.split_once('\n').and_then(|(_, rest)| Some(rest.rsplit_once("crc32c=")?.0));
    fields.filter(|fields| seal(fields) == text).ok_or("its checksum is wrong")
}

fn read<T>(disk: &dyn Disk, path: &Path, parse: impl Fn(&str) -> Option<T>) -> Result<Option<T>, StorageError> {
    let bytes = disk.open(path, OpenMode::Read).and_then(|file| {
        let mut bytes = vec![0; file.length()?.min(BYTES_MAX) as usize];
        file.read_at(&mut bytes, 0).map(|_| bytes)
    });
    let bytes = match bytes {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(None);
        }
        bytes => bytes.map_err(StorageError::io("reading", path))?,
    };
    let parsed = unseal(&String::from_utf8_lossy(&bytes)).and_then(|text| parse(text).ok_or("a field is malformed"));
    parsed.map(Some).map_err(|reason| WalDirectoryError::Unreadable { path: path.to_owned(), reason }.into())
}

/// Replaces a marker, durably. After a crash it is the old one or the new one.
fn write(disk: &dyn Disk, directory: &Path, name: &str, fields: &str) -> Result<(), StorageError> {
    let (temporary, path) = (directory.join(TEMPORARY_FILE), directory.join(name));
    let written = disk.open(&temporary, OpenMode::Write).and_then(|file| {
        file.set_length(0)?;
        file.write_at(&[IoSlice::new(seal(fields).as_bytes())], 0)?;
        file.sync()?;
        disk.rename(&temporary, &path)?;
        disk.sync_directory(directory)
    });
    written.map_err(StorageError::io("writing", &path))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn location() -> Location {
        Location {
            log: Place::External { id: 0xab, path: OsString::from_vec(b"/a b/100%\n\xff=".to_vec()).into() },
            obsolete: Some((Place::Internal, Stamp { generation: 3, nonce: 2 })),
            stamp: Stamp { generation: 7, nonce: 1 },
            next_stamp: Some(Stamp { generation: 8, nonce: u64::MAX }),
        }
    }

    #[test]
    fn a_location_with_any_path_is_read_as_written() {
        let text = location().text();
        assert_eq!(
            text,
            "log=00000000000000ab /a%20b/100%25%0a%ff=\nstamp=7-0000000000000001\nnext.stamp=8-ffffffffffffffff\n\
             obsolete=internal\nobsolete.stamp=3-0000000000000002\n"
        );
        assert_eq!(Location::parse(unseal(&seal(&text)).unwrap()), Some(location()));
    }

    #[test]
    fn a_changed_or_cut_marker_is_unreadable() {
        let text = seal(&location().text());
        for at in 0..text.len() {
            let mut bytes = text.clone().into_bytes();
            bytes[at] ^= 1;
            assert!(unseal(&String::from_utf8_lossy(&bytes)).is_err(), "byte {at}");
            assert!(unseal(&text[..at]).is_err(), "cut to {at}");
        }
    }
}
