//! Why reading ended with an error.

use std::io;

use chronik_client::records::BatchError;
use chronik_config::{Code, Problem};

use crate::connection::Failure;
use crate::exit::Exit;
use crate::print::harmless;
use crate::record_text::consume::printer::Ended;

/// The exit code for the end of printing. `is_short` if a log ended before the requested end.
pub(super) fn of_end(ended: Ended, is_short: bool) -> Result<Exit, Failure> {
    match ended {
        Ended::Input if is_short => Ok(Exit::Incomplete),
        Ended::Input | Ended::Enough | Ended::PipeClosed => Ok(Exit::Done),
        // `decoding` has the reason.
        Ended::Registry => Ok(Exit::Failed),
        Ended::Write(error) => Err(of_output(&error)),
        Ended::Batch { topic, partition, error } => Err(of_batch(&topic, partition, &error)),
    }
}

pub(super) fn of_output(error: &io::Error) -> Failure {
    let problem = Problem::error(Code::Output, format!("cannot write to standard output: {error}"));
    Failure::new(problem.fix("look at the disk or the program that reads it"), Exit::Failed)
}

pub(super) fn of_batch(topic: &str, partition: i32, error: &BatchError) -> Failure {
    let what = harmless(&format!("partition {partition} of topic `{topic}`: {error}"));
    let problem = Problem::error(Code::Broken, what);
    let next = match error {
        BatchError::Magic { offset, .. }
        | BatchError::Checksum { offset }
        | BatchError::Decompression { offset, .. }
        | BatchError::Codec { offset }
        | BatchError::Malformed { offset } => offset + 1,
    };
    let fix = format!("to go on behind it: chronik-server consume {topic} -p {partition} --from {next}");
    Failure::new(problem.fix(harmless(&fix)), Exit::Failed)
}
