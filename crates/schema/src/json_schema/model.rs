//! A parsed JSON Schema: a graph of nodes that each state one kind of rule.
//!
//! A schema with several kinds, such as `type` and `enum`, is an `allOf` of them, and a list of types is an `anyOf`.
//! Confluent's verdicts follow from this view.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use indexmap::{IndexMap, IndexSet};
use regex_lite::{Regex, RegexBuilder};

use crate::json::{Json, Style, write_display};
use crate::limits::NAME_BYTES_MAX;
use crate::types::Primitive;

pub(super) type NodeId = usize;

/// The patterns of one schema that are compiled, each to at most 64 KiB.
const PATTERNS_MAX: usize = 1000;

/// The node of the schema `true`.
pub(super) const ANY: NodeId = 0;
/// The node of the schema `false`.
pub(super) const NEVER: NodeId = 1;

#[derive(Debug)]
pub(crate) struct JsonSchema {
    pub(super) nodes: Vec<Node>,
    pub(super) root: NodeId,
    pub(super) document: Json,
}

#[derive(Debug)]
pub(super) struct Node {
    pub(super) rule: Rule,
    pub(super) has_default: bool,
    /// Kafka Connect marks bytes, whichever JSON type holds them.
    pub(super) is_connect_bytes: bool,
    /// The type that `format` or Kafka Connect's keywords give a string or a number.
    pub(super) annotated: Option<Primitive>,
}

#[derive(Debug)]
pub(super) enum Rule {
    Any,
    Never,
    /// The target is never a reference itself.
    Reference(NodeId),
    /// A `$ref` to a document that is not known.
    External(String),
    /// `enum` or `const`, each value in its [`canonical`] text.
    Values(BTreeSet<String>),
    Typed(Box<Typed>),
    Combined(Combinator, Vec<NodeId>),
    Not(NodeId),
    Conditional {
        condition: NodeId,
        then: NodeId,
        otherwise: NodeId,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Combinator {
    All,
    Any,
    One,
}

/// The keywords that apply to one type of value.
#[derive(Debug)]
pub(super) struct Typed {
    /// False for keywords without `type`, which accept the values of all other types.
    pub(super) is_demanded: bool,
    pub(super) bounds: Vec<(&'static Bound, f64)>,
    pub(super) shape: Shape,
}

#[derive(Debug)]
pub(super) enum Shape {
    Null,
    Boolean,
    Number { is_integer: bool, multiple_of: Option<f64> },
    String { pattern: Option<Pattern> },
    Array(ArrayRules),
    Object(Box<ObjectRules>),
}

#[derive(Debug)]
pub(super) struct ArrayRules {
    pub(super) prefix: Vec<NodeId>,
    pub(super) rest: Rest,
    /// `additionalItems` without a list in `items`. It restricts no value, and Confluent's registry compares it.
    pub(super) idle_rest: Option<Rest>,
    pub(super) contains: Option<NodeId>,
    pub(super) is_unique: bool,
}

#[derive(Debug)]
pub(super) struct ObjectRules {
    pub(super) properties: IndexMap<String, NodeId>,
    pub(super) patterns: Vec<(Pattern, NodeId)>,
    pub(super) rest: Rest,
    pub(super) names: NodeId,
    pub(super) required: IndexSet<String>,
    pub(super) dependent_names: IndexMap<String, BTreeSet<String>>,
    pub(super) dependent_schemas: IndexMap<String, NodeId>,
}

/// The schema of the items or properties that no other keyword names.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rest {
    pub(super) node: NodeId,
    pub(super) keyword: &'static str,
}

#[derive(Debug)]
pub(super) struct Pattern {
    pub(super) text: String,
    compiled: OnceLock<Option<Regex>>,
}

/// A keyword that limits a number, a length or a count.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Bound {
    pub(super) keyword: &'static str,
    pub(super) type_name: &'static str,
    /// The beginning of the names of its changes.
    pub(super) kind: &'static str,
}

pub(super) const BOUNDS: &[Bound] = &[
    Bound { keyword: "maximum", type_name: "number", kind: "MAXIMUM" },
    Bound { keyword: "minimum", type_name: "number", kind: "MINIMUM" },
    Bound { keyword: "exclusiveMaximum", type_name: "number", kind: "EXCLUSIVE_MAXIMUM" },
    Bound { keyword: "exclusiveMinimum", type_name: "number", kind: "EXCLUSIVE_MINIMUM" },
    Bound { keyword: "maxLength", type_name: "string", kind: "MAX_LENGTH" },
    Bound { keyword: "minLength", type_name: "string", kind: "MIN_LENGTH" },
    Bound { keyword: "maxItems", type_name: "array", kind: "MAX_ITEMS" },
    Bound { keyword: "minItems", type_name: "array", kind: "MIN_ITEMS" },
    Bound { keyword: "maxContains", type_name: "array", kind: "MAX_CONTAINS" },
    Bound { keyword: "minContains", type_name: "array", kind: "MIN_CONTAINS" },
    Bound { keyword: "maxProperties", type_name: "object", kind: "MAX_PROPERTIES" },
    Bound { keyword: "minProperties", type_name: "object", kind: "MIN_PROPERTIES" },
];

impl JsonSchema {
    pub(crate) fn print(&self, sorts_keys: bool) -> String {
        self.document.print(Style { sorts_keys, ..Style::AS_WRITTEN })
    }

