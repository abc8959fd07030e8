//! Builds the graph of rules, and checks the value of each keyword. Unknown keywords are annotations.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};

use indexmap::{IndexMap, IndexSet};

use super::documents::{Documents, Place, REFERENCES};
use super::model::{
    ANY, ArrayRules, BOUNDS, Bound, Combinator, JsonSchema, NEVER, Node, NodeId, ObjectRules, Pattern, Rest, Rule,
    Shape, Typed, canonical,
};
use super::tree::annotated;
use crate::error::{SchemaError, TextError};
use crate::json::{Json, Value};
use crate::limits::{DEPTH_MAX, NAME_BYTES_MAX};
use crate::source::{Dependency, Validation};

/// The keywords that show a type, besides its bounds.
const TYPE_KEYWORDS: &[(&str, &[&str])] = &[
    ("number", &["multipleOf"]),
    ("string", &["pattern"]),
    ("array", &["items", "prefixItems", "additionalItems", "unevaluatedItems", "contains", "uniqueItems"]),
    (
        "object",
        &[
            "properties",
            "patternProperties",
            "additionalProperties",
            "unevaluatedProperties",
            "propertyNames",
            "required",
            "dependencies",
            "dependentRequired",
            "dependentSchemas",
        ],
    ),
];

impl JsonSchema {
    pub(crate) fn parse(text: &str, dependencies: &[Dependency], validation: Validation) -> Result<Self, SchemaError> {
        let sources: Vec<_> = [Dependency { name: "", text }].into_iter().chain(dependencies.iter().copied()).collect();
        let locate = |document: usize, error: TextError| {
            let error = error.locate(sources[document].text);
            if document == 0 { error } else { error.in_reference(sources[document].name) }
        };
        let parsed = sources
            .iter()
            .enumerate()
            .map(|(index, source)| Json::parse(source.text).map_err(|error| locate(index, error)));
        let mut roots = parsed.collect::<Result<Vec<_>, _>>()?;
        let mut documents = Documents::default();
        for (document, json) in roots.iter().enumerate() {
            documents.add(sources[document].name, Place { document, json }).map_err(|error| locate(document, error))?;
        }
        let mut parser = Parser::new(&roots, documents, validation);
        let root = parser.run().map_err(|(document, error)| locate(document, error))?;
        let nodes = parser.nodes;
        Ok(Self { nodes, root, document: roots.swap_remove(0) })
    }
}

struct Parser<'a> {
    roots: &'a [Json],
    documents: Documents<'a>,
    /// Up to draft 7, a `$ref` hides the keywords beside it. Says for each document whether it does.
    ref_hides: Vec<bool>,
    validation: Validation,
    patterns: usize,
    nodes: Vec<Node>,
    ids: HashMap<(usize, usize), NodeId>,
    /// The schemas that have a node and no rule yet, each with its depth.
    pending: VecDeque<(NodeId, Place<'a>, usize)>,
    /// The depth of the schema whose rule is being built.
    depth: usize,
}

impl<'a> Parser<'a> {
    fn new(roots: &'a [Json], documents: Documents<'a>, validation: Validation) -> Self {
        let nodes = vec![node(Rule::Any), node(Rule::Never)];
        let is_recent =
            |root: &Json| root.get("$schema").and_then(Json::as_str).is_some_and(|uri| uri.contains("/draft/20"));
        let ref_hides = roots.iter().map(|root| !is_recent(root)).collect();
        Self {
            roots,
            documents,
            ref_hides,
            validation,
            patterns: 0,
            nodes,
            ids: HashMap::new(),
            pending: VecDeque::new(),
            depth: 0,
        }
    }

