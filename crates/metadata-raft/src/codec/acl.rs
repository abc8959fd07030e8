//! An ACL in the metadata log. The enumerations have the numbers of Kafka's protocol.

use chronik_state::access::acl as state;
use prost::Message;

use super::CodecError;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Acl {
    #[prost(sint32, tag = "1")]
    resource_type: i32,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(sint32, tag = "3")]
    pattern_type: i32,
    #[prost(string, tag = "4")]
    principal: String,
    #[prost(string, tag = "5")]
    host: String,
    #[prost(sint32, tag = "6")]
    operation: i32,
    #[prost(sint32, tag = "7")]
    permission: i32,
}

impl From<&state::Acl> for Acl {
    fn from(acl: &state::Acl) -> Self {
        Acl {
            resource_type: acl.resource_type.code().into(),
            name: acl.name.clone(),
            pattern_type: acl.pattern_type.code().into(),
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation.code().into(),
            permission: acl.permission.code().into(),
        }
    }
}

impl TryFrom<Acl> for state::Acl {
    type Error = CodecError;

    fn try_from(acl: Acl) -> Result<Self, CodecError> {
        Ok(state::Acl {
            resource_type: known(acl.resource_type, state::ResourceType::from_code)?,
            name: acl.name,
            pattern_type: known(acl.pattern_type, state::PatternType::from_code)?,
            principal: acl.principal,
            host: acl.host,
            operation: known(acl.operation, state::Operation::from_code)?,
            permission: known(acl.permission, state::Permission::from_code)?,
        })
    }
}

fn known<T>(code: i32, from_code: fn(i8) -> Option<T>) -> Result<T, CodecError> {
    let value = i8::try_from(code).ok().and_then(from_code);
    value.ok_or_else(|| CodecError::Malformed(format!("an ACL has the unknown code {code}")))
}
