//! Looks for other copies of this node's disk in the store, and shows this one to them. [`CopyWatch`] has the rules.

use std::cell::{Cell, RefCell, RefMut};
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::sync::OnceLock;
use std::time::Duration;

use chronik_log::disk::{Disk, RealDisk, is_full};
use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::clock::now_ms;
use chronik_state::health::LostRecords;
use chronik_state::table::FileHold;
use chronik_state::tier::Catalog;
use chronik_state::tier::copies::{Beat, COPY_HAS_RUN, CopyWatch, Verdict};
use chronik_state::tier::owner::{NotOwner, Successor};
use chronik_tier::segment::beats::{self, Keys};
use chronik_tier::segment::{self, TierError, names};
use chronik_tier::{ErrorKind, directory_birth, read_local, replace_local};
use tokio::sync::{Mutex, OnceCell};
use tokio::time::sleep;
use tracing::warn;

use super::random;
use super::thread::Worker;

const DIRECTORY_PERIOD: Duration = Duration::from_secs(1);
/// A bucket charges for each request.
const BUCKET_PERIOD: Duration = Duration::from_secs(5);

/// The state that the tasks of the thread `tier` share about copies.
#[derive(Default)]
pub(super) struct Copies {
    watch: OnceCell<RefCell<CopyWatch>>,
    one_round: Mutex<()>,
    first_round: OnceLock<FileHold>,
    /// That of the last complete round.
    verdict: Cell<Option<Verdict>>,
    /// The next round beats, so that a snapshot from before an upload lacks a beat.
    pub(super) has_uploaded: Cell<bool>,
    has_warned_of_silence: Cell<bool>,
}

/// The cluster that the store names.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Former,
    This,
    Successor,
}

impl Copies {
    /// Returns whether the last round has allowed deletions.
    pub(super) fn was_alone(&self) -> bool {
        self.verdict.get() == Some(Verdict::Alone)
    }
}

/// Runs until the thread ends.
pub(super) async fn run(worker: Rc<Worker>) {
    let mut has_answered = false;
    loop {
        let image = worker.manager.metadata.image();
        if image.tier().root().is_some() {
            let _one_round = worker.copies.one_round.lock().await;
            // The uploads and deletions report a store that fails.
            has_answered = round(&worker, image.tier(), has_answered).await.is_ok();
        }
        drop(image);
        sleep(if worker.store.url().starts_with("file:") { DIRECTORY_PERIOD } else { BUCKET_PERIOD }).await;
    }
}

/// Checks that this cluster may change the store, and returns the id of that. A copy has marked the store by then.
pub(super) async fn claim(worker: &Worker, catalog: &Catalog) -> Result<u64, TierError> {
    let copies = &worker.copies;
    if copies.verdict.get().is_none() {
        // All partitions learn of an outage at once, and not one after another.
        owner(worker, catalog).await?;
        let _one_round = copies.one_round.lock().await;
        if copies.verdict.get().is_none() {
            round(worker, catalog, false).await?;
        }
    }
    loop {
        match segment::claim(&worker.store, catalog, random(), false).await {
            // A later round takes the store over.
            Err(TierError::TakeoverHeld) if !worker.tier.board.is_held() => sleep(DIRECTORY_PERIOD).await,
            claimed => return claimed,
        }
    }
}

/// Returns whether this node may delete objects that it has listed before the call.
pub(super) async fn may_delete(worker: &Worker, catalog: &Catalog) -> Result<bool, TierError> {
    if !worker.copies.was_alone() {
        return Ok(false);
    }
    let (found, is_marked) = keys(worker, catalog)?.read(&worker.store).await?;
    Ok(watch(worker).await?.observe(found, is_marked, now_ms()) == Verdict::Alone)
}

