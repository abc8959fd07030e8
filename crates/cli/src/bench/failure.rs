//! Why a run has no result: the three parts of every problem, and the exit code.

use chronik_client::{ApiKey, ErrorCode};
use chronik_config::{Code, Problem};
use chronik_load::LoadError;

use crate::connection::Failure;
use crate::connection::failure::exit_of;
use crate::exit::Exit;
use crate::print;

pub(super) fn explain(error: LoadError) -> Failure {
    let what = print::harmless(&error.to_string());
    let problem = |code| Problem::error(code, what);
    let (problem, exit) = match error {
        LoadError::Cluster(error) => return error.into(),
        LoadError::Connect { .. } => (
            problem(Code::Unreachable)
                .why("the cluster names this address for the leader of a partition")
                .fix("read the broker's log; its limit of connections may be too low"),
            Exit::Unreachable,
        ),
        LoadError::NoTopic(_) => (
            problem(Code::NoTopic).fix("omit --topic: the run then creates a topic, and deletes it at the end"),
            Exit::NotFound,
        ),
        LoadError::EmptyTopic(_) => (
            problem(Code::Load).fix("omit --topic: the run then creates and fills a topic, and deletes it at the end"),
            Exit::NotFound,
        ),
        LoadError::Load(_) => (
            problem(Code::Load).fix("change the options; chronik-server bench --help lists them"),
            Exit::Usage,
        ),
        LoadError::Machine(_) => (
            problem(Code::SystemLimit)
                .why("the operating system of this machine refused a resource that the load needs")
                .fix("check the limits of this machine (ulimit -u, ulimit -n)"),
            Exit::Failed,
        ),
        LoadError::Unsupported { .. } => (
            problem(Code::Refused)
                .why("bench needs a broker that supports the protocol of Kafka 1.0")
                .fix("measure a newer broker"),
            Exit::Failed,
        ),
        LoadError::Refused { code, .. } if exit_of(ErrorCode::from_code(code)) == Exit::Denied => {
            return Failure::refused(problem(Code::Refused), ErrorCode::from_code(code));
        }
        LoadError::Refused { api: ApiKey::Produce | ApiKey::Fetch, code, .. } => (
            problem(Code::Refused)
                .why("bench does not repeat refused requests, because their latency would be meaningless")
                .fix("read the broker's log, and check whether the options exceed its limits"),
            exit_of(ErrorCode::from_code(code)),
        ),
        LoadError::Refused { code, .. } => {
            let fix = "correct --topic, --partitions or --topic-config, or create the topic beforehand";
            (problem(Code::Refused).fix(fix), exit_of(ErrorCode::from_code(code)))
        }
        LoadError::Broken { .. } | LoadError::Nonsense { .. } | LoadError::Silent { .. } => (
            problem(Code::Broken)
                .why("the broker failed under the load, so the run has no result")
                .fix("read the broker's log"),
            Exit::Failed,
        ),
        LoadError::NotDelivered { .. } => (
            problem(Code::Broken)
                .why("each group must receive every acknowledged record")
                .fix("read the broker's log; the retention time of the topic may be shorter than the run"),
            Exit::Failed,
        ),
    };
    Failure::new(problem, exit)
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;
    use std::time::Duration;

    use chronik_client::{ClientError, ClusterError};

    use super::*;

    /// Errors that a test can hardly get from a running broker.
    #[test]
    fn a_broker_that_fails_is_named_with_a_fix() {
        let address = || "b:9092".to_owned();
        let failed = "the broker failed under the load";
        let leader = || LoadError::Connect {
            address: address(),
            source: ClientError::Io(ErrorKind::ConnectionRefused.into()).into(),
        };
        let foreign = ClusterError::Request {
            api: ApiKey::Metadata,
            address: address(),
            source: ClientError::ResponseLength(-1).into(),
        };
        for (error, what, why, fix) in [
            (LoadError::EmptyTopic("t".to_owned()), "[CHK0505]: topic `t` has no records", "", "omit --topic"),
            (leader(), "[CHK0501]: cannot connect to b:9092", "the leader of a partition", "limit of connections"),
            (foreign.into(), "[CHK0504]: Metadata at b:9092: ", "not one of Kafka's protocol", "name a listener"),
            (
                LoadError::Unsupported { address: address(), api: ApiKey::Fetch, versions: "4 to 11".to_owned() },
                "[CHK0503]: b:9092 does not support Fetch in any of the versions 4 to 11",
                "the protocol of Kafka 1.0",
                "measure a newer broker",
            ),
            (
                LoadError::Broken { address: address(), source: ErrorKind::ConnectionReset.into() },
                "[CHK0504]: the connection to b:9092 broke: ",
                failed,
                "read the broker's log",
            ),
            (
                LoadError::Silent { address: address(), waited: Duration::from_secs(30) },
                "[CHK0504]: b:9092 has not answered for 30s",
                failed,
                "read the broker's log",
            ),
            (
                LoadError::Nonsense { address: address(), what: "no partition" },
                "[CHK0504]: b:9092 sent an invalid response: no partition",
                failed,
                "read the broker's log",
            ),
            (
                LoadError::NotDelivered { missing: 1, expected: 9 },
                "[CHK0504]: 1 of 9 acknowledged records were not delivered",
                "each group must receive every acknowledged record",
                "retention time",
            ),
        ] {
            let text = explain(error).problem.to_string();
            assert!([what, why, fix].iter().all(|part| text.contains(part)), "{text}");
        }
    }
}
