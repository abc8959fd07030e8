//! The command-line layer: the flags of `start`, and those of earlier servers.

use std::path::PathBuf;

use crate::foreign::OLD_FLAGS;
use crate::layer::Layer;
use crate::old_names::{self, By};
use crate::problem::{Code, Place, Problem};
use crate::schema::{self, Key};
use crate::settings::{Assignment, Origin};
use crate::value::Address;

/// The command-line flags that configure a node, as the user wrote them.
#[derive(Clone, Debug, Default)]
pub struct Flags {
    /// `--config`: the configuration file.
    pub config: Option<PathBuf>,
    /// `--data-dir`.
    pub data_dir: Option<String>,
    /// `--bind`: the address on which the node accepts Kafka clients.
    pub bind: Option<String>,
    /// `--advertise`: the address that the node gives to clients.
    pub advertise: Option<String>,
    /// `--log-level`.
    pub log_level: Option<String>,
    /// `--insecure`.
    pub insecure: bool,
    /// `--strict`: an unknown `CHRONIK_*` variable is an error.
    pub strict: bool,
    /// Flags of earlier releases with their values, such as `("--kafka-port", "9092")`. An unknown name causes a panic.
    pub legacy: Vec<(&'static str, String)>,
    /// The `--kafka`, `--wal` and `--raft` with which `add-node` has added this node, if the list of peers lacks it.
    pub added_with: Option<[Address; 3]>,
}

/// Reads the flags, old names and new.
pub(crate) fn read(flags: &Flags) -> Layer {
    let mut layer = Layer::default();
    for (flag, value) in &flags.legacy {
        let old = OLD_FLAGS.iter().find(|old| old.name == *flag).expect("every old flag has its fate");
        old_names::apply(&mut layer, old, By::Flag, value);
    }
    layer.config = flags.config.clone().or(layer.config);
    for (key, value) in [
        (&schema::DATA_DIR, &flags.data_dir),
        (&schema::LISTEN_KAFKA, &flags.bind),
        (&schema::ADVERTISE_KAFKA, &flags.advertise),
        (&schema::security::INSECURE, &flags.insecure.then(|| "true".to_owned())),
        (&schema::LOG_LEVEL, &flags.log_level),
    ] {
        if let Some(value) = value {
            set(&mut layer, key, value);
        }
    }
    layer
}

fn set(layer: &mut Layer, key: &'static Key, value: &str) {
    let flag = key.flag.expect("only keys with a flag are set by one");
    let place = Place::flag(flag, value);
    if value.trim().is_empty() {
        layer.problems.push(empty(place, Some(key), &format!("remove {flag}")));
        return;
    }
    match key.kind.parse(value, true) {
        Ok(value) => layer.assignments.push(Assignment { key, value, origin: Origin::Flag(flag.to_owned()) }),
        Err(mismatch) => layer.problems.push(
            Problem::error(mismatch.reason.code(), format!("{flag}: {}", mismatch.what)).at(place).fix(mismatch.fix),
        ),
    }
}

/// A flag or variable that is there and holds nothing.
pub(crate) fn empty(place: Place, key: Option<&Key>, otherwise: &str) -> Problem {
    if key.is_some_and(|key| key.path() == schema::ADVERTISE_KAFKA.path()) {
        return Problem::error(Code::AdvertisedAddress, "the advertised address is empty")
            .at(place)
            .why("clients connect to the advertised address, and an empty address cannot be connected to")
            .fix(format!("give the host (or host:port) under which clients reach this node, or {otherwise}"));
    }
    Problem::error(Code::EmptyValue, "the value is empty").at(place).fix(format!("give a value, or {otherwise}"))
}
