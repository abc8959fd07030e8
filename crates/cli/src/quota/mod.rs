//! `quota`: lists, sets and deletes the quotas of users, client ids and addresses (KIP-546).

pub(crate) mod arguments;

use std::collections::BTreeMap;

use chronik_client::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use chronik_client::messages::describe_client_quotas_request::ComponentData;
use chronik_client::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use chronik_client::{Cluster, To, Versions, message};
use chronik_config::{Code, Problem};
use serde_json::{Value as Json, json};

use crate::arguments::OldFlags;
use crate::broker_error::refusal;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::listing;
use arguments::{Common, QuotaCommand};

const VERSIONS: Versions = Versions::new(0, 1);
/// The match types of a filter.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const COLUMNS: [(&str, &str); 5] =
    [("USER", "user"), ("CLIENT ID", "client_id"), ("IP", "ip"), ("QUOTA", "quota"), ("VALUE", "value")];

/// Names by entity type; none stands for the default of the type.
type Entity = BTreeMap<String, Option<String>>;
type Limits = BTreeMap<String, f64>;

pub(crate) fn run(command: &QuotaCommand, old: &OldFlags) -> Exit {
    let (QuotaCommand::List(common) | QuotaCommand::Set { common, .. } | QuotaCommand::Delete { common, .. }) = command;
    if common.entity().is_empty() && !matches!(command, QuotaCommand::List(_)) {
        let problem = Problem::error(Code::Argument, "no user, client id or address is named").fix(
            "give --user, --client-id or --ip, or for a default --default-user, --default-client-id or --default-ip",
        );
        return Failure::new(problem, Exit::Usage).print();
    }
    common.connection.run(old, async |session| match command {
        QuotaCommand::List(_) => list(common, &session.cluster).await,
        QuotaCommand::Set { values, dry_run, .. } => set(values, *dry_run, common, &session.cluster).await,
        QuotaCommand::Delete { names, if_exists, dry_run, .. } => {
            delete(names, *if_exists, *dry_run, common, &session.cluster).await
        }
    })
}

async fn list(common: &Common, cluster: &Cluster) -> Result<Exit, Failure> {
    let found = describe(cluster, &common.entity(), false).await?;
    let rows =
        found.iter().flat_map(|(entity, limits)| limits.iter().map(|(name, value)| row(entity, name, Some(*value))));
    listing::print(&COLUMNS, rows.collect(), common.output.output);
    Ok(Exit::Done)
}

async fn set(values: &[(&str, f64)], dry_run: bool, common: &Common, cluster: &Cluster) -> Result<Exit, Failure> {
    let entity = common.entity();
    let changes = values.iter().map(|(name, value)| message!(OpData { key: (*name).into(), value: *value }));
    alter(cluster, &entity, changes.collect(), dry_run).await?;
    let done = if dry_run { "would be set" } else { "set" };
    let rows = values.iter().map(|(name, value)| (row(&entity, name, Some(*value)), Ok(done)));
    Ok(listing::finish(&COLUMNS, rows.collect(), common.output.output))
}

async fn delete(
    names: &[&str],
    if_exists: bool,
    dry_run: bool,
    common: &Common,
    cluster: &Cluster,
) -> Result<Exit, Failure> {
    let entity = common.entity();
    let limits = describe(cluster, &entity, true).await?.into_values().next().unwrap_or_default();
    let names: Vec<&str> = if names.is_empty() { limits.keys().map(String::as_str).collect() } else { names.to_vec() };
    let (present, absent): (Vec<&str>, Vec<&str>) = names.iter().partition(|name| limits.contains_key(**name));
    if !if_exists && (present.is_empty() || !absent.is_empty()) {
        let what = absent.first().map_or("no quota is set".to_owned(), |name| format!("{name} is not set"));
        let problem = Problem::error(Code::NoTopic, format!("{what} for exactly this user, client id or address"));
        return Err(Failure::new(problem.fix("list the quotas: chronik-server quota list"), Exit::NotFound));
    }
    if !present.is_empty() {
        let changes = present.iter().map(|name| message!(OpData { key: (*name).into(), remove: true }));
        alter(cluster, &entity, changes.collect(), dry_run).await?;
    }
    let rows = names.iter().map(|name| {
        let value = limits.get(*name).copied();
        let done = if dry_run { "would be deleted" } else { "deleted" };
        (row(&entity, name, value), Ok(if value.is_some() { done } else { "was not set" }))
    });
    Ok(listing::finish(&COLUMNS, rows.collect(), common.output.output))
}

/// Returns the quotas of the entities that have these parts; if `strict`, no others.
async fn describe(cluster: &Cluster, filter: &Entity, strict: bool) -> Result<BTreeMap<Entity, Limits>, Failure> {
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
    let found = response.entries.iter().flatten().map(|entry| {
        let parts = entry
            .entity
            .iter()
            .map(|part| (part.entity_type.to_string(), part.entity_name.as_deref().map(str::to_owned)));
        (parts.collect(), entry.values.iter().map(|limit| (limit.key.to_string(), limit.value)).collect())
    });
    Ok(found.collect())
}

async fn alter(cluster: &Cluster, entity: &Entity, ops: Vec<OpData>, validate_only: bool) -> Result<(), Failure> {
    let parts = entity.iter().map(|(kind, name)| {
        message!(EntityData { entity_type: kind.as_str().into(), entity_name: name.as_deref().map(Into::into) })
    });
    let entries = vec![message!(EntryData { entity: parts.collect(), ops })];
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

fn row(entity: &Entity, quota: &str, value: Option<f64>) -> Json {
    let part = |kind: &str| entity.get(kind).map(|name| name.as_deref().unwrap_or("<default>"));
    let value = value.map(|value| if (value as u64) as f64 == value { json!(value as u64) } else { json!(value) });
    json!({"user": part("user"), "client_id": part("client-id"), "ip": part("ip"), "quota": quota, "value": value})
}
