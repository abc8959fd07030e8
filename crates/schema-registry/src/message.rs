//! A request to the REST API and its outcome, without HTTP.

use std::borrow::Cow;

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
    /// The cluster may have nodes of version 0.11, so a schema is stored as they would store it.
    pub is_below_level_10: bool,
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
    /// Returns whether a lookup asks for more than the stored text, which can take long.
    pub fn needs_parsed_schema(&self) -> bool {
        form_urlencoded::parse(self.query.as_bytes()).any(|(name, _)| name == "format" || name == "findTags")
    }

    /// Returns the media type of `Accept` with the highest weight that the API has, and of equal ones the first.
    pub(crate) fn response_type(&self) -> Result<&'static str, ApiError> {
        let wanted = self.accept.filter(|accept| !accept.trim().is_empty()).unwrap_or("*/*").split(',');
        let offers = wanted.filter_map(|wanted| {
            let known = match essence(wanted) {
                name if name.starts_with('*') || name == "application/*" => MEDIA_TYPES[0],
                name => MEDIA_TYPES.into_iter().find(|known| known.eq_ignore_ascii_case(name))?,
            };
            let weight: f32 = parameter(wanted, "q").and_then(|weight| weight.parse().ok()).unwrap_or(1.0);
            (weight > 0.0).then_some((weight, known))
        });
        let best = offers.min_by(|a, b| b.0.total_cmp(&a.0));
        best.map(|(_, known)| known).ok_or_else(|| Code::NotAcceptable.because("HTTP 406 Not Acceptable"))
    }

    /// Returns the body in UTF-8, without a byte order mark. Confluent's registry also takes UTF-16 with that mark.
    pub(crate) fn text(&self) -> Result<Cow<'_, [u8]>, ApiError> {
        let (rest, unit): (_, fn([u8; 2]) -> u16) = match self.body {
            [0xFF, 0xFE, rest @ ..] => (rest, u16::from_le_bytes),
            [0xFE, 0xFF, rest @ ..] => (rest, u16::from_be_bytes),
            [0xEF, 0xBB, 0xBF, rest @ ..] | rest => return Ok(Cow::Borrowed(rest)),
        };
        let (pairs, odd) = rest.as_chunks();
        let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
        let text = text.ok().filter(|_| odd.is_empty()).map(|text| Cow::Owned(text.into_bytes()));
        text.ok_or_else(|| Code::BadRequest.because("The body begins like UTF-16, and is not valid UTF-16."))
    }

    pub(crate) fn check_content_type(&self) -> Result<(), ApiError> {
        let Some(sent) = self.content_type.map(essence).filter(|_| !self.body.is_empty()) else { return Ok(()) };
        if MEDIA_TYPES.into_iter().chain(["application/octet-stream"]).any(|known| known.eq_ignore_ascii_case(sent)) {
            return Ok(());
        }
        Err(Code::UnsupportedMediaType.because("HTTP 415 Unsupported Media Type"))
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

fn parameter<'a>(media_type: &'a str, name: &str) -> Option<&'a str> {
    let mut parameters = media_type.split(';').skip(1).filter_map(|parameter| parameter.split_once('='));
    parameters.find(|(found, _)| found.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}
