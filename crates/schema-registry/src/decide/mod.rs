//! The rules of the registry. Each decision reads the state and returns the changes to append; none changes the state.

mod candidate;
mod check;
mod configure;
mod delete;
mod lookup;
mod register;
mod tags;

use chronik_schema::Level;

use crate::error::{ApiError, Code};
use crate::parsed::Cache;
use crate::rights::Rights;
use crate::settings::{Config, Mode};
use crate::state::State;
use crate::subject::Subject;
pub(crate) use candidate::Submission;
pub(crate) use register::Registration;

/// The inputs of the decisions for one request.
#[derive(Clone, Copy)]
pub(crate) struct Decider<'a> {
    pub(crate) state: &'a State,
    pub(crate) cache: &'a Cache,
    pub(crate) default_level: Level,
    pub(crate) rights: Rights<'a>,
    pub(crate) now_ms: i64,
    pub(crate) is_below_level_10: bool,
}

impl Decider<'_> {
    pub(crate) fn config(&self, subject: &Subject) -> Config {
        self.state.config_in_effect(subject, self.default_level)
    }

    fn check_writable(&self, subject: &Subject) -> Result<(), ApiError> {
        if !matches!(self.state.mode_in_effect(subject), Mode::ReadOnly | Mode::ReadOnlyOverride) {
            return Ok(());
        }
        let scope =
            if subject.is_context() { format!("Context {}", subject.context) } else { format!("Subject {subject}") };
        Err(Code::NotPermitted.because(format!("{scope} is in read-only mode; set its mode to READWRITE first.")))
    }
}
