//! The printer's thread as the rest of the command sees it, which waits for brokers, for the printer and for Ctrl-C at once.

use std::fs::File;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

use chronik_client::ClusterError;
use chronik_client::consumer::{Consumer, Event, Fetched};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::arguments::ConsumeArguments;
use super::failure;
use crate::connection::Failure;
use crate::print;
use crate::record_text::consume::decode::Decoder;
use crate::record_text::consume::printer::{self, Ended, Job, Positions, Printer};
use crate::text::escaped;

/// Answers of brokers that wait for the printer.
const ANSWERS_AHEAD: usize = 4;
/// How often a command that waits for records looks whether anything still reads its output.
const LOOK: Duration = Duration::from_millis(500);

pub(super) struct Output {
    sender: Option<mpsc::Sender<Job>>,
    ended: oneshot::Receiver<Ended>,
    pub(super) positions: Positions,
    file: File,
    /// Reading ends after this time without records.
    idle_max: Duration,
    idle_since: Option<Instant>,
}

/// Why [`Output::copy`] returned.
pub(super) enum Copied {
    /// All partitions were read to their end, or stayed idle for too long.
    All,
    /// The printer needs no more, or failed.
    Ended(Ended),
}

impl Output {
    pub(super) fn start(arguments: &ConsumeArguments, decoder: Option<Decoder>) -> Result<Output, Failure> {
        let file = printer::standard_output().map_err(|error| failure::of_output(&error))?;
        let output = file.try_clone().map_err(|error| failure::of_output(&error))?;
        let lines = arguments.lines(file.is_terminal(), decoder);
        let positions = Positions::default();
        let printer = Printer::new(lines, arguments.num, output, positions.clone());
        let (sender, receiver) = mpsc::channel(ANSWERS_AHEAD);
        let (done, ended) = oneshot::channel();
        std::thread::spawn(move || done.send(printer.run(receiver)));
        let idle_max = arguments.timeout_ms.map_or(Duration::MAX, Duration::from_millis);
        Ok(Output { sender: Some(sender), ended, positions, file, idle_max, idle_since: None })
    }

    /// Prints what `consumer` finds. When it is dropped, the consumer may be ahead of `positions`.
    pub(super) async fn copy(&mut self, consumer: &mut Consumer) -> Result<Copied, ClusterError> {
        let mut held: Option<Fetched> = None;
        let sender = self.sender.clone().expect("it is open until `finish`");
        let mut look = interval(LOOK);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let idle_since = held.is_none().then(|| *self.idle_since.get_or_insert_with(Instant::now));
            let (file, idle_max) = (&self.file, self.idle_max);
            // A look must not interrupt the consumer, whose search for a broker can take longer than the time between two.
            let watch = async {
                loop {
                    look.tick().await;
                    if printer::is_closed(file) {
                        return Copied::Ended(Ended::PipeClosed);
                    }
                    if idle_since.is_some_and(|since| since.elapsed() > idle_max) {
                        return Copied::All;
                    }
                }
            };
            tokio::select! {
                ended = &mut self.ended => return Ok(Copied::Ended(ended.unwrap_or(Ended::Input))),
                Ok(room) = sender.reserve(), if held.is_some() => room.send(Job::Print(held.take().expect("it is held"))),
                event = consumer.next(), if held.is_none() => match event? {
                    Some(Event::Records(fetched)) => (held, self.idle_since) = (Some(fetched), None),
                    Some(event) => tell(&event),
                    None => return Ok(Copied::All),
                },
                copied = watch => return Ok(copied),
            }
        }
    }

    /// Lets the printer write everything that it was given, and waits for that, but no longer than `limit`.
    pub(super) async fn flush(&mut self, limit: Duration) {
        let Some(sender) = &self.sender else { return };
        let (done, flushed) = oneshot::channel();
        let flush = async {
            // An error means that the printer has ended, and has nothing left to write.
            if sender.send(Job::Flush(done)).await.is_ok() {
                let _ = flushed.await;
            }
        };
        let _ = timeout(limit, flush).await;
    }

    /// Ends the printer after it has written everything.
    pub(super) async fn finish(&mut self) -> Ended {
        self.sender = None;
        (&mut self.ended).await.unwrap_or(Ended::Input)
    }
}

/// Says that some records are missing, and why.
fn tell(event: &Event) {
    let text = match event {
        Event::Records(_) => return,
        Event::Moved { topic, partition, from, to } if to > from => format!(
            "partition {partition} of topic `{}`: offsets {from} to {} are deleted; reading goes on from {to}",
            escaped(topic),
            to - 1
        ),
        Event::Moved { topic, partition, from, to } => format!(
            "partition {partition} of topic `{}`: its log was cut at offset {to}, before {from}; reading goes on from {to}",
            escaped(topic)
        ),
        Event::Short { topic, partition, at, until } => format!(
            "partition {partition} of topic `{}`: no committed records between offset {at} and {until}: a transaction is open \
             there, whose records --uncommitted reads, or the log was truncated",
            escaped(topic)
        ),
    };
    print::remark(&format!("warning: {text}"));
}
