//! Shows in the store that this node lives, and finds the other copies of its disk that do. See [`Heartbeat`] for the rules.
//!
//! Each node of a cluster with tables beats, because its clone may be elected to write any of them.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::config::tables::TablesPlace;
use chronik_state::table::{Beat, Heartbeat, Kind, Phase, Reason, Standing};
use chronik_tier::{ErrorKind, directory_birth, read_local, replace_local};
use tokio::sync::MutexGuard;
use tokio::time::sleep;
use tracing::warn;

use crate::context::Context;
use crate::error::Trouble;
use crate::inherited;
use crate::names::{self, BEATS_FOLDER};
use crate::set_back::{self, Evidence};
use crate::strangers;

/// In the data directory.
const BEATS_FILE: &str = "table-beats";
const DIRECTORY_PERIOD: Duration = Duration::from_secs(1);
/// A bucket charges for each request.
const BUCKET_PERIOD: Duration = Duration::from_secs(3);
const WATCH_PAUSE: Duration = Duration::from_millis(250);
const FAILURES_BEFORE_WARNING: u64 = 10;

/// Follows the words of [`Kind::OtherCopy`].
const CLONED: &str = " since the two were equal, and may have changed or deleted the tables. If this cluster is the clone, give it \
     another `tables.url`. If it is the original, or its disk was set back to a snapshot, stop any clone. Then `table resume` \
     takes the table over as it is, and `table rebuild` writes a new one";
const ALIVE: &str = "another copy of this node's data directory is running, and uses the same `tables.url`. Give this cluster \
     another one, or stop the other cluster and run `table resume` again";

/// Runs until the thread of the tables ends.
pub(crate) async fn run(context: Rc<Context>) {
    let (mut failures, mut images) = (0_u64, context.tables.handles.metadata.subscribe());
    loop {
        if !context.tables.has_shared_tables() {
            failures = 0;
            context.is_silent.set(false);
            // The first beat does not wait for a period: only a beat guards a table.
            let _ = images.wait_for(|()| context.tables.has_shared_tables()).await;
        }
        let result = beat(&context, context.beating.lock().await).await;
        failures = if result.is_ok() { 0 } else { failures + 1 };
        context.is_silent.set(failures >= FAILURES_BEFORE_WARNING);
        if failures == FAILURES_BEFORE_WARNING
            && let Err(Trouble::Wait(reason)) = result
        {
            warn!("the node cannot show that it lives, so a clone of its disk could change its tables: {reason}");
        }
        sleep(period(&context)).await;
    }
}

/// Lets the beats of this node guard its tables that are switched off, and so get no mark from a writer. Runs as [`run`] does.
pub(crate) async fn guard_idle_tables(context: Rc<Context>) {
    let (handles, mut guarded) = (&context.tables.handles, BTreeSet::new());
    let mut images = handles.metadata.subscribe();
    while images.wait_for(|()| context.tables.has_shared_tables()).await.is_ok() {
        let image = handles.metadata.image();
        let is_idle =
            |name: &str| !image.tables().is_enabled(name) && image.table_writer(name) == Some(handles.config.node_id);
        for table in image
            .tables()
            .names()
            .into_iter()
            .filter(|name| is_idle(name))
            .filter_map(|name| image.tables().table(name))
        {
            if table.phase == Phase::Running && !guarded.contains(&table.id) {
                let hold = async { strangers::hold(&context, &table.head.directory, &look(&context).await?.0).await };
                // The beats and the check of the files report a failing store.
                guarded.extend(hold.await.ok().map(|()| table.id));
            }
        }
        drop(image);
        sleep(period(&context)).await;
    }
}

/// Returns the trouble of all tables of a node whose beats fail.
pub(crate) fn silence(context: &Context) -> Option<Reason> {
    context.is_silent.get().then(|| {
        let rest = format!(
            ": the node cannot write its heartbeat, and its log has the error. Let it read and overwrite the objects in \
             `{BEATS_FOLDER}/` below `tables.url`"
        );
        Reason::of(Kind::Unguarded, &rest)
    })
}

/// Returns the reason why a copy leaves its tables alone.
pub(crate) fn cloned() -> Reason {
    Reason::of(Kind::OtherCopy, CLONED)
}

