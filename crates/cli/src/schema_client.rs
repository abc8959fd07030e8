//! A client of Confluent's REST API for schemas, as `schema`, `produce` and `consume` use it.

use std::collections::HashSet;

use chronik_config::{Code, Problem};
use chronik_schema::limits::TOTAL_BYTES_MAX;
use chronik_schema::{Dependency, Format, MessageIndexes, Schema, SchemaId, Validation};
use serde_json::Value as Json;

use crate::connection::Failure;
use crate::exit::Exit;
use crate::http_client::{HttpClient, Method, segment};
use crate::print::harmless;

pub(crate) const SUBJECT_NOT_FOUND: u64 = 40401;
const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// Confluent's registry returns no more schemas in one answer.
const PAGE: usize = 1000;
/// The schemas that one schema may reach, as in the node.
const DEPENDENCIES_MAX: usize = 1000;

pub(crate) struct Registry(HttpClient);

/// An answer with an error status.
pub(crate) struct Refusal {
    pub(crate) status: u16,
    /// Confluent's `error_code`; none if the body lacks it.
    pub(crate) code: Option<u64>,
    pub(crate) failure: Failure,
}

/// The document of a successful request, or the registry's refusal.
pub(crate) type Answer = Result<Json, Refusal>;

/// A schema's use of a version of another subject.
pub(crate) struct Reference {
    pub(crate) name: String,
    /// With its context.
    pub(crate) subject: String,
    /// -1 for the latest.
    pub(crate) version: i64,
}

impl Registry {
    pub(crate) fn new(client: HttpClient) -> Registry {
        Registry(client)
    }

    pub(crate) fn url(&self) -> &str {
        self.0.url()
    }

    /// Fails only without an answer.
    pub(crate) async fn ask(&self, method: Method, path: &str, body: Option<&Json>) -> Result<Answer, Failure> {
        let response =
            self.0.send(method, path, body.map(|body| (CONTENT_TYPE, body.to_string().into_bytes()))).await?;
        if response.is_success() {
            return response.into_json().map(Ok);
        }
        let document: Json = serde_json::from_slice(&response.body).unwrap_or_default();
        let (status, code, mut failure) = (response.status, document["error_code"].as_u64(), response.failure());
        failure.problem.what.truncate(failure.problem.what.trim_end_matches('.').len());
        let (problem_code, exit, fix) = match (status, code) {
            (404, Some(40401..=40403)) => {
                (Code::NoTopic, Exit::NotFound, "list them: chronik-server schema list --versions")
            }
            (404, Some(40404 | 40406)) => (Code::NoTopic, Exit::NotFound, "to remove its schemas too: --permanent"),
            (404, None | Some(404)) => {
                (Code::Broken, Exit::Failed, "check that a schema registry is served at this address")
            }
            (422, Some(42205)) => (Code::SafetyCheck, Exit::Refused, ""),
            (422, Some(42206)) => (Code::SafetyCheck, Exit::Refused, "delete the schemas that refer to it first"),
            (413 | 422, _) => (Code::Data, Exit::Failed, ""),
            (500.., _) => (Code::NoLeader, Exit::Unhealthy, "look at the cluster of the registry, then try again"),
            _ => (failure.problem.code, failure.exit, ""),
        };
        (failure.problem.code, failure.exit) = (problem_code, exit);
        if !fix.is_empty() {
            failure.problem.fix = fix.to_owned();
        }
        Ok(Err(Refusal { status, code, failure }))
    }

    /// Fails for a refusal too.
    pub(crate) async fn call(&self, method: Method, path: &str, body: Option<&Json>) -> Result<Json, Failure> {
        self.ask(method, path, body).await?.map_err(|refusal| refusal.failure)
    }

    /// Returns none where the registry says that it lacks the subject, version, schema or setting.
    pub(crate) async fn find(&self, path: &str) -> Result<Option<Json>, Failure> {
        match self.ask(Method::GET, path, None).await? {
            Ok(document) => Ok(Some(document)),
            Err(refusal) if refusal.is_absence() => Ok(None),
            Err(refusal) => Err(refusal.failure),
        }
    }

    /// Returns all pages of a list. `path` has a query. A subject that does not exist has no versions.
    pub(crate) async fn list(&self, path: &str) -> Result<Vec<Json>, Failure> {
        let mut items: Vec<Json> = Vec::new();
        loop {
            let page = self.page(&format!("{path}&offset={}&limit={PAGE}", items.len())).await?;
            match page.first() {
                None => return Ok(items),
                // A registry without paging sends the same list each time. It may still have applied the limit.
                first if first == items.first() && page.len() == PAGE => return self.unpaged(path).await,
                first if first == items.first() => return Ok(items),
                Some(_) => items.extend(page),
            }
        }
    }

    async fn unpaged(&self, path: &str) -> Result<Vec<Json>, Failure> {
        self.page(&format!("{path}&limit={}", i32::MAX)).await
    }

    async fn page(&self, path: &str) -> Result<Vec<Json>, Failure> {
        match self.ask(Method::GET, path, None).await? {
            Ok(Json::Array(page)) => Ok(page),
            Ok(_) => Err(self.malformed("a list")),
            Err(refusal) if refusal.is_absence() && path.starts_with("/subjects/") => Ok(Vec::new()),
            Err(refusal) => Err(refusal.failure),
        }
    }

    /// Returns a version of a subject; the latest without a number.
    pub(crate) async fn version(&self, subject: &str, number: Option<u32>, deleted: bool) -> Result<Json, Failure> {
        let number = number.map_or("latest".to_owned(), |number| number.to_string());
        let path = format!("/subjects/{}/versions/{number}?deleted={deleted}", segment(subject));
        self.call(Method::GET, &path, None).await
    }

