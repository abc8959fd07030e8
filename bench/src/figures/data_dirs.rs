//! A node with four network disks in `data_dirs`, beside a node with one.

use std::time::Instant;

use anyhow::{Context, Result};
use chronik_load::ProduceLoad;

use crate::disk::Disk;
use crate::figure::{Figure, Outcome};
use crate::lab::Lab;
use crate::netdisk::{Model, NetDisk};
use crate::peer::Peer;
use crate::process::{Broker, free_port, server};
use crate::topic::{Topic, batches};

pub(crate) const FIGURE: Figure = Figure {
    name: "data-dirs",
    about: "one node with one network disk of 25 MB/s, and one with four, synced: 150 MB for each disk in batches of 100 KiB \
            to 24 partitions with 120 in flight for each disk, timed until all is on the disks",
    run,
};

/// Slow disks, so that two cores can serve four of them beside the node and the load.
const MODEL: Model = Model { size_mib: 512, mb_per_second: 25, ..Model::STANDARD };
const PARTITIONS: usize = 24;
/// A connection gets its responses in order, so with few producers all of them wait for one disk while the others idle.
const PRODUCERS_PER_DISK: usize = 24;

fn run(lab: &mut Lab) -> Result<Outcome> {
    let (mut one, mut four, mut starved) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..lab.rounds(3) {
        one.push(mb_per_second(lab, 1, PRODUCERS_PER_DISK)?);
        four.push(mb_per_second(lab, 4, 4 * PRODUCERS_PER_DISK)?);
        starved.push(mb_per_second(lab, 4, PRODUCERS_PER_DISK)?);
    }
    let mut outcome = Outcome::default();
    let relative = |four: &[f64]| Vec::from_iter(four.iter().zip(&one).map(|(four, one)| four / one));
    outcome.ratio("four disks relative to one", relative(&four));
    outcome.ratio("the same with only the producers of one disk", relative(&starved));
    outcome.derived("one disk: throughput", "MB/s", one);
    outcome.derived("four disks: throughput", "MB/s", four);
    Ok(outcome)
}

fn mb_per_second(lab: &mut Lab, disks: usize, producers: usize) -> Result<f64> {
    let mounts = Vec::from_iter((0..disks).map(|_| lab.scratch("disk")));
    let _mounted = mounts.iter().map(|path| NetDisk::mount(path, MODEL)).collect::<Result<Vec<_>>>()?;
    let (directory, port) = (mounts[0].join("node"), free_port()?);
    std::fs::create_dir(&directory)?;
    let listed = Vec::from_iter(mounts.iter().map(|path| path.join("node/data").display().to_string()));
    let mut command = server(&lab.programs.server, &directory, port, "commit", &[])?;
    command.env("CHRONIK_DATA_DIRS", listed.join(","));
    command.env("CHRONIK_STORAGE__DISK_RESERVE", "32MiB").env("CHRONIK_STORAGE__WAL_FILE_SIZE", "16MiB");
    let node = Broker::start(command, port, directory)?;
    node.wait()?;
    let topic = Topic::create(&node, Peer::Ours, "spread", PARTITIONS)?;
    let devices = mounts.iter().map(|path| Disk::under(path)).collect::<Result<Vec<_>>>()?;
    let produce = |count| -> Result<u64> {
        let produced = topic.produce(&ProduceLoad { producers, ..batches(100, count * disks, 5) })?;
        devices.iter().try_for_each(Disk::sync)?;
        Ok(produced.bytes)
    };
    produce(lab.size(300, PARTITIONS)).context("warming up")?;
    let started = Instant::now();
    Ok(produce(lab.size(1_500, PARTITIONS))? as f64 / 1e6 / started.elapsed().as_secs_f64())
}
