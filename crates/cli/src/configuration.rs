//! Loads the node's configuration for the commands that act on its data directory.

use chronik_config::{LoadedConfig, Problem, process_variables};

use crate::arguments::{NodeArguments, OldFlags};
use crate::exit::Exit;
use crate::{print, version};

/// Loads the configuration of this process, and prints its warnings and errors on standard error.
pub(crate) fn load(node: &NodeArguments, old: &OldFlags) -> Result<LoadedConfig, Exit> {
    match read(node, old, &process_variables()) {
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

/// Loads the configuration with `variables` as the environment, and prints nothing.
pub(crate) fn read(
    node: &NodeArguments,
    old: &OldFlags,
    variables: &[(String, String)],
) -> Result<LoadedConfig, Vec<Problem>> {
    chronik_config::load(&node.to_flags(old), variables, version::program())
}
