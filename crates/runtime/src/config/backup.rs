//! The settings of `[backup]`.

use chronik_tier::StoreConfig;

/// The continuous backup of a node that has `backup.continuous`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupConfig {
    pub store: StoreConfig,
    /// The time between two points.
    pub interval_ms: u64,
    /// The time between two bases.
    pub base_interval_ms: u64,
    pub keep_ms: u64,
    /// The longest delay of commit markers for one point.
    pub hold_ms: u64,
    pub restores_if_empty: bool,
}
