//! `data_dirs`: checks the list, and chooses `data_dir` from it.

use std::path::{Path, PathBuf};

use crate::layer::{Layer, given};
use crate::problem::{Code, Problem};
use crate::schema::{DATA_DIR, DATA_DIRS, WAL_DIR};
use crate::settings::{Assignment, Origin, Settings, place_of, text};
use crate::value::Value;

/// Each has ten threads or more, and a part of the memory.
const DIRECTORIES_MAX: usize = 64;

/// Returns `data_dir` for a node that sets only `data_dirs`. A node that has run in the default directory stays there.
pub(crate) fn implied_data_dir(layers: &[Layer]) -> Option<Assignment> {
    let listed = given(layers, &DATA_DIRS).pop()?.items(|_| true);
    if !given(layers, &DATA_DIR).is_empty() {
        return None;
    }
    let chosen = with_metadata(&listed)?;
    let stays = !has_node(chosen) && DATA_DIR.default.is_some_and(has_node);
    let origin = Origin::Detected("from data_dirs".to_owned());
    (!stays).then(|| Assignment { key: &DATA_DIR, value: Value::Text(chosen.to_owned()), origin })
}

/// Returns the directory that has the node's metadata, whatever the order of the list; for a new node the first.
pub(crate) fn with_metadata<T: AsRef<str>>(listed: &[T]) -> Option<&str> {
    listed.iter().find(|directory| has_node(directory.as_ref())).or(listed.first()).map(AsRef::as_ref)
}

/// Returns the directories as absolute paths. None may lie in another one, or in the node's other directories.
pub(crate) fn config(settings: &Settings, problems: &mut Vec<Problem>) -> Vec<PathBuf> {
    let entry = settings.entry(&DATA_DIRS);
    let Some(value) = &entry.value else { return Vec::new() };
    // The ledger compares paths as text, so a slash at the end must not count.
    let absolute = |path: &str| PathBuf::from_iter(std::path::absolute(path).unwrap_or_default().components());
    let paths = Vec::from_iter(value.items(|_| true).iter().map(|path| absolute(path)));
    let own = absolute(settings.text(&DATA_DIR));
    let mut all = paths.clone();
    all.extend(Some(own.clone()).filter(|own| !paths.contains(own)));
    all.extend(text(settings, &WAL_DIR).map(|path| absolute(&path)).filter(|path| !path.starts_with(&own)));
    all.sort();
    let what = match all.windows(2).find(|pair| pair[1].starts_with(&pair[0])) {
        Some(pair) => format!("`data_dirs`: {:?} overlaps {:?}", pair[1], pair[0]),
        None if paths.len() > DIRECTORIES_MAX => format!("`data_dirs` has more than {DIRECTORIES_MAX} directories"),
        None => return paths,
    };
    problems.push(
        Problem::error(Code::Contradiction, what)
            .at(place_of(&entry.origin, &value.to_string()))
            .why("each directory has its own write-ahead log, threads and memory")
            .fix("list one directory for each disk, none inside another one, `data_dir` or `wal_dir`"),
    );
    paths
}

fn has_node(directory: &str) -> bool {
    Path::new(directory).join("node.properties").exists()
}
