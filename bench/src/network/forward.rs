//! Carries IP packets between the TUN devices of the machines, late or not at all.

use std::collections::VecDeque;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{ErrorKind, Read, Write};
use std::net::Ipv4Addr;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::{MACHINES, MTU};
use crate::machine;

/// A thread without packets sees within this time that it is to end.
const WAIT_MAX: Duration = Duration::from_millis(200);

/// The network between two machines.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Path {
    pub(crate) round_trip: Duration,
    /// The share of the packets that are dropped at random, in each direction.
    pub(crate) loss: f64,
}

impl Path {
    pub(crate) const DIRECT: Path = Path::with_round_trip_ms(0);

    pub(crate) const fn with_round_trip_ms(round_trip_ms: u64) -> Path {
        Path { round_trip: Duration::from_millis(round_trip_ms), loss: 0.0 }
    }
}

pub(super) struct Forwarder {
    devices: Vec<File>,
    /// By sender and receiver.
    paths: Mutex<[[Path; MACHINES]; MACHINES]>,
    is_over: AtomicBool,
}

/// The packets on the way to one machine, each with the time of its arrival.
type Queue = VecDeque<(Instant, Vec<u8>)>;

impl Forwarder {
    pub(super) fn new(devices: Vec<File>) -> Forwarder {
        Forwarder { devices, paths: Mutex::new([[Path::DIRECT; MACHINES]; MACHINES]), is_over: AtomicBool::new(false) }
    }

    pub(super) fn set(&self, from: usize, to: usize, path: Path) {
        self.paths.lock().unwrap_or_else(PoisonError::into_inner)[from][to] = path;
    }

    /// Forwards packets while `run` runs, with one thread for each sender.
    pub(super) fn during<T>(&self, addresses: [Ipv4Addr; MACHINES], run: impl FnOnce() -> Result<T>) -> Result<T> {
        thread::scope(|scope| {
            let threads: Vec<_> =
                (0..MACHINES).map(|from| scope.spawn(move || self.forward(from, addresses))).collect();
            let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(run));
            self.is_over.store(true, Relaxed);
            threads.into_iter().try_for_each(|thread| thread.join().expect("forwarding does not panic"))?;
            outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    fn forward(&self, from: usize, addresses: [Ipv4Addr; MACHINES]) -> Result<()> {
        // A real network does not wait for the cores of its machines.
        machine::real_time_thread();
        let mut queues: [Queue; MACHINES] = Default::default();
        let (mut buffer, dice) = (vec![0; MTU], RandomState::new());
        for turn in (0u64..).take_while(|_| !self.is_over.load(Relaxed)) {
            let wait = self.deliver(&mut queues)?;
            let packet = match (&self.devices[from]).read(&mut buffer) {
                Ok(length) => &buffer[..length],
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    wait_for_packet(&self.devices[from], wait)?;
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            let Some(to) = addresses.iter().position(|address| Some(*address) == destination(packet)) else { continue };
            let path = self.paths.lock().unwrap_or_else(PoisonError::into_inner)[from][to];
            if dice.hash_one(turn) as f64 / u64::MAX as f64 >= path.loss {
                queues[to].push_back((Instant::now() + path.round_trip / 2, packet.to_vec()));
            }
        }
        Ok(())
    }

    /// Delivers the packets that are due. Returns the time until the next one is.
    fn deliver(&self, queues: &mut [Queue]) -> Result<Duration> {
        let now = Instant::now();
        for (queue, mut device) in queues.iter_mut().zip(&self.devices) {
            while let Some((_, packet)) = queue.pop_front_if(|(due, _)| *due <= now) {
                device.write_all(&packet)?;
            }
        }
        let next = queues.iter().filter_map(|queue| queue.front()).map(|(due, _)| *due).min();
        Ok(next.map_or(WAIT_MAX, |due| due.saturating_duration_since(Instant::now())))
    }
}

fn wait_for_packet(device: &File, timeout: Duration) -> Result<()> {
    match poll(&mut [PollFd::new(device, PollFlags::IN)], Some(&Timespec::try_from(timeout)?)) {
        Ok(_) | Err(Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Returns the destination of an IPv4 packet (RFC 791).
fn destination(packet: &[u8]) -> Option<Ipv4Addr> {
    let address: [u8; 4] = packet.get(16..20)?.try_into().ok()?;
    (packet[0] >> 4 == 4).then(|| address.into())
}
