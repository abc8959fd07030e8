//! A fetch that waits for `min_bytes`. It looks into a partition only when that one has changed, and counts what has become
//! readable there since the last look; the answer is read anew once there is enough.

use std::pin::pin;
use std::sync::Arc;

use chronik_log::disk::from_cache_only;
use chronik_replica::partition::Waiter;
use chronik_replica::partition::read::FetchParams;
use chronik_runtime::clock::now_ms;
use chronik_runtime::turn::Turns;
use chronik_state::ids::Offset;
use rustc_hash::FxHashMap;
use tokio::time::Instant;

use super::sessions::{Exchange, Target};
use super::{Reading, Round};
use crate::api::consume::ConsumeApis;
use crate::request::Request;

impl Reading<'_> {
    /// Returns when there is enough to answer, at `deadline`, when the request is interrupted, or when the node stops. `round` is what
    /// could be read before.
    pub(super) async fn wait(
        &self,
        request: &Request<'_, ConsumeApis>,
        exchange: &mut Exchange<'_>,
        deadline: Instant,
        round: Round,
        turns: &mut Turns,
    ) {
        let mut readable = Readable::of(&self.targets, &round);
        let waiting = match exchange.waiter() {
            Some(waiter) => Waiting::in_session(waiter, &self.targets, &round),
            None => Waiting::begin(&self.targets, &round, turns).await,
        };
        // It holds memory of the log.
        drop(round);
        let mut stopping = request.apis.shutdown.stopping();
        let mut ends = pin!(async {
            tokio::select! {
                () = tokio::time::sleep_until(deadline) => {}
                // A client that only ended its own side is still answered, with what there is.
                () = request.until_interrupted() => {}
                _ = stopping.wait_for(|stopping| *stopping) => {}
            }
        });
        'waiting: loop {
            for target in waiting.take_changed(exchange, turns).await {
                if self.is_enough_with(&target, &mut readable) || Instant::now() >= deadline {
                    break 'waiting;
                }
                turns.step().await;
            }
            tokio::select! {
                biased;
                () = &mut ends => break,
                () = waiting.waiter.notified() => {}
            }
        }
        waiting.end(turns).await;
    }

    /// Counts what has become readable in one partition. True if the request is to be answered now.
    fn is_enough_with(&self, target: &Target, readable: &mut Readable) -> bool {
        let Ok(partition) = &target.partition else { return true };
        if self.exceeds_tiered_rate(partition, target.wanted.offset) {
            return false;
        }
        let part =
            readable.parts.entry(target.slot.number()).or_insert(Part { next_offset: target.wanted.offset, bytes: 0 });
        let bytes_max =
            target.wanted.bytes_max.saturating_sub(part.bytes).min(self.bytes_max.saturating_sub(readable.bytes));
        let wanted = FetchParams { bytes_max, ..target.wanted };
        // An error is found again when the answer is read, and told then.
        let more = from_cache_only(|| partition.read_on(wanted, part.next_offset, readable.bytes == 0, now_ms()));
        let Ok(more) = more else { return true };
        *part = Part { next_offset: more.next_offset, bytes: part.bytes + more.bytes };
        readable.bytes += more.bytes;
        // Records that need the disk are not counted here.
        more.is_cold || more.is_limited || more.diverging.is_some() || readable.bytes >= self.bytes_min
    }
}

/// Bytes that a waiting request could be given.
struct Readable {
    bytes: usize,
    /// By the number of the target's slot; those where nothing was read are missing.
    parts: FxHashMap<usize, Part>,
}

/// The share of one partition in that.
struct Part {
    next_offset: Offset,
    bytes: usize,
}

impl Readable {
    fn of(targets: &[Target], round: &Round) -> Self {
        let results = targets.iter().zip(&round.partitions);
        let given = results.filter_map(|(target, result)| Some((target.slot.number(), result.as_ref().ok()?)));
        let some = given.filter(|(_, given)| given.bytes > 0);
        let parts = some.map(|(number, given)| (number, Part { next_offset: given.next_offset, bytes: given.bytes }));
        Readable { bytes: round.bytes, parts: parts.collect() }
    }
}

/// A waiter that the first `known` of the targets know; they forget it when this ends.
struct Waiting<'a> {
    waiter: Arc<Waiter>,
    targets: &'a [Target],
    known: usize,
}

impl<'a> Waiting<'a> {
    /// Partitions that changed after `round` had read them count as changed.
    async fn begin(targets: &'a [Target], round: &Round, turns: &mut Turns) -> Self {
        let mut waiting = Waiting { waiter: Arc::new(Waiter::of_partitions(targets.len())), targets, known: 0 };
        for (number, (target, result)) in targets.iter().zip(&round.partitions).enumerate() {
            waiting.known = number + 1;
            if let Ok(partition) = &target.partition {
                partition.wait(&waiting.waiter, number);
                // Afterwards, so that no change falls between.
                let is_same = result.as_ref().is_ok_and(|given| {
                    !given.is_loading && !given.is_cold && given.high_watermark == partition.high_watermark()
                });
                if !is_same || !partition.serves(target.wanted) {
                    waiting.waiter.note(number);
                }
            }
            turns.step().await;
        }
        waiting
    }

    /// Uses the waiter of a session, which its partitions know already.
    fn in_session(waiter: Arc<Waiter>, targets: &[Target], round: &Round) -> Self {
        for (target, result) in targets.iter().zip(&round.partitions) {
            if result.as_ref().is_ok_and(|given| given.is_loading || given.is_cold) {
                waiter.note(target.slot.number());
            }
        }
        Waiting { waiter, targets: &[], known: 0 }
    }

    /// Returns the partitions that have changed since the last call.
    async fn take_changed(&self, exchange: &mut Exchange<'_>, turns: &mut Turns) -> Vec<Target> {
        if exchange.waiter().is_none() {
            return self.waiter.take_changed().into_iter().map(|number| self.targets[number].clone()).collect();
        }
        let slots = exchange.take_changed();
        exchange.targets_in(slots, turns).await
    }

    async fn end(mut self, turns: &mut Turns) {
        while self.known > 0 {
            self.forget_last();
            turns.step().await;
        }
    }

    fn forget_last(&mut self) {
        self.known -= 1;
        if let Ok(partition) = &self.targets[self.known].partition {
            partition.stop_waiting(&self.waiter, self.known);
        }
    }
}

/// A request that is given up ends here.
impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        while self.known > 0 {
            self.forget_last();
        }
    }
}
