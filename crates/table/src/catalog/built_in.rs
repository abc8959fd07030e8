//! Tables whose commit is the conditional write of `metadata/vN.metadata.json`: the spec's file system tables.

use bytes::Bytes;
use chronik_iceberg::{PREVIOUS_VERSIONS_MAX, Properties, Schema, TableMetadata};
use chronik_tier::ErrorKind;

use super::error::{CatalogError, CommitError};
use super::table::{LoadedTable, METADATA_BYTES_MAX, TableAddress};
use super::warehouse::Warehouse;

/// Lists the versions. Trying N + 1, N + 2, … would end too early while another writer deletes old ones.
pub(super) async fn load(warehouse: &Warehouse, known: &TableAddress) -> Result<Option<LoadedTable>, CatalogError> {
    let (newest, size_bytes, _) = versions(warehouse, known).await?.into_iter().max().unwrap_or_default();
    if newest < known.version {
        let lost = warehouse.url_of(&key_of(known));
        return Err(CatalogError::Invalid(format!("{lost} is missing: it was deleted, or `tables.url` has changed")));
    }
    if newest == 0 {
        return Ok(None);
    }
    let address = known.at(newest);
    let key = key_of(&address);
    check_size(size_bytes)?;
    let json = warehouse.store().read(&key).await?;
    if TableMetadata::is_damaged(&json) {
        return Err(CatalogError::Damaged(warehouse.url_of(&key)));
    }
    let table = LoadedTable::parse(warehouse, address, &json, String::new())?;
    Ok(Some(LoadedTable { metadata_location: warehouse.url_in(&table.metadata.location, &key), ..table }))
}

pub(super) async fn create(
    warehouse: &Warehouse,
    address: &TableAddress,
    properties: Properties,
    now_ms: i64,
) -> Result<LoadedTable, CommitError> {
    let mut uuid = [0; 16];
    getrandom::fill(&mut uuid).map_err(|error| CatalogError::Unavailable(format!("no random numbers: {error}")))?;
    let location = warehouse.url_of(&address.directory);
    write(warehouse, address.at(1), TableMetadata::new(uuid, location, Schema::default(), properties, now_ms)).await
}

/// Writes the version of `address`, unless it exists.
pub(super) async fn write(
    warehouse: &Warehouse,
    address: TableAddress,
    metadata: TableMetadata,
) -> Result<LoadedTable, CommitError> {
    let (key, json) = (key_of(&address), metadata.to_file());
    check_size(json.len() as u64)?;
    match warehouse.store().put_new(&key, json.into()).await {
        Ok(()) => Ok(LoadedTable { address, metadata_location: warehouse.url_in(&metadata.location, &key), metadata }),
        Err(error) if error.kind == ErrorKind::AlreadyExists => Err(CommitError::Conflict(error.to_string())),
        // Even a denial may be the response to a retry, after an attempt that took effect.
        Err(error) => Err(CommitError::Unknown(error.to_string())),
    }
}

pub(super) async fn write_hint(warehouse: &Warehouse, address: &TableAddress) -> Result<(), CatalogError> {
    Ok(warehouse.store().put(&hint_key(address), Bytes::from(address.version.to_string())).await?)
}

/// Another program may have committed a later version, whose hint stays.
pub(super) async fn repair_hint(warehouse: &Warehouse, address: &TableAddress) -> Result<(), CatalogError> {
    let hinted = match warehouse.store().read(&hint_key(address)).await {
        Err(error) if error.kind == ErrorKind::NotFound => None,
        bytes => String::from_utf8_lossy(&bytes?).trim().parse::<u64>().ok(),
    };
    if hinted < Some(address.version) { write_hint(warehouse, address).await } else { Ok(()) }
}

fn hint_key(address: &TableAddress) -> String {
    format!("{}/metadata/version-hint.text", address.directory)
}

pub(super) async fn delete_old_versions(
    warehouse: &Warehouse,
    address: &TableAddress,
    kept_until_ms: Option<i64>,
) -> Result<(), CatalogError> {
    let first_kept = address.version.saturating_sub(PREVIOUS_VERSIONS_MAX as u64);
    let mut old = versions(warehouse, address).await?;
    old.retain(|(version, _, modified_ms)| *version < first_kept && Some(*modified_ms) > kept_until_ms);
    let keys: Vec<String> = old.into_iter().map(|(version, ..)| key_of(&address.at(version))).collect();
    Ok(warehouse.store().delete_all(&keys).await?)
}

/// Returns each version with its size and its time.
async fn versions(warehouse: &Warehouse, address: &TableAddress) -> Result<Vec<(u64, u64, i64)>, CatalogError> {
    let objects = warehouse.store().list(&format!("{}/metadata", address.directory)).await?;
    let versions = objects.iter().filter_map(|object| {
        let digits = object.key.rsplit_once("/v")?.1.strip_suffix(".metadata.json")?;
        let version = u64::from(digits.parse::<u32>().ok()?);
        (key_of(&address.at(version)) == object.key).then_some((version, object.size_bytes, object.modified_ms))
    });
    Ok(versions.collect())
}

fn key_of(address: &TableAddress) -> String {
    format!("{}/metadata/v{}.metadata.json", address.directory, address.version)
}

fn check_size(bytes: u64) -> Result<(), CatalogError> {
    let reason = "the table's metadata exceeds 64 MiB; keep its snapshots for a shorter time";
    (bytes <= METADATA_BYTES_MAX as u64).then_some(()).ok_or_else(|| CatalogError::Refused(reason.to_owned()))
}
