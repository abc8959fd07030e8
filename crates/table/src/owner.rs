//! Tells the cluster that writes a table from a copy of it, which has the same metadata and the same records.
//!
//! Each writer leaves an empty object in the table's directory. Its name has the id of the node's data directory, which a copy
//! repeats, and two facts that a copy does not: a copy of the files has another time of creation, and a clone of the disk runs
//! under another host name. A container may also get a new name at each start, so the node keeps a list of its own names.

use std::path::Path;

use bytes::Bytes;
use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::config::tables::TablesPlace;
use chronik_state::table::{Kind, Phase, Reason, Table};
use chronik_tier::{directory_birth, read_local, replace_local};
use parking_lot::Mutex;
use tracing::warn;
use twox_hash::XxHash32;

use crate::context::Context;
use crate::error::Trouble;
use crate::heartbeat;
use crate::names::OWNER_PREFIX;
use crate::set_back::{self, Evidence};

/// In the data directory: the hashes of the hosts that the node has had, oldest first.
const HOSTS_FILE: &str = "table-hosts";
const HOSTS_MAX: usize = 4096;
const COPIED: &str = "the table was written from another copy of this node's data directory. If this cluster is a copy of \
     another, first give it another `tables.url`. If the directory was only moved or restored, `table resume` takes the table \
     over";

#[derive(Debug, PartialEq, Eq)]
struct Owner {
    directory_id: u128,
    /// 0 if the file system does not record it.
    birth: u64,
    /// The hash of the first advertised host.
    host: u32,
}

/// The marks of a table, as this node sees them.
struct Marks {
    own: Owner,
    /// The node has left these under its earlier hosts.
    earlier: Vec<Owner>,
    /// All but the earlier ones.
    all: Vec<Owner>,
    /// The data directory has the present host, so the node will know its mark after a restart.
    is_host_stored: bool,
    /// Only other copies of this node's data directory have marked the table.
    is_copied: bool,
}

/// Notes that this node writes the table, or stops a copy. The mark replaces those of the node's earlier hosts, and in a
/// resuming table also those of its other copies.
///
/// Returns false if the mark cannot be written. A full disk must not end the sweeps, which free it.
pub(crate) async fn claim(context: &Context, record: &Table) -> Result<bool, Trouble> {
    let Some(Marks { own, earlier, all, is_host_stored, is_copied }) = owners(context, record).await? else {
        return Ok(true);
    };
    let (store, directory) = (context.catalog()?.warehouse().store(), &record.head.directory);
    let is_resuming = record.phase == Phase::Resuming;
    if is_copied && !is_resuming {
        return Err(Trouble::stop(COPIED));
    }
    if !is_resuming && !is_host_stored {
        return Ok(false);
    }
    let copies = all.iter().filter(|other| is_resuming && own.has_copy(other));
    let replaced = Vec::from_iter(earlier.iter().chain(copies).map(|mark| mark.key(directory)));
    let deletion = if replaced.is_empty() { Ok(()) } else { store.delete_all(&replaced).await };
    if all.contains(&own) {
        return Ok(true);
    }
    if let Err(error) = deletion {
        if !earlier.is_empty() {
            // The earlier mark goes on standing for this node.
            return Ok(true);
        }
        warn!("the mark of another copy of this node stays in {directory}, so that copy will not stop: {error}");
    }
    Ok(store.put_new(&own.key(directory), Bytes::new()).await.is_ok())
}

/// Returns whether a beat or a mark shows that the table belongs to another copy of this node.
pub(crate) async fn is_copy(context: &Context, record: &Table) -> Result<bool, Trouble> {
    Ok(context.is_copy_for(record.id) || owners(context, record).await?.is_some_and(|marks| marks.is_copied))
}

/// Returns the trouble of a claimed table that still has the mark of another copy of the files. No beat stops that copy.
pub(crate) async fn leftover(context: &Context, record: &Table) -> Result<Option<Reason>, Trouble> {
    let Some(Marks { own, all, .. }) = owners(context, record).await? else { return Ok(None) };
    let is_of_copy = |mark: &&Owner| mark.directory_id == own.directory_id && own.has_other_birth(mark);
    let Some(mark) = all.iter().find(is_of_copy) else { return Ok(None) };
    let url = context.catalog()?.warehouse().url_of(&mark.key(&record.head.directory));
    let rest =
        format!(": the store has kept the mark of that copy at the takeover. Run `table rebuild`, or delete {url}");
    Ok(Some(Reason::of(Kind::Unguarded, &rest)))
}

