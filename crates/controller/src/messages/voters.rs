//! The change of a partition's voters that its leader proposes. Sent from level 7 on.

use chronik_state::metadata::quorum::VoterChange;
use prost::Message;

/// A [`VoterChange`] on the wire: absent to keep the voters, and without members to give them up.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ProposedVoters {
    #[prost(int32, repeated, tag = "1")]
    members: Vec<i32>,
    #[prost(uint32, tag = "2")]
    reports_needed: u32,
}

impl ProposedVoters {
    pub(crate) fn of(change: &VoterChange) -> Option<Self> {
        match change {
            VoterChange::Keep => None,
            VoterChange::Set { members, reports_needed } => {
                Some(ProposedVoters { members: members.clone(), reports_needed: *reports_needed as u32 })
            }
            VoterChange::Clear => Some(ProposedVoters::default()),
        }
    }

    pub(crate) fn parse(message: Option<&Self>) -> VoterChange {
        match message {
            None => VoterChange::Keep,
            Some(voters) if voters.members.is_empty() => VoterChange::Clear,
            Some(voters) => {
                VoterChange::Set { members: voters.members.clone(), reports_needed: voters.reports_needed as usize }
            }
        }
    }
}
