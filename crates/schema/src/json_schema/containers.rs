//! Compares the rules of two objects or two arrays.
//!
//! An open object accepts any value under a name that it does not list. So a reader that adds a property to it refuses
//! some of the writer's values, and a reader that removes a property from a closed object does too.

use super::compare::{Checker, Verdict};
use super::model::{ANY, ArrayRules, JsonSchema, NodeId, ObjectRules, Rest, Rule};
use crate::comparison::{Reasons, TooComplex, add};
use crate::error::shorten;

impl Checker<'_> {
    pub(super) fn object(&mut self, reader: &ObjectRules, writer: &ObjectRules) -> Verdict {
        self.comparison.budget.spend(reader.required.len() + reader.properties.len() + writer.properties.len())?;
        let mut reasons = self.required(reader, writer);
        for (name, &node) in &reader.properties {
            let step = format!("properties/{}", shorten(name));
            let found = match writer.properties.get(name) {
                Some(&written) => self.pair(&step, node, written)?,
                None => self.added_property(&step, name, reader, writer)?,
            };
            add(&mut reasons, found);
        }
        for (name, &written) in writer.properties.iter().filter(|(name, _)| !reader.properties.contains_key(*name)) {
            add(&mut reasons, self.removed_property(name, written, reader)?);
        }
        add(&mut reasons, self.patterns(reader, writer)?);
        add(&mut reasons, self.dependencies(reader, writer)?);
        add(&mut reasons, self.pair("propertyNames", reader.names, writer.names)?);
        let rest = self.rest("PROPERTIES", reader.rest, writer.rest)?;
        let is_excused =
            |kind: &str| self.is_lenient && (kind.starts_with("ADDITIONAL_P") || kind.starts_with("UNEVALUATED_P"));
        add(&mut reasons, rest.into_iter().filter(|reason| !is_excused(&reason.kind)));
        Ok(reasons)
    }

    /// A default stands in for a required property that the writer has left out.
    fn required(&mut self, reader: &ObjectRules, writer: &ObjectRules) -> Reasons {
        let mut reasons = Vec::new();
        for name in reader.required.difference(&writer.required) {
            let node = reader.properties.get(name);
            let is_added = node.is_some() && !writer.properties.contains_key(name);
            if !is_added && !node.is_some_and(|&node| self.reader.has_default(node)) {
                let (step, subject) = (format!("required/{}", shorten(name)), property(name));
                add(&mut reasons, self.differs("REQUIRED_ATTRIBUTE_ADDED", &step, &subject, "required", "optional"));
            }
        }
        reasons
    }

    fn added_property(&mut self, step: &str, name: &str, reader: &ObjectRules, writer: &ObjectRules) -> Verdict {
        let (node, subject) = (reader.properties[name], property(name));
        let is_required = reader.required.contains(name);
        let needs_value = is_required && !self.reader.has_default(node);
        if writer.patterns.is_empty() && matches!(self.writer.rule(writer.rest.node), Rule::Any) {
            let kind = match (needs_value, is_required) {
                _ if matches!(self.reader.rule(node), Rule::Any) && !needs_value => return Ok(Vec::new()),
                (true, _) => "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                _ if self.is_lenient => return Ok(Vec::new()),
                (_, true) => "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
                _ => "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
            };
            return Ok(self.differs(
                kind,
                step,
                &subject,
                "restricted",
                "free, for lack of additionalProperties: false,",
            ));
        }
        let mut reasons = Vec::new();
        if needs_value {
            reasons =
                self.differs("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", step, &subject, "required", "missing");
        }
        // The lenient policy excuses a property where the writer allows any value, and not where it declares a type.
        if !self.covers(writer, name, |checker, written| {
            Ok((checker.is_lenient && written == ANY) || checker.fits(node, written)?)
        })? {
            let kind = "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
            reasons.extend(self.differs(kind, step, &subject, "listed with a narrower schema", "not listed"));
        }
        Ok(reasons)
    }

    fn removed_property(&mut self, name: &str, written: NodeId, reader: &ObjectRules) -> Verdict {
        if self.covers(reader, name, |checker, node| checker.fits(node, written))? {
            return Ok(Vec::new());
        }
        let is_closed = is_never(self.reader, reader.rest.node)
            && reader.patterns.iter().all(|(pattern, _)| pattern.matches(name) == Some(false));
        let (kind, in_reader) = match is_closed {
            true if self.is_lenient => return Ok(Vec::new()),
            true => ("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", "forbidden"),
            false => ("PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "left to a narrower schema"),
        };
        Ok(self.differs(kind, &format!("properties/{}", shorten(name)), &property(name), in_reader, "listed"))
    }

    /// Returns whether `fits` holds for every schema that may apply to a property that `rules` does not list.
    fn covers(
        &mut self,
        rules: &ObjectRules,
        name: &str,
        fits: impl Fn(&mut Self, NodeId) -> Result<bool, TooComplex>,
    ) -> Result<bool, TooComplex> {
        let mut is_matched = false;
        for (pattern, node) in &rules.patterns {
            self.comparison.budget.spend(pattern.cost(name))?;
            let matches = pattern.matches(name);
            is_matched |= matches == Some(true);
            if matches != Some(false) && !fits(self, *node)? {
                return Ok(false);
            }
        }
        Ok(is_matched || fits(self, rules.rest.node)?)
    }

    /// A pattern that only one side has is compared with the other side's remaining properties.
    fn patterns(&mut self, reader: &ObjectRules, writer: &ObjectRules) -> Verdict {
        self.comparison.budget.spend(reader.patterns.len() * writer.patterns.len() / 8)?;
        let find = |rules: &ObjectRules, text: &str| {
            rules.patterns.iter().find(|(pattern, _)| pattern.text == text).map(|&(_, node)| node)
        };
        let mut reasons = Vec::new();
        for (pattern, node) in &reader.patterns {
            let step = format!("patternProperties/{}", shorten(&pattern.text));
            if let Some(written) = find(writer, &pattern.text) {
                add(&mut reasons, self.pair(&step, *node, written)?);
                continue;
            }
            let mut is_safe = self.fits(*node, writer.rest.node)?;
            for (name, &written) in &writer.properties {
                self.comparison.budget.spend(pattern.cost(name))?;
                is_safe = is_safe && (pattern.matches(name) == Some(false) || self.fits(*node, written)?);
            }
            if !is_safe && !self.is_lenient {
                add(
                    &mut reasons,
                    self.differs("PATTERN_PROPERTY_ADDED", &step, "The pattern", "restricted", "missing"),
                );
            }
        }
        for (pattern, written) in writer.patterns.iter().filter(|(pattern, _)| find(reader, &pattern.text).is_none()) {
            if !self.is_lenient && !self.fits(reader.rest.node, *written)? {
                let step = format!("patternProperties/{}", shorten(&pattern.text));
                add(&mut reasons, self.differs("PATTERN_PROPERTY_REMOVED", &step, "The pattern", "missing", "allowed"));
            }
        }
        Ok(reasons)
    }

    fn dependencies(&mut self, reader: &ObjectRules, writer: &ObjectRules) -> Verdict {
        let mut reasons = Vec::new();
        for (name, names) in &reader.dependent_names {
            self.comparison.budget.spend(1 + names.len())?;
            let kind = match writer.dependent_names.get(name) {
                None => "DEPENDENCY_ARRAY_ADDED",
                Some(written) if names.is_subset(written) => continue,
                Some(written) if written.is_subset(names) => "DEPENDENCY_ARRAY_EXTENDED",
                Some(_) => "DEPENDENCY_ARRAY_CHANGED",
            };
            let (step, subject) =
                (format!("dependencies/{}", shorten(name)), format!("A companion of '{}'", shorten(name)));
            add(&mut reasons, self.differs(kind, &step, &subject, "required", "optional"));
        }
        for (name, &node) in &reader.dependent_schemas {
            let step = format!("dependencies/{}", shorten(name));
            let found = match writer.dependent_schemas.get(name) {
                Some(&written) => self.pair(&step, node, written)?,
                None => self.differs("DEPENDENCY_SCHEMA_ADDED", &step, "The dependent schema", "present", "missing"),
            };
            add(&mut reasons, found);
        }
        Ok(reasons)
    }

    pub(super) fn array(&mut self, reader: &ArrayRules, writer: &ArrayRules, contains_max: Option<f64>) -> Verdict {
        let mut reasons = Vec::new();
        for index in 0..reader.prefix.len().max(writer.prefix.len()) {
            add(&mut reasons, self.item(index, reader, writer)?);
        }
        add(&mut reasons, self.rest("ITEMS", reader.rest, writer.rest)?);
        if let (Some(rest), Some(written)) = (reader.idle_rest, writer.idle_rest) {
            add(&mut reasons, self.rest("ITEMS", rest, written)?);
        }
        if reader.is_unique && !writer.is_unique {
            add(&mut reasons, self.differs("UNIQUE_ITEMS_ADDED", "uniqueItems", "uniqueItems", "true", "false"));
        }
        let found = match (reader.contains, writer.contains) {
            (None, _) => Vec::new(),
            (Some(_), None) => self.differs("CONTAINS_ADDED", "contains", "contains", "present", "missing"),
            // A wider schema counts more items.
            (Some(node), Some(written)) if contains_max.is_some() && !self.fits_in_reverse(node, written)? => {
                self.differs("CONTAINS_CHANGED", "contains", "The schema that maxContains counts", "wider", "narrower")
            }
            (Some(node), Some(written)) => self.pair("contains", node, written)?,
        };
        add(&mut reasons, found);
        Ok(reasons)
    }

    fn item(&mut self, index: usize, reader: &ArrayRules, writer: &ArrayRules) -> Verdict {
        let step = format!("items/{index}");
        let (listed, written) = (reader.prefix.get(index).copied(), writer.prefix.get(index).copied());
        let (node, written_node) = (listed.unwrap_or(reader.rest.node), written.unwrap_or(writer.rest.node));
        // For Confluent's registry, an array with one schema for all items has an open list of positions.
        let is_uniform = writer.prefix.is_empty() && writer.rest.keyword == "items";
        let written_node = if is_uniform { ANY } else { written_node };
        let reasons = self.pair(&step, node, written_node)?;
        let kind = match (listed, written) {
            _ if reasons.is_empty() => return Ok(reasons),
            (Some(_), Some(_)) => return Ok(reasons),
            (_, None) if matches!(self.writer.rule(written_node), Rule::Any) => "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
            (_, None) => "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
            _ if is_never(self.reader, node) => "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
            _ => "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        };
        Ok(self.differs(kind, &step, "The item", "more restricted", "less"))
    }

    fn rest(&mut self, members: &str, reader: Rest, writer: Rest) -> Verdict {
        let (change, in_reader, in_writer) = match (self.reader.rule(reader.node), self.writer.rule(writer.node)) {
            (Rule::Any, _) | (_, Rule::Never) => return Ok(Vec::new()),
            (Rule::Never, _) => ("REMOVED", "false", "not"),
            (_, Rule::Any) => ("NARROWED", "restricted", "not"),
            _ => return self.pair(reader.keyword, reader.node, writer.node),
        };
        let prefix = if reader.keyword.starts_with("unevaluated") { "UNEVALUATED" } else { "ADDITIONAL" };
        let kind = format!("{prefix}_{members}_{change}");
        Ok(self.differs(&kind, reader.keyword, reader.keyword, in_reader, in_writer))
    }
}

fn is_never(schema: &JsonSchema, node: NodeId) -> bool {
    matches!(schema.rule(node), Rule::Never)
}

fn property(name: &str) -> String {
    format!("The property '{}'", shorten(name))
}
