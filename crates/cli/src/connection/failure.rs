//! Why a command on a cluster failed: the three parts of every problem, and the exit code.

use std::io;

use chronik_client::{ClusterError, ErrorCode};
use chronik_config::{Code, Problem};
use chronik_operations::ErrorKind;

use crate::exit::Exit;
use crate::print;

/// An error that ends a command.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) problem: Box<Problem>,
    pub(crate) exit: Exit,
}

impl Failure {
    pub(crate) fn new(problem: Problem, exit: Exit) -> Failure {
        Failure { problem: Box::new(problem), exit }
    }

    /// A broker answered with this error code. A missing ACL replaces the reason and the fix of `problem`.
    pub(crate) fn refused(problem: Problem, code: Option<ErrorCode>) -> Failure {
        let resource = match code {
            Some(ErrorCode::TopicAuthorizationFailed) => "topic",
            Some(ErrorCode::GroupAuthorizationFailed) => "group",
            Some(ErrorCode::ClusterAuthorizationFailed) => "cluster",
            Some(ErrorCode::TransactionalIdAuthorizationFailed) => "transactional id",
            _ => {
                let exit = exit_of(code);
                let code = match exit {
                    Exit::NotFound => Code::NoTopic,
                    Exit::Refused => Code::SafetyCheck,
                    _ => problem.code,
                };
                return Failure::new(Problem { code, ..problem }, exit);
            }
        };
        let problem = Problem { code: Code::Forbidden, ..problem }
            .why(format!("the ACLs of the {resource} do not allow it; the broker's log names the principal and the operation"))
            .fix("log in as another user with --client-config, or have an administrator allow it: chronik-server acl add");
        Failure::new(problem, Exit::Denied)
    }

    /// This machine refused what any command needs.
    pub(crate) fn machine(error: &io::Error) -> Failure {
        let what = format!("the operating system could not create an event queue: {error}");
        Failure::new(
            Problem::error(Code::SystemLimit, what).fix("check the limits of this machine (ulimit -n)"),
            Exit::Failed,
        )
    }

    /// Prints the problem, and returns the exit code.
    pub(crate) fn print(self) -> Exit {
        print::problems(&[*self.problem]);
        self.exit
    }
}

/// `problem` has the text of the error, and the remedy if that needs no option of a command.
pub(crate) fn explain(error: &ClusterError, problem: impl Fn(Code) -> Problem) -> Failure {
    if let Some((address, error)) = error.access() {
        return super::access::explain(address, error);
    }
    match error.cause() {
        ClusterError::NoBroker { .. } => Failure::new(
            problem(Code::Unreachable).fix("start a broker there, or name one that runs: --bootstrap-server HOST:PORT"),
            Exit::Unreachable,
        ),
        ClusterError::Advertised { .. } => Failure::new(
            problem(Code::Unreachable)
                .why("clients connect to the address that each broker advertises, whatever the first address was")
                .fix("set an address that this machine reaches: --advertise, in Apache Kafka advertised.listeners"),
            Exit::Unreachable,
        ),
        ClusterError::Request { source, .. } if source.is_foreign() => Failure::new(
            problem(Code::Broken)
                .why("the answer is not one of Kafka's protocol: another service listens there")
                .fix("name a listener for clients: --bootstrap-server HOST:PORT"),
            Exit::Failed,
        ),
        ClusterError::Silent => Failure::new(
            problem(Code::Unreachable)
                .why("a broker hangs, or waits for other nodes; a change that was sent may still take effect")
                .fix("look at the cluster: chronik-server cluster status; to wait longer: --timeout 2m"),
            Exit::Unreachable,
        ),
        ClusterError::Request { .. } => Failure::new(problem(Code::Unreachable), Exit::Unreachable),
        ClusterError::Version { .. } => Failure::new(problem(Code::Refused), Exit::Failed),
        ClusterError::UnknownTopic(_) | ClusterError::UnknownPartition { .. } => {
            Failure::new(problem(Code::NoTopic), Exit::NotFound)
        }
        ClusterError::NoLeader { .. } | ClusterError::NoController | ClusterError::UnknownBroker(_) => {
            Failure::new(problem(Code::NoLeader), Exit::Unhealthy)
        }
        ClusterError::Refused { .. } | ClusterError::TimedOut { .. } => {
            Failure::refused(problem(Code::Refused), error.code())
        }
    }
}

/// The exit code for an error code of a broker.
pub(crate) fn exit_of(code: Option<ErrorCode>) -> Exit {
    match ErrorKind::of(code) {
        ErrorKind::Denied => Exit::Denied,
        ErrorKind::NotFound => Exit::NotFound,
        ErrorKind::Conflict => Exit::Refused,
        ErrorKind::Rejected => Exit::Failed,
        ErrorKind::Unavailable => Exit::Unhealthy,
        ErrorKind::Unreachable => Exit::Unreachable,
    }
}
