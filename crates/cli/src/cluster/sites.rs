//! The sites in the output of `cluster status`.

use chronik_state::health::{Health, SiteHealth};

use crate::print::{Column, aligned};

/// Returns the table after an empty line; nothing for a cluster without sites.
pub(super) fn section(health: &Health) -> String {
    if health.sites.is_empty() {
        return String::new();
    }
    let columns = [
        Column::left("SITE"),
        Column::left("NODES"),
        Column::right("VOTERS"),
        Column::right("LEADERS"),
        Column::left("ROUND TRIPS"),
        Column::left("ITS LOSS STOPS"),
    ];
    format!("\n{}", aligned(&columns, &health.sites.iter().map(row).collect::<Vec<_>>()))
}

fn row(site: &SiteHealth) -> Vec<String> {
    let nodes: Vec<String> = site.nodes.iter().map(ToString::to_string).collect();
    let round_trips = site.round_trips_us.iter().map(|(other, us)| format!("{other} {:.1} ms", *us as f64 / 1000.0));
    let partitions = match site.needed_by_partitions {
        0 => None,
        1 => Some("1 partition".to_owned()),
        count => Some(format!("{count} partitions")),
    };
    let stops = site.is_needed_for_metadata.then(|| "the metadata".to_owned()).into_iter().chain(partitions);
    let (voters, leaders) = (site.voters.to_string(), site.leaders.to_string());
    vec![site.name.clone(), nodes.join(","), voters, leaders, listed(round_trips, "?"), listed(stops, "nothing")]
}

fn listed(items: impl Iterator<Item = String>, if_empty: &str) -> String {
    items.reduce(|list, item| format!("{list}, {item}")).unwrap_or_else(|| if_empty.to_owned())
}
