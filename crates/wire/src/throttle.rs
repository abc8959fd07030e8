//! Locates `throttle_time_ms` in an encoded response, so that one place can set it for all APIs (KIP-219).

use crate::{ApiKey, RequestHeader};

/// Returns the position of the field in a response to `header`, if it has one. `frame` starts with the length field and
/// has no tagged fields in its header. Produce and the delegation tokens, whose field comes last, are not covered.
pub fn throttle_time_position(header: &RequestHeader, frame: &[u8]) -> Option<usize> {
    let version = header.api_version;
    if !header.is_supported() || version < first_version(header.api_key)? {
        return None;
    }
    let body = 8 + header.api_key.response_header_version(version) as usize;
    let after_error_code = body + 2;
    let position = match header.api_key {
        ApiKey::OffsetDelete => after_error_code,
        // The number of APIs fits in the last byte of the array's length.
        ApiKey::ApiVersions if version < 3 => after_error_code + 4 + 6 * usize::from(*frame.get(after_error_code + 3)?),
        ApiKey::ApiVersions => after_error_code + 1 + 7 * usize::from(frame.get(after_error_code)?.checked_sub(1)?),
        _ => body,
    };
    (position + 4 <= frame.len()).then_some(position)
}

const _: () = assert!(ApiKey::ALL.len() < 127);

fn first_version(api: ApiKey) -> Option<i16> {
    use ApiKey::*;
    match api {
        Produce | SaslHandshake | SaslAuthenticate | WriteTxnMarkers | DescribeQuorum => None,
        CreateDelegationToken | RenewDelegationToken | ExpireDelegationToken | DescribeDelegationToken => None,
        InitializeShareGroupState | WriteShareGroupState | DeleteShareGroupState => None,
        ReadShareGroupState | ReadShareGroupStateSummary => None,
        Metadata | OffsetCommit | OffsetFetch => Some(3),
        ListOffsets | JoinGroup => Some(2),
        ApiVersions | DescribeGroups | FindCoordinator | Heartbeat | LeaveGroup | ListGroups | SyncGroup => Some(1),
        _ => Some(0),
    }
}