/// Returns the URL of a mark or a beat which shows that another cluster has the table too.
pub(crate) async fn rival(context: &Context, record: &Table) -> Result<Option<String>, Trouble> {
    let Some(Marks { own, all, .. }) = owners(context, record).await? else { return Ok(None) };
    if let Some(rival) = own.rival(&all) {
        return Ok(Some(context.catalog()?.warehouse().url_of(&rival.key(&record.head.directory))));
    }
    if let Some(beat) = heartbeat::rival(context, record.id).await? {
        return Ok(Some(beat));
    }
    let strangers = beats_of_strangers(context, &all);
    for key in &strangers {
        // A node that has made this deletion wait may only be restarting.
        let url = context.catalog()?.warehouse().url_of(key);
        if record.reason().is_some_and(|reason| reason.contains(key)) && heartbeat::read(context, key).await?.is_some()
        {
            return Ok(Some(url));
        }
    }
    heartbeat::living(context, strangers).await
}

/// Stops a table that is new to this node, or resumes, while a node of another cluster has marked it and still runs.
pub(crate) async fn yield_to_original(context: &Context, record: &Table) -> Result<(), Trouble> {
    let Some(Marks { own, all, .. }) = owners(context, record).await? else { return Ok(()) };
    if record.phase != Phase::Resuming && all.contains(&own) {
        return Ok(());
    }
    let Some(beat) = heartbeat::living(context, beats_of_strangers(context, &all)).await? else { return Ok(()) };
    Err(Trouble::stop(&format!(
        "a node of another cluster has written the table and is running, as {beat} shows. If this cluster was restored beside \
         its original, `table rebuild` gives it a table of its own. To take the table over, stop the other cluster and run \
         `table resume`"
    )))
}

/// Returns the keys of the beats of those writers that are no members. A restored cluster has other ids than its original.
fn beats_of_strangers(context: &Context, marks: &[Owner]) -> Vec<String> {
    let image = context.tables.handles.metadata.image();
    let members = Vec::from_iter(image.brokers().map(|broker| u128::from_be_bytes(broker.directory_id)));
    let strangers = marks.iter().filter(|mark| !members.contains(&mark.directory_id));
    strangers.map(|mark| heartbeat::key_of(mark.directory_id, mark.birth)).collect()
}

/// Returns `None` for a table in the data directory, which is copied with it. An older copy first notes that on its disk.
async fn owners(context: &Context, record: &Table) -> Result<Option<Marks>, Trouble> {
    if context.config().place == TablesPlace::DataDirectory {
        return Ok(None);
    }
    let (config, image) = (&context.tables.handles.config, context.tables.handles.metadata.image());
    let broker = image.broker(config.node_id).ok_or_else(|| Trouble::Wait("the node is not registered".to_owned()))?;
    let host = broker.endpoints.first().map_or(0, |endpoint| XxHash32::oneshot(0, endpoint.host.as_bytes()));
    let (directory_id, path) = (u128::from_be_bytes(broker.directory_id), config.data_dir.clone());
    let (birth, (hosts, is_host_stored)) =
        on_another_thread(move || (directory_birth(&path), note_host(&path, host))).await;
    let birth = birth.map_err(|error| Trouble::Wait(format!("the data directory cannot be read: {error}")))?;
    let listed = context.catalog()?.warehouse().store().list(&format!("{}/metadata", record.head.directory)).await?;
    let all = Vec::from_iter(listed.iter().filter_map(|object| Owner::parse(&object.key)));
    let own = Owner { directory_id, birth, host };
    let (earlier, all) = own.split_earlier(all, &hosts);
    let is_copied = earlier.is_empty() && own.is_copied(&all);
    let mut is_moved = is_copied;
    for mark in all.iter().filter(|mark| is_copied && mark.directory_id == directory_id) {
        is_moved &= heartbeat::has_last_beat(context, &heartbeat::key_of(directory_id, mark.birth)).await?;
    }
    if is_moved {
        context.moved_tables.borrow_mut().insert(record.id);
    } else if is_copied {
        set_back::note(context, Evidence::Mark, birth).await?;
    }
    Ok(Some(Marks { own, earlier, all, is_host_stored, is_copied }))
}

/// Adds a host to the list in the data directory. Returns the list, and whether it is stored. It blocks.
fn note_host(data_dir: &Path, host: u32) -> (Vec<u32>, bool) {
    static WRITING: Mutex<()> = Mutex::new(());
    let _writing = WRITING.lock();
    let Ok(bytes) = read_local(data_dir, HOSTS_FILE) else { return (Vec::new(), false) };
    let text = String::from_utf8_lossy(&bytes);
    let mut hosts = Vec::from_iter(text.lines().filter_map(|line| u32::from_str_radix(line, 16).ok()));
    if hosts.contains(&host) {
        return (hosts, true);
    }
    hosts.push(host);
    let lines =
        Vec::from_iter(hosts[hosts.len().saturating_sub(HOSTS_MAX)..].iter().map(|host| format!("{host:08x}\n")));
    let is_stored = replace_local(data_dir, HOSTS_FILE, lines.concat().as_bytes()).is_ok();
    (hosts, is_stored)
}

