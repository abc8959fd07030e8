//! Producers and consumers at once, in one process and so on one clock: how long a record takes from when it was due to
//! its being with a consumer.

use std::sync::atomic::Ordering::SeqCst;

use crate::LoadError;
use crate::batch::Batches;
use crate::consume::{self, ConsumeLoad, Consumed, Offsets};
use crate::delivery::Delivery;
use crate::produce::{self, ProduceLoad, Produced};
use crate::target::Target;
use crate::turn::Clock;

/// Runs both loads. Consumers begin at `offsets`' ends, before the first record is sent; the run is over when every record that
/// was acknowledged has been delivered.
pub fn end_to_end(
    target: &Target,
    producing: &ProduceLoad,
    consuming: &ConsumeLoad,
    offsets: &Offsets,
) -> Result<(Produced, Consumed), LoadError> {
    let delivery = Delivery::new(consuming.groups);
    let batches = Batches::new(&producing.batch, target.partitions(), Some(delivery.run))?;
    let clock = Clock::start();
    let (produced, consumed) = std::thread::scope(|scope| {
        let consumers = scope.spawn(|| consume::run(target, consuming, offsets, clock, Some(&delivery)));
        let produced = produce::run(target, producing, &batches, clock, &delivery);
        delivery.producers_failed.store(produced.is_err(), SeqCst);
        delivery.producers_ended.store(true, SeqCst);
        (produced, consumers.join().expect("a load thread does not panic"))
    });
    Ok((produced?, consumed?))
}