    /// Fetches the references of `version`, which is an answer of the registry, and parses it. `subject` gives the context
    /// where the answer names none. The inner error says why the schema cannot be used.
    pub(crate) async fn parse(&self, version: &Json, subject: &str) -> Result<Result<Schema, String>, Failure> {
        let (mut reached, mut names, mut bytes) = (Vec::new(), HashSet::new(), 0);
        // Depth first, because each schema has to follow those that it uses.
        let mut stack = vec![(None, references(version, version["subject"].as_str().unwrap_or(subject)).into_iter())];
        while let Some((_, remaining)) = stack.last_mut() {
            let Some(Reference { name, subject, version }) = remaining.next() else {
                reached.extend(stack.pop().and_then(|(finished, _)| finished));
                continue;
            };
            if !names.insert(name.clone()) {
                continue;
            }
            if names.len() > DEPENDENCIES_MAX || bytes > TOTAL_BYTES_MAX {
                return Ok(Err("its references are too many or too large".to_owned()));
            }
            let path = format!("/subjects/{}/versions/{version}?deleted=true", segment(&subject));
            let Some(found) = self.find(&path).await? else {
                return Ok(Err(format!("it refers to version {version} of subject `{subject}`, which does not exist")));
            };
            let text = self.text(&found)?.to_owned();
            bytes += text.len();
            stack.push((Some((name, text)), references(&found, &subject).into_iter()));
        }
        let dependencies: Vec<_> = reached.iter().map(|(name, text)| Dependency { name, text }).collect();
        self.text(version)?;
        let schema = parse_with(version, &dependencies);
        let is_open = message_indexes(version).is_none()
            && schema.as_ref().is_ok_and(|schema| schema.message_indexes().is_some());
        if is_open && self.is_chronik().await? {
            return Ok(schema.map(|schema| schema.with_message_indexes(MessageIndexes::Descriptor)));
        }
        Ok(schema)
    }

    /// A version without `messageIndexes` counts in the descriptor in Chronik, and in the text in other registries.
    pub(crate) async fn is_chronik(&self) -> Result<bool, Failure> {
        let response = self.0.send(Method::GET, "/v1/metadata/version", None).await?;
        if matches!(response.status, 429 | 502..=504) {
            return Err(response.failure());
        }
        Ok(serde_json::from_slice::<Json>(&response.body).is_ok_and(|answer| answer["commitId"] == ""))
    }

    pub(crate) fn text<'a>(&self, version: &'a Json) -> Result<&'a str, Failure> {
        version["schema"].as_str().ok_or_else(|| self.malformed("a schema"))
    }

    pub(crate) fn id(&self, version: &Json) -> Result<i32, Failure> {
        version["id"].as_i64().and_then(|id| id.try_into().ok()).ok_or_else(|| self.malformed("an id"))
    }

    pub(crate) fn malformed(&self, wanted: &str) -> Failure {
        let problem = Problem::error(Code::Broken, harmless(&format!("the answer of {} lacks {wanted}", self.url())));
        Failure::new(problem.fix("check that a schema registry is served at this address"), Exit::Failed)
    }
}

impl Refusal {
    /// A 404 for an unknown path is no absence: the server is then no registry.
    pub(crate) fn is_absence(&self) -> bool {
        self.status == 404 && self.code.is_some_and(|code| code > 40400)
    }
}

/// Returns the path of a schema. `subject` selects the context of an id.
pub(crate) fn path_of(id: SchemaId, subject: Option<&str>) -> String {
    let query = subject.map(|subject| format!("?subject={}", segment(subject))).unwrap_or_default();
    match id {
        SchemaId::Id(id) => format!("/schemas/ids/{id}{query}"),
        SchemaId::Guid(guid) => format!("/schemas/guids/{guid}"),
    }
}

/// Parses an answer of a registry.
pub(crate) fn parse_with(version: &Json, dependencies: &[Dependency]) -> Result<Schema, String> {
    let format = format_name(version).parse::<Format>().map_err(|error| error.to_string())?;
    let text = version["schema"].as_str().unwrap_or_default();
    let schema = Schema::parse(format, text, dependencies, Validation::Lenient).map_err(|error| error.to_string())?;
    Ok(match message_indexes(version) {
        Some(indexes) => schema.with_message_indexes(indexes),
        None => schema,
    })
}

pub(crate) fn message_indexes(version: &Json) -> Option<MessageIndexes> {
    serde_json::from_value(version["messageIndexes"].clone()).ok()
}

/// Confluent's registry leaves out the type of an Avro schema.
pub(crate) fn format_name(version: &Json) -> &str {
    version["schemaType"].as_str().unwrap_or(Format::Avro.name())
}

/// Returns the references of a version of `subject`.
pub(crate) fn references(version: &Json, subject: &str) -> Vec<Reference> {
    let reference = |reference: &Json| {
        let target = reference["subject"].as_str().unwrap_or_default();
        let subject = match context_of(target) {
            "" => format!("{}{target}", context_of(subject)),
            ":.:" => target[3..].to_owned(),
            _ => target.to_owned(),
        };
        let name = reference["name"].as_str().unwrap_or_default().to_owned();
        Reference { name, subject, version: reference["version"].as_i64().unwrap_or(-1) }
    };
    version["references"].as_array().into_iter().flatten().map(reference).collect()
}

/// Returns `:.staging:` of `:.staging:orders-value`; nothing for a subject of the default context.
pub(crate) fn context_of(subject: &str) -> &str {
    subject.strip_prefix(":.").and_then(|rest| rest.find(':')).map_or("", |length| &subject[..length + 3])
}
