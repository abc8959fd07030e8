//! The settings of a node after all layers were laid over each other, each with the place it came from.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use chronik_runtime::config::discovery::OwnEntry;
use chronik_security::{FileError, Secret};

use crate::problem::{Code, Place, Problem};
use crate::schema::{self, KEYS, Key};
use crate::value::{Address, Value};

/// Begins a path that stands for one of [`Translated::secrets`].
pub(crate) const INLINE: &str = "inline:";

/// The parts of Kafka's configuration that no key holds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Translated {
    /// Passwords and keys, by the paths that stand for them in the keys.
    pub(crate) secrets: BTreeMap<PathBuf, Secret>,
    /// The data directory is new, or the operator has accepted the variables for it.
    pub(crate) accepts_variables: bool,
    /// The ID for a new single node.
    pub(crate) cluster_id: Option<Located<String>>,
    /// The source of the advertised address. As in Kafka, its host need not resolve on this machine.
    pub(crate) advertise_origin: Option<Origin>,
}

/// A value that some layer gives to a key.
#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    pub(crate) key: &'static Key,
    pub(crate) value: Value,
    pub(crate) origin: Origin,
}

/// The source of a value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    Default,
    File {
        file: String,
        line: usize,
    },
    Variable(String),
    Flag(String),
    /// Found on this machine; the text says how.
    Detected(String),
}

/// The value and origin of every key, and the lists of peers, listeners and links.
#[derive(Clone, Debug)]
pub struct Settings {
    /// By table and name.
    entries: BTreeMap<(&'static str, &'static str), Entry>,
    /// The nodes of the cluster, including this one. `None` for a single node, and with discovery.
    pub peers: Option<Vec<Peer>>,
    /// The entries of `[[listeners]]`.
    pub listeners: Vec<Listener>,
    /// The tables of `[cluster.datacenters.links]`, in the order of their names.
    pub links: Vec<Link>,
    /// The ID of the cluster that the data directory has joined. Its members may differ from `peers`.
    pub member_of: Option<String>,
    pub(crate) translated: Translated,
    /// Whether `node_id` was left to detection, which reports its own errors.
    pub(crate) detects_node_id: bool,
    /// The peers are listed by their Raft addresses, and no setting gives this node's port for records.
    pub(crate) has_default_wal_port: bool,
    /// The source of this node's entry in `peers`.
    pub(crate) own_entry: OwnEntry,
    /// The keys that are set in a form that could not be read.
    pub(crate) unread: Vec<&'static Key>,
}

/// A key's value and its origin.
#[derive(Clone, Debug)]
pub struct Entry {
    /// `None` if the key is unset; [`Key::unset`] says what applies then.
    pub value: Option<Value>,
    /// The source of the value.
    pub origin: Origin,
}

