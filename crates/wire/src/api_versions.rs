//! The response to ApiVersions: the APIs and versions that the broker serves.

use bytes::BytesMut;

use crate::messages::{ApiVersionsResponse, api_versions_response};
use crate::{ApiKey, EncodeError, ErrorCode, RequestHeader, Versions, encode_response, message};

/// One line of what a node says it speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AdvertisedApi {
    pub api_key: ApiKey,
    pub versions: Versions,
}

/// What a node with handlers for `registered` advertises, in the order of the API numbers.
pub fn advertise(registered: impl IntoIterator<Item = ApiKey>) -> Vec<AdvertisedApi> {
    let mut apis: Vec<_> =
        registered.into_iter().map(|api_key| AdvertisedApi { api_key, versions: api_key.advertised() }).collect();
    apis.sort_by_key(|api| api.api_key);
    apis.dedup();
    apis
}

/// The answer to ApiVersions in a version that is served.
///
/// Without features: `finalized_features_epoch` −1 says that none are known (KIP-584) until the caller tells some.
pub fn api_versions_response(apis: &[AdvertisedApi]) -> ApiVersionsResponse {
    message!(ApiVersionsResponse { api_keys: apis.iter().map(advertised_line).collect() })
}

/// Writes the answer to ApiVersions in a version that is not served: `UNSUPPORTED_VERSION` in version 0 whatever was
/// asked, naming only the versions of ApiVersions itself so that the client can ask again (KIP-511).
pub fn api_versions_unsupported(buffer: &mut BytesMut, header: &RequestHeader) -> Result<(), EncodeError> {
    let own = AdvertisedApi { api_key: ApiKey::ApiVersions, versions: ApiKey::ApiVersions.advertised() };
    let response = message!(ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion.code(),
        api_keys: vec![advertised_line(&own)],
    });
    encode_response(buffer, &RequestHeader { api_version: 0, ..header.clone() }, &response)
}

fn advertised_line(api: &AdvertisedApi) -> api_versions_response::ApiVersion {
    message!(api_versions_response::ApiVersion {
        api_key: api.api_key.code(),
        min_version: api.versions.min,
        max_version: api.versions.max,
    })
}
