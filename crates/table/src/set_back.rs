//! Notes on the disk that this node has run on a copy of its data, so that its logs may lack records (docs/format.md).
//!
//! The metadata were copied too, and know nothing of that loss. The evidence in the tables' store ends with the takeover.

use std::fmt::Write;
use std::rc::Rc;

use chronik_runtime::blocking::on_another_thread;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::table::SetBack;
use chronik_tier::{read_local, replace_local};

use crate::context::{Context, SetBacks};
use crate::error::Trouble;

/// In the data directory.
const FILE: &str = "table-set-backs";

/// The sign of another copy of this node.
#[derive(Clone, Copy)]
pub(crate) enum Evidence {
    /// It counts once in each process.
    Beat,
    /// It counts once for each data directory: a table that is switched off shows it much later.
    Mark,
}

/// Returns all notes.
pub(crate) async fn load(context: &Context) -> Result<Rc<SetBacks>, Trouble> {
    cached(context, &mut *context.set_backs.lock().await).await
}

/// Adds the present state of all partitions. `birth` is the time at which the data directory was created.
pub(crate) async fn note(context: &Context, evidence: Evidence, birth: u64) -> Result<(), Trouble> {
    let mut slot = context.set_backs.lock().await;
    let known = cached(context, &mut slot).await?;
    if known.is_of_this_process || (matches!(evidence, Evidence::Mark) && known.birth == birth) {
        return Ok(());
    }
    let notes = SetBacks { birth, all: known.all.clone(), is_of_this_process: true };
    *slot = Some(save(context, notes, None).await?);
    Ok(())
}

/// Adds the present state of a topic whose table has rows that its logs lack. A table in the data directory has no other evidence.
pub(crate) async fn note_topic(context: &Context, topic_id: TopicId) -> Result<(), Trouble> {
    let mut slot = context.set_backs.lock().await;
    let known = cached(context, &mut slot).await?;
    if !known.is_of_this_process {
        *slot = Some(save(context, SetBacks { all: known.all.clone(), ..*known }, Some(topic_id)).await?);
    }
    Ok(())
}

/// Stores `notes` with the present state of one topic, or of all.
async fn save(context: &Context, notes: SetBacks, only: Option<TopicId>) -> Result<Rc<SetBacks>, Trouble> {
    let SetBacks { birth, mut all, is_of_this_process } = notes;
    let image = context.tables.handles.metadata.image();
    all.retain(|it| image.topic_by_id(it.log.topic).is_some());
    all.extend(image.set_backs().into_iter().filter(|it| only.is_none_or(|id| id == it.log.topic)));
    // Of two notes with one offset, the later covers the earlier.
    all.sort_by_key(|it| (it.log, it.table_offset, -it.leader_epoch));
    all.dedup_by_key(|it| (it.log, it.table_offset));
    let mut text = format!("{birth}\n");
    for SetBack { log, leader_epoch, table_offset } in &all {
        let _ = writeln!(text, "{} {} {leader_epoch} {table_offset}", log.topic, log.partition);
    }
    let path = context.tables.handles.config.data_dir.clone();
    let written = on_another_thread(move || replace_local(&path, FILE, text.as_bytes())).await;
    written.map_err(|error| Trouble::Wait(format!("{FILE} in the data directory cannot be written: {error}")))?;
    Ok(Rc::new(SetBacks { birth, all, is_of_this_process }))
}

async fn cached(context: &Context, slot: &mut Option<Rc<SetBacks>>) -> Result<Rc<SetBacks>, Trouble> {
    if let Some(known) = slot.as_ref() {
        return Ok(Rc::clone(known));
    }
    let path = context.tables.handles.config.data_dir.clone();
    let bytes = on_another_thread(move || read_local(&path, FILE)).await;
    let bytes =
        bytes.map_err(|error| Trouble::Wait(format!("{FILE} in the data directory cannot be read: {error}")))?;
    let known = parse(&String::from_utf8_lossy(&bytes)).ok_or_else(|| {
        Trouble::Wait(format!(
            "{FILE} in the data directory is damaged. Restore it, or delete it and take a new snapshot of each Debezium source"
        ))
    })?;
    Ok(Rc::clone(slot.insert(Rc::new(known))))
}

fn parse(text: &str) -> Option<SetBacks> {
    let mut lines = text.lines();
    let birth = lines.next().unwrap_or("0").parse().ok()?;
    Some(SetBacks { birth, all: lines.map(parse_line).collect::<Option<_>>()?, is_of_this_process: false })
}

fn parse_line(line: &str) -> Option<SetBack> {
    let mut words = line.split(' ');
    let topic = TopicId(u128::from_str_radix(words.next()?, 16).ok()?.to_be_bytes());
    let log = LogId { topic, partition: words.next()?.parse().ok()? };
    Some(SetBack { log, leader_epoch: words.next()?.parse().ok()?, table_offset: words.next()?.parse().ok()? })
}
