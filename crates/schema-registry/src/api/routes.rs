//! The table of routes, each with the right that it needs.

use super::call::{Call, Reply};
use super::{compatibility, ids, listings, settings, versions};
use crate::error::{ApiError, Code};

/// The right that a route needs. A subject has the ACLs of [its topic](crate::Subject::topic).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// None: the answer shows no subject.
    Open,
    /// None: the answer leaves out the subjects that the caller may not read.
    Listed,
    /// Read or Write on one of the subjects that have the id.
    ById,
    /// Read or Write on the subject, and on each subject that a submitted schema refers to.
    Read,
    /// Write on the subject, and Read or Write on each subject that the schema refers to. A registration that brings
    /// its id also needs AlterConfigs on the cluster, and a forced one AlterConfigs on the subject.
    Write,
    Delete,
    /// Read, Write or AlterConfigs on the subject; none for a context.
    ReadSettings,
    /// AlterConfigs on the subject; on the cluster for a context.
    AlterSettings,
}

pub struct Route {
    pub method: &'static str,
    pub path: &'static str,
    pub access: Access,
    pub(super) handler: fn(&Call) -> Result<Reply, ApiError>,
}

/// Each path may also follow `/contexts/{context}`.
pub const ROUTES: &[Route] = &[
    route("GET", "/", Access::Open, listings::root),
    route("POST", "/", Access::Open, listings::root),
    route("GET", "/v1/metadata/id", Access::Open, listings::cluster),
    route("GET", "/v1/metadata/version", Access::Open, listings::server_version),
    route("GET", "/v1/metadata/deployment", Access::Open, listings::deployment),
    route("GET", "/schemas/types", Access::Open, listings::formats),
    route("GET", "/schemas", Access::Listed, listings::schemas),
    route("GET", "/schemas/ids/{id}", Access::ById, ids::schema),
    route("GET", "/schemas/ids/{id}/schema", Access::ById, ids::text),
    route("GET", "/schemas/ids/{id}/subjects", Access::ById, ids::subjects),
    route("GET", "/schemas/ids/{id}/versions", Access::ById, ids::versions),
    route("GET", "/schemas/guids/{guid}", Access::ById, ids::schema),
    route("GET", "/schemas/guids/{guid}/ids", Access::ById, ids::ids),
    route("GET", "/subjects", Access::Listed, listings::subjects),
    route("POST", "/subjects/{subject}", Access::Read, versions::look_up),
    route("DELETE", "/subjects/{subject}", Access::Delete, versions::delete_subject),
    route("GET", "/subjects/{subject}/metadata", Access::Read, versions::by_metadata),
    route("GET", "/subjects/{subject}/versions", Access::Read, versions::list),
    route("POST", "/subjects/{subject}/versions", Access::Write, versions::register),
    route("GET", "/subjects/{subject}/versions/{version}", Access::Read, versions::version),
    route("DELETE", "/subjects/{subject}/versions/{version}", Access::Delete, versions::delete),
    route("GET", "/subjects/{subject}/versions/{version}/schema", Access::Read, versions::text),
    route("GET", "/subjects/{subject}/versions/{version}/referencedby", Access::Read, versions::referrers),
    route("POST", "/subjects/{subject}/versions/{version}/tags", Access::Write, versions::tag),
    route("POST", "/compatibility/subjects/{subject}/versions", Access::Read, compatibility::with_subject),
    route("POST", "/compatibility/subjects/{subject}/versions/{version}", Access::Read, compatibility::with_version),
    route("GET", "/config", Access::ReadSettings, settings::config),
    route("PUT", "/config", Access::AlterSettings, settings::update_config),
    route("DELETE", "/config", Access::AlterSettings, settings::delete_config),
    route("GET", "/config/{subject}", Access::ReadSettings, settings::config),
    route("PUT", "/config/{subject}", Access::AlterSettings, settings::update_config),
    route("DELETE", "/config/{subject}", Access::AlterSettings, settings::delete_config),
    route("GET", "/mode", Access::ReadSettings, settings::mode),
    route("PUT", "/mode", Access::AlterSettings, settings::set_mode),
    route("DELETE", "/mode", Access::AlterSettings, settings::delete_mode),
    route("GET", "/mode/{subject}", Access::ReadSettings, settings::mode),
    route("PUT", "/mode/{subject}", Access::AlterSettings, settings::set_mode),
    route("DELETE", "/mode/{subject}", Access::AlterSettings, settings::delete_mode),
    route("GET", "/contexts", Access::Listed, listings::contexts),
    route("DELETE", "/contexts/{context}", Access::AlterSettings, settings::delete_context),
];

const fn route(
    method: &'static str,
    path: &'static str,
    access: Access,
    handler: fn(&Call) -> Result<Reply, ApiError>,
) -> Route {
    Route { method, path, access, handler }
}

/// `HEAD` is answered like `GET`; the HTTP server leaves the body out.
pub(super) fn find(method: &str, segments: &[&str]) -> Result<&'static Route, ApiError> {
    let method = if method == "HEAD" { "GET" } else { method };
    let routes = || ROUTES.iter().filter(|route| route.matches(segments));
    routes().find(|route| route.method == method).ok_or_else(|| match routes().next() {
        Some(_) => Code::MethodNotAllowed.because("HTTP 405 Method Not Allowed"),
        None => Code::UnknownPath.because("HTTP 404 Not Found"),
    })
}

impl Route {
    pub(super) fn segments(&self) -> impl Iterator<Item = &'static str> {
        self.path.split('/').filter(|segment| !segment.is_empty())
    }

    fn matches(&self, segments: &[&str]) -> bool {
        let mut own = self.segments();
        segments.iter().all(|segment| own.next().is_some_and(|own| own == *segment || own.starts_with('{')))
            && own.next().is_none()
    }
}
