//! The exit code and the advice for each error of an operation.

use chronik_client::ClusterError;
use chronik_config::{Code, Problem};
use chronik_operations::{MayPass, OperationError};

use crate::connection::{Failure, failure};
use crate::exit::Exit;
use crate::text::escaped;

/// An error that a broker gave for one topic or group, in its own words.
pub(crate) fn refusal(what: String, code: i16, message: Option<&str>) -> Failure {
    chronik_operations::refusal(what, code, message).into()
}

impl From<ClusterError> for Failure {
    fn from(error: ClusterError) -> Failure {
        OperationError::from(error).into()
    }
}

impl From<OperationError> for Failure {
    fn from(error: OperationError) -> Failure {
        let problem = |code| Problem::error(code, error.summary()).fix(error.fix().unwrap_or_default());
        let (problem, exit) = match &error {
            OperationError::Cluster(error) => return failure::explain(error, problem),
            OperationError::Refused { .. } => return Failure::refused(problem(Code::Refused), error.code()),
            OperationError::Unavailable { .. } => (problem(Code::Refused), Exit::Unhealthy),
            OperationError::NotYet(_) => (problem(Code::BackupFailed), Exit::Unhealthy),
            OperationError::NoCoordinator(_) => (problem(Code::NoLeader), Exit::Unhealthy),
            OperationError::Unknown { .. } => (problem(Code::NoTopic), Exit::NotFound),
            OperationError::NotReady { why } => {
                let fix = "look at the cluster: chronik-server cluster status; to wait longer: --timeout 2m";
                (problem(Code::NoLeader).why(why).fix(fix), Exit::StillRunning)
            }
            OperationError::GroupNotListed(_) => {
                let why = "not all coordinators have listed their groups, so it may exist";
                (problem(Code::Unreachable).why(why), Exit::Incomplete)
            }
            OperationError::HasMembers(group) => {
                let what = format!("cannot restore the offsets of group `{group}`, because it has members");
                let fix = "stop its consumers, or restore the groups under other names with --group-prefix";
                (Problem::error(Code::BackupFailed, escaped(&what)).fix(fix), Exit::Refused)
            }
            OperationError::OffsetLikeTime { offset, topic, partition, end } => {
                let why =
                    format!("as an offset it is far behind the end of partition {partition} of topic `{topic}`, {end}");
                let fix = format!("for a time, write --to @{offset}; for the end of the partitions, --to end");
                (problem(Code::Argument).why(escaped(&why)).fix(fix), Exit::Usage)
            }
            OperationError::NoGivenOffset { .. } => {
                (problem(Code::NoTopic).fix("name only partitions of the file: --topic TOPIC:0,2"), Exit::NotFound)
            }
            OperationError::NoCommittedOffset { .. } => {
                (problem(Code::NoTopic).fix("name a position: --to start, --to end, --to @-2h"), Exit::NotFound)
            }
        };
        Failure::new(problem, exit)
    }
}

impl MayPass for Failure {
    fn may_pass(&self) -> bool {
        matches!(self.exit, Exit::Unhealthy | Exit::NotFound)
    }
}

#[cfg(test)]
mod tests {
    use chronik_client::ErrorCode;

    use super::*;

    #[test]
    fn a_misspelled_config_is_answered_with_the_right_name() {
        let invalid = ErrorCode::InvalidConfig.code();
        let fix = |message| refusal("refused".to_owned(), invalid, Some(message)).problem.fix;
        assert_eq!(fix("Unknown topic config name: retentoin.ms"), "did you mean `retention.ms`?");
        assert_eq!(fix("Unknown topic config name: retentoin.ms (did you mean retention.ms?)"), "");
        assert_eq!(fix("Invalid value abc for configuration retention.ms"), "");
    }
}
