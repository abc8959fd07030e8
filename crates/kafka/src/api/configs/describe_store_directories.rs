//! The metadata, write-ahead log and stores on the disks of `data_dirs`, for `cluster empty-disk`: broker configs that are returned only by name.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use chronik_log::disk::{Disk, RealDisk};
use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::config::Config;
use chronik_runtime::config::tables::TablesConfig;
use chronik_runtime::stores::Stores;
use chronik_state::metadata::Image;
use chronik_state::metadata::configs::{ConfigDescription, ConfigSource, ConfigType};
use chronik_wire::messages::describe_configs_request::DescribeConfigsResource;

use crate::api::configs::resources::resource;

const NAME: &str = "chronik.store.directories";
const NEIGHBOURS: &str = "chronik.neighbour.directories";
/// A network file system may hang.
const TIMEOUT: Duration = Duration::from_secs(3);
/// For one pair of directories.
const LINKS_NAMED_MAX: usize = 8;

/// The value is null if the disks do not answer.
pub(super) async fn config(
    config: &Arc<Config>,
    (image, stores): (&Image, &Stores),
    asked: &DescribeConfigsResource,
) -> Option<ConfigDescription> {
    let is_own = asked.resource_type == resource::BROKER && !asked.resource_name.is_empty();
    let keys = asked.configuration_keys.as_deref().filter(|_| is_own)?;
    let name = [NAME, NEIGHBOURS].into_iter().find(|name| keys.iter().any(|key| key.as_str() == *name))?;
    let (config, places) = (Arc::clone(config), places_of_tables(image));
    let unavailable = Vec::from_iter(stores.directories.unavailable().into_iter().map(|(name, _)| PathBuf::from(name)));
    let find = move || if name == NAME { lines(&config, &places) } else { neighbours(&config, &unavailable) };
    let value = tokio::time::timeout(TIMEOUT, on_another_thread(find)).await.ok();
    Some(ConfigDescription {
        name,
        value,
        source: ConfigSource::StaticBroker,
        synonyms: Vec::new(),
        config_type: ConfigType::String,
        documentation: "On each line, a directory of data_dirs, a tab, and something else that lies in it or on its disk.",
        read_only: true,
        sensitive: false,
    })
}

/// Returns the values that `tables.url` had when the tables were written.
fn places_of_tables(image: &Image) -> Vec<String> {
    let tables = image.tables();
    let heads = tables.names().into_iter().filter_map(|name| tables.table(name)).map(|table| &table.head);
    let urls = heads.filter_map(|head| Some(head.metadata_location.rsplit_once("/metadata/")?.0.rsplit_once('/')?.0));
    BTreeSet::from_iter(urls).into_iter().map(str::to_owned).collect()
}

/// A node with all its directories on one file system cannot give that up, so only the stores within a further directory count
/// there. It blocks.
fn lines(config: &Config, places: &[String]) -> String {
    let journal = config.backup.as_ref().filter(|backup| backup.is_continuous).map(|backup| &backup.store);
    let stores = [
        ("tiered storage", config.tier.store.as_ref()),
        ("the tables", config.tables.store.as_ref()),
        ("the continuous backup", journal),
    ];
    // Every path begins with the empty one, so this gives the directory of each store that has one.
    let anywhere = Path::new("");
    let mut roots = Vec::from_iter(
        stores
            .into_iter()
            .filter_map(|(name, store)| Some((name, store?.depends_on(anywhere, anywhere)?.to_path_buf()))),
    );
    let scheduled = config.backup_directory.clone().filter(|root| journal.is_none() && root.exists());
    roots.extend(scheduled.map(|root| ("the backups", root)));
    let present = config.tables.store.as_ref().and_then(|store| store.depends_on(anywhere, anywhere));
    let former = places.iter().filter_map(|url| TablesConfig::place_on_disk(url, anywhere, anywhere));
    let former = former.filter(|root| Some(root.as_path()) != present && root.exists());
    roots.extend(former.map(|root| ("tables of a former tables.url", root)));
    // Down to `data` and `metadata` of a table. The directories below can have millions of files.
    let store_links =
        Vec::from_iter(roots.iter().map(|(_, root)| (root.clone(), links_below(vec![(root.clone(), 1)]))));
    roots.extend(config.security.audit_file.clone().map(|path| ("the audit trail", path)));
    let (data_dir, mut lines) = (config.absolute_data_dir(), Vec::new());
    let wal_dir = config.wal_dir.clone().unwrap_or_else(|| data_dir.join("wal"));
    let mut links = links_in(&data_dir);
    links.retain(|link| {
        let mut named = roots.iter().map(|(_, root)| root).chain(&config.data_dirs).chain([&wal_dir]);
        !named.any(|path| path.starts_with(link))
    });
    let further = Vec::from_iter(config.data_dirs.iter().filter(|it| **it != data_dir).map(|it| (it, links_in(it))));
    for directory in &directories(config) {
        let disk = device(directory);
        let is_elsewhere = |other: &PathBuf| disk.is_some() && device(other).is_some_and(|id| Some(id) != disk);
        let has_other_disk = std::iter::once(&data_dir).chain(&config.data_dirs).any(is_elsewhere);
        if !has_other_disk && *directory == data_dir {
            continue;
        }
        let stays = |path: &Path| leads_into(path, directory) || (has_other_disk && device(path) == disk);
        let mut note =
            |name: &str, path: &Path| lines.push(format!("{}\t{name} {}", directory.display(), path.display()));
        let has_metadata = stays(&data_dir);
        if has_metadata {
            note("the metadata in data_dir", &data_dir);
        }
        // Without `wal_dir`, the log is a part of `data_dir`, unless a link or a mount puts it elsewhere.
        if stays(&wal_dir) && (config.wal_dir.is_some() || !has_metadata) {
            note("the write-ahead log in", &wal_dir);
        }
        for (name, root) in &roots {
            if stays(root) {
                note(&format!("{name} in"), root);
            }
        }
        for (_, links) in store_links.iter().filter(|(root, _)| !stays(root)) {
            let linked = links.iter().filter(|link| !directory.starts_with(link) && stays(link));
            linked.take(LINKS_NAMED_MAX).for_each(|link| note("the target of the link", link));
        }
        let of_data_dir = links.iter().filter(|link| !has_metadata && stays(link));
        of_data_dir.take(LINKS_NAMED_MAX).for_each(|link| note("the target of the link", link));
        for &(other, ref links) in &further {
            if other != directory && leads_into(other, directory) {
                note("the directory", other);
            } else if other != directory && !stays(other) {
                links
                    .iter()
                    .filter(|link| stays(link))
                    .take(LINKS_NAMED_MAX)
                    .for_each(|link| note("the target of the link", link));
            }
        }
    }
    lines.join("\n")
}