/// Names the other copy as the cause of a trouble with the table that has this id, which it may have written or deleted.
pub(crate) fn explain(context: &Context, table_id: u64, trouble: Trouble) -> Trouble {
    match trouble {
        Trouble::Stop(reason) if context.is_copy_for(table_id) => Trouble::Stop(cloned().also(&reason)),
        Trouble::Wait(reason) if context.is_copy_for(table_id) => {
            Trouble::WaitAsCopy(cloned().also(&Reason::plain(&reason)))
        }
        trouble => trouble,
    }
}

/// Returns once the node knows whether it is a copy. An owner beats before it changes a table, so that its original notices it.
pub(crate) async fn until_known(context: &Context) -> Result<(), Trouble> {
    while is_shared(context) && context.standing() == Standing::Watching {
        look(context).await?;
        if context.standing() == Standing::Watching {
            sleep(WATCH_PAUSE).await;
        }
    }
    if !context.has_tried_beat.get() && context.standing() == Standing::Owner && context.tables.has_shared_tables() {
        let beating = context.beating.lock().await;
        if !context.has_tried_beat.get() {
            // Failing beats hold up no rows, and `run` reports them.
            let _ = beat(context, beating).await;
            context.has_tried_beat.set(true);
        }
    }
    Ok(())
}

/// Returns the URL of the beat by which another copy of this node's disk owns the table with this id.
pub(crate) async fn rival(context: &Context, table_id: u64) -> Result<Option<String>, Trouble> {
    if !is_shared(context) {
        return Ok(None);
    }
    let (key, _) = look(context).await?;
    until_known(context).await?;
    let url = context.catalog()?.warehouse().url_of(&key);
    Ok(context.is_copy_for(table_id).then_some(url))
}

/// Makes this node the owner, unless another copy of its data directory lives. Then the resuming table stops again.
pub(crate) async fn take_over(context: &Context) -> Result<(), Trouble> {
    if !is_shared(context) {
        return Ok(());
    }
    let (own, last) = look(context).await?;
    let (is_copy, prefix) = (context.standing() == Standing::Copy, own.split('-').next().unwrap_or_default());
    let listed = context.catalog()?.warehouse().store().list(BEATS_FOLDER).await?;
    let keys = listed.into_iter().map(|object| object.key);
    let copies = keys.filter(|key| key.starts_with(prefix) && (is_copy || *key != own)).collect();
    if living(context, copies).await?.is_some() {
        return Err(Trouble::stop(ALIVE));
    }
    if let Some((heartbeat, last)) = context.heartbeat.borrow_mut().as_mut().zip(last).filter(|_| is_copy) {
        heartbeat.take_over(last);
    }
    until_known(context).await
}

/// Watches the beats under these keys, and returns the URL of one that changes.
pub(crate) async fn living(context: &Context, keys: Vec<String>) -> Result<Option<String>, Trouble> {
    let mut watched = Vec::new();
    for key in keys {
        watched.extend(read(context, &key).await?.map(|beat| (key, beat)));
    }
    if !watched.is_empty() {
        sleep(watch(context)).await;
    }
    for (key, first) in watched {
        if read(context, &key).await?.is_some_and(|beat| beat != first) {
            return Ok(Some(context.catalog()?.warehouse().url_of(&key)));
        }
    }
    Ok(None)
}

/// Returns whether this disk has the last beat under a key, and so was copied after the last run of that node.
pub(crate) async fn has_last_beat(context: &Context, key: &str) -> Result<bool, Trouble> {
    let Some(last) = read(context, key).await? else { return Ok(false) };
    let path = context.tables.handles.config.data_dir.clone();
    let lines = on_another_thread(move || read_local(&path, BEATS_FILE)).await;
    let lines = lines.map_err(|error| Trouble::Wait(format!("the data directory cannot be read: {error}")))?;
    let mut original = Heartbeat::new(0, String::from_utf8_lossy(&lines).lines().filter_map(parse).collect());
    original.observe(Some(last), 0, 0);
    Ok(original.standing() != Standing::Copy)
}

/// Returns the key of a node's beat. A copy of the files has another `birth`, and so cannot displace its original.
pub(crate) fn key_of(directory_id: u128, birth: u64) -> String {
    format!("{BEATS_FOLDER}/{directory_id:032x}-{birth:016x}")
}

