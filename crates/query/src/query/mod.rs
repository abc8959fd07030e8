//! A query as a tree. The query language and the Elasticsearch subset both compile to it.

pub(crate) mod clause;
mod condition;
mod display;
mod fragment;
mod pattern;
mod phrase;

use std::ops::RangeInclusive;

pub(crate) use self::condition::{Limit, Literal, Range, Scratch, Test};
pub(crate) use self::fragment::Fragment;
pub(crate) use self::pattern::Pattern;
pub(crate) use self::phrase::Phrase;
use crate::limits::{CLAUSES_MAX, PATTERNS_MAX};
use crate::record::{PathLengths, Place, Undecoded};

/// A valid query. `Display` writes it in the query language, with every operator and absolute times.
#[derive(Debug, Clone)]
pub struct Query {
    pub(crate) root: Expr,
    pub(crate) warnings: Vec<String>,
}

impl Query {
    /// Returns the query for the records that display `text`, whatever it would mean in the language.
    pub fn of_text(text: &str) -> Self {
        Self { root: Expr::contains(Field::Any, text.trim().as_bytes()), warnings: Vec::new() }
    }

    /// Restricts the query to records with a timestamp from `from_ms` to before `to_ms`.
    #[must_use]
    pub fn between(self, from_ms: Option<i64>, to_ms: Option<i64>) -> Self {
        if from_ms.is_none() && to_ms.is_none() {
            return self;
        }
        let times = Expr::position(Coordinate::Timestamp, from_ms.map(|ms| (ms, true)), to_ms.map(|ms| (ms, false)));
        Self { root: Expr::all(vec![self.root, times]), ..self }
    }

    /// Returns the fields of the value that the query names, each once.
    pub(crate) fn paths(&self) -> Vec<Field> {
        let mut fields = Vec::new();
        self.root.for_each_clause(&mut |clause| {
            if let Expr::Content(field @ (Field::Path(path) | Field::Below(path)), _) = clause
                && !path.is_empty()
                && !fields.contains(field)
            {
                fields.push(field.clone());
            }
        });
        fields
    }
}

#[derive(Debug, Clone)]
pub(crate) enum Expr {
    /// Without parts, it holds for every record.
    All(Vec<Expr>),
    /// Without parts, it holds for no record.
    Any(Vec<Expr>),
    Not(Box<Expr>),
    /// Holds if one scalar of the field passes the test.
    Content(Field, Test),
    Position(Coordinate, RangeInclusive<i64>),
    Tombstone,
}

impl Expr {
    pub(crate) const EVERYTHING: Self = Self::All(Vec::new());
    pub(crate) const NOTHING: Self = Self::Any(Vec::new());

    pub(crate) fn all(parts: Vec<Self>) -> Self {
        let flat = parts.into_iter().flat_map(|part| if let Self::All(inner) = part { inner } else { vec![part] });
        <[Self; 1]>::try_from(flat.collect::<Vec<_>>()).map_or_else(Self::All, |[only]| only)
    }

    pub(crate) fn any(parts: Vec<Self>) -> Self {
        let flat = parts.into_iter().flat_map(|part| if let Self::Any(inner) = part { inner } else { vec![part] });
        <[Self; 1]>::try_from(flat.collect::<Vec<_>>()).map_or_else(Self::Any, |[only]| only)
    }

    pub(crate) fn contains(field: Field, text: &[u8]) -> Self {
        Self::Content(field, Test::Contains(Fragment::new(text)))
    }

    pub(crate) fn negated(self) -> Self {
        if let Self::Not(inner) = self { *inner } else { Self::Not(Box::new(self)) }
    }

    /// Each end comes with whether it is included.
    pub(crate) fn position(coordinate: Coordinate, low: Option<(i64, bool)>, high: Option<(i64, bool)>) -> Self {
        let low = low.map_or(Some(i64::MIN), |(value, included)| value.checked_add(i64::from(!included)));
        let high = high.map_or(Some(i64::MAX), |(value, included)| value.checked_sub(i64::from(!included)));
        match (low, high) {
            (Some(low), Some(high)) if low <= high => Self::Position(coordinate, low..=high),
            _ => Self::NOTHING,
        }
    }

    /// Holds if the field, or a field within it, has a value other than null.
    pub(crate) fn exists(field: Field) -> Self {
        match field {
            Field::Any => Self::EVERYTHING,
            Field::Path(path) | Field::Below(path) if path.is_empty() => Self::Tombstone.negated(),
            Field::Path(path) => Self::Content(Field::Below(path), Test::Exists),
            field => Self::Content(field, Test::Exists),
        }
    }

