//! Single runs with one copier: a backlog, and a steady load.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use chronik_load::{BatchShape, ConsumeLoad, Offsets, ProduceLoad, Rhythm, Target, Until};

use super::copier::Copier;
use crate::figures::streams::percentiles_ms;
use crate::machine;
use crate::topic::{RECORD_BYTES, backlog};

/// The longest wait for the destination to reach the end of the source.
const COPY_TIMEOUT: Duration = Duration::from_secs(45);
/// The destination answers these requests, so they are part of its processor time.
const COPY_POLL: Duration = Duration::from_millis(40);
const LAG_POLL: Duration = Duration::from_millis(2);
const STEADY_RECORDS_PER_SECOND: f64 = 10_000.0;

/// The quantities of [`catch_up`].
pub(super) const RATE: usize = 0;
pub(super) const CPU: usize = 1;
pub(super) const OWN_CPU: usize = 2;
pub(super) const MEMORY: usize = 3;
pub(super) const OWN_MEMORY: usize = 4;

/// The end offsets of all partitions at one time.
type Ends = (Instant, Vec<u64>);

/// Writes a backlog while the copier is stopped, and measures how it is copied: MB/s, CPU-s/GB and peak MiB.
pub(super) fn catch_up(copier: &mut Copier, bytes: usize) -> Result<[f64; 5]> {
    let before = copier.cpu_seconds()?;
    let produced = copier.stopped(|| {
        let produced = chronik_load::produce(&copier.original, &backlog(bytes))?;
        machine::settle();
        machine::prefault(bytes);
        Ok(produced)
    })?;
    let (began, mut peak) = (Instant::now(), copier.resident_mib()?);
    wait_for_copy(copier, |copier| {
        let now = copier.resident_mib()?;
        if now.whole > peak.whole {
            peak = now;
        }
        Ok(())
    })?;
    let (seconds, after) = (began.elapsed().as_secs_f64(), copier.cpu_seconds()?);
    let gigabytes = produced.bytes as f64 / 1e9;
    let (whole, own) = ((after.whole - before.whole) / gigabytes, (after.own - before.own) / gigabytes);
    Ok([gigabytes * 1e3 / seconds, whole, own, peak.whole, peak.own])
}

/// Produces at a rate. Returns the MB/s that the source accepted and the p99 of the lag in milliseconds.
pub(super) fn lag(copier: &mut Copier, mb_per_second: f64, warm_up: Duration, time: Duration) -> Result<[f64; 2]> {
    let load = ProduceLoad {
        in_flight: 32,
        rhythm: Rhythm::Rate(mb_per_second * 1e6 / RECORD_BYTES as f64),
        warm_up,
        ..ProduceLoad::new(BatchShape::plain(100, RECORD_BYTES), Until::Time(time))
    };
    machine::settle();
    // For the page caches of the source and the destination.
    machine::prefault((2e6 * mb_per_second * (warm_up + time).as_secs_f64()) as usize);
    let (original, counts_from) = (copier.original.clone(), Instant::now() + warm_up);
    let (mut source, mut destination): (Vec<Ends>, Vec<Ends>) = Default::default();
    let produced = std::thread::scope(|scope| {
        let producer = scope.spawn(|| chronik_load::produce(&original, &load));
        std::thread::sleep(warm_up);
        loop {
            // A sample's lag is rather too long than too short: it begins before one request and ends after another.
            if source.is_empty() || !producer.is_finished() {
                source.push((Instant::now(), copier.source_ends()?));
            }
            let ends = copier.destination_ends()?;
            let is_over = producer.is_finished() && source.last().is_some_and(|(_, last)| reaches(&ends, last));
            destination.push((Instant::now(), ends));
            if is_over {
                return Ok(producer.join().expect("a load does not panic")?);
            }
            ensure!(counts_from.elapsed() < time + COPY_TIMEOUT, "the copy is still behind after {COPY_TIMEOUT:?}");
            std::thread::sleep(LAG_POLL);
        }
    })?;
    wait_for_copy(copier, |_| Ok(()))?;
    let mut lags = lags(&source, &destination);
    lags.sort();
    Ok([produced.bytes as f64 / 1e6 / produced.seconds, lags[lags.len() * 99 / 100].as_secs_f64() * 1e3])
}

/// Returns the p99 in milliseconds of a producer whose topic is being copied.
pub(super) fn producer_beside(copier: &mut Copier, time: Duration) -> Result<f64> {
    machine::settle();
    let produced = chronik_load::produce(&copier.original, &steady(time))?;
    wait_for_copy(copier, |_| Ok(()))?;
    Ok(percentiles_ms(&produced)[1])
}

/// Returns the p99 in milliseconds of a producer whose topic is read by a consumer.
pub(super) fn producer_beside_consumer(topic: &Target, offsets: &Offsets, time: Duration) -> Result<f64> {
    machine::settle();
    let consumer = ConsumeLoad::new(Until::Records(u64::MAX));
    let (produced, _) = chronik_load::end_to_end(topic, &steady(time), &consumer, offsets)?;
    Ok(percentiles_ms(&produced)[1])
}

fn steady(time: Duration) -> ProduceLoad {
    ProduceLoad {
        rhythm: Rhythm::Rate(STEADY_RECORDS_PER_SECOND),
        warm_up: time / 4,
        ..ProduceLoad::new(BatchShape::plain(10, RECORD_BYTES), Until::Time(time))
    }
}

/// Waits until the destination has every record of the source, and calls `each` meanwhile.
fn wait_for_copy(copier: &mut Copier, mut each: impl FnMut(&Copier) -> Result<()>) -> Result<()> {
    let (wanted, deadline) = (copier.source_ends()?, Instant::now() + COPY_TIMEOUT);
    loop {
        let ends = copier.destination_ends()?;
        each(copier)?;
        let (copied, all) = (ends.iter().sum::<u64>(), wanted.iter().sum::<u64>());
        if reaches(&ends, &wanted) {
            ensure!(copied == all, "the destination has {copied} records, and the source only {all}");
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "the destination has {copied} of {all} records after {COPY_TIMEOUT:?}; the log ends: {}",
            copier.log_end()
        );
        std::thread::sleep(COPY_POLL);
    }
}

/// Returns for each sample of the source the time until the destination had as much in every partition.
fn lags(source: &[Ends], destination: &[Ends]) -> Vec<Duration> {
    let lag = |(at, wanted): &Ends| {
        let first = destination.partition_point(|(seen, ends)| seen < at || !reaches(ends, wanted));
        Some(destination.get(first)?.0 - *at)
    };
    source.iter().filter_map(lag).collect()
}

fn reaches(ends: &[u64], wanted: &[u64]) -> bool {
    ends.iter().zip(wanted).all(|(end, wanted)| end >= wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_lasts_until_the_slowest_partition_has_the_records() {
        let start = Instant::now();
        let at = |ms, ends: [u64; 2]| (start + Duration::from_millis(ms), ends.to_vec());
        let source = [at(0, [5, 5]), at(10, [9, 5]), at(50, [9, 5])];
        let destination = [at(1, [0, 0]), at(11, [9, 4]), at(31, [9, 5]), at(51, [9, 5])];
        assert_eq!(lags(&source, &destination), [31, 21, 1].map(Duration::from_millis));
    }
}
