//! The result and the limits of comparing a reader's schema with a writer's.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::error::shorten;
use crate::limits::{REASONS_MAX, RECURSION_MAX, STEPS_MAX};

/// One reason why a reader cannot read all records of a writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    /// The name that Confluent's registry has for this kind of change, such as `TYPE_MISMATCH`.
    pub kind: String,
    /// The place in the schema.
    pub path: String,
    /// A sentence that speaks of the "new" and the "old" schema.
    pub description: String,
    /// Java Avro's message, for an Avro schema.
    pub detail: Option<String>,
}

/// Prints the form of Confluent's verbose messages.
impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{errorType:'{}', description:'{} (path '{}')'", self.kind, self.description, self.path)?;
        if let Some(detail) = &self.detail {
            write!(f, ", additionalInfo:'{detail}'")?;
        }
        f.write_str("}")
    }
}

/// A comparison was given up, so the schemas count as incompatible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the comparison with earlier versions needs more than {STEPS_MAX} steps or {RECURSION_MAX} levels; simplify the \
     schema, or choose a compatibility level that compares less"
)]
pub struct TooComplex;

/// The work that is left. It is counted in steps, so that all nodes decide alike however busy they are.
#[derive(Debug)]
pub(crate) struct Budget(u64);

impl Budget {
    pub(crate) fn new() -> Self {
        Self(STEPS_MAX)
    }

    /// Returns a budget for work that also grows with the length of an input.
    pub(crate) fn for_input(bytes: usize) -> Self {
        Self(STEPS_MAX + 4 * bytes as u64)
    }

    pub(crate) fn spend(&mut self, steps: usize) -> Result<(), TooComplex> {
        let left = self.0.checked_sub(steps as u64);
        self.0 = left.unwrap_or(0);
        left.map(drop).ok_or(TooComplex)
    }

    pub(crate) fn is_spent(&self) -> bool {
        self.0 == 0
    }
}

pub(crate) type Reasons = Vec<Incompatibility>;

/// The state that the comparisons of all formats share.
pub(crate) struct Comparison<'a> {
    /// "new" or "old".
    pub(crate) reader: &'static str,
    pub(crate) writer: &'static str,
    pub(crate) budget: &'a mut Budget,
    /// The steps from the root to the current place.
    pub(crate) path: Vec<String>,
    depth: usize,
}

impl<'a> Comparison<'a> {
    pub(crate) fn new(is_reader_new: bool, budget: &'a mut Budget) -> Self {
        let (reader, writer) = if is_reader_new { ("new", "old") } else { ("old", "new") };
        Self { reader, writer, budget, path: Vec::new(), depth: 0 }
    }

    /// Begins the comparison of two nested types. [`Comparison::leave`] ends it.
    pub(crate) fn enter(&mut self, step: &str) -> Result<(), TooComplex> {
        self.path.push(shorten(step).to_owned());
        self.depth += 1;
        if self.depth > RECURSION_MAX { Err(TooComplex) } else { self.budget.spend(1) }
    }

    pub(crate) fn leave(&mut self) {
        self.path.pop();
        self.depth -= 1;
    }

    /// Returns a reason for the place `step` below the current one. An empty step is the current place.
    pub(crate) fn reason(&mut self, kind: &str, step: &str, description: String) -> Incompatibility {
        let steps = self.path.iter().map(String::as_str).chain([shorten(step)]).filter(|step| !step.is_empty());
        let mut path = steps.collect::<Vec<_>>().join("/");
        if !path.starts_with('#') {
            path.insert(0, '/');
        }
        // The next step fails if this one has used up the budget.
        let _ = self.budget.spend(4 + path.len() / 32);
        Incompatibility { kind: kind.to_owned(), path, description, detail: None }
    }

    /// Returns a copy of remembered reasons, and pays for it.
    pub(crate) fn repeat(&mut self, reasons: &Reasons) -> Result<Reasons, TooComplex> {
        self.budget.spend(reasons.iter().map(|reason| 4 + reason.path.len() / 32).sum())?;
        Ok(reasons.clone())
    }
}

/// Adds reasons up to the number that a comparison reports.
pub(crate) fn add(reasons: &mut Reasons, more: impl IntoIterator<Item = Incompatibility>) {
    let room = REASONS_MAX.saturating_sub(reasons.len());
    reasons.extend(more.into_iter().take(room));
}

/// Returns a hash that is the same on all nodes with this program. It is never stored.
pub(crate) fn hash_of(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