async fn beat(context: &Context, _beating: MutexGuard<'_, ()>) -> Result<(), Trouble> {
    // A node that writes no table notes its machine too. A writer reports the failure.
    let _ = inherited::refresh(context).await;
    let (key, found) = look(context).await?;
    let next = context.heartbeat.borrow_mut().as_mut().and_then(|heartbeat| heartbeat.beat(found));
    let Some((next, known)) = next else { return Ok(()) };
    let (path, lines) =
        (context.tables.handles.config.data_dir.clone(), String::from_iter(known.into_iter().map(line)));
    let noted = on_another_thread(move || replace_local(&path, BEATS_FILE, lines.as_bytes())).await;
    let next = match (noted, found) {
        (Ok(()), _) => next,
        (Err(_), Some(found)) => Beat { pulse: names::new_id().unsigned_abs(), ..found },
        (Err(error), None) => return Err(Trouble::Wait(format!("{BEATS_FILE} cannot be written: {error}"))),
    };
    let text = format!("{} {}\n", line(next).trim_end(), strangers::cluster_word(context));
    Ok(context.catalog()?.warehouse().store().put(&key, text.into()).await?)
}

/// Reads the beat of this node from the store, and updates the standing, which a copy notes on its disk. Returns the key and the beat.
async fn look(context: &Context) -> Result<(String, Option<Beat>), Trouble> {
    let config = &context.tables.handles.config;
    let directory_id = context.tables.handles.metadata.image().broker(config.node_id).map(|broker| broker.directory_id);
    let directory_id = directory_id.ok_or_else(|| Trouble::Wait("the node is not registered".to_owned()))?;
    let path = config.data_dir.clone();
    let local =
        on_another_thread(move || Ok::<_, std::io::Error>((directory_birth(&path)?, read_local(&path, BEATS_FILE)?)));
    let (birth, lines) =
        local.await.map_err(|error| Trouble::Wait(format!("the data directory cannot be read: {error}")))?;
    let key = key_of(u128::from_be_bytes(directory_id), birth);
    let found = read(context, &key).await?;
    observe(context, found, &lines);
    if context.standing() == Standing::Copy {
        set_back::note(context, Evidence::Beat, birth).await?;
    }
    Ok((key, found))
}

/// `lines` are the beats that the disk has.
fn observe(context: &Context, found: Option<Beat>, lines: &[u8]) {
    let (now_ms, watch_ms) = (context.started.elapsed().as_millis() as u64, watch(context).as_millis() as u64);
    let mut slot = context.heartbeat.borrow_mut();
    let heartbeat = slot.get_or_insert_with(|| {
        let known = String::from_utf8_lossy(lines).lines().filter_map(parse).collect();
        Heartbeat::new(names::new_id().unsigned_abs(), known)
    });
    let was_copy = heartbeat.standing() == Standing::Copy;
    heartbeat.observe(found, now_ms, watch_ms);
    if !was_copy && heartbeat.standing() == Standing::Copy {
        warn!("this node neither writes nor deletes its tables: {}", cloned().as_str());
    }
}

/// A damaged beat counts as none, so that its node replaces it.
pub(crate) async fn read(context: &Context, key: &str) -> Result<Option<Beat>, Trouble> {
    match context.catalog()?.warehouse().store().read(key).await {
        Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
        bytes => Ok(parse(&String::from_utf8_lossy(&bytes?))),
    }
}

/// Tables in the data directory are copied with it.
fn is_shared(context: &Context) -> bool {
    context.config().place != TablesPlace::DataDirectory
}

fn period(context: &Context) -> Duration {
    let is_directory = context.catalog().is_ok_and(|catalog| catalog.warehouse().url_of("").starts_with("file:"));
    if is_directory { DIRECTORY_PERIOD } else { BUCKET_PERIOD }
}

fn watch(context: &Context) -> Duration {
    2 * (period(context) + WATCH_PAUSE)
}

fn line(Beat { run, count, pulse }: Beat) -> String {
    format!("{run:016x} {count:016x} {pulse:016x}\n")
}

fn parse(line: &str) -> Option<Beat> {
    let mut numbers = line.split_ascii_whitespace().map(|digits| u64::from_str_radix(digits, 16).ok());
    Some(Beat { run: numbers.next()??, count: numbers.next()??, pulse: numbers.next()?? })
}