    pub(crate) fn for_each_clause(&self, visit: &mut dyn FnMut(&Self)) {
        match self {
            Self::All(parts) | Self::Any(parts) if !parts.is_empty() => {
                parts.iter().for_each(|part| part.for_each_clause(visit));
            }
            Self::Not(inner) => inner.for_each_clause(visit),
            clause => visit(clause),
        }
    }
}

/// Counts the clauses of a query while it is built.
#[derive(Debug, Default)]
pub(crate) struct ClauseCount {
    clauses: usize,
    patterns: usize,
}

impl ClauseCount {
    /// Adds the clauses of `expr`. The error names the limit that they exceed.
    pub(crate) fn add(&mut self, expr: &Expr) -> Result<(), String> {
        expr.for_each_clause(&mut |clause| {
            self.clauses += 1;
            self.patterns += usize::from(matches!(clause, Expr::Content(_, Test::Pattern(_))));
        });
        if self.clauses > CLAUSES_MAX {
            return Err(format!("the query has more than {CLAUSES_MAX} conditions"));
        }
        if self.patterns > PATTERNS_MAX {
            return Err(format!("the query has more than {PATTERNS_MAX} patterns"));
        }
        Ok(())
    }
}

/// A number that says where or when a record was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coordinate {
    Partition,
    Offset,
    Timestamp,
}

/// A set of scalars of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Field {
    /// The key, the header values and the value.
    Any,
    Key,
    Header(String),
    AnyHeader,
    /// The scalars of the value with exactly this path.
    Path(String),
    /// Those with this path or one that continues it. The empty path is the whole value.
    Below(String),
}

impl Field {
    #[inline(always)]
    pub(crate) fn contains(&self, place: Place<'_>) -> bool {
        match (self, place) {
            (Self::Path(wanted), Place::Value(path)) => wanted.as_bytes() == path,
            (Self::Any, _)
            | (Self::Key, Place::Key | Place::DecodedKey)
            | (Self::AnyHeader, Place::Header(_) | Place::DecodedHeader(_)) => true,
            (Self::Header(wanted), Place::Header(name) | Place::DecodedHeader(name)) => wanted.as_bytes() == name,
            (Self::Below(parent), Place::Value(path)) => {
                parent.is_empty() || matches!(path.strip_prefix(parent.as_bytes()), Some([] | [b'.', ..]))
            }
            _ => false,
        }
    }

    /// Returns `lengths` with those of the paths of this field.
    pub(crate) fn add_lengths(&self, lengths: PathLengths) -> PathLengths {
        match self {
            Self::Path(path) => lengths.with(path),
            Self::Any => lengths.with_all_paths().with_key(),
            Self::Below(_) => lengths.with_all_paths(),
            Self::Key => lengths.with_key(),
            Self::Header(_) | Self::AnyHeader => lengths,
        }
    }

    /// Whether the field may have scalars in a part that was not decoded.
    pub(crate) fn reaches(&self, undecoded: Undecoded) -> bool {
        match self {
            Self::Any => undecoded.any(),
            Self::Key => undecoded.key,
            Self::Path(_) | Self::Below(_) => undecoded.value,
            Self::Header(_) | Self::AnyHeader => false,
        }
    }

    /// Returns the field of the value with this name, in which a final `.*` includes the fields within it.
    pub(crate) fn of_value(name: &str) -> Self {
        name.strip_suffix(".*").map_or_else(|| Self::Path(name.to_owned()), |parent| Self::Below(parent.to_owned()))
    }

    /// Whether text is compared with the whole value of this field, and not with its words.
    pub(crate) fn is_whole(&self) -> bool {
        matches!(self, Self::Key | Self::Header(_) | Self::AnyHeader)
    }
}

/// The meaning of a name in a query or an aggregation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Target {
    Content(Field),
    Position(Coordinate),
}

impl Target {
    /// Resolves a name of the query language.
    pub(crate) fn named(name: &str) -> Self {
        Self::Content(match (name, name.split_once('.')) {
            ("partition", _) => return Self::Position(Coordinate::Partition),
            ("offset", _) => return Self::Position(Coordinate::Offset),
            ("timestamp", _) => return Self::Position(Coordinate::Timestamp),
            ("*", _) => Field::Any,
            ("key", _) => Field::Key,
            ("value" | "value.*", _) => Field::Below(String::new()),
            ("headers" | "headers.*", _) => Field::AnyHeader,
            (_, Some(("headers", header))) => Field::Header(header.to_owned()),
            (_, Some(("value", path))) => Field::of_value(path),
            _ => Field::of_value(name),
        })
    }
}
