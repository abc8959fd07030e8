//! The rules that keep a foreign page from using a browser's access to the node: origin, host name and response headers.

use std::net::IpAddr;

use chronik_node::{Advertise, Config};
use hyper::header::{CONTENT_TYPE, HOST, HeaderValue, ORIGIN};
use hyper::{HeaderMap, Method, StatusCode};

use crate::prefix;
use crate::problem::Problem;

const FETCH_SITE: &str = "sec-fetch-site";
/// Public DNS resolves no name in these domains, so a foreign site cannot point one at the node.
const PRIVATE_DOMAINS: [&str; 4] = [".localhost", ".local", ".internal", ".svc"];

/// Refuses a request that a page of another origin has caused. `is_link_target` lets such a page link to the path.
pub(crate) fn check_origin(
    config: &Config,
    method: &Method,
    headers: &HeaderMap,
    is_link_target: bool,
) -> Result<(), Problem> {
    let is_safe = method == Method::GET || method == Method::HEAD;
    let is_own = match (headers.get(FETCH_SITE), headers.get(ORIGIN)) {
        _ if is_safe && is_link_target => true,
        // `none` is an address that the user has typed. Even the duration of a search would tell a foreign page its result.
        (Some(site), _) => site == "same-origin" || (is_safe && site == "none"),
        (None, Some(_)) => names_own_host(config, headers, "origin"),
        // Over plain HTTP a browser sends neither header with a GET. A page can remove `Referer`, but cannot forge it.
        (None, None) => !is_safe || !looks_like_browser(headers) || names_own_host(config, headers, "referer"),
    };
    is_own.then_some(()).ok_or_else(|| {
        Problem::new(StatusCode::FORBIDDEN, "FOREIGN_ORIGIN", "a page of another origin has sent this request")
            .fix("use the console of this node, or a client that is not a browser")
    })
}

fn names_own_host(config: &Config, headers: &HeaderMap, name: &str) -> bool {
    // A proxy may have replaced `Host` by the address of the node.
    if names_public_origin(config, headers, name) {
        return true;
    }
    let authority = text(headers, name).and_then(|url| url.split_once("://")?.1.split('/').next());
    authority.zip(text(headers, HOST.as_str())).is_some_and(|(own, host)| own.eq_ignore_ascii_case(host))
}

fn names_public_origin(config: &Config, headers: &HeaderMap, name: &str) -> bool {
    let urls = text(headers, name).zip(config.security.http.public_url.as_deref());
    urls.is_some_and(|(url, public)| prefix::split(url).0 == prefix::split(public).0)
}

/// A foreign page can change neither fact. PowerShell and others call themselves Mozilla too, but ask for no language.
fn looks_like_browser(headers: &HeaderMap) -> bool {
    text(headers, "user-agent").is_some_and(|agent| agent.starts_with("Mozilla/"))
        && headers.contains_key("accept-language")
}

/// Tells whether a browser has sent a request that may change something.
pub(crate) fn is_from_browser(headers: &HeaderMap) -> bool {
    headers.contains_key(FETCH_SITE) || headers.contains_key(ORIGIN)
}

/// Refuses a body whose type a foreign page could send without the browser asking the node first.
pub(crate) fn check_content_type(headers: &HeaderMap) -> Result<(), Problem> {
    let essence = text(headers, CONTENT_TYPE.as_str()).and_then(|text| text.split(';').next()).unwrap_or_default();
    let essence = essence.trim().to_ascii_lowercase();
    let suffix = essence.strip_prefix("application/").and_then(|subtype| subtype.rsplit('+').next());
    matches!(suffix, Some("json" | "x-ndjson")).then_some(()).ok_or_else(|| {
        Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "UNSUPPORTED_MEDIA_TYPE", "the body does not have a JSON type")
            .fix("send the header `Content-Type: application/json`")
    })
}

