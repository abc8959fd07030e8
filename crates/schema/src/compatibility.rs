//! The compatibility levels: the directions in which a new schema is compared with earlier ones.

use std::fmt;
use std::str::FromStr;

use crate::comparison::{Budget, Comparison, Incompatibility, TooComplex};
use crate::schema::Schema;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Level {
    None,
    /// The new schema reads the records of the latest version.
    #[default]
    Backward,
    BackwardTransitive,
    /// The latest version reads the records of the new schema.
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

/// Compares one new schema with earlier versions. All its comparisons share one limit of work.
pub struct CompatibilityCheck<'a> {
    new: &'a Schema,
    level: Level,
    is_lenient: bool,
    budget: Budget,
}

impl<'a> CompatibilityCheck<'a> {
    /// `is_lenient` is Confluent's policy `LENIENT`: a JSON Schema may add and remove optional properties.
    pub fn new(new: &'a Schema, level: Level, is_lenient: bool) -> Self {
        Self { new, level, is_lenient, budget: Budget::new() }
    }

    /// Returns the reasons why the new schema may not follow `old`; none if it may.
    pub fn against(&mut self, old: &Schema) -> Result<Vec<Incompatibility>, TooComplex> {
        let mut reasons = Vec::new();
        if matches!(self.level, Level::Forward | Level::ForwardTransitive | Level::Full | Level::FullTransitive) {
            reasons = old.compare(self.new, self.is_lenient, Comparison::new(false, &mut self.budget))?;
        }
        if matches!(self.level, Level::Backward | Level::BackwardTransitive | Level::Full | Level::FullTransitive) {
            reasons.extend(self.new.compare(old, self.is_lenient, Comparison::new(true, &mut self.budget))?);
        }
        Ok(reasons)
    }

    /// Counts the parsing of an earlier version, with its dependencies, as work of this check.
    pub fn count_parsing(&mut self, bytes: usize) -> Result<(), TooComplex> {
        self.budget.spend(bytes / 32)
    }
}

impl Level {
    pub const ALL: [Self; 7] = [
        Self::None,
        Self::Backward,
        Self::BackwardTransitive,
        Self::Forward,
        Self::ForwardTransitive,
        Self::Full,
        Self::FullTransitive,
    ];

    /// Returns how many of the newest versions a new schema is compared with.
    pub fn versions_compared(self) -> usize {
        match self {
            Self::None => 0,
            Self::Backward | Self::Forward | Self::Full => 1,
            Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive => usize::MAX,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::None => "NONE",
            Self::Backward => "BACKWARD",
            Self::BackwardTransitive => "BACKWARD_TRANSITIVE",
            Self::Forward => "FORWARD",
            Self::ForwardTransitive => "FORWARD_TRANSITIVE",
            Self::Full => "FULL",
            Self::FullTransitive => "FULL_TRANSITIVE",
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the levels are {}", Level::ALL.map(Level::name).join(", "))]
pub struct UnknownLevel;

impl FromStr for Level {
    type Err = UnknownLevel;

    fn from_str(name: &str) -> Result<Self, UnknownLevel> {
        Self::ALL.into_iter().find(|level| level.name().eq_ignore_ascii_case(name)).ok_or(UnknownLevel)
    }
}
