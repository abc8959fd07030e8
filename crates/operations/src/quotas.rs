//! The quotas of users, client ids and addresses (KIP-546).

use std::collections::BTreeMap;

use chronik_client::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use chronik_client::messages::describe_client_quotas_request::ComponentData;
use chronik_client::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use chronik_client::{Cluster, To, Versions, message};

use crate::{OperationError, check, if_served, refusal};

pub use chronik_tier::backup::Quota;

/// The versions of the APIs for quotas.
pub const VERSIONS: Versions = Versions::new(0, 1);
/// The match types of a filter.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;

/// Names by entity type; none stands for the default of the type.
pub type Entity = BTreeMap<String, Option<String>>;
pub type Limits = BTreeMap<String, f64>;

/// Returns the quotas of the entities that have these parts; if `strict`, no others.
pub async fn describe(
    cluster: &Cluster,
    filter: &Entity,
    strict: bool,
) -> Result<BTreeMap<Entity, Limits>, OperationError> {
    let components = filter.iter().map(|(kind, name)| {
        message!(ComponentData {
            entity_type: kind.as_str().into(),
            match_type: if name.is_some() { EXACT } else { DEFAULT },
            match_: name.as_deref().map(Into::into),
        })
    });
    let request = message!(DescribeClientQuotasRequest { components: components.collect(), strict });
    let response = cluster.ask(To::Any, &request, VERSIONS, |response| response.error_code).await?;
    if response.error_code != 0 {
        return Err(refusal(
            "the quotas cannot be listed".to_owned(),
            response.error_code,
            response.error_message.as_deref(),
        ));
    }
    Ok(entries(&response).collect())
}

/// Returns all quotas; none if the cluster does not serve the API.
pub async fn read_quotas(cluster: &Cluster) -> Result<Vec<Quota>, OperationError> {
    let response = cluster.ask(To::Any, &message!(DescribeClientQuotasRequest {}), VERSIONS, |_| 0).await;
    let Some(response) = if_served(response)? else { return Ok(Vec::new()) };
    check("read the quotas", response.error_code, response.error_message.as_deref())?;
    Ok(entries(&response).map(|(entity, values)| Quota { entity, values }).collect())
}

fn entries(response: &DescribeClientQuotasResponse) -> impl Iterator<Item = (Entity, Limits)> {
    response.entries.iter().flatten().map(|entry| {
        let parts = entry
            .entity
            .iter()
            .map(|part| (part.entity_type.to_string(), part.entity_name.as_deref().map(str::to_owned)));
        (parts.collect(), entry.values.iter().map(|limit| (limit.key.to_string(), limit.value)).collect())
    })
}

/// Sets the limits of an entity, and removes those without a value.
pub async fn alter(
    cluster: &Cluster,
    entity: &Entity,
    limits: &[(&str, Option<f64>)],
    validate_only: bool,
) -> Result<(), OperationError> {
    let ops = limits.iter().map(|(name, value)| {
        message!(OpData { key: (*name).into(), value: value.unwrap_or_default(), remove: value.is_none() })
    });
    let parts = entity.iter().map(|(kind, name)| {
        message!(EntityData { entity_type: kind.as_str().into(), entity_name: name.as_deref().map(Into::into) })
    });
    let entries = vec![message!(EntryData { entity: parts.collect(), ops: ops.collect() })];
    let request = message!(AlterClientQuotasRequest { entries, validate_only });
    let asked = cluster.ask(To::Controller, &request, VERSIONS, |response| {
        response.entries.first().map_or(0, |entry| entry.error_code)
    });
    match asked.await?.entries.iter().find(|entry| entry.error_code != 0) {
        Some(entry) => {
            Err(refusal("no quota was changed".to_owned(), entry.error_code, entry.error_message.as_deref()))
        }
        None => Ok(()),
    }
}
