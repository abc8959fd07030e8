//! One entry of the table of routes, and the matching of paths.

use std::pin::Pin;

use percent_encoding::percent_decode_str;

use super::{Answer, Problem, Request};

/// The future of a handler. It runs on the API's thread.
pub type Handled = Pin<Box<dyn Future<Output = Result<Answer, Problem>>>>;

/// A method and a path pattern, with their handler.
pub struct Route {
    /// In upper case. A route for GET also serves HEAD, unless another route does.
    pub method: &'static str,
    /// A segment is literal, `{name}`, `{name}:verb`, or as the last one `{*name}`, which may be empty.
    pub pattern: &'static str,
    /// Decides which checks come before the handler.
    pub effect: Effect,
    pub(crate) handle: fn(Request) -> Handled,
}

/// The effect of a route on the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It shows nothing of the cluster, and needs no login.
    Open,
    /// It changes nothing. Its handler is dropped when the client disconnects.
    Reads,
    /// `http.read_only` refuses it. Its handler runs to the end.
    Changes,
}

/// Creates a [`Route`]: `route!(GET "/api/v1/topics/{topic}", Reads, describe)`.
macro_rules! route {
    ($method:ident $pattern:expr, $effect:ident, $handler:expr) => {
        $crate::api::Route {
            method: stringify!($method),
            pattern: $pattern,
            effect: $crate::api::Effect::$effect,
            handle: |request| Box::pin($handler(request)),
        }
    };
}
pub(crate) use route;

/// The decoded values of the names in a pattern.
pub(crate) type Parameters = Vec<(&'static str, String)>;

impl Route {
    /// Returns the parameters if `path` fits the pattern. A name matches no empty segment, and none that is not UTF-8.
    pub(crate) fn parameters(&self, path: &str) -> Option<Parameters> {
        let decode = |text: &str| Some(percent_decode_str(text).decode_utf8().ok()?.into_owned());
        let (mut segments, mut parameters) = (segments(path), Vec::new());
        for part in self::segments(self.pattern) {
            match part.strip_prefix('{').and_then(|part| part.split_once('}')) {
                None => _ = segments.next().filter(|segment| *segment == part)?,
                Some((name, _)) if name.starts_with('*') => {
                    parameters.push((&name[1..], decode(&segments.by_ref().collect::<Vec<_>>().join("/"))?));
                }
                Some((name, verb)) => {
                    let value = segments.next()?.strip_suffix(verb).filter(|value| !value.is_empty())?;
                    parameters.push((name, decode(value)?));
                }
            }
        }
        segments.next().is_none().then_some(parameters)
    }

    /// Of two routes that fit a path, the one with the higher rank serves it: the one that is more literal, from the left.
    pub(crate) fn rank(&self) -> Vec<u8> {
        let rank = |part: &str| match part {
            _ if part.starts_with("{*") => 0,
            _ if part.ends_with('}') => 2,
            _ if part.starts_with('{') => 3,
            _ => 4,
        };
        // The end of a pattern ranks above an empty rest.
        segments(self.pattern).map(rank).chain([1]).collect()
    }
}

/// Ignores one slash at the end.
pub(super) fn segments(path: &str) -> impl Iterator<Item = &str> {
    path.strip_suffix('/').unwrap_or(path).split('/').skip(1)
}
