//! Why writing ended early: what happened, how many records are written, and where to go on.

use std::path::{Path, PathBuf};

use chronik_client::ErrorCode;
use chronik_client::producer::ProduceError;
use chronik_config::{Code, Problem};

use super::summary::{Stopped, Summary};
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print::harmless;
use crate::record_text::produce::input::InputError;
use crate::record_text::produce::place::Place;
use crate::record_text::produce::reader::ReadError;
use crate::text::counted;

pub(super) fn of_input(error: &ReadError, files: &[PathBuf]) -> Failure {
    let (what, fix) = match error {
        ReadError::Input(error) => (
            error.to_string(),
            match error {
                InputError::Io { .. } => "check the path and its permissions",
                InputError::Utf16 { .. } => {
                    "convert it first: iconv -f UTF-16 -t UTF-8 FILE | chronik-server produce TOPIC"
                }
                InputError::CarriageReturns { .. } => {
                    r"to split it at them: --delimiter '\r'; to keep it whole: --whole"
                }
                InputError::TooLong { .. } => "name what is between records: --delimiter TEXT",
            },
        ),
        ReadError::Line { place, what } => (format!("{}: {what}", place.text(files)), "correct the line"),
        ReadError::Row { place, what, fix } => (format!("{}: {what}", place.text(files)), *fix),
    };
    Failure::new(Problem::error(Code::Data, harmless(&what)).fix(fix), Exit::Failed)
}

/// `bytes_max` is the limit of the topic, if it is known.
pub(super) fn of_producer(error: &ProduceError, files: &[PathBuf], bytes_max: Option<usize>) -> Failure {
    let what = harmless(&error.to_string());
    match error {
        ProduceError::Cluster(error) => error.clone().into(),
        ProduceError::TimedOut { last, .. } => {
            let mut failure = Failure::from(last.clone());
            failure.problem.what = what;
            failure
        }
        ProduceError::Refused { code, first_place, message, .. } => {
            let code = ErrorCode::from_code(*code);
            let problem = Problem::error(Code::Refused, what);
            let problem = match code {
                Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge) => {
                    let limit = bytes_max.map(|bytes| format!(" ({bytes} bytes)")).unwrap_or_default();
                    problem
                        .why(format!(
                            "the record at {} is longer than the topic takes{limit}",
                            Place(*first_place).text(files)
                        ))
                        .fix("raise max.message.bytes of the topic, or compress: --compression zstd")
                }
                Some(ErrorCode::InvalidRecord)
                    if message.as_ref().is_some_and(|text| text.contains("chronik.schema.")) =>
                {
                    problem.fix("write JSON, and encode it by the topic's schema: --encode, or --encode-key")
                }
                Some(ErrorCode::InvalidRecord) => problem
                    .why("a compacted topic takes only records with a key; a topic may also refuse old or future times")
                    .fix("give keys: --key or --key-separator"),
                _ => problem,
            };
            Failure::refused(problem, code)
        }
    }
}

pub(super) fn of_thread() -> Failure {
    Failure::new(Problem::error(Code::Broken, "the thread that reads the input failed"), Exit::Failed)
}

pub(super) fn stopped(reason: &str, resume_at: u64) -> Stopped {
    let place = Place(resume_at.max(Place::first(0).0));
    Stopped { reason: reason.to_owned(), resume_at: (place.file() + 1, place.line()) }
}

/// Adds how far it came. If some records are written, the exit code says so.
pub(super) fn with_progress(mut failure: Failure, summary: &Summary<'_>, files: &[PathBuf]) -> Failure {
    let Some(progress) = progress(summary, files) else { return failure };
    failure.exit = Exit::Partly;
    let fix = &mut failure.problem.fix;
    if !fix.is_empty() {
        fix.push('\n');
    }
    fix.push_str(&progress);
    failure
}

/// How many records are written and where to go on; none if there are none.
pub(super) fn progress(summary: &Summary<'_>, files: &[PathBuf]) -> Option<String> {
    let (file, line) = summary.failure.as_ref().filter(|_| !files.is_empty())?.resume_at;
    let records = Some(summary.records()).filter(|records| *records > 0)?;
    let place = Place(Place::first(file - 1).0 + line - 1).text(files);
    let mut progress = format!("{} acknowledged; continue from {place}", counted(records as usize, "record"));
    if summary.is_csv {
        progress.push_str(", and keep the header; with several partitions, some later rows may be written already");
    } else if file != 1 || records != line - 1 {
        progress.push_str("; partitions differ in how far they came, so some records behind it are written already");
    } else if let Some(file) = files.first().filter(|file| file.as_path() != Path::new("-")) {
        progress.push_str(&format!(": tail -n +{line} {} | chronik-server produce …", file.display()));
    }
    Some(progress)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use chronik_client::ClusterError;
    use chronik_client::producer::Acknowledged;

    use super::*;

    fn progress(records: u64, resume_at: (usize, u64), file: &str) -> (String, Exit) {
        let acknowledged = BTreeMap::from([(0, Acknowledged { records, ..Acknowledged::default() })]);
        let failure = Some(Stopped { reason: String::new(), resume_at });
        let elapsed = Duration::ZERO;
        let summary = Summary { topic: "t", acknowledged: &acknowledged, bytes: None, elapsed, failure, is_csv: false };
        let failure = Failure::new(Problem::error(Code::Refused, "no").fix("wait"), Exit::Unreachable);
        let failure = with_progress(failure, &summary, &[PathBuf::from(file)]);
        (failure.problem.fix, failure.exit)
    }

    #[test]
    fn a_user_learns_where_to_go_on() {
        assert_eq!(progress(0, (1, 1), "f"), ("wait".to_owned(), Exit::Unreachable));
        let (fix, exit) = progress(4, (1, 5), "f");
        assert_eq!(
            fix,
            "wait\n4 records acknowledged; continue from line 5 of f: tail -n +5 f | chronik-server produce …"
        );
        assert_eq!(exit, Exit::Partly);
        assert_eq!(progress(4, (1, 5), "-").0, "wait\n4 records acknowledged; continue from line 5");
        assert!(progress(9, (1, 5), "-").0.ends_with("some records behind it are written already"));
    }

    #[test]
    fn a_record_that_is_too_long_is_named_by_its_line() {
        let refused = ProduceError::Refused {
            partition: 1,
            code: ErrorCode::MessageTooLarge.code(),
            message: None,
            first_place: Place::first(0).0 + 6,
        };
        let text = of_producer(&refused, &[PathBuf::from("-")], Some(1000)).problem.to_string();
        assert!(text.contains("the record at line 7 is longer than the topic takes (1000 bytes)"), "{text}");
        let gone = ProduceError::TimedOut { partition: 1, seconds: 30, last: ClusterError::Silent };
        let failure = of_producer(&gone, &[], None);
        assert_eq!(failure.exit, Exit::Unreachable);
        assert!(failure.problem.what.contains("partition 1 took no records for 30 s"));
    }
}
