//! Answers a node that introduces itself, and admits an empty directory whose number is reserved.

use std::time::Instant;

use chronik_state::discovery::UNNUMBERED;
use chronik_state::metadata::members::{Applicant, Refusal, raft_id};
use tracing::{info, warn};

use crate::bootstrap::{endpoints, introduction};
use crate::control::{Control, Leader};
use crate::messages::{IntroduceRequest, IntroduceResponse, Introduction, Levels, VERSION};

/// Names this node, and says whether the directory of the sender is a member.
pub(in crate::control) async fn introduce(control: &Control, request: IntroduceRequest) -> IntroduceResponse {
    let applicant = request.from.as_ref().and_then(applicant);
    if let Some(from) = request.from.as_ref().filter(|_| request.has_data) {
        super::addresses::note(control, from);
    }
    let discovers = request.from.as_ref().is_some_and(|from| from.discovery.is_some());
    let refusal = match (applicant.as_ref().filter(|_| !request.has_data), &request.application) {
        (Some(applicant), _) if let Some(refusal) = refuse_site(control, applicant, &request) => Some(refusal),
        (Some(applicant), Some(application)) => {
            super::enrolment::enrol(control, applicant, application, &request).await
        }
        (Some(applicant), None) if !discovers => {
            admit(control, applicant, &request).await.err().map(|refusal| refusal.to_string())
        }
        _ => None,
    };
    // In this order: the image is at least as new as the index.
    let (applied_index, image) = (control.metadata.applied_index(), control.cluster.known());
    IntroduceResponse {
        version: VERSION,
        from: Some(introduction(&control.node_config, control.cluster.directory_id)),
        cluster_id: control.cluster.cluster_id.clone(),
        knows_you: applicant.as_ref().is_some_and(|sender| image.is_member(sender.id, sender.directory_id)),
        known_as: Some(
            applicant.as_ref().and_then(|it| image.node_of_directory(it.directory_id)).unwrap_or(UNNUMBERED),
        ),
        knows_your_number: Some(applicant.is_some_and(|sender| image.broker(sender.id).is_some())),
        refusal,
        applied_index,
    }
}

/// Keeps a directory with other sites out of the metadata. A member learns that when it registers.
fn refuse_site(control: &Control, applicant: &Applicant, request: &IntroduceRequest) -> Option<String> {
    let (image, site) = (control.cluster.known(), request.from.as_ref()?.site());
    let is_member = image.node_of_directory(applicant.directory_id).is_some();
    image.check_site(applicant.id, site.as_ref()).err().filter(|_| !is_member).map(|refusal| refusal.to_string())
}

fn applicant(from: &Introduction) -> Option<Applicant> {
    Some(Applicant {
        id: from.node_id,
        directory_id: from.directory_id.as_slice().try_into().ok()?,
        endpoints: endpoints(from)?,
        levels: Levels::of_sender(from.levels),
    })
}

/// The applicant asks again until it is a member, so a lost request needs no answer.
async fn admit(control: &Control, applicant: &Applicant, request: &IntroduceRequest) -> Result<(), Refusal> {
    let (image, id) = (control.cluster.known(), applicant.id);
    if image.is_member(id, applicant.directory_id) || image.cluster_id().is_none() {
        return Ok(());
    }
    let checked = image.check_applicant(applicant);
    if image.broker(id).is_none_or(|broker| broker.raft_id().is_some()) {
        return checked;
    }
    match (control.leader(), &checked) {
        (Leader::Me, Ok(())) => {
            let metadata = &control.metadata;
            if let Ok(admitted) = metadata.submit(&control.reactor, |it| it.admit_directory(applicant)).await {
                admitted?;
                info!(node = id, "the data directory of the node is admitted: it joins as a learner");
                control.cluster.contacts.lock().heard(raft_id(applicant.directory_id), Instant::now());
                control.members.refused.borrow_mut().remove(&id);
            }
        }
        (Leader::Me, Err(refusal)) => {
            let before = control.members.refused.borrow_mut().insert(id, (Instant::now(), refusal.clone()));
            if before.is_none() {
                warn!("{refusal}");
            }
        }
        (Leader::Other(mut leader), _) if !request.is_forwarded => {
            let _ = leader.introduce(IntroduceRequest { is_forwarded: true, ..request.clone() }).await;
        }
        _ => {}
    }
    checked
}
