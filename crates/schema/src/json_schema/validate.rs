//! Checks a value against a schema, before it becomes a record.
//!
//! These parts are not checked: `format`, `unevaluatedItems`, `unevaluatedProperties`, a `$ref` to an unknown document,
//! and patterns that are too large or cannot be matched in linear time.

use std::collections::HashSet;

use super::model::{
    ArrayRules, Combinator, JsonSchema, NodeId, ObjectRules, Pattern, Rest, Rule, Shape, Typed, canonical, is_multiple,
};
use crate::comparison::Budget;
use crate::error::{RecordError, shorten};
use crate::json::{Json, Object, Value};
use crate::limits::RECURSION_MAX;

type Checked = Result<(), RecordError>;

impl JsonSchema {
    pub(crate) fn validate(&self, json: &Json, budget: Budget) -> Checked {
        let mut validator = Validator { schema: self, budget, depth: 0, has_given_up: false };
        let result = validator.value(self.root, json);
        if validator.has_given_up { Err(given_up()) } else { result }
    }
}

struct Validator<'a> {
    schema: &'a JsonSchema,
    budget: Budget,
    depth: usize,
    /// Below `not` or `anyOf`, the error of a limit would pass for a value that does not fit.
    has_given_up: bool,
}

impl Validator<'_> {
    fn value(&mut self, id: NodeId, json: &Json) -> Checked {
        self.has_given_up |= self.depth > RECURSION_MAX;
        self.spend(1)?;
        self.depth += 1;
        let result = self.rule(self.schema.rule(id), json);
        self.depth -= 1;
        result
    }

    fn rule(&mut self, rule: &Rule, json: &Json) -> Checked {
        match rule {
            Rule::Any | Rule::Reference(_) | Rule::External(_) => Ok(()),
            Rule::Never => Err(RecordError::new("the schema allows no value here")),
            Rule::Values(values) => {
                demand(values.contains(&self.canonical(json)?), || json.mismatch("a value of the enum"))
            }
            Rule::Typed(typed) => self.typed(typed, json),
            Rule::Combined(Combinator::All, members) => members.iter().try_for_each(|&member| self.value(member, json)),
            Rule::Combined(combinator, members) => self.alternatives(*combinator, members, json),
            Rule::Not(excluded) => {
                demand(self.value(*excluded, json).is_err(), || json.mismatch("a value outside \"not\""))
            }
            Rule::Conditional { condition, then, otherwise } => {
                let branch = if self.value(*condition, json).is_ok() { then } else { otherwise };
                self.value(*branch, json)
            }
        }
    }

    fn alternatives(&mut self, combinator: Combinator, members: &[NodeId], json: &Json) -> Checked {
        let mut fitting = 0;
        let mut deepest = json.mismatch(&format!("a value that fits a schema of {}", combinator.keyword()));
        for &member in members {
            match self.value(member, json) {
                Ok(()) if combinator == Combinator::Any => return Ok(()),
                Ok(()) => fitting += 1,
                Err(error) if self.has_given_up => return Err(error),
                Err(error) if error.path.len() > deepest.path.len() => deepest = error,
                Err(_) => {}
            }
        }
        demand(fitting < 2, || RecordError::new("the value fits several schemas of oneOf"))?;
        demand(fitting == 1, || deepest)
    }

    fn typed(&mut self, typed: &Typed, json: &Json) -> Checked {
        let size = match (&typed.shape, &json.value) {
            (Shape::Null, Value::Null) | (Shape::Boolean, Value::Bool(_)) => return Ok(()),
            (&Shape::Number { is_integer, multiple_of }, Value::Number(_)) => number(json, is_integer, multiple_of)?,
            (Shape::String { pattern }, Value::String(text)) => self.string(pattern.as_ref(), text)?,
            (Shape::Array(rules), Value::Array(items)) => {
                self.array(typed, rules, items).map(|()| items.len() as f64)?
            }
            (Shape::Object(rules), Value::Object(object)) => {
                self.object(rules, object, json).map(|()| object.len() as f64)?
            }
            (shape, _) => return demand(!typed.is_demanded, || json.mismatch(shape.name())),
        };
        check_bounds(typed, false, size)
    }

    /// Returns the length.
    fn string(&mut self, pattern: Option<&Pattern>, text: &str) -> Result<f64, RecordError> {
        self.spend(text.len() / 256)?;
        if let Some(pattern) = pattern
            && self.matches(pattern, text)? == Some(false)
        {
            return Err(RecordError::new(format!("{:?} does not match {}", shorten(text), shorten(&pattern.text))));
        }
        Ok(text.chars().count() as f64)
    }

    fn array(&mut self, typed: &Typed, rules: &ArrayRules, items: &[Json]) -> Checked {
        let mut seen = HashSet::new();
        for (index, item) in items.iter().enumerate() {
            let node = rules.prefix.get(index).copied().or(checked(rules.rest));
            node.map_or(self.spend(1), |node| self.value(node, item)).map_err(|error| error.within(index))?;
            if rules.is_unique && !seen.insert(self.canonical(item)?) {
                return Err(RecordError::new("an equal item comes before this one").within(index));
            }
        }
        let Some(contains) = rules.contains else { return Ok(()) };
        check_bounds(typed, true, items.iter().filter(|item| self.value(contains, item).is_ok()).count() as f64)
    }

    fn object(&mut self, rules: &ObjectRules, object: &Object, json: &Json) -> Checked {
        self.spend(rules.required.len() / 4)?;
        require(&mut rules.required.iter(), object)?;
        for (name, value) in object {
            self.property(rules, name, value).map_err(|error| error.within(name))?;
            if let Some(names) = rules.dependent_names.get(name) {
                self.spend(names.len() / 4)?;
                require(&mut names.iter(), object)?;
            }
            rules.dependent_schemas.get(name).map_or(Ok(()), |&node| self.value(node, json))?;
        }
        Ok(())
    }

    fn property(&mut self, rules: &ObjectRules, name: &str, value: &Json) -> Checked {
        self.value(rules.names, &Json { offset: value.offset, value: Value::String(name.to_owned()) })?;
        let listed = rules.properties.get(name);
        let mut is_named = listed.is_some();
        listed.map_or(Ok(()), |&node| self.value(node, value))?;
        for (pattern, node) in &rules.patterns {
            let matches = self.matches(pattern, name)?;
            is_named |= matches != Some(false);
            if matches == Some(true) {
                self.value(*node, value)?;
            }
        }
        checked(rules.rest).filter(|_| !is_named).map_or(Ok(()), |node| self.value(node, value))
    }

    fn matches(&mut self, pattern: &Pattern, text: &str) -> Result<Option<bool>, RecordError> {
        self.spend(pattern.cost(text)).map(|()| pattern.matches(text))
    }

    fn canonical(&mut self, json: &Json) -> Result<String, RecordError> {
        let text = canonical(json);
        self.spend(text.len() / 16).map(|()| text)
    }

    fn spend(&mut self, steps: usize) -> Checked {
        self.has_given_up |= self.budget.spend(steps).is_err();
        demand(!self.has_given_up, given_up)
    }
}

