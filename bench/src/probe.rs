//! A connection that repeats one request at a fixed rate, whatever the broker answers, until it is stopped. It keeps each
//! latency with its time, so that a figure can select the requests of a period that it only knows afterwards.

use std::io::{BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::ops::Range;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use chronik_load::{CLIENT_ID, Latencies};
use chronik_wire::messages::RequestResponsePair;
use chronik_wire::{Bytes, BytesMut, decode_response, encode_request};

use crate::machine;
use crate::session::{TIMEOUT, succeeded};

pub(crate) struct Probe {
    socket: TcpStream,
    stopped: Arc<OnceLock<Instant>>,
    sender: JoinHandle<Result<()>>,
    /// Returns when each request was due and how long after that it was answered.
    receiver: JoinHandle<Result<Vec<(Instant, Duration)>>>,
}

impl Probe {
    /// Connects and begins to send. `code` finds the error code in a response.
    pub(crate) fn start<R: RequestResponsePair + 'static>(
        port: u16,
        request: &R,
        version: i16,
        interval: Duration,
        code: fn(&R::Response) -> i16,
    ) -> Result<Probe> {
        let mut frame = BytesMut::new();
        encode_request(&mut frame, 0, Some(CLIENT_ID), request, version)?;
        let socket = TcpStream::connect(("127.0.0.1", port))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        let (output, input, (sent, unanswered)) = (socket.try_clone()?, socket.try_clone()?, channel());
        let stopped = Arc::new(OnceLock::new());
        let stop = Arc::clone(&stopped);
        let sender = thread::spawn(move || send(output, &frame, interval, &stop, &sent));
        let check = move |frame| succeeded(code(&decode_response(frame, version)?.1));
        let receiver = thread::spawn(move || receive(input, &unanswered, check).context(R::NAME));
        Ok(Probe { socket, stopped, sender, receiver })
    }

    /// Stops sending, except for the requests that are overdue.
    pub(crate) fn stop(&self) {
        self.stopped.get_or_init(Instant::now);
    }

    /// Waits for all responses and returns the latencies of the requests that were due in `period`.
    pub(crate) fn finish(self, period: &Range<Instant>) -> Result<Latencies> {
        self.stop();
        let samples = self.receiver.join().expect("the receiver does not panic");
        // After an error of the receiver, the sender may be blocked.
        let _ = self.socket.shutdown(Shutdown::Both);
        let sent = self.sender.join().expect("the sender does not panic");
        let mut latencies = Latencies::default();
        samples?.into_iter().filter(|(due, _)| period.contains(due)).for_each(|(_, latency)| latencies.record(latency));
        sent.map(|()| latencies)
    }
}

fn send(
    mut socket: TcpStream,
    frame: &[u8],
    interval: Duration,
    stopped: &OnceLock<Instant>,
    sent: &Sender<Instant>,
) -> Result<()> {
    machine::real_time_thread();
    let mut due = Instant::now();
    while stopped.get().is_none_or(|stopped| due < *stopped) {
        thread::sleep(due.saturating_duration_since(Instant::now()));
        socket.write_all(frame)?;
        sent.send(due)?;
        due += interval;
    }
    Ok(())
}

fn receive(
    socket: TcpStream,
    unanswered: &Receiver<Instant>,
    check: impl Fn(Bytes) -> Result<()>,
) -> Result<Vec<(Instant, Duration)>> {
    machine::real_time_thread();
    let (mut socket, mut samples) = (BufReader::new(socket), Vec::new());
    for due in unanswered {
        let mut length = [0; 4];
        socket.read_exact(&mut length)?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        socket.read_exact(&mut frame)?;
        samples.push((due, due.elapsed()));
        check(frame.into())?;
    }
    Ok(samples)
}
