//! The kind of commit and the voters in a partition's record. Both are absent below level 7.

use std::sync::Arc;

use chronik_state::metadata::quorum as state;
use prost::Message;

use super::CodecError;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Quorum {
    #[prost(bool, tag = "1")]
    is_wanted: bool,
    #[prost(message, optional, tag = "2")]
    voters: Option<Voters>,
    #[prost(bool, tag = "3")]
    is_default: bool,
}

#[derive(Clone, PartialEq, Message)]
struct Voters {
    #[prost(sint32, repeated, tag = "1")]
    members: Vec<i32>,
    #[prost(uint32, tag = "2")]
    reports_needed: u32,
    #[prost(sint32, tag = "3")]
    leader_epoch: i32,
    #[prost(sint32, repeated, tag = "4")]
    crashed: Vec<i32>,
    #[prost(sint32, optional, tag = "5")]
    successor: Option<i32>,
}

/// Returns `None` for the in-sync commit, whose records have the bytes of earlier levels.
pub(super) fn encode(quorum: &state::Quorum) -> Option<Quorum> {
    let voters = quorum.voters.as_deref().map(|voters| Voters {
        members: voters.members.clone(),
        reports_needed: voters.reports_needed as u32,
        leader_epoch: voters.leader_epoch,
        crashed: voters.crashed.clone(),
        successor: voters.successor,
    });
    let state::Quorum { is_wanted, is_default, .. } = *quorum;
    (is_wanted || is_default || voters.is_some()).then_some(Quorum { is_wanted, voters, is_default })
}

pub(super) fn decode(message: Option<Quorum>) -> Result<state::Quorum, CodecError> {
    let Quorum { is_wanted, voters, is_default } = message.unwrap_or_default();
    if voters.as_ref().is_some_and(|voters| voters.reports_needed == 0) {
        return Err(CodecError::Malformed("the voters of a partition need 0 reports for an election".into()));
    }
    let voters = voters.map(|Voters { members, reports_needed, leader_epoch, crashed, successor }| {
        Arc::new(state::Voters { members, reports_needed: reports_needed as usize, leader_epoch, crashed, successor })
    });
    Ok(state::Quorum { is_wanted, is_default, voters })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voters_are_read_as_written() {
        let voters = state::Voters {
            members: vec![1, 3],
            reports_needed: 2,
            leader_epoch: 4,
            crashed: vec![2],
            successor: Some(0),
        };
        let quorum = state::Quorum { is_wanted: true, is_default: false, voters: Some(Arc::new(voters)) };
        let bytes = encode(&quorum).unwrap().encode_to_vec();
        assert_eq!(bytes, [8, 1, 0x12, 13, 0x0a, 2, 2, 6, 0x10, 2, 0x18, 8, 0x22, 1, 4, 0x28, 0]);
        assert_eq!(decode(Some(Quorum::decode(bytes.as_slice()).unwrap())), Ok(quorum));
        assert!(encode(&state::Quorum::default()).is_none());
        let of_two_copies = state::Quorum { is_default: true, ..state::Quorum::default() };
        assert_eq!(encode(&of_two_copies).unwrap().encode_to_vec(), [0x18, 1]);
        assert_eq!(decode(encode(&of_two_copies)), Ok(of_two_copies));
        let unelectable = Quorum { is_wanted: true, voters: Some(Voters::default()), is_default: false };
        assert!(matches!(decode(Some(unelectable)), Err(CodecError::Malformed(_))));
    }
}
