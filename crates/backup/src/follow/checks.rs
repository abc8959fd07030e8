//! Reads everything that the newest point needs, beside the rounds: its base, the chunks, and the entries with their parts.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use chronik_state::backup::check::{is_due, pause_ms};
use chronik_state::backup::journal::Head;
use chronik_tier::backup::journal::{Check, Damage, Entry};
use chronik_units::text::harmless;
use chronik_units::time::now_ms;
use tokio::time::sleep;

use super::context::Context;
use crate::budget::Budget;
use crate::chain::check_link;
use crate::error::Error;
use crate::progress::Progress;
use crate::verify::journal::read_whole;

const POLL_EVERY: Duration = Duration::from_millis(250);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Those that find the last entry and the manifests.
const LISTING_REQUESTS: u64 = 4;

/// The exchange between the rounds and the task of the checks.
#[derive(Default)]
pub(super) struct Checks {
    /// The last stored entry and its last check. None while it has no base, or has known damage.
    wanted: RefCell<Option<(Head, Option<Check>)>>,
    /// With the ID of the base that was read.
    finding: RefCell<Option<(String, Result<Check, Damage>)>>,
}

/// The objects that a check has found intact. It goes on from there after a failure of the store, and with a newer base.
#[derive(Default)]
struct Pass {
    chunks: BTreeSet<String>,
    /// The number and the checksum of the last entry.
    entry: Option<(u64, String)>,
    read: Progress,
    requests: u64,
}

impl Checks {
    /// Enters the last finding into `last`, from which the next entry takes it, and offers `last` to the next check.
    pub(super) fn exchange(&self, last: &mut Entry) {
        match self.finding.take() {
            Some((_, Ok(check))) => last.check = Some(check),
            // The next check shows whether a later base needs the object too.
            Some((id, Err(damage))) if last.head.base_id.as_ref() == Some(&id) => {
                (last.check, last.damage) = (None, Some(Damage { number: last.head.number + 1, ..damage }));
            }
            _ => {}
        }
        let is_wanted = last.head.base_id.is_some() && last.damage.is_none();
        self.wanted.replace(is_wanted.then(|| (last.head.clone(), last.check)));
    }

    pub(super) async fn run(&self, context: &Context<'_>) -> Infallible {
        let (options, mut pass) = (context.options, Pass::default());
        loop {
            sleep(POLL_EVERY).await;
            let Some((head, check)) = self.wanted.borrow().clone() else { continue };
            let is_recent =
                |check: Check| !is_due(check.time_ms, check.pause_ms.min(options.check_interval_ms), now_ms());
            if self.finding.borrow().is_some() || check.is_some_and(is_recent) {
                continue;
            }
            let id = head.base_id.clone().unwrap_or_default();
            let finding = match Box::pin(pass.read(context, &head, &id)).await {
                Ok(()) => {
                    let Pass { read, requests, .. } = std::mem::take(&mut pass);
                    let pause_ms =
                        pause_ms(read.done_bytes(), requests, options.base_interval_ms, options.check_interval_ms);
                    Ok(Check { time_ms: now_ms(), pause_ms })
                }
                Err(Error::BrokenJournal { cause, last_good_ms, .. }) => {
                    Err(Damage { number: 0, cause: harmless(&cause.to_string()), last_good_ms })
                }
                Err(error) => {
                    report(context, Some(harmless(&error.to_string())));
                    sleep(RETRY_PAUSE).await;
                    continue;
                }
            };
            report(context, None);
            if finding.is_err() {
                context.monitor.hurried.notify_one();
            }
            self.finding.replace(Some((id, finding)));
        }
    }
}

impl Pass {
    /// Reads one object at a time, which bounds its memory and leaves the store to the rounds.
    async fn read(&mut self, context: &Context<'_>, head: &Head, base_id: &str) -> Result<(), Error> {
        let Context { repository, chain, .. } = context;
        // A restore begins with these listings, which need a right of their own.
        chain.journal.last_number().await?;
        repository.stored_ms().await?;
        let manifest = match repository.manifest(base_id).await {
            Ok(manifest) => manifest,
            Err(cause) => return Err(chain.broken(head.adoption_number, cause).await),
        };
        for topic in &manifest.contents.topics {
            for (index, chunk) in topic.chunks() {
                let key = chunk.key(&topic.id, index);
                if self.chunks.contains(&key) {
                    continue;
                }
                if let Err(cause) = repository.read_chunk(&key, chunk).await {
                    return Err(chain.broken(head.adoption_number, cause).await);
                }
                self.read.advance(chunk.size_bytes);
                self.requests += 1;
                self.chunks.insert(key);
                report(context, None);
            }
        }
        let budget = Budget::new(repository, &Default::default());
        self.entry.take_if(|(number, _)| !(head.base_number..=head.number).contains(number));
        for number in self.entry.as_ref().map_or(head.base_number, |(number, _)| *number) + 1..=head.number {
            let previous = self.entry.as_ref().map(|(_, checksum)| checksum.as_str());
            let read = read_whole(&chain.journal, number, &budget, &self.read).await;
            match read.and_then(|stored| check_link(&stored, previous).map(|()| stored)) {
                Ok(stored) => {
                    self.requests += 1 + stored.part_places().count() as u64;
                    self.entry = Some((number, stored.checksum));
                }
                Err(cause) => return Err(chain.broken(number, cause).await),
            }
            report(context, None);
        }
        self.requests += LISTING_REQUESTS;
        Ok(())
    }
}

fn report(context: &Context<'_>, failure: Option<String>) {
    if let Some(failure) = failure.as_ref().filter(|_| context.monitor.state().check_failure.is_none()) {
        context.observer.remark(&format!("warning: the backup cannot be read for its check: {failure}"));
    }
    context.monitor.state.send_modify(|state| state.check_failure = failure);
}
