//! The audit trail: logins, denials and changes, as events of the log target [`AUDIT_TARGET`] (ADR 0045).
//!
//! A line is written before the client gets its response. Lines that change nothing have a [`Budget`].

mod budget;
pub(crate) mod changes;
mod commits;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use chronik_runtime::clock::steady_ms;
use chronik_state::access::acl::{Client, Operation, Resource, Verdict};
use parking_lot::Mutex;
use tokio::sync::Notify;

use budget::{Budget, LeftOut, WINDOW_MS};

/// The log target of the audit trail.
pub const AUDIT_TARGET: &str = "audit";

/// The limit of a field in a line that any client can cause.
const FIELD_BYTES_MAX: usize = 1024;
/// The limit of a field in the line of a change that was made.
pub(crate) const CHANGE_FIELD_BYTES_MAX: usize = 64 << 10;

/// The audit trail of one node.
#[derive(Default)]
pub struct Audit {
    /// In the order of [`Limited::ALL`]. A flood of one kind hides no line of another.
    budgets: [Mutex<Budget>; 5],
    commits: Mutex<commits::Commits>,
    has_left_out: Notify,
}

/// One attempt to log in.
pub struct Login<'a> {
    /// The client's address.
    pub peer: SocketAddr,
    /// The name of a Kafka listener, or `HTTP`.
    pub listener: &'a str,
    /// A SASL mechanism, an HTTP scheme, or `certificate`.
    pub mechanism: Option<&'a str>,
}

/// A change that a client has asked for over HTTP, and that is no Kafka request.
pub struct HttpChange<'a> {
    /// The client's principal.
    pub principal: &'a str,
    /// The client's address.
    pub peer: SocketAddr,
    /// The kind of the change.
    pub action: &'a str,
    /// The type and the name of the resource.
    pub target: (&'a str, &'a str),
    /// The request and its result.
    pub details: &'a str,
    /// None if the result is unknown.
    pub result: Option<Result<(), &'a str>>,
}

/// The kinds of lines that have a budget.
#[derive(Clone, Copy)]
enum Limited {
    Login,
    FailedLogin,
    Denial,
    FailedChange,
    Commit,
}

/// The fields of `docs/operate/audit.md`.
#[derive(Clone, Copy, Default)]
struct Line<'a> {
    event: &'static str,
    result: &'static str,
    principal: Option<&'a str>,
    claimed_user: Option<&'a str>,
    address: Option<IpAddr>,
    port: Option<u16>,
    listener: Option<&'a str>,
    mechanism: Option<&'a str>,
    client_id: Option<&'a str>,
    is_forwarded: Option<bool>,
    action: Option<&'a str>,
    resource_type: Option<&'a str>,
    resource: Option<&'a str>,
    details: Option<&'a str>,
    error: Option<&'a str>,
    count: Option<u64>,
}

impl Audit {
    pub(crate) fn login(&self, login: &Login<'_>, principal: &str) {
        if self.admits(Limited::Login, Some(principal), login.peer.ip(), None) {
            Line { result: "success", principal: Some(principal), ..login.line() }.write(FIELD_BYTES_MAX);
        }
    }

    /// Records a failed login. `why` must not quote the credentials.
    pub fn failed_login(&self, login: &Login<'_>, claimed_user: Option<&str>, why: &dyn std::fmt::Display) {
        if self.admits(Limited::FailedLogin, None, login.peer.ip(), None) {
            let error = why.to_string();
            Line { result: "failure", claimed_user, error: Some(&error), ..login.line() }.write(FIELD_BYTES_MAX);
        }
    }

