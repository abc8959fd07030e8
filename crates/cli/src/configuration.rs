//! Loads the node's configuration for the commands that act on its data directory.

use chronik_config::{LoadedConfig, Problem, process_variables};

use crate::arguments::{NodeArguments, OldFlags};
use crate::connection::link::{source_settings, source_warnings};
use crate::exit::Exit;
use crate::{added_node, print, version};

/// Loads the configuration of this process, and prints its warnings and errors on standard error.
pub(crate) fn load(node: &NodeArguments, old: &OldFlags) -> Result<LoadedConfig, Exit> {
    let variables = process_variables();
    match read(node, old, &variables).or_else(|problems| added_node::load(node.to_flags(old), &variables, problems)) {
        Ok(loaded) => {
            print::problems(&loaded.warnings);
            Ok(loaded)
        }
        Err(problems) => {
            print::problems(&problems);
            Err(Exit::Configuration)
        }
    }
}

/// Returns the connection settings for each link's source, and prints the problems of their `client_config` files.
pub(crate) fn link_sources(loaded: &LoadedConfig) -> Result<Vec<chronik_client::Settings>, Exit> {
    let (mut sources, mut problems) = (Vec::new(), Vec::new());
    for link in &loaded.node.links {
        problems.extend(source_warnings(link));
        match source_settings(link) {
            Ok(source) => sources.push(source),
            Err(errors) => problems.extend(errors),
        }
    }
    print::problems(&problems);
    if sources.len() == loaded.node.links.len() { Ok(sources) } else { Err(Exit::Configuration) }
}

/// Loads the configuration with `variables` as the environment, and prints nothing.
pub(crate) fn read(
    node: &NodeArguments,
    old: &OldFlags,
    variables: &[(String, String)],
) -> Result<LoadedConfig, Vec<Problem>> {
    chronik_config::load(&node.to_flags(old), variables, version::program())
}
