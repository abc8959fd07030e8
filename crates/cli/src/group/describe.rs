//! `group describe`: members, committed offsets and lag, and the queue of a share group.

use chronik_client::Cluster;
use serde_json::{Value as Json, json};

use super::arguments::DescribeArguments;
use super::catalogue::Catalogue;
use super::gather::{Group, Partition, gather};
use super::members::Member;
use super::queue::Described;
use crate::arguments::StatusOutput;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print::{self, Column};
use crate::text::{counted, escaped};

pub(super) async fn run(arguments: &DescribeArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let catalogue = Catalogue::load(cluster).await?;
    let selected = catalogue.find(cluster, &arguments.groups).await?;
    let mut groups = gather(cluster, selected.groups).await?;
    // Only the leaders know whether records lie at these offsets, or in the partitions without one.
    chronik_operations::groups::lag::measure(cluster, &mut groups).await?;
    let mut described = Vec::new();
    for group in &groups {
        described.push((group, Described::load(cluster, group).await?));
    }
    match arguments.output.output.document() {
        Some(output) => {
            print::document(&described.iter().map(|(group, queue)| json_of(group, queue.as_ref())).collect(), output)
        }
        None => {
            let is_wide = arguments.output.output == StatusOutput::Wide;
            let texts: Vec<String> =
                described.iter().map(|(group, queue)| text(group, queue.as_ref(), is_wide)).collect();
            print::out(&texts.join("\n"));
        }
    }
    groups.iter().for_each(warn_of_skips);
    let completeness = super::completeness(&catalogue);
    let unknown = groups.iter().flat_map(without_lag).map(|partition| (partition.topic.clone(), partition.index));
    let of_lags = crate::evidence::unanswered("the lag is", unknown);
    let exits: Vec<Exit> = selected.missing.into_iter().map(|(_, failure)| Failure::from(failure).print()).collect();
    Ok(match exits.first() {
        None if completeness == Exit::Done => of_lags,
        None => completeness,
        Some(exit) if groups.is_empty() => *exit,
        Some(_) => Exit::Partly,
    })
}

/// Such a partition has no lag, although the group has not read its newest records.
fn warn_of_skips(group: &Group) {
    let beyond =
        group.partitions.iter().filter(|partition| partition.end.is_some() && partition.committed > partition.end);
    let ids = Vec::from_iter(beyond.map(|partition| (partition.topic.clone(), partition.index)));
    if !ids.is_empty() {
        print::remark(&format!(
            "warning: group `{}` is beyond the end of {}, and may skip new records: run chronik-server group reset",
            escaped(&group.listed.name),
            crate::partitions::named(&ids)
        ));
    }
}

fn without_lag(group: &Group) -> impl Iterator<Item = &Partition> {
    group.partitions.iter().filter(|partition| partition.counts() && partition.lag().is_none())
}

fn text(group: &Group, queue: Option<&Described>, is_wide: bool) -> String {
    let members = &group.membership.members;
    let unknown = without_lag(group).next().map(|_| ", lag unknown".to_owned());
    let lag = group.lag().map(|lag| format!(", lag {lag}")).or(unknown).unwrap_or_default();
    let mut text = format!(
        "{}  {}, {}{lag}, coordinator {}\n",
        escaped(&group.listed.name),
        escaped(&group.membership.state),
        counted(members.len(), "member"),
        group.listed.coordinator,
    );
    if !group.partitions.is_empty() {
        text.push('\n');
        text.push_str(&partitions_table(group, is_wide));
    }
    if let Some(queue) = queue {
        text.push('\n');
        text.push_str(&queue.text());
    }
    // Members that read something stand beside their partitions, unless they share them.
    let lists_all = is_wide || group.listed.kind == super::share::KIND;
    let idle: Vec<&Member> = members.iter().filter(|member| lists_all || member.assigned.is_empty()).collect();
    if !idle.is_empty() {
        text.push('\n');
        text.push_str(&members_table(&idle));
    }
    text
}

fn partitions_table(group: &Group, is_wide: bool) -> String {
    let mut columns = vec![
        Column::left("TOPIC"),
        Column::right("PARTITION"),
        Column::right("COMMITTED"),
        Column::right("END"),
        Column::right("LAG"),
        Column::left("CLIENT"),
        Column::left("HOST"),
    ];
    if is_wide {
        columns.push(Column::left("MEMBER"));
    }
    let number = |number: Option<i64>| number.map_or_else(|| "-".to_owned(), |number| number.to_string());
    let rows = group.partitions.iter().map(|partition| {
        let member = member_of(group, partition);
        let of_member =
            |field: fn(&Member) -> &str| member.map_or_else(|| "-".to_owned(), |member| escaped(field(member)));
        let mut row = vec![escaped(&partition.topic), partition.index.to_string(), number(partition.committed)];
        row.extend([number(partition.end), number(partition.lag())]);
        row.extend([of_member(|member| &member.client), of_member(|member| &member.host)]);
        if is_wide {
            row.push(of_member(|member| &member.id));
        }
        row
    });
    print::aligned(&columns, &rows.collect::<Vec<_>>())
}

fn members_table(members: &[&Member]) -> String {
    let columns = [
        Column::left("MEMBER"),
        Column::left("CLIENT"),
        Column::left("HOST"),
        Column::left("INSTANCE"),
        Column::right("PARTITIONS"),
    ];
    let rows = members.iter().map(|member| {
        vec![
            escaped(&member.id),
            escaped(&member.client),
            escaped(&member.host),
            member.instance.as_deref().map_or_else(|| "-".to_owned(), escaped),
            member.assigned.values().map(Vec::len).sum::<usize>().to_string(),
        ]
    });
    print::aligned(&columns, &rows.collect::<Vec<_>>())
}

fn member_of<'a>(group: &'a Group, partition: &Partition) -> Option<&'a Member> {
    group.membership.members.get(partition.member?)
}

fn json_of(group: &Group, queue: Option<&Described>) -> Json {
    let offsets = group.partitions.iter().map(|partition| {
        json!({
            "topic": partition.topic,
            "partition": partition.index,
            "committed_offset": partition.committed,
            "end_offset": partition.end,
            "lag": partition.lag(),
            "member_id": member_of(group, partition).map(|member| &member.id),
        })
    });
    let members = group.membership.members.iter().map(|member| {
        json!({
            "member_id": member.id,
            "instance_id": member.instance,
            "client_id": member.client,
            "host": member.host,
            "partitions": member.assigned,
        })
    });
    json!({
        "group": group.listed.name,
        "state": group.membership.state,
        "type": group.listed.kind,
        "protocol_type": group.listed.protocol_type,
        "assignor": group.membership.assignor,
        "coordinator": group.listed.coordinator,
        "lag": group.lag(),
        "members": members.collect::<Vec<_>>(),
        "offsets": offsets.collect::<Vec<_>>(),
        "queue": queue.map(Described::json),
    })
}
