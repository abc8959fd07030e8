//! Decides whether a reader's schema accepts every value that a writer's accepts, keyword by keyword.
//!
//! The verdicts and their names are those of Confluent's registry. Keywords that it passes over, such as `if` and
//! `patternProperties`, are compared too: a change that is not known to be safe is a reason.

use std::collections::{BTreeSet, HashMap};

use indexmap::IndexSet;

use super::matching::{count_pairs, signatures};
use super::model::{Combinator, JsonSchema, NEVER, NodeId, Rule, Shape, Typed, is_multiple};
use crate::comparison::{Comparison, Reasons, TooComplex, add};
use crate::error::shorten;

pub(super) type Verdict = Result<Reasons, TooComplex>;

impl JsonSchema {
    /// With `is_lenient`, optional properties may be added and removed whether or not an object is open.
    pub(crate) fn compare(&self, writer: &Self, is_lenient: bool, comparison: Comparison) -> Verdict {
        let (assumed, refuted) = Default::default();
        let mut checker = Checker { reader: self, writer, is_lenient, comparison, is_swapped: false, assumed, refuted };
        checker.pair("#", self.root, writer.root)
    }
}

pub(super) struct Checker<'a> {
    pub(super) reader: &'a JsonSchema,
    pub(super) writer: &'a JsonSchema,
    pub(super) is_lenient: bool,
    pub(super) comparison: Comparison<'a>,
    /// Below `not`, reader and writer have changed places.
    is_swapped: bool,
    /// The pairs in progress, which ends a recursive schema, and those that were found compatible on that assumption.
    assumed: IndexSet<(bool, NodeId, NodeId)>,
    refuted: HashMap<(bool, NodeId, NodeId), Reasons>,
}

