//! Admits an empty node that has found the cluster by discovery: `add-node` and the admission of its directory in one step.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Applicant, Command, Refusal};
use crate::discovery::UNNUMBERED;
use crate::ids::BrokerId;
use crate::metadata::{Controller, Decision, Image};

/// The policy of a member for nodes that `add-node` has not reserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Enrolment {
    /// The member admits them.
    Open,
    /// The member cannot authenticate them, and `insecure` is not set.
    Unauthenticated,
    /// The member has `[[peers]]`.
    Listed,
}

impl Image {
    /// Returns the ID of the member that has this data directory.
    pub fn node_of_directory(&self, directory_id: [u8; 16]) -> Option<BrokerId> {
        let has_it = |id: &BrokerId| self.broker(*id).is_some_and(|broker| broker.raft_id().is_some());
        self.brokers().filter(|broker| broker.directory_id == directory_id).map(|broker| broker.id).find(has_it)
    }

    /// Returns the ID that an applicant would get: its own, that of the node at its `raft` address, or a new one.
    fn number_for(&self, applicant: &Applicant) -> BrokerId {
        let raft = applicant.endpoints.iter().find(|endpoint| endpoint.name == "RAFT");
        let at_address = self.brokers().find(|broker| {
            let mut endpoints = broker.endpoints.iter();
            raft.is_some_and(|raft| {
                endpoints.any(|it| it.port == raft.port && it.host.eq_ignore_ascii_case(&raft.host))
            })
        });
        match (applicant.id, at_address) {
            (UNNUMBERED, Some(broker)) => broker.id,
            (UNNUMBERED, None) => self.brokers().last().map_or(1, |last| last.id.saturating_add(1)),
            (chosen, _) => chosen,
        }
    }
}

impl Controller {
    /// Admits `applicant`, whose ID may be [`UNNUMBERED`]. Replies with its ID. Repeating the request changes nothing.
    pub fn enrol(
        &self,
        applicant: &Applicant,
        rack: Option<String>,
        policy: Enrolment,
    ) -> Decision<Result<BrokerId, Refusal>> {
        let refuse = |refusal| Decision { records: Vec::new(), reply: Err(refusal) };
        if let Some(id) = self.image.node_of_directory(applicant.directory_id) {
            return Decision { records: Vec::new(), reply: Ok(id) };
        }
        let id = self.image.number_for(applicant);
        let reserved = match self.image.broker(id) {
            Some(broker) if !broker.is_leaving() => Decision { records: Vec::new(), reply: Ok(()) },
            None if policy != Enrolment::Open => return refuse(closed(&self.image, id, applicant, policy)),
            _ => self.change_members(&Command::AddNode { id, endpoints: applicant.endpoints.clone(), rack }, None, &[]),
        };
        let mut after = self.clone();
        reserved.records.iter().for_each(|record| after.apply(record));
        let admitted = after.admit_directory(&Applicant { id, ..applicant.clone() });
        match reserved.reply.and(admitted.reply) {
            Ok(()) => Decision { records: [reserved.records, admitted.records].concat(), reply: Ok(id) },
            Err(refusal) => refuse(refusal),
        }
    }
}

fn closed(image: &Image, id: BrokerId, applicant: &Applicant, policy: Enrolment) -> Refusal {
    let (why, fix) = match policy {
        Enrolment::Listed => ("a member has [[peers]]", "replace [[peers]] by [cluster.discovery] on all members"),
        _ => (
            "a member accepts connections without the cluster secret",
            "require the cluster secret on all members (docs/operate/security-nodes.md), or set `insecure = true` in their \
             [cluster.discovery]",
        ),
    };
    Refusal::new(
        "this node cannot join by itself",
        format!("{why}, so it admits only reserved nodes"),
        format!(
            "{fix}, or reserve this node: chronik-server cluster add-node {id}{}{}",
            super::join::as_flags(&applicant.endpoints),
            image.bootstrap_option(id)
        ),
    )
}
