//! A request to the REST API and its outcome, without HTTP.

use crate::error::{ApiError, Code};
use crate::record::{Record, to_json};

/// The media types of requests and responses, the preferred one first.
const MEDIA_TYPES: [&str; 3] =
    ["application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"];

#[derive(Clone, Copy, Debug, Default)]
pub struct Request<'a> {
    pub method: &'a str,
    /// As it was sent, with its percent signs.
    pub path: &'a str,
    /// The part after `?`, as it was sent.
    pub query: &'a str,
    pub content_type: Option<&'a str>,
    pub accept: Option<&'a str>,
    pub body: &'a [u8],
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub content_type: &'static str,
    pub body: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Answer(Response),
    /// The node appends `records` as one batch, only if the log ends at `end_offset`, and sends `response` when the
    /// batch is committed. If the log has grown, the node reads it to the end and asks again.
    Append {
        end_offset: i64,
        records: Vec<Record>,
        response: Response,
    },
}

impl Request<'_> {
    /// Returns the first media type of `Accept` that the API has.
    pub(crate) fn response_type(&self) -> Result<&'static str, ApiError> {
        let mut wanted =
            self.accept.filter(|accept| !accept.trim().is_empty()).unwrap_or("*/*").split(',').map(essence);
        let found = wanted.find_map(|wanted| match wanted {
            "*/*" | "application/*" => Some(MEDIA_TYPES[0]),
            _ => MEDIA_TYPES.into_iter().find(|known| known.eq_ignore_ascii_case(wanted)),
        });
        found.ok_or_else(|| Code::NotAcceptable.because(format!("The answer is JSON; accept {}.", MEDIA_TYPES[0])))
    }

    pub(crate) fn check_content_type(&self) -> Result<(), ApiError> {
        let Some(sent) = self.content_type.map(essence).filter(|_| !self.body.is_empty()) else { return Ok(()) };
        if MEDIA_TYPES.into_iter().chain(["application/octet-stream"]).any(|known| known.eq_ignore_ascii_case(sent)) {
            return Ok(());
        }
        Err(Code::UnsupportedMediaType
            .because(format!("The body must be JSON; send Content-Type: {}.", MEDIA_TYPES[0])))
    }

    /// Returns the response for an error, also for one of the node such as [`Code::Timeout`].
    pub fn refuse(&self, error: &ApiError) -> Response {
        let content_type = self.response_type().unwrap_or(MEDIA_TYPES[0]);
        Response { status: error.status(), content_type, body: to_json(error) }
    }
}

/// Returns a media type without its parameters.
fn essence(media_type: &str) -> &str {
    media_type.split(';').next().unwrap_or_default().trim()
}