impl Checker<'_> {
    pub(super) fn pair(&mut self, step: &str, reader: NodeId, writer: NodeId) -> Verdict {
        let (reader, writer) = (self.reader.resolve(reader), self.writer.resolve(writer));
        let key = (self.is_swapped, reader, writer);
        self.comparison.enter(step)?;
        let reasons = if let Some(reasons) = self.refuted.get(&key) {
            self.comparison.repeat(reasons)?
        } else if let (position, true) = self.assumed.insert_full(key) {
            let reasons = self.rules(reader, writer)?;
            if !reasons.is_empty() {
                // The results since then may rest on this pair.
                self.assumed.truncate(position);
                self.remember(key, &reasons)?;
            }
            reasons
        } else {
            Vec::new()
        };
        self.comparison.leave();
        Ok(reasons)
    }

    /// `true` and `false` are one node each, whose reasons would name the place of their first use.
    fn remember(&mut self, key: (bool, NodeId, NodeId), reasons: &Reasons) -> Result<(), TooComplex> {
        if key.1.min(key.2) > NEVER {
            self.refuted.insert(key, self.comparison.repeat(reasons)?);
        }
        Ok(())
    }

    pub(super) fn fits(&mut self, reader: NodeId, writer: NodeId) -> Result<bool, TooComplex> {
        Ok(self.pair("", reader, writer)?.is_empty())
    }

    /// Returns one reason: `subject` is one thing in the reader's schema and another in the writer's.
    pub(super) fn differs(
        &mut self,
        kind: &str,
        step: &str,
        subject: &str,
        in_reader: &str,
        in_writer: &str,
    ) -> Reasons {
        let Comparison { reader, writer, .. } = self.comparison;
        let (in_reader, in_writer) = (shorten(in_reader), shorten(in_writer));
        let description = format!("{subject} is {in_reader} in the {reader} schema, and {in_writer} in the {writer}");
        vec![self.comparison.reason(kind, step, description)]
    }

    fn rules(&mut self, reader_id: NodeId, writer_id: NodeId) -> Verdict {
        let (reader, writer) = (&self.reader.nodes[reader_id], &self.writer.nodes[writer_id]);
        let is_compatible = match (&reader.rule, &writer.rule) {
            (Rule::Any, _) | (_, Rule::Never) => true,
            (Rule::Combined(combinator, members), Rule::Combined(written, others)) => {
                return self.combined((*combinator, members), (*written, others));
            }
            (Rule::Combined(_, members), _) if members.len() == 1 => return self.pair("", members[0], writer_id),
            (_, Rule::Combined(_, members)) if members.len() == 1 => return self.pair("", reader_id, members[0]),
            (Rule::Combined(Combinator::Any | Combinator::One, members), _) => {
                self.any(members.iter().map(|&member| (member, writer_id)))?
            }
            (_, Rule::Combined(Combinator::All, members)) => {
                self.any(members.iter().map(|&member| (reader_id, member)))?
            }
            (Rule::Typed(reader), Rule::Typed(writer)) if is_same_type(&reader.shape, &writer.shape) => {
                return self.typed(reader, writer);
            }
            (Rule::Values(reader), Rule::Values(writer)) => return self.values(reader, writer),
            (Rule::Not(reader), Rule::Not(writer)) => return self.negated(*reader, *writer),
            (Rule::Conditional { .. }, Rule::Conditional { .. }) => {
                return self.conditional(&reader.rule, &writer.rule);
            }
            (Rule::External(reader), Rule::External(writer)) => reader == writer,
            _ => false,
        };
        if is_compatible || (reader.is_connect_bytes && writer.is_connect_bytes) {
            return Ok(Vec::new());
        }
        Ok(self.differs("TYPE_CHANGED", "", "The type", describe(&reader.rule), describe(&writer.rule)))
    }

    fn any(&mut self, pairs: impl Iterator<Item = (NodeId, NodeId)>) -> Result<bool, TooComplex> {
        pairs.map(|(reader, writer)| self.fits(reader, writer)).find(|fits| *fits != Ok(false)).unwrap_or(Ok(false))
    }

    fn combined(&mut self, reader: (Combinator, &[NodeId]), writer: (Combinator, &[NodeId])) -> Verdict {
        let ((combinator, members), (written, others)) = (reader, writer);
        let (keyword, written_keyword) = (combinator.keyword(), written.keyword());
        let is_extended = combinator == written
            || combinator == Combinator::Any
            || (others.len() == 1 && (members.len() == 1 || combinator == Combinator::One))
            || (members.len() == 1 && written == Combinator::All);
        if !is_extended {
            return Ok(self.differs("COMBINED_TYPE_CHANGED", "", "The combination", keyword, written_keyword));
        }
        let change = match members.len().cmp(&others.len()) {
            std::cmp::Ordering::Greater if combinator == Combinator::All => Some("PRODUCT_TYPE_EXTENDED"),
            std::cmp::Ordering::Less if written != Combinator::All => Some("SUM_TYPE_NARROWED"),
            _ => None,
        };
        let counts = (members.len().to_string(), others.len().to_string());
        let subject = format!("The number of schemas in {keyword}");
        let mut reasons = change.map_or_else(Vec::new, |kind| self.differs(kind, "", &subject, &counts.0, &counts.1));
        let lefts = signatures(self.reader, members, self.comparison.budget)?;
        let rights = signatures(self.writer, others, self.comparison.budget)?;
        let pairs = count_pairs(&lefts, &rights, &mut |member, other| {
            Ok(self.pair(&format!("{keyword}/{member}"), members[member], others[other])?.is_empty())
        })?;
        if pairs < members.len().min(others.len()) {
            let subject = format!("A schema in {keyword}");
            reasons.extend(self.differs(
                "COMBINED_TYPE_SUBSCHEMAS_CHANGED",
                "",
                &subject,
                "narrower or missing",
                "present",
            ));
            if members.len() == others.len() {
                for (index, (&member, &other)) in members.iter().zip(others).enumerate() {
                    add(&mut reasons, self.pair(&format!("{keyword}/{index}"), member, other)?);
                }
            }
        }
        Ok(reasons)
    }

    fn values(&mut self, values: &BTreeSet<String>, written: &BTreeSet<String>) -> Verdict {
        self.comparison.budget.spend((values.len() + written.len()) / 4)?;
        let Some(missing) = written.difference(values).next() else { return Ok(Vec::new()) };
        let kind = if values.is_subset(written) { "ENUM_ARRAY_NARROWED" } else { "ENUM_ARRAY_CHANGED" };
        Ok(self.differs(kind, "enum", &format!("The value {}", shorten(missing)), "missing", "allowed"))
    }

    fn negated(&mut self, reader: NodeId, writer: NodeId) -> Verdict {
        if self.fits_in_reverse(reader, writer)? {
            return Ok(Vec::new());
        }
        Ok(self.differs("NOT_TYPE_EXTENDED", "not", "A value", "excluded", "not"))
    }

    fn conditional(&mut self, reader: &Rule, writer: &Rule) -> Verdict {
        let (
            &Rule::Conditional { condition, then, otherwise },
            &Rule::Conditional { condition: written, then: written_then, otherwise: written_otherwise },
        ) = (reader, writer)
        else {
            return Ok(Vec::new());
        };
        if !self.fits(condition, written)? || !self.fits_in_reverse(condition, written)? {
            return Ok(self.differs("CONDITION_CHANGED", "if", "The condition", "one schema", "another"));
        }
        let mut reasons = self.pair("then", then, written_then)?;
        add(&mut reasons, self.pair("else", otherwise, written_otherwise)?);
        Ok(reasons)
    }

    /// Returns whether the writer's node accepts every value of the reader's.
    pub(super) fn fits_in_reverse(&mut self, reader: NodeId, writer: NodeId) -> Result<bool, TooComplex> {
        self.swap();
        let fits = self.fits(writer, reader);
        self.swap();
        fits
    }

    fn swap(&mut self) {
        std::mem::swap(&mut self.reader, &mut self.writer);
        self.is_swapped = !self.is_swapped;
    }

    fn typed(&mut self, reader: &Typed, writer: &Typed) -> Verdict {
        let mut reasons = self.bounds(reader, writer);
        let more = match (&reader.shape, &writer.shape) {
            (Shape::Object(reader), Shape::Object(writer)) => self.object(reader, writer)?,
            (Shape::Array(rules), Shape::Array(written)) => self.array(rules, written, reader.bound("maxContains"))?,
            (reader, writer) => self.scalar(reader, writer),
        };
        add(&mut reasons, more);
        Ok(reasons)
    }

    fn bounds(&mut self, reader: &Typed, writer: &Typed) -> Reasons {
        let mut reasons = Vec::new();
        for &(bound, limit) in &reader.bounds {
            let (change, written) = match writer.bound(bound.keyword) {
                None => ("ADDED", "missing".to_owned()),
                Some(written) if bound.is_upper() && limit < written => ("DECREASED", written.to_string()),
                Some(written) if !bound.is_upper() && limit > written => ("INCREASED", written.to_string()),
                Some(_) => continue,
            };
            let kind = format!("{}_{change}", bound.kind);
            reasons.extend(self.differs(&kind, bound.keyword, bound.keyword, &limit.to_string(), &written));
        }
        reasons
    }

    fn scalar(&mut self, reader: &Shape, writer: &Shape) -> Reasons {
        let mut reasons = Vec::new();
        if reader.name() == "integer" && writer.name() == "number" {
            reasons = self.differs("TYPE_NARROWED", "", "The type", "integer", "number");
        }
        let (kind, keyword, value, written) = match (reader, writer) {
            (Shape::String { pattern: Some(pattern) }, Shape::String { pattern: written }) => match written {
                None => ("PATTERN_ADDED", "pattern", shorten(&pattern.text).to_owned(), None),
                Some(written) if written.text == pattern.text => return reasons,
                Some(written) => (
                    "PATTERN_CHANGED",
                    "pattern",
                    shorten(&pattern.text).to_owned(),
                    Some(shorten(&written.text).to_owned()),
                ),
            },
            (&Shape::Number { multiple_of: Some(factor), .. }, &Shape::Number { multiple_of: written, .. }) => {
                let kind = match written {
                    None => "MULTIPLE_OF_ADDED",
                    Some(written) if written == factor || is_multiple(written, factor) => return reasons,
                    Some(written) if is_multiple(factor, written) => "MULTIPLE_OF_EXPANDED",
                    Some(_) => "MULTIPLE_OF_CHANGED",
                };
                (kind, "multipleOf", factor.to_string(), written.map(|written| written.to_string()))
            }
            _ => return reasons,
        };
        reasons.extend(self.differs(kind, keyword, keyword, &value, written.as_deref().unwrap_or("missing")));
        reasons
    }
}

fn is_same_type(a: &Shape, b: &Shape) -> bool {
    std::mem::discriminant(a) == std::mem::discriminant(b)
}

fn describe(rule: &Rule) -> &str {
    match rule {
        Rule::Any | Rule::Reference(_) => "any value",
        Rule::Never => "no value",
        Rule::External(uri) => uri,
        Rule::Values(_) => "an enum",
        Rule::Typed(typed) => typed.shape.name(),
        Rule::Combined(combinator, _) => combinator.keyword(),
        Rule::Not(_) => "a negation",
        Rule::Conditional { .. } => "a condition",
    }
}