async fn round(worker: &Worker, catalog: &Catalog, counts: bool) -> Result<(), TierError> {
    let (copies, keys) = (&worker.copies, keys(worker, catalog)?);
    let owner = owner(worker, catalog).await?;
    if owner == Owner::This {
        check_successor(worker, &keys).await?;
    }
    let (found, is_marked) = keys.read(&worker.store).await?;
    // Any other node may only have old metadata.
    let is_displaced = owner == Owner::Successor && worker.manager.leads_metadata();
    let (mut verdict, needs_mark, is_current) = {
        let mut watch = watch(worker).await?;
        if counts {
            watch.count_round();
        }
        watch.observe_owner(owner == Owner::Former && !worker.manager.config.follows());
        let needs_mark = (is_displaced || watch.is_foreign(found)) && !is_marked;
        (watch.observe(found, is_marked || is_displaced, now_ms()), needs_mark, watch.is_current(found))
    };
    if needs_mark && let Err(error) = keys.mark(&worker.store).await {
        // The other copy's beat stays as the evidence.
        worker.tier.board.set_hold((!is_displaced).then(|| held_by(&keys.beat)));
        return Err(error.into());
    }
    let mut hold = (verdict == Verdict::Copied).then(|| held_by(&keys.mark));
    if is_displaced {
        hold = hold.map(|text| format!("{text}; {}", NotOwner::Superseded));
    }
    if copies.has_uploaded.take() || !is_current || verdict == Verdict::TakeoverDue {
        if let Err(error) = announce(worker, &keys, found).await {
            let text = format!("deletions wait until the node can write its heartbeat: {error}");
            hold = hold.or((verdict == Verdict::Watching).then_some(text));
        }
    } else {
        watch(worker).await?.note_announced();
    }
    if verdict == Verdict::TakeoverDue {
        let taken = take_over(worker, catalog, &keys).await;
        hold = taken.err().map(|error| format!("the node cannot take the segments over: {error}"));
    }
    worker.tier.board.set_hold(hold);
    // The lost end of a single node's log may have had the commits of uploads.
    let has_lost_metadata =
        worker.manager.cluster.is_none() && worker.manager.stores.lost_records() == Some(LostRecords::LastCopy);
    if verdict == Verdict::Alone && has_lost_metadata {
        verdict = Verdict::Watching;
    }
    // Members that move in turns must not hold each other for ever.
    let is_first_day = copies.first_round.get_or_init(|| FileHold { since_ms: now_ms() }).lasts(now_ms());
    let mut moved_beat = keys.beat;
    if verdict == Verdict::Alone
        && !copies.was_alone()
        && is_first_day
        && let Some(key) = moved_peer(worker, catalog).await?
    {
        (verdict, moved_beat) = (Verdict::Moved, key);
    }
    if copies.verdict.replace(Some(verdict)) != Some(verdict) && verdict == Verdict::Moved {
        warn!(
            "the node deletes no tiered segments for up to a day: this cluster has taken them over, or one of its data \
             directories has another host name, device or time of creation than at its last start. Give a clone or a drill a \
             copy of the store. If no other cluster needs the segments, you can end the wait by deleting the object {moved_beat}"
        );
    }
    Ok(())
}

fn held_by(key: &str) -> String {
    format!("{COPY_HAS_RUN}, so segments are not deleted while the object {key} exists")
}

/// Replaces the successor first, because an undone drill may have left one with this epoch.
async fn take_over(worker: &Worker, catalog: &Catalog, keys: &Keys) -> Result<u64, TierError> {
    if let Some(own) = Successor::of(&worker.manager.metadata.image()) {
        keys.write_successor(&worker.store, &own).await?;
    }
    segment::claim(&worker.store, catalog, random(), true).await
}

/// Marks the store if another cluster has this epoch too, and then names this one, as with a beat.
async fn check_successor(worker: &Worker, keys: &Keys) -> Result<(), TierError> {
    let Some(own) = Successor::of(&worker.manager.metadata.image()) else { return Ok(()) };
    let found = keys.read_successor(&worker.store).await?;
    let has_rival = found.as_ref().is_some_and(|found| own.has_rival(found));
    if has_rival {
        worker.copies.verdict.set(Some(Verdict::Copied));
        let marked = keys.mark(&worker.store).await.or_else(|error| match error.kind {
            ErrorKind::AlreadyExists => Ok(()),
            _ => Err(error),
        });
        marked.inspect_err(|_| worker.tier.board.set_hold(Some(held_by(&keys.successor))))?;
    }
    if has_rival || found.is_none_or(|found| found.epoch != own.epoch) {
        // The next round repeats it. A full store needs its deletions.
        let _ = keys.write_successor(&worker.store, &own).await;
    }
    Ok(())
}

