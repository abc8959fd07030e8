//! Says how a query is understood, and what it saves work with.

use std::fmt;

use crate::clues;
use crate::query::{Expr, Query};

/// The plan of a query. `Display` writes it for a terminal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explanation {
    /// The query with every operator and with absolute times.
    pub query: String,
    /// The terms and numbers that select blocks; `None` if they exclude no block.
    pub index: Option<String>,
    /// The bytes that a record must contain to be parsed; `None` if every record is.
    pub prefilter: Option<String>,
    /// The conditions that exclude no block by themselves.
    pub unindexed: Vec<String>,
}

impl Query {
    /// Returns the plan of the query. It depends on no topic; [`Cost`](crate::Cost) has the work of a search.
    pub fn explain(&self) -> Explanation {
        let (lookups, needles) = (clues::lookups(&self.root), clues::needles(&self.root));
        let mut unindexed = Vec::new();
        add_unindexed(&self.root, &mut unindexed);
        Explanation {
            query: self.to_string(),
            index: (!lookups.is_open()).then(|| lookups.to_string()),
            prefilter: (!needles.is_open()).then(|| needles.to_string()),
            unindexed,
        }
    }
}

fn add_unindexed(expr: &Expr, all: &mut Vec<String>) {
    match expr {
        Expr::All(parts) | Expr::Any(parts) => parts.iter().for_each(|part| add_unindexed(part, all)),
        Expr::Position(..) => {}
        clause => all.extend(clues::lookups(clause).is_open().then(|| clause.to_string())),
    }
}

impl fmt::Display for Explanation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "query      {}", self.query)?;
        writeln!(out, "index      {}", self.index.as_deref().unwrap_or("excludes blocks only by offset and time"))?;
        self.unindexed.iter().try_for_each(|clause| writeln!(out, "unindexed  {clause}"))?;
        writeln!(out, "prefilter  {}", self.prefilter.as_deref().unwrap_or("none: every record is parsed"))
    }
}
