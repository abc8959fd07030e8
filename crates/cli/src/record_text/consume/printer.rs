//! Prints records on a thread of its own: a pipe that is full holds up neither heartbeats nor Ctrl-C.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::ops::ControlFlow;
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, PoisonError};

use chronik_client::consumer::Fetched;
use chronik_client::records::BatchError;
use tokio::sync::mpsc::{Receiver, error::TryRecvError};
use tokio::sync::oneshot;

use super::decode::Unavailable;
use super::lines::Lines;

/// Bytes that are written at once.
const OUTPUT_BYTES: usize = 64 << 10;

/// Input of the printer.
#[derive(Debug)]
pub(crate) enum Job {
    Print(Fetched),
    /// Write everything that came before, and say so.
    Flush(oneshot::Sender<()>),
}

/// Why printing ended.
#[derive(Debug)]
pub(crate) enum Ended {
    /// There are no more records.
    Input,
    /// As many records as were wanted are printed.
    Enough,
    /// The reader of the output is gone, as `head` is when it has seen enough.
    PipeClosed,
    /// The schema of the next record could not be fetched.
    Registry,
    Write(io::Error),
    Batch {
        topic: Arc<str>,
        partition: i32,
        error: BatchError,
    },
}

/// The next offset of each partition, up to which everything is written.
#[derive(Clone, Debug, Default)]
pub(crate) struct Positions(Arc<Mutex<BTreeMap<(String, i32), i64>>>);

impl Positions {
    /// Takes the offsets that were reached since the last call.
    pub(crate) fn take(&self) -> BTreeMap<(String, i32), i64> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn put(&self, reached: &mut BTreeMap<(Arc<str>, i32), i64>) {
        let reached = std::mem::take(reached).into_iter();
        let reached = reached.map(|((topic, partition), offset)| ((topic.to_string(), partition), offset));
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend(reached);
    }
}

pub(crate) struct Printer {
    lines: Lines,
    /// Records that are still wanted; none for all.
    left: Option<u64>,
    output: File,
    buffer: Vec<u8>,
    reached: BTreeMap<(Arc<str>, i32), i64>,
    positions: Positions,
}

/// Standard output without a buffer of its own.
pub(crate) fn standard_output() -> io::Result<File> {
    io::stdout().as_fd().try_clone_to_owned().map(File::from)
}

/// Whether the reader of a pipe is gone. It is told by an error of its own, before anything is written.
pub(crate) fn is_closed(output: &File) -> bool {
    chronik_platform::platform().is_pipe_closed(output.as_fd())
}

impl Printer {
    pub(crate) fn new(lines: Lines, left: Option<u64>, output: File, positions: Positions) -> Printer {
        Printer { lines, left, output, buffer: Vec::new(), reached: BTreeMap::new(), positions }
    }

    /// Prints what comes, until there is no more or no need for it.
    pub(crate) fn run(mut self, mut input: Receiver<Job>) -> Ended {
        if self.left == Some(0) {
            return Ended::Enough;
        }
        loop {
            let job = match input.try_recv() {
                Ok(job) => Some(job),
                Err(TryRecvError::Disconnected) => None,
                Err(TryRecvError::Empty) => {
                    if let Err(error) = self.flush() {
                        return of_write(error);
                    }
                    input.blocking_recv()
                }
            };
            let step = match job {
                None => ControlFlow::Break(Ended::Input),
                Some(Job::Print(fetched)) => self.print(&fetched),
                Some(Job::Flush(done)) => match self.flush() {
                    Ok(()) => {
                        let _ = done.send(());
                        ControlFlow::Continue(())
                    }
                    Err(error) => return of_write(error),
                },
            };
            if let ControlFlow::Break(ended) = step {
                return self.flush().map_or_else(of_write, |()| ended);
            }
        }
    }

    fn print(&mut self, fetched: &Fetched) -> ControlFlow<Ended> {
        let key = || (Arc::clone(&fetched.topic), fetched.partition);
        let mut stopped = None;
        let read = fetched.visit(|record| {
            match self.lines.append(&mut self.buffer, &fetched.topic, fetched.partition, record) {
                Ok(true) => {}
                Ok(false) => return ControlFlow::Continue(()),
                Err(Unavailable) => {
                    stopped = Some(Ended::Registry);
                    return ControlFlow::Break(());
                }
            }
            self.reached.insert(key(), record.offset + 1);
            self.left = self.left.map(|left| left - 1);
            if self.left == Some(0) {
                stopped = Some(Ended::Enough);
            } else if self.buffer.len() >= OUTPUT_BYTES {
                stopped = self.flush().err().map(of_write);
            }
            if stopped.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        match (read, stopped) {
            (Err(error), _) => ControlFlow::Break(Ended::Batch {
                topic: Arc::clone(&fetched.topic),
                partition: fetched.partition,
                error,
            }),
            (Ok(()), Some(ended)) => ControlFlow::Break(ended),
            (Ok(()), None) => {
                self.reached.insert(key(), fetched.next);
                ControlFlow::Continue(())
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.write_all(&self.buffer)?;
        self.buffer.clear();
        self.positions.put(&mut self.reached);
        Ok(())
    }
}

fn of_write(error: io::Error) -> Ended {
    match error.kind() {
        ErrorKind::BrokenPipe => Ended::PipeClosed,
        _ => Ended::Write(error),
    }
}
