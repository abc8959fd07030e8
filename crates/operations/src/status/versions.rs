//! Which versions the nodes run, and which formats they have agreed on.

use std::collections::BTreeMap;

use chronik_client::message;
use chronik_client::messages::ApiVersionsRequest;
use chronik_state::metadata::CHRONIK_VERSION;

use super::gather::Found;
use super::speaker::Speaker;
use crate::configs::{BROKER, request};

const PROGRAM: &str = "chronik.program";
/// What a node runs that does not say.
const FIRST: &str = "0.1";

/// What a node says of its program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Version {
    /// With the commit, if it is known.
    pub program: String,
    /// The finalized level of `chronik.version`, as it knows it.
    pub finalized: i16,
    /// The highest level that it understands.
    pub newest: i16,
}

pub async fn ask(speaker: &mut Speaker, id: i32) -> Option<Version> {
    let request = request(BROKER, [id.to_string()], Some(&[PROGRAM]));
    let configs = speaker.ask(4, &request).await.ok()?;
    let config = configs.results.first().and_then(|result| result.configs.first());
    let program = config.and_then(|config| config.value.as_ref()).map_or(FIRST, |value| value.as_str()).to_owned();
    let request = message!(ApiVersionsRequest {
        client_software_name: "chronik-server".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into()
    });
    let response = speaker.ask(4, &request).await.ok()?;
    let finalized = response.finalized_features.iter().find(|feature| feature.name.as_str() == CHRONIK_VERSION);
    let supported = response.supported_features.iter().find(|feature| feature.name.as_str() == CHRONIK_VERSION);
    Some(Version {
        program,
        finalized: finalized.map_or(0, |feature| feature.max_version_level),
        newest: supported.map_or(0, |feature| feature.max_version),
    })
}

/// The finalized level, as the nodes know it.
pub fn finalized(found: &Found) -> Option<i16> {
    told(found).map(|(_, version)| version.finalized).max()
}

/// An upgrade that has not ended.
pub struct Advice {
    pub state: String,
    pub next_step: String,
}

/// Returns none if all nodes run one version, and its newest level is finalized.
pub fn advice(found: &Found) -> Option<Advice> {
    let mut nodes: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (id, version) in told(found) {
        nodes.entry(&version.program).or_default().push(id.to_string());
    }
    let listed: Vec<_> = nodes.iter().map(|(program, ids)| format!("{program} on {}", ids.join(", "))).collect();
    let (listed, level) = (listed.join("; "), finalized(found)?);
    let newest = told(found).map(|(_, version)| version.newest).max()?;
    if nodes.len() > 1 {
        let next_step = match told(found).find(|(_, version)| version.newest < newest) {
            Some((id, _)) => {
                format!("when the cluster is HEALTHY, stop node {id}, install the new program, and start it")
            }
            None => "install the same version on all nodes, one node at a time".to_owned(),
        };
        return Some(Advice {
            state: format!("the nodes run different versions: {listed}. {CHRONIK_VERSION} is {level}"),
            next_step,
        });
    }
    let next_step = match found.own.iter().find(|(_, own)| own.is_err()) {
        Some((id, _)) => {
            format!("start node {id} with this version: every node has to support a level before it is finalized")
        }
        None => "finalize the level, unless `finalize_after` does it; earlier versions then need a downgrade first: \
                 chronik-server cluster upgrade"
            .to_owned(),
    };
    (newest > level).then(|| Advice {
        state: format!("{CHRONIK_VERSION} is {level}, and version {listed} supports level {newest}"),
        next_step,
    })
}

fn told(found: &Found) -> impl Iterator<Item = (i32, &Version)> {
    found.own.iter().filter_map(|(id, own)| Some((*id, own.as_ref().ok()?.version.as_ref()?)))
}
