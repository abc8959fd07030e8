//! Confluent's REST API: finds the route of a request, checks its rights, and calls its handler.

mod call;
mod compatibility;
mod ids;
mod listings;
mod routes;
mod settings;
mod versions;

use std::sync::Arc;

use percent_encoding::percent_decode_str;

use crate::decide::Decider;
use crate::error::{ApiError, Code};
use crate::message::Request;
use crate::options::Options;
use crate::rights::Operation;
use crate::subject::{DEFAULT_CONTEXT, Subject};
use call::Call;
pub(crate) use call::Reply;
pub use routes::{Access, ROUTES, Route};

/// The route of a request, and the subject in its path; the context if the path has no subject.
pub struct Target {
    pub route: &'static Route,
    pub subject: Subject,
    /// The context in front of the path.
    context: Option<Arc<str>>,
    /// The decoded segments after that context.
    segments: Vec<String>,
}

impl Target {
    /// Returns the context that the route itself names, as it was sent.
    pub fn context_in_path(&self) -> Option<&str> {
        let named = self.route.segments().zip(&self.segments).find(|(name, _)| *name == "{context}");
        named.map(|(_, context)| context.as_str())
    }
}

impl Request<'_> {
    /// Finds the route. An error is the answer to the request, whatever the state of the registry.
    pub fn target(&self) -> Result<Target, ApiError> {
        let decoded = self.path.split('/').filter(|segment| !segment.is_empty()).map(|segment| {
            let segment = percent_decode_str(segment).decode_utf8();
            segment.map(String::from).map_err(|_| Code::BadRequest.because("The path is not UTF-8."))
        });
        let mut segments = decoded.collect::<Result<Vec<_>, _>>()?;
        // A client chooses a context by its base URL.
        let context = match &segments[..] {
            [first, context, _, ..] if first == "contexts" => Some(Subject::parse_context(context)?.context),
            _ => None,
        };
        segments.drain(..if context.is_some() { 2 } else { 0 });
        let route = routes::find(self.method, &segments.iter().map(String::as_str).collect::<Vec<_>>())?;
        self.check_content_type()?;
        let named = route.segments().zip(&segments).find(|(name, _)| *name == "{subject}");
        let named = named.map_or("", |(_, subject)| subject.as_str());
        let subject = Subject::parse_in(context.as_deref().unwrap_or(DEFAULT_CONTEXT), named)?;
        Ok(Target { route, subject, context, segments })
    }
}

pub(crate) fn handle(decider: Decider, options: &Options, request: &Request) -> Result<Reply, ApiError> {
    let Target { route, subject, context, segments } = request.target()?;
    let parameters = route.segments().zip(segments.iter().map(String::as_str)).collect();
    let subject = authorize(&decider, route.access, subject)?;
    let query = form_urlencoded::parse(request.query.as_bytes()).collect();
    let body = request.text()?;
    (route.handler)(&Call { decider, options, context, subject, parameters, query, body: &body })
}

/// Checks the right before anything is looked up. Returns the subject that the request is about, which for an alias is
/// its target; the caller needs the right on both.
fn authorize(decider: &Decider, access: Access, subject: Subject) -> Result<Subject, ApiError> {
    let rights = decider.rights;
    let check = |subject: &Subject| match access {
        Access::Open | Access::Listed | Access::ById => Ok(()),
        Access::Read => rights.check_read(subject),
        Access::Write => rights.check(Operation::Write, subject),
        Access::Delete => rights.check(Operation::Delete, subject),
        Access::ReadSettings if subject.is_context() || rights.allows(Operation::AlterConfigs, subject) => Ok(()),
        Access::ReadSettings => rights.check_read(subject),
        Access::AlterSettings if subject.is_context() => rights.check_cluster("Changing a context"),
        Access::AlterSettings => rights.check(Operation::AlterConfigs, subject),
    };
    check(&subject)?;
    let follows_alias = matches!(access, Access::Read | Access::Write | Access::Delete);
    match crate::resolve::alias_target(decider.state, &subject).filter(|_| follows_alias) {
        Some(target) => check(&target).map(|()| target),
        None => Ok(subject),
    }
}
