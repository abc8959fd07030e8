//! The topics of a source that a link copies, and their names here.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::metadata::MetadataError;
use crate::metadata::schemas::SCHEMAS_TOPIC;
use crate::pattern::matches;

/// The keys of a link that choose its topics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    /// Names, and patterns with `*` and `?`.
    pub topics: Vec<String>,
    pub exclude: Vec<String>,
    /// Precedes the name of each mirror.
    pub prefix: String,
    /// Whether the topic of the source's schema registry is copied. It keeps its name.
    pub has_schemas: bool,
    /// The most partitions of all mirrors of the link.
    pub partitions_max: usize,
}

impl Selection {
    /// Returns whether the link copies a topic. A name that begins with `__` has to be given whole.
    pub fn includes(&self, name: &str, is_internal: bool) -> bool {
        if is_internal {
            return name == SCHEMAS_TOPIC && self.has_schemas;
        }
        let is_named = |pattern: &String| pattern == name || (!name.starts_with("__") && matches(pattern, name));
        self.topics.iter().any(is_named) && !self.exclude.iter().any(|pattern| matches(pattern, name))
    }

    /// Checks that the mirrors of the link may have so many partitions.
    pub(super) fn admit(&self, partitions: usize) -> Result<(), MetadataError> {
        let limit = self.partitions_max;
        (partitions <= limit).then_some(()).ok_or_else(|| {
            MetadataError::PolicyViolation(format!(
                "The link would have more than {limit} partitions (max_partitions)."
            ))
        })
    }

    /// Returns the name of the mirror of an included topic.
    pub fn mirror_name(&self, name: &str, is_internal: bool) -> String {
        if is_internal { name.into() } else { format!("{}{name}", self.prefix) }
    }
}
