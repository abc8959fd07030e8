//! A network of three machines in namespaces of its own, with delay and loss between any two of them.
//!
//! ```text
//!   client ── bridge ──┬── cable ── machine 0 ── far ──┐
//!                      ├── cable ── machine 1 ── far ──┼── threads that delay and drop packets
//!                      └── cable ── machine 2 ── far ──┘
//! ```
//! The client always uses the bridge. Two machines use it too, unless their [`Path`] has delay or loss: then a route sends
//! their packets through the TUN devices `far`. That needs no netem, which small kernels lack.

mod forward;
mod system;

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::process::Command;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use self::forward::Forwarder;
pub(crate) use self::forward::Path;
use crate::sample::median;

pub(crate) const MACHINES: usize = 3;
/// Jumbo frames. Smaller packets would make the forwarding threads the limit. With larger ones, a new connection would
/// start with a send buffer of megabytes, unlike on any real link.
const MTU: usize = 9_000;
const PINGS: usize = 9;

pub(crate) struct Network {
    namespaces: Vec<Arc<File>>,
    forwarder: Forwarder,
}

impl Network {
    /// Calls `run` on a thread that is the client of a new network, as are the threads and processes that it starts.
    pub(crate) fn with<T: Send>(run: impl FnOnce(&Network) -> Result<T> + Send) -> Result<T> {
        on_own_thread(|| {
            let own = system::new_namespace().context("this figure needs root, for network namespaces")?;
            ip("link set lo up")?;
            ip(&format!("link add name bridge mtu {MTU} type bridge"))?;
            let (mut namespaces, mut devices) = (Vec::new(), Vec::new());
            for machine in 0..MACHINES {
                let (namespace, device) = on_own_thread(|| new_machine(machine, &own))?;
                ip(&format!("link set port-{machine} master bridge up"))?;
                namespaces.push(Arc::new(namespace));
                devices.push(device);
            }
            ip("address add 10.78.0.254/24 dev bridge")?;
            ip("link set bridge up")?;
            let (forwarder, addresses) = (Forwarder::new(devices), std::array::from_fn(Network::address));
            let network = Network { namespaces, forwarder };
            network.forwarder.during(addresses, || run(&network))
        })
    }

    pub(crate) fn address(machine: usize) -> Ipv4Addr {
        Ipv4Addr::new(10, 78, 0, machine as u8 + 1)
    }

    /// Makes the command run on a machine.
    pub(crate) fn place(&self, machine: usize, command: &mut Command) {
        system::start_in(Arc::clone(&self.namespaces[machine]), command);
    }

    /// Sets the path between two machines, for both directions and for open connections too.
    pub(crate) fn connect(&self, one: usize, other: usize, path: Path) -> Result<()> {
        let device = if path == Path::DIRECT { "cable" } else { "far" };
        for (from, to) in [(one, other), (other, one)] {
            self.forwarder.set(from, to, path);
            let (source, target) = (Network::address(from), Network::address(to));
            self.on(from, || ip(&format!("route replace {target}/32 dev {device} src {source}")))?;
        }
        Ok(())
    }

    /// Sets the paths between a machine and both others.
    pub(crate) fn connect_to_others(&self, machine: usize, path: Path) -> Result<()> {
        (0..MACHINES).filter(|other| *other != machine).try_for_each(|other| self.connect(machine, other, path))
    }

    /// Lets the TCP buffers of all machines grow to so many bytes.
    pub(crate) fn allow_buffers(&self, bytes: usize) -> Result<()> {
        let write = |name, first| fs::write(format!("/proc/sys/net/ipv4/{name}"), format!("4096 {first} {bytes}"));
        let allow = || write("tcp_wmem", 16_384).and_then(|()| write("tcp_rmem", 131_072)).context("TCP's buffers");
        (0..MACHINES).try_for_each(|machine| self.on(machine, allow))
    }

    /// Measures the median round trip of one byte over TCP.
    pub(crate) fn round_trip_ms(&self, from: usize, to: usize) -> Result<f64> {
        let (mut near, mut far) = self.stream(from, to)?;
        let mut times_ms = Vec::new();
        for _ in 0..PINGS {
            let began = Instant::now();
            near.write_all(&[0])?;
            far.read_exact(&mut [0])?;
            far.write_all(&[0])?;
            near.read_exact(&mut [0])?;
            times_ms.push(began.elapsed().as_secs_f64() * 1e3);
        }
        Ok(median(&times_ms))
    }

    /// Measures the MB/s of one TCP connection.
    pub(crate) fn throughput(&self, from: usize, to: usize, warm_up: Duration, time: Duration) -> Result<f64> {
        let (mut sender, mut receiver) = self.stream(from, to)?;
        thread::scope(|scope| {
            let zeros = vec![0; 1 << 20];
            // It ends with the reset that follows when the receiver is dropped.
            scope.spawn(move || while sender.write_all(&zeros).is_ok() {});
            let mut buffer = vec![0; 1 << 20];
            let mut receive = move |time| {
                let (began, mut bytes) = (Instant::now(), 0);
                while began.elapsed() < time {
                    bytes += receiver.read(&mut buffer)?;
                }
                Ok(bytes as f64 / 1e6 / began.elapsed().as_secs_f64())
            };
            receive(warm_up).and_then(|_| receive(time))
        })
    }

    fn stream(&self, from: usize, to: usize) -> Result<(TcpStream, TcpStream)> {
        let listener = self.on(to, || Ok(TcpListener::bind((Network::address(to), 0))?))?;
        let near = self.on(from, || Ok(TcpStream::connect(listener.local_addr()?)?))?;
        let (far, _) = listener.accept()?;
        near.set_nodelay(true)?;
        far.set_nodelay(true)?;
        Ok((near, far))
    }

    fn on<T: Send>(&self, machine: usize, run: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        on_own_thread(|| {
            system::enter(&self.namespaces[machine])?;
            run()
        })
    }
}

/// Moves the calling thread to a new machine. Returns its namespace and its TUN device.
fn new_machine(machine: usize, client: &File) -> Result<(File, File)> {
    let namespace = system::new_namespace()?;
    let client = format!("/proc/{}/fd/{}", std::process::id(), client.as_raw_fd());
    let device = system::tun("far").context("/dev/net/tun")?;
    ip("link set lo up")?;
    ip(&format!("link set far mtu {MTU} txqueuelen 10000 up"))?;
    ip(&format!("link add name cable mtu {MTU} type veth peer name port-{machine} mtu {MTU} netns {client}"))?;
    ip(&format!("address add {}/24 dev cable", Network::address(machine)))?;
    ip("link set cable up")?;
    // Packets that are under way when a path changes arrive on the other device.
    for device in ["all", "cable", "far"] {
        fs::write(format!("/proc/sys/net/ipv4/conf/{device}/rp_filter"), "0")?;
    }
    Ok((namespace, device))
}

/// A thread keeps the namespace that it has entered, so each gets a new one.
fn on_own_thread<T: Send>(run: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    thread::scope(|scope| scope.spawn(run).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn ip(arguments: &str) -> Result<()> {
    let output = Command::new("ip").args(arguments.split(' ')).output().context("`ip` of iproute2 does not start")?;
    ensure!(output.status.success(), "ip {arguments}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}