impl Owner {
    fn parse(key: &str) -> Option<Owner> {
        let (directory_id, rest) = key.rsplit_once(OWNER_PREFIX)?.1.split_once('-')?;
        let (birth, host) = rest.split_once('-')?;
        Some(Owner {
            directory_id: u128::from_str_radix(directory_id, 16).ok()?,
            birth: u64::from_str_radix(birth, 16).ok()?,
            host: u32::from_str_radix(host, 16).ok()?,
        })
    }

    fn key(&self, directory: &str) -> String {
        format!("{directory}{OWNER_PREFIX}{:032x}-{:016x}-{:08x}", self.directory_id, self.birth, self.host)
    }

    fn has_copy(&self, other: &Owner) -> bool {
        self.directory_id == other.directory_id && (self.host != other.host || self.has_other_birth(other))
    }

    fn has_other_birth(&self, other: &Owner) -> bool {
        self.birth != 0 && other.birth != 0 && self.birth != other.birth
    }

    /// Returns the marks that this node has left under its earlier `hosts`, and the others. Its present mark has replaced the
    /// earlier ones, so one that is back beside it is from the original of a clone.
    fn split_earlier(&self, all: Vec<Owner>, hosts: &[u32]) -> (Vec<Owner>, Vec<Owner>) {
        let is_marked = all.contains(self);
        all.into_iter().partition(|mark| {
            !is_marked
                && mark.directory_id == self.directory_id
                && !self.has_other_birth(mark)
                && hosts.contains(&mark.host)
        })
    }

    /// Another host alone stops no table: a container may get a new name at each start.
    fn is_copied(&self, all: &[Owner]) -> bool {
        let same_node = || all.iter().filter(|other| other.directory_id == self.directory_id);
        same_node().next().is_some() && same_node().all(|other| self.has_other_birth(other))
    }

    fn rival<'a>(&self, all: &'a [Owner]) -> Option<&'a Owner> {
        let of_this_node = all.iter().find(|mark| self.has_copy(mark));
        of_this_node.or_else(|| all.iter().find(|mark| all.iter().any(|other| mark.has_copy(other))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owner(directory_id: u128, birth: u64, host: u32) -> Owner {
        Owner { directory_id, birth, host }
    }

    #[test]
    fn copied_files_stop_the_table_and_no_copy_deletes_it() {
        let marks = [owner(1, 10, 100), owner(2, 20, 200)];
        let verdict = |own: Owner| (own.is_copied(&marks), own.rival(&marks).is_some());
        assert_eq!([owner(1, 10, 100), owner(3, 30, 300)].map(verdict), [(false, false); 2]);
        assert_eq!([owner(1, 11, 100), owner(1, 10, 101)].map(verdict), [(true, true), (false, true)]);
        assert!(owner(3, 30, 300).rival(&[owner(1, 10, 100), owner(1, 10, 101)]).is_some());
        assert_eq!(Owner::parse(&marks[0].key("owner-1")), Some(owner(1, 10, 100)));
    }

    #[test]
    fn a_node_under_a_new_name_knows_its_earlier_mark() {
        let data_dir = tempfile::tempdir().unwrap();
        assert_eq!(note_host(data_dir.path(), 100), (vec![100], true));
        let (own, (hosts, _)) = (owner(1, 10, 101), note_host(data_dir.path(), 101));
        let verdict = |marks: Vec<Owner>| {
            let (earlier, others) = own.split_earlier(marks, &hosts);
            (earlier.len(), own.rival(&others).is_some())
        };
        assert_eq!(verdict(vec![owner(1, 10, 100), owner(2, 10, 100)]), (1, false));
        assert_eq!(verdict(vec![owner(1, 10, 102)]), (0, true));
        assert_eq!(verdict(vec![owner(1, 11, 100)]), (0, true));
        assert_eq!(verdict(vec![owner(1, 10, 100), owner(1, 10, 101)]), (0, true));
    }

    #[test]
    fn an_unknown_time_of_creation_shows_no_copy() {
        for (own, mark) in [(0, 0), (0, 10), (10, 0)] {
            let (own, marks) = (owner(1, own, 100), [owner(1, mark, 100)]);
            assert!(!own.is_copied(&marks) && own.rival(&marks).is_none());
        }
    }
}