    /// Returns the root, or an error with the index of its document.
    fn run(&mut self) -> Result<NodeId, (usize, TextError)> {
        let root = self.schema(Place { document: 0, json: &self.roots[0] }).map_err(|error| (0, error))?;
        let mut references = Vec::new();
        while let Some((id, place, depth)) = self.pending.pop_front() {
            self.depth = depth;
            let rule = self.rule(place).map_err(|error| (place.document, error))?;
            if matches!(rule, Rule::Reference(_)) {
                references.push((id, place));
            }
            let is_connect_bytes = place.json.get("connect.type").and_then(Json::as_str) == Some("bytes");
            let has_default = place.json.get("default").is_some();
            self.nodes[id] = Node { rule, has_default, is_connect_bytes, annotated: annotated(place.json) };
        }
        for (id, place) in references {
            let next =
                |id: &NodeId| if let Rule::Reference(target) = self.nodes[*id].rule { Some(target) } else { None };
            let target = std::iter::successors(Some(id), next).take(DEPTH_MAX).find(|id| next(id).is_none());
            let cause = || format!("the $ref leads in a circle, or through more than {DEPTH_MAX} others");
            self.nodes[id].rule = Rule::Reference(target.ok_or_else(|| (place.document, place.json.error(cause())))?);
        }
        Ok(root)
    }

    /// Returns the node of a schema. Its rule is built later, so that no chain of references deepens the stack.
    fn schema(&mut self, place: Place<'a>) -> Result<NodeId, TextError> {
        match place.json.value {
            Value::Bool(accepts) => Ok(if accepts { ANY } else { NEVER }),
            Value::Object(_) if self.depth < DEPTH_MAX => Ok(self.node_of(place, self.depth + 1)),
            Value::Object(_) => Err(place.json.error(format!("the schemas are nested deeper than {DEPTH_MAX} levels"))),
            _ => Err(place.json.error(format!("a schema is an object, true or false, not {}", place.json.summary()))),
        }
    }

    fn node_of(&mut self, place: Place<'a>, depth: usize) -> NodeId {
        *self.ids.entry(place.key()).or_insert_with(|| {
            self.pending.push_back((self.nodes.len(), place, depth));
            self.nodes.push(node(Rule::Any));
            self.nodes.len() - 1
        })
    }

    fn rule(&mut self, place: Place<'a>) -> Result<Rule, TextError> {
        let json = place.json;
        let mut rules = Vec::new();
        for reference in REFERENCES.iter().filter_map(|key| json.get(key)) {
            rules.push(self.reference(place, reference)?);
        }
        if rules.is_empty() || !self.ref_hides[place.document] {
            self.other_rules(place, &mut rules)?;
        }
        Ok(self.combine(Combinator::All, rules))
    }

    fn other_rules(&mut self, place: Place<'a>, rules: &mut Vec<Rule>) -> Result<(), TextError> {
        let json = place.json;
        if let Some(values) = keyword(json, "enum", "an array", Json::as_array)? {
            rules.push(Rule::Values(values.iter().map(canonical).collect()));
        }
        rules.extend(json.get("const").map(|value| Rule::Values([canonical(value)].into())));
        for combinator in [Combinator::All, Combinator::Any, Combinator::One] {
            rules.extend(self.list(place, combinator.keyword())?.map(|members| Rule::Combined(combinator, members)));
        }
        rules.extend(self.child(place, "not")?.map(Rule::Not));
        if let Some(condition) = self.child(place, "if")? {
            let (then, otherwise) = (self.child(place, "then")?, self.child(place, "else")?);
            rules.push(Rule::Conditional { condition, then: then.unwrap_or(ANY), otherwise: otherwise.unwrap_or(ANY) });
        }
        let Some(types) = json.get("type") else {
            for (name, keywords) in TYPE_KEYWORDS {
                let bounds = BOUNDS.iter().filter(|bound| bound.type_name == *name).map(|bound| &bound.keyword);
                if keywords.iter().chain(bounds).any(|key| json.get(key).is_some()) {
                    rules.push(self.typed(place, name, false)?);
                }
            }
            return Ok(());
        };
        let typed = type_names(types)?.into_iter().map(|name| self.typed(place, name, true));
        let typed = typed.collect::<Result<_, _>>()?;
        rules.push(self.combine(Combinator::Any, typed));
        Ok(())
    }

    fn combine(&mut self, combinator: Combinator, mut rules: Vec<Rule>) -> Rule {
        if rules.len() <= 1 {
            return rules.pop().unwrap_or(Rule::Any);
        }
        let first = self.nodes.len();
        self.nodes.extend(rules.into_iter().map(node));
        // A member that is a reference stands for its target, which `run` makes the end of the chain.
        let members = (first..self.nodes.len()).map(|id| match self.nodes[id].rule {
            Rule::Reference(target) => target,
            _ => id,
        });
        Rule::Combined(combinator, members.collect())
    }

