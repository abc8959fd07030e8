//! Decides whether a record is a hit.
//!
//! One walk over the record serves all clauses, and ends as soon as the result is certain.

use std::ops::{ControlFlow, RangeInclusive};

use crate::json::{Scalar, Walker};
use crate::meter::Meter;
use crate::query::{Coordinate, Expr, Field, Query, Scratch, Test};
use crate::record::{self, Decoder, PathLengths, Record, Undecoded};

/// The result for one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Hit,
    Miss,
    /// The result depends on a value that is too large for a pattern.
    TooLarge,
    /// The result depends on a key or value that cannot be decoded.
    SchemaUnavailable,
    /// The meter has stopped the work.
    Stopped,
}

pub(crate) struct Matcher<'q> {
    root: Node,
    clauses: Vec<(&'q Field, &'q Test)>,
    /// For each clause, its result for the current record.
    results: Vec<Truth>,
    /// The clauses that met a value that is too large for them.
    undecided: Vec<usize>,
    has_positions: bool,
    lengths: PathLengths,
    walker: Walker,
    scratch: Scratch,
    displayed: Vec<u8>,
}

/// AND is the minimum, and OR the maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Truth {
    False,
    Unknown,
    True,
}

enum Node {
    All(Vec<Node>),
    Any(Vec<Node>),
    Not(Box<Node>),
    Clause(usize),
    Position(Coordinate, RangeInclusive<i64>),
    Tombstone,
}

impl<'q> Matcher<'q> {
    pub(crate) fn new(query: &'q Query) -> Self {
        let mut clauses = Vec::new();
        let root = Node::of(&query.root, &mut clauses);
        let mut has_positions = false;
        query.root.for_each_clause(&mut |clause| has_positions |= !matches!(clause, Expr::Content(..)));
        let results = vec![Truth::Unknown; clauses.len()];
        let lengths = clauses.iter().fold(PathLengths::NONE, |lengths, (field, _)| field.add_lengths(lengths));
        let (walker, scratch, displayed) = Default::default();
        Self { root, clauses, results, undecided: Vec::new(), has_positions, lengths, walker, scratch, displayed }
    }

    pub(crate) fn decide(
        &mut self,
        partition: i32,
        record: &Record<'_>,
        decoder: Option<&dyn Decoder>,
        meter: &mut Meter<'_>,
    ) -> Verdict {
        let Self { root, clauses, results, undecided, has_positions, lengths, walker, scratch, displayed } = self;
        results.fill(Truth::Unknown);
        undecided.clear();
        let mut truth = if *has_positions { root.truth(partition, record, results) } else { Truth::Unknown };
        let mut undecoded = Undecoded::default();
        if truth == Truth::Unknown {
            undecoded = record::walk_some(record, walker, decoder, *lengths, &mut |place, scalar| {
                if meter.spend(clauses.len()) {
                    return ControlFlow::Break(());
                }
                for (index, (field, test)) in clauses.iter().enumerate() {
                    if !field.contains(place) || results[index] == Truth::True {
                        continue;
                    }
                    match test.passes(scalar, scratch, meter) {
                        Some(false) => continue,
                        Some(true) => results[index] = Truth::True,
                        None => undecided.push(index),
                    }
                    truth = root.truth(partition, record, results);
                    if truth != Truth::Unknown {
                        return ControlFlow::Break(());
                    }
                }
                ControlFlow::Continue(())
            });
        }
        if truth == Truth::Unknown {
            displayed.clear();
            for (index, (field, test)) in clauses.iter().enumerate() {
                if results[index] == Truth::Unknown && matches!((field, test), (Field::Any, Test::Contains(_))) {
                    if displayed.is_empty() {
                        record::display(record, walker, decoder, displayed);
                    }
                    if test.passes(Scalar::Text(displayed), scratch, meter) == Some(true) {
                        results[index] = Truth::True;
                    }
                }
                let has_seen_all = !field.reaches(undecoded) && !undecided.contains(&index) && !meter.has_stopped();
                if has_seen_all && results[index] == Truth::Unknown {
                    results[index] = Truth::False;
                }
            }
            truth = root.truth(partition, record, results);
        }
        match truth {
            Truth::True => Verdict::Hit,
            Truth::False => Verdict::Miss,
            Truth::Unknown if meter.has_stopped() => Verdict::Stopped,
            Truth::Unknown if undecoded.any() => Verdict::SchemaUnavailable,
            Truth::Unknown => Verdict::TooLarge,
        }
    }
}

impl Node {
    fn of<'q>(expr: &'q Expr, clauses: &mut Vec<(&'q Field, &'q Test)>) -> Self {
        match expr {
            Expr::All(parts) => Self::All(parts.iter().map(|part| Self::of(part, clauses)).collect()),
            Expr::Any(parts) => Self::Any(parts.iter().map(|part| Self::of(part, clauses)).collect()),
            Expr::Not(inner) => Self::Not(Box::new(Self::of(inner, clauses))),
            Expr::Content(field, test) => {
                clauses.push((field, test));
                Self::Clause(clauses.len() - 1)
            }
            Expr::Position(coordinate, range) => Self::Position(*coordinate, range.clone()),
            Expr::Tombstone => Self::Tombstone,
        }
    }

    fn truth(&self, partition: i32, record: &Record<'_>, results: &[Truth]) -> Truth {
        let truth = |node: &Self| node.truth(partition, record, results);
        let holds = match self {
            Self::Clause(index) => return results[*index],
            Self::All(parts) => return parts.iter().map(truth).min().unwrap_or(Truth::True),
            Self::Any(parts) => return parts.iter().map(truth).max().unwrap_or(Truth::False),
            Self::Not(inner) => match truth(inner) {
                Truth::Unknown => return Truth::Unknown,
                known => known == Truth::False,
            },
            Self::Position(coordinate, range) => range.contains(&coordinate.of(partition, record)),
            Self::Tombstone => record.value.is_none(),
        };
        if holds { Truth::True } else { Truth::False }
    }
}

impl Coordinate {
    pub(crate) fn of(self, partition: i32, record: &Record<'_>) -> i64 {
        match self {
            Self::Partition => partition.into(),
            Self::Offset => record.offset,
            Self::Timestamp => record.timestamp,
        }
    }
}