    /// Numbers are equal as Java's `BigDecimal` has them: `1e-05` is `0.00001`, and `1.0` is not `1`.
    pub(crate) fn key(&self, sorts_keys: bool) -> String {
        let number = |text: &str, out: &mut String| {
            let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
            let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
            let Ok(exponent) = exponent.parse::<i32>() else { return out.push_str(text) };
            let digits = [whole, fraction].concat();
            let digits = digits.trim_start_matches(['-', '0']);
            let sign = if whole.starts_with('-') && !digits.is_empty() { "-" } else { "" };
            write_display(format_args!("{sign}{digits}e{}", i64::from(exponent) - fraction.len() as i64), out);
        };
        self.document.print(Style { sorts_keys, number })
    }

    pub(crate) fn has_top_level_field(&self, name: &str) -> bool {
        self.document.get("properties").is_some_and(|properties| properties.get(name).is_some())
    }

    pub(super) fn resolve(&self, id: NodeId) -> NodeId {
        if let Rule::Reference(target) = self.nodes[id].rule { target } else { id }
    }

    pub(super) fn rule(&self, id: NodeId) -> &Rule {
        &self.nodes[self.resolve(id)].rule
    }

    pub(super) fn has_default(&self, id: NodeId) -> bool {
        self.nodes[id].has_default || self.nodes[self.resolve(id)].has_default
    }
}

impl Combinator {
    pub(super) fn keyword(self) -> &'static str {
        match self {
            Self::All => "allOf",
            Self::Any => "anyOf",
            Self::One => "oneOf",
        }
    }
}

impl Shape {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Number { is_integer: true, .. } => "integer",
            Self::Number { .. } => "number",
            Self::String { .. } => "string",
            Self::Array(_) => "array",
            Self::Object(_) => "object",
        }
    }
}

impl Typed {
    pub(super) fn bound(&self, keyword: &str) -> Option<f64> {
        self.bounds.iter().find(|(bound, _)| bound.keyword == keyword).map(|&(_, limit)| limit)
    }
}

impl Bound {
    pub(super) fn is_upper(&self) -> bool {
        self.kind.contains("MAX")
    }

    pub(super) fn admits(&self, limit: f64, value: f64) -> bool {
        if value == limit { !self.kind.starts_with("EXCLUSIVE") } else { self.is_upper() == (value < limit) }
    }
}

impl Pattern {
    /// `earlier` counts the patterns that the schema has before this one.
    pub(super) fn new(text: &str, earlier: usize) -> Self {
        let is_usable = earlier < PATTERNS_MAX && text.len() <= NAME_BYTES_MAX;
        Self { text: text.to_owned(), compiled: if is_usable { OnceLock::new() } else { OnceLock::from(None) } }
    }

    /// Returns `None` for a pattern that is too large or cannot be matched in linear time, as with a look-ahead.
    pub(super) fn matches(&self, text: &str) -> Option<bool> {
        let compiled = self.compiled.get_or_init(|| RegexBuilder::new(&self.text).size_limit(1 << 16).build().ok());
        compiled.as_ref().map(|regex| regex.is_match(text))
    }

    /// Returns the steps that one match counts as.
    pub(super) fn cost(&self, text: &str) -> usize {
        let states = self.text.len() * if self.text.contains('{') { 16 } else { 1 };
        4 + states * text.len() / 256
    }
}

/// Returns a text that is the same for equal values: `1.0` equals `1`, and the order of keys does not count.
pub(super) fn canonical(json: &Json) -> String {
    let number = |digits: &str, out: &mut String| match (digits.parse::<i128>(), digits.parse::<f64>()) {
        (Ok(integer), _) => write_display(integer, out),
        (_, Ok(number)) if number.fract() == 0.0 && number.abs() < 1e30 => write_display(number as i128, out),
        (_, Ok(number)) => write_display(format_args!("{number:?}"), out),
        _ => out.push_str(digits),
    };
    json.print(Style { sorts_keys: true, number })
}

/// Allows for the rounding of decimal fractions: 0.3 is a multiple of 0.1.
pub(super) fn is_multiple(value: f64, factor: f64) -> bool {
    let quotient = value / factor;
    (quotient - quotient.round()).abs() <= quotient.abs() * 4.0 * f64::EPSILON
}
