//! The section of `cluster status` with open ports and security warnings. They change neither the verdict nor the exit code.

use std::collections::BTreeMap;

use super::gather::Found;
use crate::print::harmless;

/// Returns the section of the table; it is empty without warnings and unacknowledged open ports.
pub(super) fn section(found: &Found) -> String {
    let lines = port_lines(found) + &warning_lines(found);
    if lines.is_empty() { lines } else { format!("\nSECURITY\n{lines}") }
}

fn warning_lines(found: &Found) -> String {
    let mut nodes: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (id, own) in &found.own {
        for warning in own.iter().filter_map(|own| own.open_ports.as_ref()).flat_map(|open| &open.warnings) {
            nodes.entry(warning).or_default().push(id.to_string());
        }
    }
    let line = |(warning, ids): (&str, Vec<String>)| {
        let (what, fix) = warning.split_once(". Fix: ").unwrap_or((warning, "see docs/operate/security.md"));
        let noun = if ids.len() == 1 { "node" } else { "nodes" };
        format!(" · {noun} {}: {}\n   -> {}\n", ids.join(", "), harmless(what), harmless(fix))
    };
    nodes.into_iter().map(line).collect()
}

fn port_lines(found: &Found) -> String {
    let mut nodes: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (id, own) in &found.own {
        let open = own.as_ref().ok().and_then(|own| own.open_ports.as_ref());
        let Some(open) = open.filter(|open| !open.is_acknowledged && !open.ports.is_empty()) else { continue };
        let mut names: Vec<_> = open.ports.iter().map(|(name, _)| name.as_str()).collect();
        names.dedup();
        nodes.entry(names.join(", ")).or_default().push(id.to_string());
    }
    if nodes.is_empty() {
        return String::new();
    }
    let mut text = String::new();
    for (ports, ids) in nodes {
        let noun = if ids.len() == 1 { "node" } else { "nodes" };
        text += &format!(
            " · open to other machines without authentication on {noun} {}: {}\n",
            ids.join(", "),
            harmless(&ports)
        );
    }
    text + "   -> secure these ports (docs/operate/security.md), or acknowledge them: `insecure = true` in [security]\n"
}
