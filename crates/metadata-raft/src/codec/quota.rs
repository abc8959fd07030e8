//! The message for the quotas of an entity, from `chronik.version` 5 on.

use chronik_state::access::quota::{Entity, Limits, QuotaKind, QuotaRecord, Scope};
use prost::Message;

use super::CodecError;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Quota {
    #[prost(uint32, tag = "1")]
    scope: u32,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, tag = "3")]
    client_id: String,
    #[prost(message, repeated, tag = "4")]
    limits: Vec<Limit>,
}

#[derive(Clone, PartialEq, Message)]
struct Limit {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(double, tag = "2")]
    rate: f64,
}

impl From<&QuotaRecord> for Quota {
    fn from(QuotaRecord { entity, limits }: &QuotaRecord) -> Self {
        Quota {
            scope: entity.scope as u32,
            name: entity.name.to_string(),
            client_id: entity.client_id.to_string(),
            limits: limits.iter().map(|(kind, rate)| Limit { kind: kind as u32, rate }).collect(),
        }
    }
}

impl TryFrom<Quota> for QuotaRecord {
    type Error = CodecError;

    fn try_from(message: Quota) -> Result<Self, CodecError> {
        let scope = *Scope::ALL.get(message.scope as usize).ok_or(CodecError::UnknownKind)?;
        let mut limits = Limits::default();
        for Limit { kind, rate } in message.limits {
            let kind = *QuotaKind::ALL.get(kind as usize).ok_or(CodecError::UnknownKind)?;
            if !limits.set(kind, Some(rate)) {
                return Err(CodecError::Malformed(format!("{rate} is not a valid quota")));
            }
        }
        Ok(QuotaRecord {
            entity: Entity { scope, name: message.name.into(), client_id: message.client_id.into() },
            limits,
        })
    }
}