/// Fails if the store shows none of the other running nodes. Each would otherwise fill a store of its own, as if it mended losses.
pub(super) async fn check_shared(worker: &Worker) -> Result<(), TierError> {
    let image = worker.manager.metadata.image();
    let root = names::root(image.tier()).ok_or(NotOwner::OtherStore)?;
    let peers = image.active_brokers().filter(|broker| broker.directory_id != worker.manager.directory_id);
    let mut result = Ok(());
    for peer in peers.filter(|_| worker.manager.cluster.is_some()) {
        if Keys::new(&root, peer.directory_id).read_beat(&worker.store).await?.is_some() {
            return Ok(());
        }
        result = Err(NotOwner::NotShared.into());
    }
    result
}

/// Returns the key of the beat of another member that has moved or taken over within a day. A new node of a clone has no such beat itself.
async fn moved_peer(worker: &Worker, catalog: &Catalog) -> Result<Option<String>, TierError> {
    let (root, image) = (names::root(catalog).ok_or(NotOwner::OtherStore)?, worker.manager.metadata.image());
    for peer in image.brokers().filter(|broker| broker.directory_id != worker.manager.directory_id) {
        let keys = Keys::new(&root, peer.directory_id);
        if keys.read_beat(&worker.store).await?.is_some_and(|beat| beat.hold.lasts(now_ms())) {
            return Ok(Some(keys.beat));
        }
    }
    Ok(None)
}

/// Writes the next beat. It is no failure if the disk or the store is full or refuses that.
async fn announce(worker: &Worker, keys: &Keys, found: Option<Beat>) -> Result<(), TierError> {
    let (beat, known) = watch(worker).await?.next_beat(found, now_ms());
    let path = worker.manager.config.data_dir.clone();
    let written =
        match on_another_thread(move || replace_local(&path, beats::FILE, beats::text(&known).as_bytes())).await {
            Ok(()) => worker.store.put(&keys.beat, beats::text(&[beat]).into()).await.map_err(TierError::from),
            Err(error) => Err(TierError::BeatsFile(error)),
        };
    let has_warned = worker.copies.has_warned_of_silence.replace(written.is_err());
    if let Some(error) = written.as_ref().err().filter(|_| !has_warned) {
        warn!(
            "the node cannot write its heartbeat, by which it finds a clone of its disk in the tiered store: {error}"
        );
    }
    match written {
        Err(TierError::BeatsFile(error)) if is_full(&error) => {}
        Err(TierError::Store(error)) if matches!(error.kind, ErrorKind::Full | ErrorKind::Forbidden) => {}
        written => written?,
    }
    watch(worker).await?.note_announced();
    Ok(())
}

/// Fails unless the store has this cluster's segments.
async fn owner(worker: &Worker, catalog: &Catalog) -> Result<Owner, TierError> {
    match segment::claim(&worker.store, catalog, random(), false).await {
        Ok(_) => Ok(Owner::This),
        Err(TierError::TakeoverHeld) => Ok(Owner::Former),
        Err(TierError::NotOwner(NotOwner::Superseded)) => Ok(Owner::Successor),
        Err(error) => Err(error),
    }
}

fn keys(worker: &Worker, catalog: &Catalog) -> Result<Keys, TierError> {
    Ok(Keys::new(&names::root(catalog).ok_or(NotOwner::OtherStore)?, worker.manager.directory_id))
}

async fn watch(worker: &Worker) -> Result<RefMut<'_, CopyWatch>, TierError> {
    let load = || {
        let path = worker.manager.config.data_dir.clone();
        let catalog = worker.manager.metadata.image().tier().clone();
        on_another_thread(move || load(&path, &catalog).map(RefCell::new))
    };
    Ok(worker.copies.watch.get_or_try_init(load).await.map_err(TierError::BeatsFile)?.borrow_mut())
}

fn load(data_dir: &Path, catalog: &Catalog) -> io::Result<CopyWatch> {
    let (host, device) = (chronik_platform::platform().host_name(), RealDisk.space(data_dir)?.device.unwrap_or(0));
    // A second recovery of the same cluster finds its epoch in the store already, and has to wait like the first.
    let epoch = catalog.root().map_or(0, |root| root.owner_epoch);
    let machine = crc32c::crc32c(format!("{host} {device} {epoch} {}", directory_birth(data_dir)?).as_bytes());
    Ok(CopyWatch::new(random(), machine, beats::parse(&read_local(data_dir, beats::FILE)?), catalog.has_segments()))
}
