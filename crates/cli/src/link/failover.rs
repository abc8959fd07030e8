//! `link failover`: names the loss, asks, and opens the mirrors without a word to the source.

use std::collections::BTreeSet;

use chronik_client::Cluster;
use chronik_client::links::{Action, Cause};
use chronik_operations::links::{MirrorStatus, gather, is_mirror};

use super::arguments::ChangeArguments;
use super::change::{self, Words};
use super::{expiry, full_teams, loss, remarks, unwritable};
use crate::confirm::confirm;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print;
use crate::text::{escaped, listed};

const WORDS: Words =
    Words { verb: "fail over", changed: "failed over", dry_run: "would fail over", unchanged: "already open" };

pub(super) async fn run(arguments: &ChangeArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let whole = gather(cluster).await?;
    let status = change::mirrors_and_opened(arguments, &whole)?;
    let closed: Vec<&MirrorStatus> = status.topics.iter().filter(|mirror| is_mirror(mirror.topic.phase())).collect();
    for mirror in &closed {
        let name = escaped(&mirror.topic.name);
        print::remark(&format!("topic `{name}` loses {}", loss::of(&[mirror])));
        // In an outage the state is UNREACHABLE, which would hide that the copy is stale or has missed offsets.
        let of_partitions = mirror.topic.partitions.iter().filter_map(|partition| partition.trouble.as_ref());
        let troubles = mirror.trouble.iter().chain(&mirror.topic.trouble).chain(of_partitions);
        let mut named = BTreeSet::new();
        for trouble in troubles.filter(|trouble| named.insert(trouble.cause())) {
            print::remark(&format!("  {}: {}", trouble.cause().name(), escaped(&trouble.detail)));
        }
    }
    let names: Vec<&str> = closed.iter().map(|mirror| mirror.topic.name.as_str()).collect();
    let (of_teams, of_nodes, ()) = tokio::join!(
        full_teams::find(cluster, &closed),
        unwritable::find(cluster, &names, full_teams::WITHIN),
        expiry::warn(cluster, &closed)
    );
    for sentence in of_teams.into_iter().chain(of_nodes) {
        print::remark(&format!("warning: {sentence}"));
    }
    remarks::print_all(&closed, "warning", |remarks| &remarks.group_conflicts);
    for link in status.links.iter().filter(|link| closed.iter().any(|mirror| mirror.topic.source.link == link.name)) {
        for note in &link.notes {
            print::remark(&format!("warning: link `{}`: {}", escaped(&link.name), escaped(note)));
        }
    }
    let is_copied = |mirror: &MirrorStatus| mirror.trouble.as_ref().is_none_or(|it| it.cause() == Cause::SourceClosed);
    let is_fed = |link: &str| closed.iter().any(|mirror| mirror.topic.source.link == link && is_copied(mirror));
    for link in status.links.iter().filter(|link| link.state == "UP" && is_fed(&link.name)) {
        print::remark(&format!(
            "note: the source of link `{}` answers, and a failover does not stop its producers. `chronik-server link \
             promote` loses nothing",
            escaped(&link.name)
        ));
    }
    if !closed.is_empty() && !arguments.dry_run {
        confirm(cluster, &format!("fail over {}", listed("topic", &names)), arguments.yes).await?;
    }
    let mut changed =
        change::send(cluster, (Action::Failover, &WORDS), &status.topics, |_| None, arguments.dry_run).await;
    changed.extend(remarks::left_behind(arguments, &whole, &status.topics));
    Ok(change::finish(arguments, changed))
}