/// Refuses a host name that a foreign site may have pointed at this node (DNS rebinding).
pub(crate) fn check_host(config: &Config, headers: &HeaderMap) -> Result<(), Problem> {
    // Browsers always send the header.
    let Some(authority) = headers.get(HOST) else { return Ok(()) };
    let host = host_of(&String::from_utf8_lossy(authority.as_bytes()));
    let http = &config.security.http;
    let is_listed = |entry: &str| entry == "*" || entry == host || (entry.starts_with('.') && host.ends_with(entry));
    let is_advertised =
        |advertise: Advertise| matches!(advertise, Advertise::Fixed { host: own, .. } if host_of(&own) == host);
    let is_own = host.parse::<IpAddr>().is_ok()
        || !host.contains('.')
        || PRIVATE_DOMAINS.into_iter().chain(http.allowed_hosts.iter().map(String::as_str)).any(is_listed)
        || public_authority(config).is_some_and(|public| host_of(public) == host)
        || config.listeners().into_iter().map(|listener| listener.advertise).any(is_advertised);
    is_own.then_some(()).ok_or_else(|| {
        let detail = format!("the node does not know `{host:.255}` as one of its names");
        Problem::new(StatusCode::MISDIRECTED_REQUEST, "UNKNOWN_HOST", detail)
            .fix("use the node's IP address, or add the name to `http.allowed_hosts`")
    })
}

/// Tells whether a reverse proxy says that it has passed the request on.
pub(crate) fn is_proxied(headers: &HeaderMap) -> bool {
    ["forwarded", "x-forwarded-for", "x-forwarded-host", "x-real-ip"].into_iter().any(|name| headers.contains_key(name))
}

/// Returns the scheme, host and port in the browser's address bar, and the path of a proxy.
pub(crate) fn origin(config: &Config, headers: &HeaderMap, has_tls: bool) -> String {
    let authority = text(headers, HOST.as_str()).filter(|host| !host.contains('/')).unwrap_or("localhost");
    // nginx adds no header by default. The cookies must still not reach the other programs of a shared host.
    let is_below_path = config.security.http.public_url.as_deref().is_some_and(|url| !prefix::split(url).1.is_empty())
        && ["origin", "referer"].into_iter().any(|name| names_public_origin(config, headers, name));
    let is_public = is_proxied(headers)
        || is_below_path
        || public_authority(config).is_some_and(|own| own.eq_ignore_ascii_case(authority));
    let public = config.security.http.public_url.clone().filter(|_| is_public);
    public.unwrap_or_else(|| format!("{}://{authority}", if has_tls { "https" } else { "http" }))
}

/// Tells whether the console has sent the request. It has its own form for the password.
pub(crate) fn is_from_console(headers: &HeaderMap) -> bool {
    headers.contains_key("x-requested-with") || text(headers, "accept") == Some("text/event-stream")
}

/// Tells whether the client shows pages.
pub(crate) fn accepts_html(headers: &HeaderMap) -> bool {
    text(headers, "accept").is_some_and(|types| types.contains("text/html"))
}

/// Adds the headers that keep a browser from running, embedding or storing a response. The console's files bring their own policy.
pub(crate) fn protect(headers: &mut HeaderMap) {
    let all = [
        ("content-security-policy", "default-src 'none'; frame-ancestors 'none'"),
        ("cache-control", "no-store"),
        ("x-content-type-options", "nosniff"),
        ("cross-origin-resource-policy", "same-origin"),
        ("referrer-policy", "same-origin"),
    ];
    for (name, value) in all {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
}

fn public_authority(config: &Config) -> Option<&str> {
    Some(prefix::split(config.security.http.public_url.as_ref()?).0.split_once("://")?.1)
}

/// Returns the name or IP address in lower case, without port and brackets. A dot at the end of a name that has no other one
/// stays: that name is a public top-level domain.
fn host_of(authority: &str) -> String {
    let host = match authority.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => authority.split(':').next(),
    };
    let host = host.unwrap_or_default();
    host.strip_suffix('.').filter(|name| name.contains('.')).unwrap_or(host).to_ascii_lowercase()
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