    fn reference(&mut self, from: Place<'a>, json: &Json) -> Result<Rule, TextError> {
        let text = json.as_str().ok_or_else(|| json.error("a $ref must be a string"))?;
        let error = |cause: &str| json.error(format!("the $ref {} {cause}", json.summary()));
        let is_meta_schema = text.split('/').nth(2) == Some("json-schema.org");
        match self.documents.find(from, text).map_err(error)? {
            Some(target) => match target.json.value {
                Value::Bool(accepts) => Ok(if accepts { Rule::Any } else { Rule::Never }),
                Value::Object(_) => Ok(Rule::Reference(self.node_of(target, 1))),
                _ => Err(error("points to a value that is not a schema")),
            },
            None if is_meta_schema || self.validation == Validation::Lenient => Ok(Rule::External(text.to_owned())),
            None => Err(error("is not among the references, and is never fetched; register it, and add a reference")),
        }
    }

    fn typed(&mut self, place: Place<'a>, name: &str, is_demanded: bool) -> Result<Rule, TextError> {
        let json = place.json;
        let is_positive = |json: &Json| json.as_number::<f64>().filter(|number| *number > 0.0);
        let shape = match name {
            "null" => Shape::Null,
            "boolean" => Shape::Boolean,
            "string" => Shape::String {
                pattern: keyword(json, "pattern", "a string", Json::as_str)?.map(|text| self.pattern(text)),
            },
            "array" => Shape::Array(self.array(place)?),
            "object" => Shape::Object(Box::new(self.object(place)?)),
            _ => Shape::Number {
                is_integer: name == "integer",
                multiple_of: keyword(json, "multipleOf", "a number above 0", is_positive)?,
            },
        };
        let bounds = bounds(json, if name == "integer" { "number" } else { name })?;
        Ok(Rule::Typed(Box::new(Typed { is_demanded, bounds, shape })))
    }

    fn array(&mut self, place: Place<'a>) -> Result<ArrayRules, TextError> {
        let is_old_tuple = place.json.get("items").is_some_and(|items| items.as_array().is_some());
        let (prefix, rest) = if is_old_tuple { ("items", "additionalItems") } else { ("prefixItems", "items") };
        Ok(ArrayRules {
            prefix: self.list(place, prefix)?.unwrap_or_default(),
            rest: self.rest(place, rest, "unevaluatedItems")?,
            idle_rest: if is_old_tuple {
                None
            } else {
                Some(self.rest(place, "additionalItems", "additionalItems")?)
            },
            contains: self.child(place, "contains")?,
            is_unique: keyword(place.json, "uniqueItems", "true or false", Json::as_bool)?.unwrap_or(false),
        })
    }

