//! Turns an error code in a response into the failure of a command.

use chronik_client::{ErrorCode, code_text};
use chronik_config::{Code, Problem};
use chronik_lines::suggest::closest;
use chronik_state::metadata::configs::TOPIC_CONFIGS;
use chronik_transfer::{MayPass, TransferError};

use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::escaped;

/// An error that a broker gave for one topic or group, in its own words.
pub fn refusal(what: String, code: i16, message: Option<&str>) -> Failure {
    let what = format!("{what}: {}", escaped(&code_text(code, message)));
    let mut problem = Problem::error(Code::Refused, what);
    // Apache Kafka names the unknown config, and suggests none.
    let unknown = message.and_then(|message| message.strip_prefix("Unknown topic config name: "));
    let known = || TOPIC_CONFIGS.iter().filter(|config| !config.internal).map(|config| config.name);
    if let Some(nearest) = unknown.and_then(|name| closest(name, known())) {
        problem = problem.fix(format!("did you mean `{nearest}`?"));
    }
    Failure::refused(problem, ErrorCode::from_code(code))
}

impl From<TransferError> for Failure {
    fn from(error: TransferError) -> Failure {
        let is_unavailable = error.is_unavailable();
        match error {
            TransferError::Cluster(error) => error.into(),
            TransferError::Refused { action, code, message } => {
                let refused = refusal(format!("cannot {}", escaped(&action)), code, message.as_deref());
                if is_unavailable { Failure { exit: Exit::Unhealthy, ..refused } } else { refused }
            }
            TransferError::NotYet(what) => {
                let fix = "look at chronik-server cluster status, and repeat the command";
                Failure::new(Problem::error(Code::BackupFailed, escaped(&what)).fix(fix), Exit::Unhealthy)
            }
            TransferError::HasMembers(group) => {
                let what = format!("cannot restore the offsets of group `{group}`, because it has members");
                let fix = "stop its consumers, or restore the groups under other names with --group-prefix";
                Failure::new(Problem::error(Code::BackupFailed, escaped(&what)).fix(fix), Exit::Refused)
            }
        }
    }
}

impl MayPass for Failure {
    fn may_pass(&self) -> bool {
        matches!(self.exit, Exit::Unhealthy | Exit::NotFound)
    }
}

#[cfg(test)]
mod tests {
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
