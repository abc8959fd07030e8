//! `config check`: validates the configuration, and names the parts that it has not tried.

use std::path::Path;
use std::time::Duration;

use chronik_client::{Cluster, Settings, Topics};
use chronik_config::{Code, LoadedConfig, Problem};
use rustix::fs::{StatVfsMountFlags, statvfs};

use crate::arguments::{NodeArguments, OldFlags};
use crate::configuration::{link_sources, load};
use crate::connection::Failure;
use crate::exit::Exit;
use crate::members_note::members_note;
use crate::{file_modes, print, store};

const SOURCE_WITHIN: Duration = Duration::from_secs(10);

pub(crate) fn run(node: &NodeArguments, online: bool, old: &OldFlags) -> Exit {
    let (sources, loaded) = match load(node, old).and_then(|loaded| Ok((link_sources(&loaded)?, loaded))) {
        Ok(found) => found,
        Err(exit) => return exit,
    };
    let data_dir = loaded.node.absolute_data_dir();
    let further = || loaded.node.data_dirs.iter().filter(|path| **path != data_dir);
    let directories = || [&loaded.node.data_dir].into_iter().chain(further()).chain(&loaded.node.wal_dir);
    let obstacles: Vec<Problem> = directories().filter_map(|directory| obstacle(directory)).collect();
    if !obstacles.is_empty() {
        print::problems(&obstacles);
        return Exit::Configuration;
    }
    directories().for_each(|directory| print::problems(file_modes::exposed(directory).as_slice()));
    // Only warnings: the disks may be mounted later, or be closed to this user.
    directories().for_each(|directory| print::problems(read_only(directory).as_slice()));
    for what in chronik_node::unusable_directories(&loaded.node) {
        print::problems(&[Problem::warning(Code::Disk, what)
            .fix("mount the disk, or correct `data_dirs` or `wal_dir` (docs/operate/disks.md)")]);
    }
    print::problems(&crate::mounts::Mounts::examine(&loaded.node, loaded.file.as_deref()).warnings());
    let notes = [loaded.detected_id().map(|text| format!("note: {text}")), members_note(&loaded)];
    notes.iter().flatten().for_each(|note| print::remark(note));
    let exit = if online { try_services(&loaded, sources) } else { Exit::Done };
    if exit == Exit::Done {
        // Scripts look for the beginning of this line.
        let limit = untried(&loaded, online).unwrap_or_default();
        print::out(&format!("configuration valid: {}{limit}\n", print::source(&loaded)));
    }
    exit
}

/// Tries the object store and the source of each link, and returns the first failure.
fn try_services(loaded: &LoadedConfig, sources: Vec<Settings>) -> Exit {
    let (tier, keys) = (loaded.node.tier.store.as_ref(), loaded.node.backup.as_ref());
    let backup = keys.filter(|keys| keys.is_continuous).map(|keys| &keys.store);
    let is_apart = tier.zip(backup).is_some_and(|(tier, backup)| tier != backup);
    let of_store = match store::check_online(tier.or(backup), backup.is_some() && !is_apart) {
        Exit::Done if is_apart => store::check_online(backup, true),
        exit => exit,
    };
    let source = keys.and_then(|keys| keys.source.as_ref()).filter(|_| of_store == Exit::Done);
    let of_store = source.map_or(of_store, store::check_source);
    let of_links = loaded.node.links.iter().zip(sources).map(|(link, source)| try_source(&link.name, source));
    of_links.fold(of_store, |first, next| if first == Exit::Done { next } else { first })
}

/// Returns the reason why no user could create or open this directory.
fn obstacle(directory: &Path) -> Option<Problem> {
    let file = directory.ancestors().find(|path| path.exists()).filter(|path| !path.is_dir())?;
    let what = format!("{} cannot be a directory of the node: {} is a file", directory.display(), file.display());
    Some(Problem::error(Code::Disk, what).fix("correct `data_dirs`, `data_dir` or `wal_dir`, or move the file"))
}

fn read_only(directory: &Path) -> Option<Problem> {
    let nearest = std::path::absolute(directory).ok()?.ancestors().find_map(|path| statvfs(path).ok())?;
    nearest.f_flag.contains(StatVfsMountFlags::RDONLY).then(|| {
        let what = format!("{} lies on a read-only file system, so a start could not use it", directory.display());
        Problem::warning(Code::Disk, what).fix("mount the disk for writing; `dmesg` shows whether it has had errors")
    })
}

fn untried(loaded: &LoadedConfig, online: bool) -> Option<String> {
    let node = &loaded.node;
    let parts = [
        (!online && (node.tier.store.is_some() || node.backup.is_some()), "the object store (use --online)"),
        (!online && !node.links.is_empty(), "the sources of the links (use --online)"),
        (node.cluster.as_ref().is_some_and(|cluster| cluster.discovery.is_some()), "the discovery of other nodes"),
    ];
    let parts: Vec<&str> = parts.into_iter().filter_map(|(is_untried, part)| is_untried.then_some(part)).collect();
    (!parts.is_empty()).then(|| format!(", as far as tried; not tried: {}", parts.join(", ")))
}

fn try_source(link: &str, source: Settings) -> Exit {
    store::block_on(Box::pin(async {
        let settings = Settings { total_timeout: SOURCE_WITHIN, ..source };
        let answer = async { Cluster::connect(settings).await?.metadata(Topics::None).await }.await;
        print::out(&format!("link {link}: login at the source: {}\n", if answer.is_ok() { "ok" } else { "failed" }));
        answer.map(|_| Exit::Done).map_err(Failure::from)
    }))
}
