//! Admits an empty node that has found the cluster by discovery.

use std::time::Instant;

use chronik_runtime::config::HostPort;
use chronik_security::nodes::Mode;
use chronik_state::metadata::Controller;
use chronik_state::metadata::members::{Applicant, Enrolment, Refusal, raft_id};
use tracing::info;

use crate::control::{Control, Leader};
use crate::messages::{Application, IntroduceRequest};

/// The length of a DNS name.
const RACK_BYTES_MAX: usize = 253;

/// Returns the refusal for the applicant, if there is one. It asks again until it is a member.
///
/// The member that receives the request applies its own policy before it forwards it, since the metadata leader cannot
/// tell how the applicant has connected.
pub(super) async fn enrol(
    control: &Control,
    applicant: &Applicant,
    Application { rack }: &Application,
    request: &IntroduceRequest,
) -> Option<String> {
    let image = control.cluster.known();
    image.cluster_id()?;
    let policy = policy(control);
    let decide = |controller: &Controller| controller.enrol(applicant, rack.clone(), policy);
    let checked = check_texts(applicant, rack.as_deref())
        .and_then(|()| decide(&Controller::new(Default::default(), (*image).clone())).reply);
    if let Err(refusal) = checked {
        return Some(refusal.to_string());
    }
    match control.leader() {
        _ if image.node_of_directory(applicant.directory_id).is_some() => None,
        Leader::Me => match control.metadata.submit(&control.reactor, decide).await.ok()? {
            Ok(id) => {
                info!(node = id, "a node that has found the cluster by discovery is admitted: it joins as a learner");
                control.cluster.contacts.lock().heard(raft_id(applicant.directory_id), Instant::now());
                None
            }
            Err(refusal) => Some(refusal.to_string()),
        },
        Leader::Other(mut leader) if !request.is_forwarded => {
            leader
                .introduce(IntroduceRequest { is_forwarded: true, ..request.clone() })
                .await
                .ok()?
                .into_inner()
                .refusal
        }
        _ => None,
    }
}

fn policy(control: &Control) -> Enrolment {
    let requires_secret = control.node_config.security.nodes.as_ref().is_some_and(|nodes| nodes.mode == Mode::Require);
    match &control.config.discovery {
        Some(discovery) if requires_secret || discovery.is_insecure => Enrolment::Open,
        Some(_) => Enrolment::Unauthenticated,
        None => Enrolment::Listed,
    }
}

/// These texts go into the metadata, and from there to clients and logs.
fn check_texts(applicant: &Applicant, rack: Option<&str>) -> Result<(), Refusal> {
    let is_rack = |rack: &str| (1..=RACK_BYTES_MAX).contains(&rack.len()) && !rack.contains(char::is_control);
    let mut addresses = applicant.endpoints.iter().map(|it| HostPort { host: it.host.clone(), port: it.port });
    if rack.is_none_or(is_rack) && addresses.all(|address| HostPort::parse(&address.to_string()).is_some()) {
        return Ok(());
    }
    let why = "its rack or one of its addresses is empty, too long, or has characters that a name cannot have";
    Err(Refusal::new("this node cannot join the cluster", why, "correct its `rack` and [node.advertise]"))
}