    fn object(&mut self, place: Place<'a>) -> Result<ObjectRules, TextError> {
        let mut dependent_names = IndexMap::new();
        let mut dependent_schemas = self.map(place, "dependentSchemas")?;
        for key in ["dependencies", "dependentRequired"] {
            for (name, value) in keyword(place.json, key, "an object", Json::as_object)?.into_iter().flatten() {
                if let Some(names) = names::<BTreeSet<_>>(value) {
                    dependent_names.insert(name.clone(), names);
                } else {
                    dependent_schemas.insert(name.clone(), self.schema(place.at(value))?);
                }
            }
        }
        let patterns = self.map(place, "patternProperties")?;
        let rules = ObjectRules {
            properties: self.map(place, "properties")?,
            patterns: patterns.iter().map(|(pattern, &node)| (self.pattern(pattern), node)).collect(),
            rest: self.rest(place, "additionalProperties", "unevaluatedProperties")?,
            names: self.child(place, "propertyNames")?.unwrap_or(ANY),
            required: keyword(place.json, "required", "an array of strings", names::<IndexSet<_>>)?.unwrap_or_default(),
            dependent_names,
            dependent_schemas,
        };
        let listed = rules.properties.keys().chain(patterns.keys()).chain(&rules.required);
        let mut names = listed.chain(rules.dependent_names.keys()).chain(rules.dependent_schemas.keys());
        if names.any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(place.json.error(format!("the name of a property has more than {NAME_BYTES_MAX} bytes")));
        }
        Ok(rules)
    }

    fn pattern(&mut self, text: &str) -> Pattern {
        self.patterns += 1;
        Pattern::new(text, self.patterns - 1)
    }

    fn rest(&mut self, place: Place<'a>, key: &'static str, unevaluated: &'static str) -> Result<Rest, TextError> {
        let keyword = [key, unevaluated].into_iter().find(|key| place.json.get(key).is_some()).unwrap_or(key);
        Ok(Rest { node: self.child(place, keyword)?.unwrap_or(ANY), keyword })
    }

    fn child(&mut self, place: Place<'a>, key: &str) -> Result<Option<NodeId>, TextError> {
        place.json.get(key).map(|json| self.schema(place.at(json))).transpose()
    }

    fn list(&mut self, place: Place<'a>, key: &str) -> Result<Option<Vec<NodeId>>, TextError> {
        let items = keyword(place.json, key, "an array of schemas", Json::as_array)?;
        let mut seen = HashSet::new();
        // A repeated member of these two adds no rule.
        let counts = |json: &&Json| !matches!(key, "allOf" | "anyOf") || seen.insert(canonical(json));
        items.map(|items| items.iter().filter(counts).map(|json| self.schema(place.at(json))).collect()).transpose()
    }

    fn map(&mut self, place: Place<'a>, key: &str) -> Result<IndexMap<String, NodeId>, TextError> {
        let members = keyword(place.json, key, "an object", Json::as_object)?.into_iter().flatten();
        members.map(|(name, json)| Ok((name.clone(), self.schema(place.at(json))?))).collect()
    }
}

fn node(rule: Rule) -> Node {
    Node { rule, has_default: false, is_connect_bytes: false, annotated: None }
}

fn type_names(types: &Json) -> Result<IndexSet<&str>, TextError> {
    const NAMES: [&str; 7] = ["null", "boolean", "integer", "number", "string", "array", "object"];
    let list = types.as_array().filter(|list| !list.is_empty()).unwrap_or(std::slice::from_ref(types));
    let error =
        |json: &Json| json.error(format!("{} is not a type; the types are {}", json.summary(), NAMES.join(", ")));
    list.iter().map(|json| json.as_str().filter(|name| NAMES.contains(name)).ok_or_else(|| error(json))).collect()
}

fn bounds(json: &Json, type_name: &str) -> Result<Vec<(&'static Bound, f64)>, TextError> {
    let mut bounds = Vec::new();
    for bound in BOUNDS.iter().filter(|bound| bound.type_name == type_name) {
        let is_count = |number: &f64| *number >= 0.0 && number.fract() == 0.0;
        let limit = match json.get(bound.keyword).and_then(Json::as_bool) {
            // In draft 4, these keywords switch `maximum` and `minimum` to exclusive.
            Some(is_exclusive) if bound.keyword.starts_with("exclusive") => {
                let inclusive = json.get(if bound.is_upper() { "maximum" } else { "minimum" });
                inclusive.and_then(Json::as_number).filter(|_| is_exclusive)
            }
            _ if type_name == "number" => keyword(json, bound.keyword, "a number", Json::as_number)?,
            _ => keyword(json, bound.keyword, "a count", |json| json.as_number().filter(is_count))?,
        };
        // `contains` demands one item unless `minContains` says otherwise.
        let implied = (bound.keyword == "minContains" && json.get("contains").is_some()).then_some(1.0);
        bounds.extend(limit.or(implied).map(|limit| (bound, limit)));
    }
    Ok(bounds)
}

fn names<T: FromIterator<String>>(json: &Json) -> Option<T> {
    json.as_array()?.iter().map(|name| name.as_str().map(str::to_owned)).collect()
}

/// Returns the value of a keyword, if the schema has it.
fn keyword<'a, T>(
    json: &'a Json,
    key: &str,
    expected: &str,
    read: impl Fn(&'a Json) -> Option<T>,
) -> Result<Option<T>, TextError> {
    let Some(value) = json.get(key) else { return Ok(None) };
    read(value)
        .map(Some)
        .ok_or_else(|| value.error(format!("\"{key}\" must be {expected}, and is {}", value.summary())))
}