impl Settings {
    /// Nothing but defaults.
    pub(crate) fn defaults() -> Settings {
        let entry = |key: &&'static Key| {
            let parse = |text| key.kind.parse(text, false).expect("the schema's defaults are values of their kind");
            ((key.table, key.name), Entry { value: key.default.map(parse), origin: Origin::Default })
        };
        Settings {
            entries: KEYS.iter().map(entry).collect(),
            peers: None,
            listeners: Vec::new(),
            links: Vec::new(),
            member_of: None,
            translated: Translated::default(),
            detects_node_id: false,
            has_default_wal_port: false,
            own_entry: OwnEntry::Configured,
            unread: Vec::new(),
        }
    }

    /// Lays `assignment` over what the layers below said. An address that leaves out a part keeps that of below.
    pub(crate) fn lay(&mut self, assignment: Assignment) {
        let entry = self.entries.get_mut(&(assignment.key.table, assignment.key.name)).expect("every key has an entry");
        // A port of HTTP without a host gets the host of `kafka`.
        let is_without_host = entry.origin == Origin::Default && assignment.key.path() == schema::LISTEN_HTTP.path();
        let value = match (assignment.value, &entry.value) {
            (Value::Address(above), _) if is_without_host => Value::Address(above),
            (Value::Address(above), Some(Value::Address(below))) => Value::Address(above.over(below)),
            (value, _) => value,
        };
        *entry = Entry { value: Some(value), origin: assignment.origin };
    }

    /// Lays `assignment` under what was said: it holds where nothing was, and completes an address of which a part was.
    pub(crate) fn lay_under(&mut self, assignment: Assignment) {
        let entry = self.entries.get_mut(&(assignment.key.table, assignment.key.name)).expect("every key has an entry");
        match (&entry.value, assignment.value) {
            (Some(Value::Address(said)), Value::Address(under)) if entry.origin != Origin::Default => {
                entry.value = Some(Value::Address(said.clone().over(&under)));
            }
            (_, value) if entry.origin == Origin::Default => {
                *entry = Entry { value: Some(value), origin: assignment.origin };
            }
            _ => {}
        }
    }

    /// Copies the value and origin of `key` from `other`.
    pub fn copy_key(&mut self, key: &Key, other: &Settings) {
        self.entries.insert((key.table, key.name), other.entry(key).clone());
    }

    /// Returns the value and origin of `key`.
    pub fn entry(&self, key: &Key) -> &Entry {
        &self.entries[&(key.table, key.name)]
    }

    /// Returns the password in the file that a key names, or the one that Kafka's configuration has in its place.
    ///
    /// # Errors
    /// Those of [`Secret::read`].
    pub fn read_secret(&self, path: &Path) -> Result<Secret, FileError> {
        self.inline_secret(path).cloned().map_or_else(|| Secret::read(path), Ok)
    }

    /// Returns the text that Kafka's configuration has in the place of the file at `path`.
    pub fn inline_secret(&self, path: &Path) -> Option<&Secret> {
        self.translated.secrets.get(path)
    }

    pub(crate) fn replace_value(&mut self, key: &Key, value: Value) {
        self.entries.get_mut(&(key.table, key.name)).expect("every key has an entry").value = Some(value);
    }

    /// Returns whether the node is in a cluster that it finds without a list of peers.
    pub fn discovers(&self) -> bool {
        self.peers.is_none() && self.text(&schema::DISCOVERY_MODE) != "static"
    }

    /// Returns whether the node is in a cluster that elects its leaders.
    pub(crate) fn is_cluster(&self) -> bool {
        self.peers.is_some() || self.discovers()
    }

    /// Returns `node_id`, if it is set and the list of peers lacks it.
    pub fn unlisted_id(&self) -> Option<i32> {
        let is_set = self.entry(&schema::NODE_ID).origin != Origin::Default;
        let is_unlisted = is_set && self.peers.is_some() && self.own_peer().is_none();
        i32::try_from(self.integer(&schema::NODE_ID)).ok().filter(|_| is_unlisted)
    }

    /// What the list of peers says of this node.
    pub(crate) fn own_peer(&self) -> Option<&Peer> {
        let node_id = self.integer(&schema::NODE_ID);
        let own = |peer: &&Peer| peer.id.as_ref().is_some_and(|id| i64::from(id.value) == node_id);
        self.peers.iter().flatten().find(own)
    }

    /// Returns the value of a text key. Panics if the key is unset or of another kind.
    pub fn text(&self, key: &Key) -> &str {
        match &self.entry(key).value {
            Some(Value::Text(text)) => text,
            other => unreachable!("{} holds text, not {other:?}", key.path()),
        }
    }

    /// Returns the value of an integer key. Panics if the key is unset or of another kind.
    pub fn integer(&self, key: &Key) -> i64 {
        match self.entry(key).value {
            Some(Value::Integer(number)) => number,
            ref other => unreachable!("{} holds a number, not {other:?}", key.path()),
        }
    }

    pub(crate) fn bytes(&self, key: &Key) -> u64 {
        match self.entry(key).value {
            Some(Value::Bytes(bytes)) => bytes,
            ref other => unreachable!("{} holds a size, not {other:?}", key.path()),
        }
    }

    pub(crate) fn duration_ms(&self, key: &Key) -> u64 {
        match self.entry(key).value {
            Some(Value::Duration { ms }) => ms,
            ref other => unreachable!("{} holds a time, not {other:?}", key.path()),
        }
    }

    /// Returns none for `never`.
    pub(crate) fn delay_ms(&self, key: &Key) -> Option<u64> {
        match self.entry(key).value {
            Some(Value::Duration { ms }) => Some(ms),
            _ => None,
        }
    }

    pub(crate) fn address(&self, key: &Key) -> Option<&Address> {
        match &self.entry(key).value {
            Some(Value::Address(address)) => Some(address),
            None => None,
            other => unreachable!("{} holds an address, not {other:?}", key.path()),
        }
    }
}

