//! Commits in flight: several threads begin them, the disk answers in any order, and appends go on meanwhile.

use std::sync::Arc;

use chronik_log::{Begun, OpenCommit, Storage};

use super::workload::{Step, Stopped, Workload};

impl Workload<'_> {
    /// Interleaves the steps of a few commits with appends. Any of the steps may be the last of the process.
    pub(super) fn overlap(&mut self) -> Step {
        // Creating a log may wait for all commits.
        let logs = [self.log()?, self.log()?];
        let storage = Arc::clone(&self.storage);
        let mut open = Vec::new();
        for _ in 0..3 + self.random.below(16) {
            let step = match self.random.below(20) {
                0..7 => {
                    let log = Arc::clone(self.random.pick(&logs));
                    self.append_to(log)
                }
                7..14 => self.begin(&storage, &mut open),
                14..16 => self.answer(&mut open, false),
                16..19 => self.answer(&mut open, true),
                _ => {
                    storage.ask_for_sync(storage.appended_lsn());
                    Ok(())
                }
            };
            self.durable.note(&storage, true);
            step?;
        }
        if !open.is_empty() && self.random.chance(12) {
            self.note(|| format!("the process ends with {} commits in flight", open.len()));
            return Err(Stopped::Killed);
        }
        while !open.is_empty() {
            self.answer(&mut open, true)?;
            self.durable.note(&storage, true);
        }
        Ok(())
    }

    fn begin<'a>(&mut self, storage: &'a Storage, open: &mut Vec<OpenCommit<'a>>) -> Step {
        let may_wait = self.random.chance(80);
        match storage.begin_commit(may_wait).map_err(|_| Stopped::Fatal)? {
            Begun::Open(_) if !may_wait => return Err(Stopped::Wrong("a reactor was to wait for the disk".into())),
            Begun::Busy if open.is_empty() => return Err(Stopped::Wrong("a commit waits for no other".into())),
            Begun::Open(commit) => {
                self.overlapped += u64::from(!open.is_empty());
                open.push(commit);
                self.note(|| format!("commit begins, {} in flight", open.len()));
            }
            Begun::Written => {
                self.overlapped += u64::from(!open.is_empty());
                self.note(|| "entries go to the page cache".into());
            }
            Begun::Idle | Begun::Busy | Begun::NeedsDisk => {}
        }
        Ok(())
    }

    /// The disk does the work of one commit. With `finishes` its thread also learns of that.
    fn answer(&mut self, open: &mut Vec<OpenCommit<'_>>, finishes: bool) -> Step {
        if open.is_empty() {
            return Ok(());
        }
        let index = self.random.below(open.len() as u64) as usize;
        self.note(|| format!("the disk answers commit {index} of those in flight, finished: {finishes}"));
        open[index].run();
        if finishes { open.remove(index).finish().map_err(|_| Stopped::Fatal) } else { Ok(()) }
    }
}
