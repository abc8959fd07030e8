//! The program versions that other nodes report at registration and in each heartbeat. Kept in memory only: a leader of
//! an earlier version would drop unknown fields from the metadata records that it rewrites.

use std::collections::BTreeMap;

use chronik_runtime::config::Config;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::{Image, LevelRange};
use parking_lot::Mutex;
use thiserror::Error;

/// The version that does not name itself.
const FIRST: &str = "0.1";

/// The program version and the supported levels of `chronik.version` that each broker has reported.
#[derive(Default)]
pub struct Versions {
    by_broker: Mutex<BTreeMap<BrokerId, Said>>,
    /// The levels of this node; none for those of this program.
    own: Option<LevelRange>,
}

/// It holds for one process, which is what a broker epoch stands for: the next may be of another version.
struct Said {
    broker_epoch: i64,
    levels: LevelRange,
    /// Its version, for people; empty if it does not say.
    program: String,
}

impl Versions {
    /// Creates the table of a node with this configuration.
    pub fn new(config: &Config) -> Self {
        Versions { by_broker: Mutex::default(), own: Some(config.levels()) }
    }

    /// Records the report of a broker.
    pub fn record(&self, broker: BrokerId, broker_epoch: i64, levels: LevelRange, program: String) {
        self.by_broker.lock().insert(broker, Said { broker_epoch, levels, program });
    }

    /// Returns the program version of a broker, if it has reported to this node.
    pub fn program(&self, broker: BrokerId, broker_epoch: i64) -> Option<String> {
        let by_broker = self.by_broker.lock();
        let said = by_broker.get(&broker).filter(|said| said.broker_epoch == broker_epoch)?;
        Some(if said.program.is_empty() { FIRST.to_owned() } else { said.program.clone() })
    }

    /// Returns the supported levels of each registered broker that has reported them.
    pub fn supported_levels(&self, image: &Image, own: BrokerId) -> BTreeMap<BrokerId, LevelRange> {
        let by_broker = self.by_broker.lock();
        let levels = |id: BrokerId, epoch: i64| match by_broker.get(&id) {
            _ if id == own => Some(self.own.unwrap_or(LevelRange::OURS)),
            Some(said) if said.broker_epoch == epoch => Some(said.levels),
            _ => None,
        };
        image.brokers().filter_map(|broker| Some((broker.id, levels(broker.id, broker.epoch)?))).collect()
    }
}

/// The metadata has a higher level of `chronik.version` than the configuration allows.
#[derive(Debug, Error)]
#[error(
    "chronik.version is {level}, but `max_level` or --version-compat limits this node to level {max}\n\n\
     The setting keeps formats; it does not convert data that has newer ones.\n\n\
     Fix: start this node without the setting. To return to level {max}, then run: chronik-server cluster downgrade \
     --level {max}"
)]
pub struct AboveMaxLevel {
    level: i16,
    max: i16,
}

pub(crate) fn check_max_level(image: &Image, config: &Config) -> Result<(), AboveMaxLevel> {
    let (level, max) = (image.chronik_version(), config.levels().max);
    if level > max { Err(AboveMaxLevel { level, max }) } else { Ok(()) }
}
