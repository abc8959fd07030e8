//! Brokers to connect to first: those that were given, or those that the configuration of a node lists.

use std::path::PathBuf;

use chronik_config::{Address, ClientAddresses, Code, Place, Problem};
use chronik_operations::status::Target;

use super::dev;
use crate::arguments::{NodeArguments, OldFlags};

/// Brokers to begin with, and the configuration if they come from it; or its errors.
///
/// The addresses that were given; else those of the configuration; else, where it names only one port of this machine and a
/// cluster of `start --dev` has that port, all nodes of that cluster.
pub(crate) fn of(
    given: &[String],
    config: Option<&PathBuf>,
    old: &OldFlags,
) -> Result<(Vec<Target>, Option<ClientAddresses>), Vec<Problem>> {
    let is_given = !given.is_empty();
    let given: Vec<&str> = given.iter().map(|address| address.trim()).filter(|address| !address.is_empty()).collect();
    if is_given && given.is_empty() {
        // An unset variable in a script must not lead the command to another cluster.
        let problem = Problem::error(Code::EmptyValue, "the list of brokers is empty")
            .at(Place::flag("--bootstrap-server", ""))
            .fix("give the address of a broker: --bootstrap-server HOST:PORT");
        return Err(vec![problem]);
    }
    if is_given {
        return Ok((given.into_iter().map(named).collect::<Result<_, _>>()?, None));
    }
    let (targets, node) = configured(config.cloned(), old)?;
    let of_dev = || of_dev(&targets, || dev::files().into_iter().filter_map(nodes_of));
    let found = if config.is_none() { of_dev() } else { None };
    Ok((found.unwrap_or(targets), node))
}

fn configured(file: Option<PathBuf>, old: &OldFlags) -> Result<(Vec<Target>, Option<ClientAddresses>), Vec<Problem>> {
    let node = NodeArguments { config: file, ..NodeArguments::default() };
    let found = chronik_config::client_addresses(&node.to_flags(old), &chronik_config::process_variables())?;
    let targets = found.nodes.iter().map(|(id, address)| Target { id: *id, address: address.to_string() }).collect();
    Ok((targets, Some(found)))
}

fn nodes_of(file: PathBuf) -> Option<Vec<Target>> {
    Some(configured(Some(file), &OldFlags::default()).ok()?.0)
}

/// All nodes of the cluster of `start --dev` that has the only port that would be asked: the node there may be the one that is gone.
fn of_dev<I: Iterator<Item = Vec<Target>>>(targets: &[Target], clusters: impl FnOnce() -> I) -> Option<Vec<Target>> {
    let [Target { id: None, address }] = targets else { return None };
    let port = |address: &str| address.rsplit_once(':').map(|(_, port)| port.to_owned());
    let wanted = port(address)?;
    clusters().find(|nodes| nodes.iter().any(|node| port(&node.address).as_ref() == Some(&wanted)))
}

fn named(text: &str) -> Result<Target, Vec<Problem>> {
    match Address::parse(text, false) {
        Ok(address) => Ok(Target { id: None, address: address.to_string() }),
        Err(mismatch) => Err(vec![chronik_config::invalid_flag("--bootstrap-server", text, mismatch)]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_list_of_brokers_is_refused() {
        for given in [&[""][..], &[" ", ""]] {
            let given: Vec<String> = given.iter().map(|text| (*text).to_owned()).collect();
            let problems = of(&given, None, &OldFlags::default()).map(drop).expect_err("refused");
            assert!(problems[0].to_string().contains("the list of brokers is empty"), "{problems:?}");
        }
        let given = ["a:1".to_owned(), String::new()];
        assert_eq!(of(&given, None, &OldFlags::default()).expect("sound").0[0].address, "a:1", "a comma at the end");
    }

    #[test]
    fn the_other_nodes_of_a_cluster_of_dev_are_asked_too() {
        let target = |id, address: &str| Target { id, address: address.to_owned() };
        let cluster = |ports: [u16; 2]| {
            [1, 2].map(|id| target(Some(id), &format!("127.0.0.1:{}", ports[id as usize - 1]))).to_vec()
        };
        let clusters = || [cluster([19092, 19093]), cluster([9092, 9093])].into_iter();
        let default = [target(None, "localhost:9092")];
        assert_eq!(of_dev(&default, clusters), Some(cluster([9092, 9093])));
        assert_eq!(of_dev(&[target(None, "localhost:7000")], clusters), None, "a node of its own");
        assert_eq!(of_dev(&cluster([9092, 9094]), clusters), None, "a file lists the nodes");
    }
}
