//! The keys of `[tables]`.

use crate::schema::{Key, key};
use crate::value::Kind;

pub(crate) const URL: Key = Key {
    kind: Kind::Text,
    unset: "`tables/` below `tier.url`; without that, on a single node, `tables/` in `data_dir`",
    about: "Store of the [Iceberg tables](tables.md), in the form of `tier.url`. The endpoint and the credentials are those of `[tier]`.",
    ..key("tables", "url")
};
pub(crate) const MEMORY: Key = Key {
    kind: Kind::Bytes { min: 16 << 20, max: 1 << 40 },
    unset: "a fifth of `limits.memory`",
    about: "Memory for all tables that the node writes. Half of it is for the keys of upsert tables.",
    ..key("tables", "memory")
};
pub(crate) const THREADS: Key = Key {
    kind: Kind::Integer { min: 1, max: 64, unit: "" },
    default: Some("1"),
    about: "Number of tables that the node writes at the same time. They divide the memory.",
    ..key("tables", "threads")
};
pub(crate) const UPKEEP: Key = Key {
    kind: Kind::Boolean,
    default: Some("true"),
    about: "Whether the node merges files, applies retention, expires snapshots and deletes unused files.",
    ..key("tables", "upkeep")
};
pub(crate) const SNAPSHOT_RETENTION: Key = Key {
    kind: Kind::Duration { min_ms: 1000, max_ms: 30 * 86_400_000 },
    default: Some("6h"),
    about: "Time for which a replaced snapshot can still be read. A table keeps at most 500 snapshots.",
    ..key("tables", "snapshot_retention")
};
pub(crate) const CATALOG: Key = Key {
    kind: Kind::Text,
    unset: "the built-in catalog",
    about: "URL of an external [Iceberg REST catalog](table-catalogs.md), without `/v1`.",
    ..key("tables", "catalog")
};
pub(crate) const WAREHOUSE: Key = Key {
    kind: Kind::Text,
    unset: "the catalog's default",
    about: "Warehouse in the external catalog.",
    ..key("tables", "catalog_warehouse")
};
pub(crate) const NAMESPACE: Key = Key {
    kind: Kind::Text,
    default: Some("topics"),
    about: "Namespace of the tables in the external catalog.",
    ..key("tables", "catalog_namespace")
};
pub(crate) const TOKEN_FILE: Key = Key {
    kind: Kind::Path,
    unset: "no token",
    about: "File with a bearer token for the external catalog. The node reads it at its start.",
    ..key("tables", "catalog_token_file")
};
pub(crate) const CLIENT_ID: Key = Key {
    kind: Kind::Text,
    unset: "no OAuth",
    about: "OAuth client ID for the external catalog.",
    ..key("tables", "catalog_client_id")
};
pub(crate) const CLIENT_SECRET_FILE: Key = Key {
    kind: Kind::Path,
    unset: "`catalog_client_id` requires it",
    about: "File with the OAuth client secret. The node reads it at its start.",
    ..key("tables", "catalog_client_secret_file")
};
pub(crate) const OAUTH_URL: Key = Key {
    kind: Kind::Text,
    unset: "that of the catalog",
    about: "URL of the OAuth token endpoint.",
    ..key("tables", "catalog_oauth_url")
};
pub(crate) const SCOPE: Key = Key {
    kind: Kind::Text,
    unset: "`catalog`",
    about: "OAuth scope that the node asks for.",
    ..key("tables", "catalog_scope")
};
