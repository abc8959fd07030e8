//! The settings of `[backup]`.

use chronik_tier::StoreConfig;

/// The continuous backup of a node that has `backup.continuous` or `backup.restore_from`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupConfig {
    /// Without `is_continuous`, that of `source`.
    pub store: StoreConfig,
    pub is_continuous: bool,
    /// The journal of another cluster, which an empty cluster restores and never writes.
    pub source: Option<StoreConfig>,
    /// The time between two points.
    pub interval_ms: u64,
    /// The time between two bases.
    pub base_interval_ms: u64,
    pub keep_ms: u64,
    /// The longest delay of commit markers for one point.
    pub hold_ms: u64,
    /// The longest time between two checks of the newest point.
    pub check_interval_ms: u64,
    pub restores_if_empty: bool,
    pub never_starts_empty: bool,
    /// An automatic restore may give topics more readers than the saved cluster did.
    pub allows_wider_access: bool,
}
