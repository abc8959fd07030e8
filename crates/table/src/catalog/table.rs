//! A table as both kinds of catalog name and return it.

use chronik_iceberg::TableMetadata;
use chronik_units::text::escaped;

use super::error::CatalogError;
use super::warehouse::Warehouse;

/// The most bytes of a metadata file, or of a catalog's response.
pub(super) const METADATA_BYTES_MAX: usize = 64 << 20;

/// The name and the place of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableAddress {
    /// The name of its topic.
    pub name: String,
    /// Its key below `tables.url`.
    pub directory: String,
    /// The highest known N of `vN.metadata.json`; 0 for none, and in an external catalog.
    pub version: u64,
}

/// One state of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadedTable {
    pub address: TableAddress,
    pub metadata: TableMetadata,
    /// The URL of the metadata file.
    pub metadata_location: String,
}

impl TableAddress {
    pub(super) fn at(&self, version: u64) -> TableAddress {
        TableAddress { version, ..self.clone() }
    }

    pub(super) fn is_at(&self, warehouse: &Warehouse, location: &str) -> bool {
        warehouse.key_of(location).is_ok_and(|key| key == self.directory)
    }
}

impl LoadedTable {
    /// Parses the metadata, and checks its location: a catalog must not steer writes and deletions to another place.
    pub(super) fn parse(
        warehouse: &Warehouse,
        address: TableAddress,
        json: &[u8],
        metadata_location: String,
    ) -> Result<LoadedTable, CatalogError> {
        let metadata = TableMetadata::parse(json)?;
        if address.is_at(warehouse, &metadata.location) {
            return Ok(LoadedTable { address, metadata, metadata_location });
        }
        let cause = match address.version {
            0 => "if it is another program's table, rename or drop it in the catalog",
            _ => "a table cannot be moved, since its files name each other by their URLs",
        };
        let (found, expected) = (escaped(&metadata.location), warehouse.url_of(&address.directory));
        Err(CatalogError::Invalid(format!("the table's location is {found:.300}, not {expected}; {cause}")))
    }
}