fn number(json: &Json, is_integer: bool, multiple_of: Option<f64>) -> Result<f64, RecordError> {
    let number: f64 = json.as_number().unwrap_or_default();
    demand(!is_integer || number.fract() == 0.0, || json.mismatch("integer"))?;
    match multiple_of {
        Some(factor) if !is_multiple(number, factor) => Err(json.mismatch(&format!("a multiple of {factor}"))),
        _ => Ok(number),
    }
}

fn check_bounds(typed: &Typed, is_contains: bool, value: f64) -> Checked {
    let mut bounds = typed.bounds.iter().filter(|(bound, _)| bound.keyword.ends_with("Contains") == is_contains);
    match bounds.find(|(bound, limit)| !bound.admits(*limit, value)) {
        Some((bound, limit)) => Err(RecordError::new(format!("{} is {limit}, found {value}", bound.keyword))),
        None => Ok(()),
    }
}

fn require(names: &mut dyn Iterator<Item = &String>, object: &Object) -> Checked {
    for name in names {
        demand(object.contains_key(name), || RecordError::new("the required property is missing").within(name))?;
    }
    Ok(())
}

fn checked(rest: Rest) -> Option<NodeId> {
    (!rest.keyword.starts_with("unevaluated")).then_some(rest.node)
}

fn demand(holds: bool, error: impl FnOnce() -> RecordError) -> Checked {
    if holds { Ok(()) } else { Err(error()) }
}

fn given_up() -> RecordError {
    RecordError::new("checking the record against the schema takes too many steps or levels")
}
