//! Loads, creates, changes and drops tables, in the store itself or in an external REST catalog (ADR 0079).
//!
//! A commit applies only to the state on which it was decided. Nothing here repeats one on a newer state: only the
//! writer knows whether its files still continue the table.

mod built_in;
mod error;
mod rest;
mod session;
mod table;
#[cfg(test)]
mod tests;
mod warehouse;

use chronik_iceberg::{Properties, Update};
use chronik_runtime::config::tables::CatalogConfig;

pub use self::error::{CatalogError, CommitError};
use self::rest::RestCatalog;
pub use self::table::{LoadedTable, TableAddress};
pub use self::warehouse::Warehouse;

/// The one namespace of the catalog that the nodes serve.
pub const NAMESPACE: &str = "topics";
/// The folder of the writer's manifests, in the directory of a table.
pub(crate) const MANIFESTS_FOLDER: &str = "manifests";

/// The catalog to which the writers of a node commit.
pub struct Catalog {
    warehouse: Warehouse,
    external: Option<RestCatalog>,
}

impl Catalog {
    /// Checks the settings. It sends no request.
    pub fn new(warehouse: Warehouse, external: Option<&CatalogConfig>) -> Result<Catalog, CatalogError> {
        let external = external.map(|config| RestCatalog::new(warehouse.clone(), config)).transpose()?;
        Ok(Catalog { warehouse, external })
    }

    pub fn warehouse(&self) -> &Warehouse {
        &self.warehouse
    }

    pub fn is_built_in(&self) -> bool {
        self.external.is_none()
    }

    /// Returns the newest state of a table; none if the catalog has no table of this name.
    ///
    /// # Errors
    /// [`CatalogError::Invalid`] also if the table lies in another directory, or the store has lost `address.version`.
    pub async fn load(&self, address: &TableAddress) -> Result<Option<LoadedTable>, CatalogError> {
        match &self.external {
            Some(catalog) => catalog.load(address).await,
            None => built_in::load(&self.warehouse, address).await,
        }
    }

    /// Creates a table without columns. A REST catalog renumbers the fields of a new table, but not those of a commit.
    pub async fn create(
        &self,
        address: &TableAddress,
        properties: Properties,
        now_ms: i64,
    ) -> Result<LoadedTable, CommitError> {
        match &self.external {
            Some(catalog) => catalog.create(address, properties).await,
            None => built_in::create(&self.warehouse, address, properties, now_ms).await,
        }
    }

    /// Applies all updates if the table is still `base`, and otherwise none.
    ///
    /// In the built-in catalog, a writer that was paused for long may write a version that was deleted meanwhile. So
    /// the commit counts only once the cluster's metadata has accepted its version.
    pub async fn commit(
        &self,
        base: &LoadedTable,
        updates: &[Update],
        now_ms: i64,
    ) -> Result<LoadedTable, CommitError> {
        base.metadata.check_writable().map_err(CatalogError::from)?;
        // An external catalog applies them itself, but would not refuse all that this does.
        let next = base.metadata.apply(updates, &base.metadata_location, now_ms).map_err(CatalogError::from)?;
        match &self.external {
            Some(catalog) => catalog.commit(base, updates).await,
            None => built_in::write(&self.warehouse, base.address.at(base.address.version + 1), next).await,
        }
    }

    /// Shows an accepted version to the readers that open the table by its directory.
    pub async fn publish(&self, table: &LoadedTable) -> Result<(), CatalogError> {
        match self.external {
            Some(_) => Ok(()),
            None => built_in::write_hint(&self.warehouse, &table.address).await,
        }
    }

    /// Publishes an accepted version again if these readers would get an older one, or none.
    pub async fn keep_published(&self, address: &TableAddress) -> Result<(), CatalogError> {
        match self.external {
            Some(_) => Ok(()),
            None => built_in::repair_hint(&self.warehouse, address).await,
        }
    }

    /// Deletes the metadata files that an accepted version no longer lists. An external catalog deletes its own.
    ///
    /// Files that were written up to `kept_until_ms` stay.
    pub async fn delete_old_versions(
        &self,
        table: &LoadedTable,
        kept_until_ms: Option<i64>,
    ) -> Result<(), CatalogError> {
        match self.external {
            Some(_) => Ok(()),
            None => built_in::delete_old_versions(&self.warehouse, &table.address, kept_until_ms).await,
        }
    }

    /// Returns whether an external catalog lacks a table that has snapshots, as after a rename.
    pub(crate) async fn may_be_renamed(&self, address: &TableAddress) -> Result<bool, CatalogError> {
        let Some(catalog) = &self.external else { return Ok(false) };
        let manifests = format!("{}/{MANIFESTS_FOLDER}", address.directory);
        Ok(!catalog.has_table(address).await? && !self.warehouse.store().list(&manifests).await?.is_empty())
    }

    /// Removes the table from an external catalog, and leaves its files.
    pub(crate) async fn unregister(&self, address: &TableAddress) -> Result<(), CatalogError> {
        match &self.external {
            Some(catalog) => catalog.drop_table(address).await,
            None => Ok(()),
        }
    }

    /// Removes the table from the catalog, then deletes its directory. A table of the same name elsewhere stays.
    ///
    /// A table that an external catalog lacks may have been renamed there, and keeps its files. The manifests are deleted
    /// first, which tells an interrupted deletion from that case.
    pub async fn drop_table(&self, address: &TableAddress) -> Result<(), CatalogError> {
        // An empty name would stand for the directories of all tables.
        let directory = self.warehouse.key_of(&self.warehouse.url_of(&address.directory))?;
        let (store, manifests) = (self.warehouse.store(), format!("{directory}/{MANIFESTS_FOLDER}"));
        if let Some(catalog) = &self.external {
            if catalog.has_table(address).await? {
                store.delete_directory(&manifests).await?;
                catalog.drop_table(address).await?;
            } else if !store.list(&manifests).await?.is_empty() {
                tracing::warn!(
                    topic = %address.name,
                    "the files in {} stay, because the catalog may have their table under another name. Delete them if it has not",
                    self.warehouse.url_of(&directory)
                );
                return Ok(());
            }
        }
        Ok(store.delete_directory(&directory).await?)
    }
}