    /// `is_served` stands for `log_only`.
    pub(crate) fn denial(
        &self,
        client: Client<'_>,
        (operation, resource): (Operation, Resource<'_>),
        verdict: Verdict,
        is_served: bool,
    ) {
        if !self.admits(Limited::Denial, Some(client.principal), client.address, Some((operation, resource))) {
            return;
        }
        let (action, resource_type) = (operation.to_string(), resource.resource_type().to_string());
        let line = Line {
            event: "denial",
            result: if is_served { "served" } else { "denied" },
            principal: Some(client.principal),
            address: Some(client.address),
            action: Some(&action),
            resource_type: Some(&resource_type),
            resource: Some(resource.name()),
            details: Some(if verdict == Verdict::Denied { "a Deny ACL matches" } else { "no ACL allows it" }),
            ..Line::default()
        };
        line.write(FIELD_BYTES_MAX);
    }

    /// Tells whether a commit that a client has made without being a member of `group` gets a line.
    pub(crate) fn admits_commit(&self, principal: &str, address: IpAddr, client_id: &str, group: &str) -> bool {
        let is_among_first = self.commits.lock().is_among_first((principal, address, client_id, group), steady_ms());
        is_among_first && self.admits(Limited::Commit, Some(principal), address, None)
    }

    /// Records a change that was made, refused, or left without a known result.
    pub fn http_change(&self, change: &HttpChange<'_>) {
        let (result, error) = match change.result {
            Some(Ok(())) => ("success", None),
            Some(Err(error)) => ("failure", Some(error)),
            None => ("unknown", None),
        };
        if error.is_some() && !self.admits(Limited::FailedChange, Some(change.principal), change.peer.ip(), None) {
            return;
        }
        let line = Line {
            event: "change",
            result,
            principal: Some(change.principal),
            address: Some(change.peer.ip()),
            port: Some(change.peer.port()),
            action: Some(change.action),
            resource_type: Some(change.target.0),
            resource: Some(change.target.1),
            details: Some(change.details),
            error,
            ..Line::default()
        };
        line.write(if result == "success" { CHANGE_FIELD_BYTES_MAX } else { FIELD_BYTES_MAX });
    }

    /// Records that the configuration of this node has ended a protection.
    pub(crate) fn protection_ended(&self, protection: &str) {
        Line { event: "protection", result: "ended", details: Some(protection), ..Line::default() }
            .write(FIELD_BYTES_MAX);
    }

    /// Reports the lines that were left out, one window after the first of them. An idle node is not woken.
    pub async fn keep_reporting_left_out(&self) {
        loop {
            self.has_left_out.notified().await;
            tokio::time::sleep(Duration::from_millis(WINDOW_MS.cast_unsigned())).await;
            self.report_left_out();
        }
    }

    /// Writes how many lines the budgets have left out since the last report.
    pub fn report_left_out(&self) {
        for kind in Limited::ALL {
            let left_out = self.budgets[kind as usize].lock().take_left_out();
            for LeftOut { principal, address, count } in left_out {
                let (action, result) = kind.event_and_result();
                let (principal, action, count) = (principal.as_deref(), Some(action), Some(count));
                Line { event: "left_out", result, principal, address, action, count, ..Line::default() }
                    .write(FIELD_BYTES_MAX);
            }
        }
    }

    fn admits(
        &self,
        kind: Limited,
        principal: Option<&str>,
        address: IpAddr,
        denied: Option<(Operation, Resource<'_>)>,
    ) -> bool {
        let principal = principal.map(|principal| clipped(principal, FIELD_BYTES_MAX));
        let is_admitted = self.budgets[kind as usize].lock().admit(principal, address, denied, steady_ms());
        if !is_admitted {
            self.has_left_out.notify_one();
        }
        is_admitted
    }
}

impl Login<'_> {
    fn line(&self) -> Line<'_> {
        Line {
            event: "login",
            address: Some(self.peer.ip()),
            port: Some(self.peer.port()),
            listener: Some(self.listener),
            mechanism: self.mechanism,
            ..Line::default()
        }
    }
}

impl Limited {
    const ALL: [Limited; 5] =
        [Limited::Login, Limited::FailedLogin, Limited::Denial, Limited::FailedChange, Limited::Commit];

    fn event_and_result(self) -> (&'static str, &'static str) {
        match self {
            Limited::Login => ("login", "success"),
            Limited::FailedLogin => ("login", "failure"),
            Limited::Denial => ("denial", "denied"),
            Limited::FailedChange => ("change", "failure"),
            Limited::Commit => ("change", "success"),
        }
    }
}

impl<'a> Line<'a> {
    fn write(&self, field_bytes_max: usize) {
        let text = |text: Option<&'a str>| text.map(|text| clipped(text, field_bytes_max));
        tracing::info!(
            target: AUDIT_TARGET,
            event = self.event,
            result = self.result,
            principal = text(self.principal),
            claimed_user = text(self.claimed_user),
            address = self.address.map(|address| tracing::field::display(address.to_canonical())),
            port = self.port,
            listener = self.listener,
            mechanism = self.mechanism,
            client_id = self.client_id.map(|id| clipped(id, FIELD_BYTES_MAX)),
            forwarded = self.is_forwarded,
            action = self.action,
            resource_type = self.resource_type,
            resource = text(self.resource),
            details = text(self.details).filter(|details| !details.is_empty()),
            error = text(self.error),
            count = self.count,
        );
    }
}

fn clipped(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}
