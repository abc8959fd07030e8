//! Confluent's REST API of a schema registry. `chronik-schema-registry` has its routes and their rights; this module adds the
//! caller, the audit trail and HTTP.
//!
//! No route counts as a change here: under `http.read_only`, a serializer must still find the schema that it registers.

mod audit;

use std::sync::{Arc, OnceLock};

use chronik_node::{Caller, Gateway};
use chronik_schema_registry::{self as registry, Access, Code, Response, Target};
use chronik_schema_store::{Effect, OwnedRequest};
use chronik_state::access::acl::{Operation, Resource};
use hyper::StatusCode;
use tokio::sync::Semaphore;

use super::{Answer, Problem, Request, Route, response, route};

/// Requests that are being served. They run to their end, also after their client has left.
const RUNNING_MAX: usize = 256;

macro_rules! routes {
    ($($pattern:literal,)+) => {
        &[
            route!(GET "/", Reads, serve),
            route!(POST "/", Reads, serve),
            $(
                route!(GET $pattern, Reads, serve),
                route!(POST $pattern, Reads, serve),
                route!(PUT $pattern, Reads, serve),
                route!(DELETE $pattern, Reads, serve),
            )+
        ]
    };
}

/// The last four answer 404 in the registry's form, on which serializers go on without these features.
pub(super) const ROUTES: &[Route] = routes![
    "/subjects/{*rest}",
    "/schemas/{*rest}",
    "/config/{*rest}",
    "/mode/{*rest}",
    "/compatibility/{*rest}",
    "/contexts/{*rest}",
    "/v1/metadata/{*rest}",
    "/associations/{*rest}",
    "/associations:batch",
    "/exporters/{*rest}",
    "/dek-registry/{*rest}",
];

struct Running(Arc<Semaphore>);

impl Default for Running {
    fn default() -> Self {
        Running(Arc::new(Semaphore::new(RUNNING_MAX)))
    }
}

/// The rights of one request.
struct Rights {
    gateway: Gateway,
    caller: Caller,
    /// The first right that the caller has lacked, with its topic.
    lacked: OnceLock<(Operation, Option<String>)>,
}

async fn serve(request: Request) -> Result<Answer, Problem> {
    let gateway = request.gateway().clone();
    let rights =
        Arc::new(Rights { gateway: gateway.clone(), caller: request.caller().clone(), lacked: OnceLock::new() });
    let shared = Arc::clone(&rights);
    let owned = OwnedRequest {
        method: request.method().to_string(),
        path: request.path().to_owned(),
        query: request.raw_query().to_owned(),
        content_type: request.header("content-type").map(str::to_owned),
        accept: request.header("accept").map(str::to_owned),
        body: request.body().clone(),
        rights: Arc::new(move |operation, resource| shared.allows(operation, resource)),
        is_read_only: gateway.config().security.http.read_only,
    };
    if !gateway.config().schema_registry.is_enabled {
        let error = Code::UnknownPath.because("This node serves no schema registry: schema_registry.enabled is false.");
        return Ok(answer(owned.borrowed().refuse(&error)));
    }
    if let Some(response) = gateway.schemas().serve_at_once(&owned) {
        return Ok(answer(response));
    }
    let permit = Arc::clone(&request.shared::<Running>().0).acquire_owned().await;
    let served = tokio::task::spawn_local(async move {
        let (_permit, owned) = (permit, Arc::new(owned));
        let target = owned.borrowed().target().ok();
        let is_allowed = target.as_ref().is_none_or(|target| rights.check_route(target));
        let served = gateway.schemas().serve(&owned).await;
        if is_allowed && served.response.status == 403 && served.effect == Effect::None {
            rights.report_lacked();
        }
        target.inspect(|target| audit::record(&gateway, &rights.caller, target, &owned, &served));
        served.response
    });
    let failed = |_| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "INTERNAL", "the schema registry has failed");
    served.await.map(answer).map_err(failed)
}

fn answer(Response { status, content_type, body }: Response) -> Answer {
    response::with(StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR), content_type, body)
}

impl Rights {
    /// Leaves no trace, because the registry also asks in order to filter lists.
    fn allows(&self, operation: registry::Operation, resource: registry::Resource<'_>) -> bool {
        let operation = match operation {
            registry::Operation::Read => Operation::Read,
            registry::Operation::Write => Operation::Write,
            registry::Operation::Delete => Operation::Delete,
            registry::Operation::AlterConfigs => Operation::AlterConfigs,
        };
        let topic = match resource {
            registry::Resource::Topic(topic) => Some(topic),
            registry::Resource::Cluster => None,
        };
        let allows = |operation| {
            self.gateway.allows(&self.caller, operation, resource_of(topic))
                || (operation == Operation::Read && topic.is_some_and(|topic| self.uses_mirror_of(topic)))
        };
        let is_allowed = allows(operation);
        // Write is enough to read a subject.
        if !is_allowed && self.lacked.get().is_none() && !(operation == Operation::Read && allows(Operation::Write)) {
            let _ = self.lacked.set((operation, topic.map(str::to_owned)));
        }
        is_allowed
    }

    /// The clients of a mirror with a prefix may read the subjects of its source.
    fn uses_mirror_of(&self, topic: &str) -> bool {
        let image = self.gateway.image();
        image.topic_with_subject_alias(topic).is_some_and(|mirror| {
            let allows = |operation| self.gateway.allows(&self.caller, operation, resource_of(Some(mirror)));
            allows(Operation::Read) || allows(Operation::Write)
        })
    }

    /// Logs, counts and audits the lack of the right that the route needs on its subject, also under `acl.log_only`.
    fn check_route(&self, target: &Target) -> bool {
        let resource = resource_of((!target.subject.is_context()).then(|| target.subject.topic()));
        let operation = match target.route.access {
            Access::Write => Operation::Write,
            Access::Delete => Operation::Delete,
            Access::AlterSettings => Operation::AlterConfigs,
            Access::Read if self.uses_mirror_of(target.subject.topic()) => return true,
            Access::Read if !self.gateway.allows(&self.caller, Operation::Write, resource) => Operation::Read,
            _ => return true,
        };
        self.gateway.check(&self.caller, operation, resource)
    }

    /// The same for a right on another subject: one that has the id, a reference, or the target of an alias.
    fn report_lacked(&self) {
        if let Some((operation, topic)) = self.lacked.get() {
            self.gateway.check(&self.caller, *operation, resource_of(topic.as_deref()));
        }
    }
}

fn resource_of(topic: Option<&str>) -> Resource<'_> {
    topic.map_or(Resource::Cluster, Resource::Topic)
}
