//! The rights of a caller, in the terms of Kafka's ACLs.

use crate::error::{ApiError, Code};
use crate::subject::Subject;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Read,
    Write,
    Delete,
    AlterConfigs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    Topic(&'a str),
    Cluster,
}

/// Answers whether the ACLs allow the caller an operation.
#[derive(Clone, Copy)]
pub struct Rights<'a>(pub &'a dyn Fn(Operation, Resource<'_>) -> bool);

impl Rights<'_> {
    /// The rights of a caller without ACLs, and of the node itself.
    pub const ALL: Rights<'static> = Rights(&|_, _| true);

    /// A producer reads schemas too.
    pub(crate) fn may_read(self, subject: &Subject) -> bool {
        self.allows(Operation::Read, subject) || self.allows(Operation::Write, subject)
    }

    pub(crate) fn allows(self, operation: Operation, subject: &Subject) -> bool {
        (self.0)(operation, Resource::Topic(subject.topic()))
    }

    pub(crate) fn check_read(self, subject: &Subject) -> Result<(), ApiError> {
        if self.may_read(subject) { Ok(()) } else { Err(denied("Read or Write", subject)) }
    }

    pub(crate) fn check(self, operation: Operation, subject: &Subject) -> Result<(), ApiError> {
        if self.allows(operation, subject) { Ok(()) } else { Err(denied(&format!("{operation:?}"), subject)) }
    }

    pub(crate) fn check_cluster(self, action: &str) -> Result<(), ApiError> {
        if (self.0)(Operation::AlterConfigs, Resource::Cluster) {
            return Ok(());
        }
        Err(Code::Forbidden.because(format!("{action} needs the right AlterConfigs on the cluster.")))
    }
}

fn denied(operation: &str, subject: &Subject) -> ApiError {
    let topic = subject.topic();
    Code::Forbidden.because(format!("The subject '{subject}' needs the right {operation} on the topic '{topic}'."))
}