/// Returns the directories that can have replicas. `data_dir` keeps its earlier ones also outside `data_dirs`.
fn directories(config: &Config) -> Vec<PathBuf> {
    let unlisted = Some(config.absolute_data_dir()).filter(|data_dir| !config.data_dirs.contains(data_dir));
    config.data_dirs.iter().cloned().chain(unlisted).collect()
}

/// Returns each pair of directories that share a disk, unless all do. An `unavailable` one may have replicas although
/// `data_dirs` no longer lists it. It blocks.
fn neighbours(config: &Config, unavailable: &[PathBuf]) -> String {
    let unlisted = unavailable.iter().filter(|path| path.is_absolute() && !config.data_dirs.contains(path));
    let disks = Vec::from_iter(config.data_dirs.iter().chain(unlisted).filter_map(|path| Some((path, device(path)?))));
    let (first_disk, mut lines) = (device(&config.data_dir), Vec::new());
    if disks.iter().any(|(_, disk)| Some(*disk) != first_disk) {
        for path in &directories(config) {
            let disk = device(path);
            let others = disks.iter().filter(|(other, theirs)| *other != path && Some(*theirs) == disk);
            lines.extend(others.map(|(other, _)| format!("{}\t{}", path.display(), other.display())));
        }
    }
    lines.join("\n")
}

/// Returns whether a path lies in a directory or passes through it, with the symbolic links of both resolved. It blocks.
fn leads_into(path: &Path, directory: &Path) -> bool {
    let Ok(real) = directory.canonicalize() else { return path.starts_with(directory) };
    path.ancestors().any(|part| part.canonicalize().is_ok_and(|part| part.starts_with(&real)))
}

/// Returns the symbolic links and mount points directly in a directory, and among its topics, replicas and their files. It blocks.
fn links_in(directory: &Path) -> Vec<PathBuf> {
    links_below(vec![(directory.to_owned(), 0), (directory.join("topics"), 2)])
}

/// Takes each directory with the levels of directories below it that count. It blocks.
fn links_below(mut parents: Vec<(PathBuf, u8)>) -> Vec<PathBuf> {
    let mut links = Vec::new();
    while let Some((parent, levels)) = parents.pop() {
        let disk = parent.metadata().ok().map(|found| found.dev());
        for entry in parent.read_dir().into_iter().flatten().flatten() {
            let Some(kind) = entry.file_type().ok().filter(|kind| !kind.is_file()) else { continue };
            let is_elsewhere = kind.is_symlink() || entry.metadata().is_ok_and(|found| Some(found.dev()) != disk);
            links.extend(is_elsewhere.then(|| entry.path()));
            parents.extend((levels > 0).then(|| (entry.path(), levels - 1)));
        }
    }
    links.sort();
    links
}

/// Returns the ID of the file system of a path. It blocks.
fn device(path: &Path) -> Option<u64> {
    RealDisk.space(path).ok()?.device
}
