//! The names of subjects and contexts. `:.staging:orders-value` is the subject `orders-value` in the context `.staging`.

use std::fmt;
use std::sync::Arc;

use serde::{Serialize, Serializer};

use crate::error::{ApiError, Code};

pub(crate) const DEFAULT_CONTEXT: &str = ".";
/// The context whose settings apply to all contexts. It has no subjects.
pub(crate) const GLOBAL_CONTEXT: &str = ".__GLOBAL";

const NAME_BYTES_MAX: usize = 2048;

/// A subject. With an empty name it stands for its context, which has settings too.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subject {
    pub(crate) context: Arc<str>,
    pub(crate) name: Arc<str>,
}

impl Subject {
    /// Parses a name that is in the default context unless it names another.
    pub fn parse(text: &str) -> Result<Self, ApiError> {
        Self::parse_in(DEFAULT_CONTEXT, text)
    }

    pub(crate) fn parse_in(context: &str, text: &str) -> Result<Self, ApiError> {
        let (context, name) = split(text).unwrap_or((context, text));
        let cause = match () {
            () if context.len() + name.len() > NAME_BYTES_MAX => "it has more than 2048 bytes",
            () if context.chars().chain(name.chars()).any(char::is_control) => "it has a control character",
            () if name.starts_with(":.") || context.contains(':') => "it names two contexts",
            () => return Ok(Self::new(context, name)),
        };
        let text = text[..text.floor_char_boundary(200)].escape_debug();
        Err(Code::InvalidSubject.because(format!("The subject '{text}' is not valid: {cause}.")))
    }

    /// Parses the name of a context: `staging`, `.staging` or `:.staging:`.
    pub(crate) fn parse_context(text: &str) -> Result<Self, ApiError> {
        let bare = text.strip_prefix(':').unwrap_or(text);
        let bare = bare.strip_suffix(':').unwrap_or(bare);
        Self::parse_in(&format!(".{}", bare.strip_prefix('.').unwrap_or(bare)), "")
    }

    pub(crate) fn new(context: &str, name: &str) -> Self {
        Self { context: context.into(), name: name.into() }
    }

    /// Returns the subject that stands for this one's context.
    pub(crate) fn whole_context(&self) -> Self {
        Self { context: self.context.clone(), name: "".into() }
    }

    /// Returns whether it stands for its context.
    pub fn is_context(&self) -> bool {
        self.name.is_empty()
    }

    /// Returns whether the settings of `self` apply to `other`.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        self == other || (self.is_context() && (self.context == other.context || &*self.context == GLOBAL_CONTEXT))
    }

    /// Fails for a name that may have settings, and no versions.
    pub(crate) fn check_takes_versions(&self) -> Result<(), ApiError> {
        if matches!(&*self.name, "" | "*" | "__GLOBAL" | "__EMPTY") || &*self.context == GLOBAL_CONTEXT {
            return Err(Code::InvalidSubject.because(format!("The subject '{self}' is reserved; choose another name.")));
        }
        Ok(())
    }

    /// Returns the topic whose ACLs apply: `T` for `T-key` and `T-value`, otherwise the name itself.
    pub fn topic(&self) -> &str {
        let topic = self.name.strip_suffix("-value").or_else(|| self.name.strip_suffix("-key"));
        topic.filter(|topic| !topic.is_empty()).unwrap_or(&self.name)
    }
}

/// Returns the context and the rest of a qualified name.
pub(crate) fn split(text: &str) -> Option<(&str, &str)> {
    let qualified = text.strip_prefix(':').filter(|rest| rest.starts_with('.'))?;
    Some(qualified.split_once(':').unwrap_or((qualified, "")))
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.context {
            DEFAULT_CONTEXT => f.write_str(&self.name),
            context => write!(f, ":{context}:{}", self.name),
        }
    }
}

impl Serialize for Subject {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
