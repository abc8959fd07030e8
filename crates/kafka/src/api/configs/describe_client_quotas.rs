//! DescribeClientQuotas (key 48): lists the quotas of the entities that match a filter. Versions 0 and 1.
//!
//! Any node answers from its own metadata. Errors: INVALID_REQUEST (filter), UNSUPPORTED_VERSION (entity type).
//!
//! KIP-546.

use chronik_state::access::quota::{FilterComponent, QuotaKind, QuotaRecord};
use chronik_wire::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use chronik_wire::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::ConfigApis;
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DescribeClientQuotas, ConfigApis, Cluster(DescribeConfigs));

async fn handle(request: Request<'_, ConfigApis>) -> Result<Reply, BadRequest> {
    let body: DescribeClientQuotasRequest = request.decode()?;
    let filter = body.components.iter().map(|part| FilterComponent {
        entity_type: &part.entity_type,
        match_type: part.match_type,
        name: part.match_.as_deref(),
    });
    match request.apis.metadata.image().quotas().describe(&filter.collect::<Vec<_>>(), body.strict) {
        Ok(found) => {
            let entries = Some(found.iter().map(entry).collect());
            request.reply_large(message!(DescribeClientQuotasResponse { entries }), found.len()).await
        }
        Err(error) => refuse(&request, error.into()),
    }
}

fn denied(request: &Request<'_, ConfigApis>) -> Result<Reply, BadRequest> {
    refuse(request, ErrorCode::ClusterAuthorizationFailed.into())
}

fn refuse(request: &Request<'_, ConfigApis>, failure: Failure) -> Result<Reply, BadRequest> {
    let (error_code, error_message) = (failure.code.code(), failure.message.map(StrBytes::from));
    request.reply(&message!(DescribeClientQuotasResponse { error_code, error_message, entries: None }))
}

fn entry(QuotaRecord { entity, limits }: &QuotaRecord) -> EntryData {
    let entity = entity.components().map(|(entity_type, name)| {
        message!(EntityData { entity_type: entity_type.into(), entity_name: name.map(StrBytes::from) })
    });
    let mut entity: Vec<EntityData> = entity.collect();
    entity.sort_by(|a, b| a.entity_type.as_str().cmp(b.entity_type.as_str()));
    let mut limits: Vec<_> = limits.iter().collect();
    let order = order_of(limits.len());
    limits.sort_by_key(|(kind, _)| order.iter().position(|other| other == kind));
    let values = limits.into_iter().map(|(kind, value)| message!(ValueData { key: kind.name().into(), value }));
    message!(EntryData { entity, values: values.collect() })
}

/// Returns the order in which Kafka lists so many quotas that were set together: that of a Java `HashMap`, which grows with the fourth.
fn order_of(count: usize) -> [QuotaKind; 4] {
    use QuotaKind::{Fetch, Mutations, Produce, RequestTime};
    if count < 4 { [Fetch, Mutations, RequestTime, Produce] } else { [Produce, Fetch, Mutations, RequestTime] }
}
