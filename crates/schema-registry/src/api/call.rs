//! A request as its handler sees it, and the handler's reply.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::Arc;

use chronik_schema::Format;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::decide::Decider;
use crate::error::{ApiError, Code};
use crate::options::Options;
use crate::parsed::{Cache, reach};
use crate::record::{Change, VersionJson, to_json};
use crate::state::{Entry, State, Wanted};
use crate::subject::{DEFAULT_CONTEXT, Subject};

pub(super) struct Call<'a> {
    pub(super) decider: Decider<'a>,
    pub(super) options: &'a Options,
    /// The context in front of the path.
    pub(super) context: Option<Arc<str>>,
    /// The subject in the path; the context if the path has none.
    pub(super) subject: Subject,
    /// The segments of the route, each with the request's.
    pub(super) parameters: Vec<(&'static str, &'a str)>,
    pub(super) query: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    pub(super) body: &'a [u8],
}

pub(crate) struct Reply {
    /// Empty for the status 204.
    pub(crate) body: String,
    pub(crate) changes: Vec<Change>,
    /// A node that has not read the whole topic gives this answer too.
    pub(crate) is_final: bool,
}

impl Reply {
    pub(super) fn json(value: &impl Serialize) -> Self {
        Self::text(to_json(value))
    }

    pub(super) fn text(body: String) -> Self {
        Self { body, changes: Vec::new(), is_final: false }
    }

    pub(super) fn after(self, changes: Vec<Change>) -> Self {
        Self { changes, ..self }
    }
}

impl<'a> Call<'a> {
    pub(super) fn state(&self) -> &'a State {
        self.decider.state
    }

    pub(super) fn may_read(&self, subject: &Subject) -> bool {
        self.decider.rights.may_read(subject)
    }

    pub(super) fn parameter(&self, name: &str) -> Option<&'a str> {
        self.parameters.iter().find(|(own, _)| *own == name).map(|&(_, value)| value)
    }

    pub(super) fn version(&self) -> Result<Wanted, ApiError> {
        let text = self.parameter("{version}").unwrap_or_default().trim();
        match text.parse() {
            Ok(number @ 1..) => Ok(Wanted::Number(number)),
            Ok(-1) => Ok(Wanted::Latest),
            _ if text.eq_ignore_ascii_case("latest") => Ok(Wanted::Latest),
            // Confluent's wording: the tests of clients compare it.
            _ => Err(Code::InvalidVersion.because(format!(
                "The specified version '{text}' is not a valid version id. Allowed values are between [1, 2^31-1] and the string \"latest\""
            ))),
        }
    }

    pub(super) fn values(&self, name: &str) -> impl Iterator<Item = &str> {
        self.query.iter().filter(move |(key, _)| key == name).map(|(_, value)| &**value)
    }

    pub(super) fn value(&self, name: &'static str) -> Option<&str> {
        self.values(name).next()
    }

    pub(super) fn flag(&self, name: &'static str) -> bool {
        self.value(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Returns the items that `offset` and `limit` choose. A limit below 1 is none.
    pub(super) fn page<T: Serialize>(&self, items: impl Iterator<Item = T>) -> Result<Reply, ApiError> {
        let number = |name: &'static str| match self.value(name).map(str::parse::<i64>) {
            Some(Err(_)) => Err(Code::BadRequest.because(format!("The parameter {name} must be a number."))),
            number => Ok(number.and_then(|number| usize::try_from(number.ok()?).ok()).filter(|&number| number > 0)),
        };
        let page = items.skip(number("offset")?.unwrap_or(0)).take(number("limit")?.unwrap_or(usize::MAX));
        Ok(Reply::json(&page.collect::<Vec<_>>()))
    }

    pub(super) fn body<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        match self.body.trim_ascii() {
            b"" | b"null" => Err(Code::EmptyBody.because("The request needs a JSON object as its body.")),
            [b'{', ..] => serde_json::from_slice(self.body)
                .map_err(|error| Code::BadRequest.because(format!("The body is not valid: {error}."))),
            _ => Err(Code::BadRequest.because("The body is not a JSON object.")),
        }
    }

    /// Returns the subject of the path. If the default context lacks it, a subject of that name in another context is read.
    pub(super) fn subject_in_any_context(&self) -> Subject {
        let may_search = self.context.is_none() && &*self.subject.context == DEFAULT_CONTEXT;
        let mut subjects = self.state().all_contexts().map(|context| Subject::new(context, &self.subject.name));
        let found = may_search.then(|| subjects.find(|subject| self.state().has_subject(subject, true)));
        found.flatten().unwrap_or_else(|| self.subject.clone())
    }

    /// Returns a version in the forms that `format`, `referenceFormat` and `findTags` ask for.
    pub(super) fn describe<'e>(&self, entry: Entry<'e>) -> Result<VersionJson<'e>, ApiError> {
        self.describe_with(self.decider.cache, entry)
    }

    pub(super) fn describe_with<'e>(&self, cache: &Cache, entry: Entry<'e>) -> Result<VersionJson<'e>, ApiError> {
        let mut json = VersionJson::of(entry.subject, entry.number, entry.version);
        json.deleted = entry.is_deleted;
        let format = self.value("format").map(str::to_ascii_lowercase);
        let parse = || cache.parse(self.state(), entry).map(|parsed| parsed.schema);
        let converted = match (entry.version.content.format, format.as_deref()) {
            (Format::Protobuf, Some("serialized")) => parse()?.serialized(),
            (Format::Protobuf, Some("ignore_extensions")) => parse()?.without_extensions(),
            (Format::Avro, Some("resolved")) if !json.references.is_empty() => {
                let reached = reach(self.state(), &entry.subject.context, Format::Avro, &json.references)?;
                reached.iter().try_for_each(|(_, entry)| self.decider.rights.check_read(entry.subject))?;
                parse()?.resolved()
            }
            _ => None,
        };
        json.schema = converted.map_or(json.schema, Cow::Owned);
        let wanted: HashSet<&str> = self.values("findTags").collect();
        if !wanted.is_empty() {
            json.schema_tags = parse()?.tags()?;
            json.schema_tags
                .retain(|found| wanted.contains("*") || found.tags.iter().any(|tag| wanted.contains(&**tag)));
        }
        if self.value("referenceFormat") == Some("qualified") {
            for reference in json.references.to_mut() {
                reference.subject = reference.target(&entry.subject.context)?.0.to_string();
            }
        }
        Ok(json)
    }
}
