//! One source of settings: the file, the environment or the command line.

use std::path::PathBuf;

use crate::problem::{Code, Place, Problem};
use crate::settings::{Assignment, Link, Listener, Peer, Translated, place_of};
use crate::value::Value;
use crate::{raft_peers, schema};

/// The settings of one layer.
#[derive(Debug, Default)]
pub(crate) struct Layer {
    pub(crate) assignments: Vec<Assignment>,
    /// The nodes of the cluster, if it lists them.
    pub(crate) peers: Option<Vec<Peer>>,
    pub(crate) listeners: Vec<Listener>,
    pub(crate) links: Vec<Link>,
    /// The same as earlier servers had it: others only, and of them what Raft needs.
    pub(crate) raft_peers: Option<raft_peers::RaftPeers>,
    /// Where it says that the node is in no cluster.
    pub(crate) cluster_off: Option<Place>,
    pub(crate) problems: Vec<Problem>,
    /// The keys that it sets in a form that could not be read.
    pub(crate) unread: Vec<&'static schema::Key>,
    pub(crate) translated: Translated,
    /// The file it names, if it names one.
    pub(crate) config: Option<PathBuf>,
}

impl Layer {
    /// Reports a value of `key` that could not be read.
    pub(crate) fn reject(&mut self, key: &'static schema::Key, problem: Problem) {
        self.unread.push(key);
        self.problems.push(problem);
    }

    pub(crate) fn node_id(&self) -> Option<i64> {
        self.assignments.iter().rev().find_map(|assignment| match assignment.value {
            Value::Integer(id) if assignment.key.path() == schema::NODE_ID.path() => Some(id),
            _ => None,
        })
    }

    /// Two names that set one thing within a layer: nobody could tell which one was meant. `--kafka-port 9192` and
    /// `--bind 127.0.0.1` go together, as each sets its part.
    pub(crate) fn given_twice(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        for (index, second) in self.assignments.iter().enumerate() {
            let same =
                |first: &&Assignment| first.key.path() == second.key.path() && first.value.overlaps(&second.value);
            let Some(first) = self.assignments[..index].iter().find(same) else { continue };
            // Scripts for several versions give both names of a key.
            if second.key.former_name.is_some() && first.value == second.value {
                continue;
            }
            let (a, b) = (first.origin.name(), second.origin.name());
            let to_remove = if second.key.former_variable().is_some_and(|former| former == b) { &b } else { &a };
            problems.push(
                Problem::error(Code::GivenTwice, format!("{a} and {b} both set `{}`", second.key.toml_path()))
                    .at(place_of(&first.origin, &first.value.to_string()))
                    .at(place_of(&second.origin, &second.value.to_string()))
                    .fix(format!("keep only one of them, for example remove {to_remove}")),
            );
        }
        problems
    }
}

/// Returns the values that the layers give to `key`, lowest first.
pub(crate) fn given<'a>(layers: &'a [Layer], key: &schema::Key) -> Vec<&'a Value> {
    let assignments = layers.iter().flat_map(|layer| &layer.assignments);
    assignments.filter(|assignment| assignment.key.path() == key.path()).map(|assignment| &assignment.value).collect()
}