impl Origin {
    /// The flag or variable; the file's line; `default`.
    pub(crate) fn name(&self) -> String {
        match self {
            Origin::Flag(name) | Origin::Variable(name) => name.clone(),
            Origin::File { .. } | Origin::Default | Origin::Detected(_) => self.to_string(),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Default => f.write_str("default"),
            Origin::File { file, line } => write!(f, "file {file}:{line}"),
            Origin::Variable(name) => write!(f, "env {name}"),
            Origin::Flag(flag) => write!(f, "flag {flag}"),
            Origin::Detected(reason) => write!(f, "detected: {reason}"),
        }
    }
}

/// How the place of a setting is named in a problem about it.
pub(crate) fn place_of(origin: &Origin, value: &str) -> Place {
    match origin {
        Origin::Default => Place::Given(format!("default: {value}")),
        Origin::File { file, line } => Place::Given(format!("{file}:{line}: {value}")),
        Origin::Variable(name) => Place::variable(name, value),
        Origin::Flag(flag) => Place::flag(flag, value),
        Origin::Detected(reason) => Place::Given(format!("{reason}: {value}")),
    }
}

/// An entry of `[[peers]]`. A field that could not be read is `None`, and has been reported as a problem.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    /// The node's ID.
    pub id: Option<Located<i32>>,
    /// In the order of [`SERVICES`](crate::SERVICES).
    pub addresses: [Option<Located<Address>>; 3],
    /// Further settings in the list, which hold for this node alone.
    pub(crate) own: Vec<Assignment>,
}

/// A value and the place where it was written.
#[derive(Clone, Debug)]
pub struct Located<T> {
    pub value: T,
    pub(crate) place: Place,
    /// The source of the value.
    pub origin: Origin,
}

/// A table of `[cluster.datacenters.links]` whose keys could all be read.
#[derive(Clone, Debug)]
pub struct Link {
    /// The name of the remote site.
    pub name: Located<String>,
    /// The name and value of each key that is set or has a default.
    pub fields: Vec<(&'static str, Located<Value>)>,
}

/// An entry of `[[listeners]]` that has all required fields.
#[derive(Clone, Debug)]
pub struct Listener {
    /// The name and value of each field that is set.
    pub fields: Vec<(&'static str, Located<Value>)>,
}

impl Listener {
    /// Returns the value of `field` as text, if it is set.
    pub fn text(&self, field: &str) -> Option<String> {
        self.field(field).map(|listed| listed.value.to_string())
    }

    pub(crate) fn field(&self, field: &str) -> Option<&Located<Value>> {
        self.fields.iter().find(|(name, _)| *name == field).map(|(_, listed)| listed)
    }
}

pub(crate) fn text(settings: &Settings, key: &Key) -> Option<String> {
    settings.entry(key).value.as_ref().map(Value::to_string)
}

/// Leaves the value out: a URL can hold a password.
pub(crate) fn invalid(settings: &Settings, key: &Key, what: &str) -> Problem {
    Problem::error(Code::Malformed, format!("`{}`: {what}", key.path())).at(place_of(&settings.entry(key).origin, "…"))
}
