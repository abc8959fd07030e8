//! The names of a table's directory and files. A sweep deletes only files with such names.

use chronik_runtime::ids::random_id;

use crate::catalog::MANIFESTS_FOLDER;

/// The heartbeats of the nodes, below `tables.url`. The directory of a table ends with its id.
pub(crate) const BEATS_FOLDER: &str = "writers";
/// Follows the directory of a table in the mark of a writer.
pub(crate) const OWNER_PREFIX: &str = "/metadata/owner-";
/// The same in the mark of a node that keeps the table without writing it.
pub(crate) const HOLDER_PREFIX: &str = "/metadata/holder-";
/// The same in the mark that names a replaced table.
pub(crate) const REPLACES_PREFIX: &str = "/metadata/replaces-";

/// Leaves room for the id in a file system's 255 bytes.
const TOPIC_CHARACTERS_MAX: usize = 200;

#[derive(Clone, Copy)]
pub(crate) enum FileKind {
    /// Rows or position deletes.
    Parquet,
    /// A manifest or a manifest list. They lie outside of `metadata`, which each turn lists.
    Avro,
}

pub(crate) fn directory(topic: &str, table_id: u64) -> String {
    format!("{topic:.TOPIC_CHARACTERS_MAX$}-{table_id:016x}")
}

/// Returns the key of a new file.
pub(crate) fn new_file(directory: &str, kind: FileKind, term: u64) -> String {
    let (folder, extension) = match kind {
        FileKind::Parquet => ("data", "parquet"),
        FileKind::Avro => (MANIFESTS_FOLDER, "avro"),
    };
    format!("{directory}/{folder}/t{term}-{:032x}.{extension}", u128::from_be_bytes(random_id()))
}

/// Returns the term and the id in a key or URL; `None` for the file of another program.
pub(crate) fn parse(path: &str) -> Option<(u64, u128)> {
    let stem = path.strip_suffix(".parquet").or_else(|| path.strip_suffix(".avro"))?;
    let (term, id) = stem.rsplit_once("/t")?.1.split_once('-').filter(|(_, id)| id.len() == 32)?;
    term.parse().ok().zip(u128::from_str_radix(id, 16).ok())
}

/// Returns whether a key in a table's directory is a file or a mark of a node, or a version of its metadata.
pub(crate) fn is_own(key: &str) -> bool {
    let is_metadata = key.ends_with(".metadata.json") || key.ends_with("/metadata/version-hint.text");
    let is_mark = [OWNER_PREFIX, HOLDER_PREFIX, REPLACES_PREFIX].iter().any(|prefix| key.contains(prefix));
    parse(key).is_some() || is_metadata || is_mark
}

/// Returns a positive id for a table or a snapshot.
pub(crate) fn new_id() -> i64 {
    (u128::from_be_bytes(random_id()) as i64 & i64::MAX).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_own_files_have_a_term() {
        let own = new_file(&directory("t1", 2), FileKind::Parquet, 7);
        assert_eq!(parse(&own).map(|(term, _)| term), Some(7));
        assert_eq!(parse(&format!("s3a://b/{own}")), parse(&own));
        for other in
            ["a/t1-2/metadata/v1.metadata.json", "a/t1-2/data/0-1.parquet", "a/t1-2.avro", &format!("{own}.crc")]
        {
            assert_eq!(parse(other), None);
        }
        assert_eq!([&*own, "a/metadata/v1.metadata.json", "a/data/notes"].map(is_own), [true, true, false]);
        assert!(directory(&"t".repeat(249), u64::MAX).len() <= 255);
    }
}
