//! `link reverse`: makes topics of a former source the mirrors of the topics that were opened from them.
//!
//! The two sides are compared twice: for the operator's consent, and again when the topics accept no more records.

mod pairs;
mod plan;

use std::collections::BTreeSet;

use chronik_client::links::{Action, LinkCommand, TopicCommand};
use chronik_client::{Cluster, To};
use chronik_config::{Code, Problem};
use chronik_operations::configs::{TOPIC, describe_at};
use chronik_operations::groups::{self, Wanted};
use chronik_operations::topics::changes::alter_configs;
use chronik_operations::{OperationError, patiently};
use chronik_state::link::{READ_ONLY_CONFIG, copied_group_offset};
use chronik_state::metadata::configs::is_true;
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_units::time::rfc3339;
use clap::Args;
use futures_util::{StreamExt, stream};
use serde_json::{Value as Json, json};

use super::source::{Source, SourceArguments};
use crate::arguments::{OldFlags, Output, OutputArgument};
use crate::broker_error::refusal;
use crate::confirm::{confirm_by_word, has_terminal};
use crate::connection::{ConnectionArguments, Failure};
use crate::exit::Exit;
use crate::listing::{self, Changed};
use crate::print::{self, Column};
use crate::text::{counted, escaped, listed};
use pairs::Pair;
use plan::Plan;

const PARALLEL_TOPICS: usize = 8;
const COLUMNS: listing::Columns<'static> =
    &[("TOPIC", "name"), ("LINK", "link"), ("METHOD", "method"), ("DROPPED", "dropped_records")];

#[derive(Debug, Args)]
pub(crate) struct ReverseArguments {
    /// Topics of this cluster, the former source: names, or patterns with * and ?
    #[arg(value_name = "TOPIC", required = true)]
    topics: Vec<String>,
    /// Drop the records that the other cluster lacks, without a question
    #[arg(long)]
    accept_data_loss: bool,
    /// Never ask. Dropping records still needs --accept-data-loss
    #[arg(short, long)]
    yes: bool,
    /// List the records that would be dropped, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    source: SourceArguments,
    #[command(flatten)]
    output: OutputArgument,
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
}

pub(crate) fn run(arguments: &ReverseArguments, old: &OldFlags) -> Exit {
    arguments.connection.transfer(old, async |session| reverse_all(arguments, old, &session.cluster).await)
}

async fn reverse_all(arguments: &ReverseArguments, old: &OldFlags, cluster: &Cluster) -> Result<Exit, Failure> {
    let status = chronik_operations::links::gather(cluster).await?;
    let source = arguments.source.connect(&arguments.connection, old, &status.links).await?;
    let pairs = pairs::find(cluster, &source, &status, &arguments.topics).await?;
    let (done, pairs): (Vec<Pair>, Vec<Pair>) = pairs.into_iter().partition(|pair| pair.is_reversed);
    let is_selected = |pair: &Pair| {
        !source.knows_scope || source.link.selection.includes(&pair.source.name, pair.name == SCHEMAS_TOPIC)
    };
    let (pairs, excluded): (Vec<Pair>, Vec<Pair>) = pairs.into_iter().partition(is_selected);
    let planned = stream::iter(&pairs).map(|pair| plan::compare(cluster, &source.cluster, pair, false));
    let plans: Vec<_> = planned.buffered(PARALLEL_TOPICS).collect().await;
    let plans = plans.into_iter().collect::<Result<Vec<Plan>, Failure>>()?;
    let output = arguments.output.output;
    list_dropped(pairs.iter().zip(&plans), output);
    pairs.iter().zip(&plans).for_each(|(pair, plan)| warn_of_heads(pair, plan));
    let copied_again = pairs.iter().zip(&plans).filter(|(_, plan)| plan.is_copied_again());
    super::tables::warn_of_new_copies(cluster, &Vec::from_iter(copied_again.map(|(pair, _)| pair.name.as_str()))).await;

    let mut changed: Vec<Changed> = done.iter().map(|pair| (row(pair, None), Ok("already reversed"))).collect();
    changed.extend(excluded.iter().map(|pair| (row(pair, None), Err(not_selected(pair)))));
    if arguments.dry_run {
        changed.extend(pairs.iter().zip(&plans).map(|(pair, plan)| (row(pair, Some(plan)), Ok("would be reversed"))));
        return Ok(listing::finish(COLUMNS, changed, output));
    }
    get_consent(arguments, cluster, &pairs, &plans).await?;
    let reversed = stream::iter(pairs.iter().zip(&plans)).map(async |(pair, agreed)| {
        match reverse(arguments, cluster, &source, pair, agreed).await {
            Ok(plan) => (row(pair, Some(&plan)), Ok("reversed")),
            Err(failure) => (row(pair, None), Err(failure)),
        }
    });
    changed.extend(reversed.buffered(PARALLEL_TOPICS).collect::<Vec<_>>().await);
    Ok(listing::finish(COLUMNS, changed, output))
}

fn not_selected(pair: &Pair) -> Failure {
    let [name, link, source] = [&pair.name, &pair.source.link, &pair.source.name].map(|text| escaped(text));
    let problem = Problem::error(
        Code::SafetyCheck,
        format!("topic `{name}` was not reversed: link `{link}` does not select `{source}`"),
    )
    .fix("change topics, exclude or skip of the link in the file of every node, or name only the other topics");
    Failure::new(problem, Exit::Refused)
}

async fn get_consent(
    arguments: &ReverseArguments,
    cluster: &Cluster,
    pairs: &[Pair],
    plans: &[Plan],
) -> Result<(), Failure> {
    let losing = pairs.iter().zip(plans).filter(|(_, plan)| plan.dropped_records() > 0);
    let names: Vec<&str> = losing.map(|(pair, _)| pair.name.as_str()).collect();
    if names.is_empty() || arguments.accept_data_loss {
        return Ok(());
    }
    let records = counted(plans.iter().map(Plan::dropped_records).sum(), "record");
    let change = format!("drop {records} of {}", listed("topic", &names));
    if has_terminal() && !arguments.yes {
        return confirm_by_word(cluster, &change, "drop").await;
    }
    let problem = Problem::error(Code::Unconfirmed, format!("to {change} needs --accept-data-loss"))
        .why("the other cluster may lack these records, and a mirror has only the records of its source")
        .fix("save the listed offsets with chronik-server consume, then repeat the command with --accept-data-loss");
    Err(Failure::new(problem, Exit::Refused))
}

/// Reverses one topic. After a failure it accepts producers again, if it did before.
async fn reverse(
    arguments: &ReverseArguments,
    cluster: &Cluster,
    source: &Source,
    pair: &Pair,
    agreed: &Plan,
) -> Result<Plan, Failure> {
    let attempt = async {
        fence(cluster, &pair.name).await?;
        let plan = plan::compare(cluster, &source.cluster, pair, true).await?;
        if plan.drops_more_than(agreed) {
            list_dropped([(pair, &plan)].into_iter(), arguments.output.output);
            if !arguments.accept_data_loss {
                let what = format!(
                    "topic `{}` was not reversed: it would lose more records than were listed",
                    escaped(&pair.name)
                );
                let problem = Problem::error(Code::SafetyCheck, what)
                    .why("it has changed since the first comparison")
                    .fix("stop its producers and repeat the command, or add --accept-data-loss");
                return Err(Failure::new(problem, Exit::Refused));
            }
        }
        // A refused command must not have set groups back.
        send(cluster, pair, &plan, true).await?;
        lower_group_offsets(cluster, &plan.command(pair)).await?;
        send(cluster, pair, &plan, false).await.map(|()| plan)
    };
    let result = attempt.await;
    // The metadata leader refuses a late command for a topic that is not read-only, so this is safe after a timeout too.
    if result.is_err() && !agreed.is_read_only && set_read_only(cluster, &pair.name, None).await.is_err() {
        let name = escaped(&pair.name);
        print::remark(&format!(
            "note: topic `{name}` may still refuse producers; to open it, delete its config {READ_ONLY_CONFIG}"
        ));
    }
    result
}

/// Sets back the groups that have read dropped records. They would skip the records that take those offsets.
async fn lower_group_offsets(cluster: &Cluster, topic: &TopicCommand) -> Result<(), Failure> {
    let mut ahead = groups::read(cluster, Wanted { topic: &|name| name == topic.name, ..Wanted::ALL }).await?;
    for group in &mut ahead {
        group.offsets.retain_mut(|found| {
            let end_offset = topic.kept.get(found.partition as usize).map_or(i64::MAX, |kept| kept.offset);
            let lowered = copied_group_offset(found.offset, end_offset);
            std::mem::replace(&mut found.offset, lowered) != lowered
        });
    }
    groups::restore(cluster, &ahead).await.map_err(|error| match error {
        OperationError::HasMembers(group) => {
            let what =
                format!("topic `{}` was not reversed: group `{}` has members", escaped(&topic.name), escaped(&group));
            let problem = Problem::error(Code::SafetyCheck, what)
                .why("the group has read records that are dropped, and would skip those that take their offsets")
                .fix("stop its consumers in this cluster, and repeat the command");
            Failure::new(problem, Exit::Refused)
        }
        error => error.into(),
    })
}

/// Closes a topic to producers, and waits until all its leaders know that.
async fn fence(cluster: &Cluster, name: &str) -> Result<(), Failure> {
    set_read_only(cluster, name, Some("true")).await?;
    let is_known = async || {
        let not_yet =
            || OperationError::NotYet(format!("a leader of topic `{name}` does not show {READ_ONLY_CONFIG} yet"));
        let leaders: BTreeSet<_> =
            cluster.topic(name).await?.partitions.iter().map(|partition| partition.leader).collect();
        for leader in leaders {
            let mut described = describe_at(cluster, To::Broker(leader.ok_or_else(not_yet)?), TOPIC, &[name]).await?;
            if !is_true(&described.pop().ok_or_else(not_yet)??.effective, READ_ONLY_CONFIG) {
                return Err(not_yet());
            }
        }
        Ok(())
    };
    Ok(patiently(cluster, is_known).await?)
}

async fn set_read_only(cluster: &Cluster, name: &str, value: Option<&str>) -> Result<(), Failure> {
    match alter_configs(cluster, &[name], &[(READ_ONLY_CONFIG, value)], false).await?.remove(name).unwrap_or((-1, None))
    {
        (0, _) => Ok(()),
        (code, message) => Err(refusal(
            format!("{READ_ONLY_CONFIG} of topic `{}` was not changed", escaped(name)),
            code,
            message.as_deref(),
        )),
    }
}

async fn send(cluster: &Cluster, pair: &Pair, plan: &Plan, dry_run: bool) -> Result<(), Failure> {
    let command = LinkCommand {
        action: Action::Reverse.into(),
        topics: vec![plan.command(pair)],
        dry_run,
        ..LinkCommand::default()
    };
    let result = chronik_operations::links::command(cluster, &command).await?.and_then(|mut reply| reply.results.pop());
    let what = format!("topic `{}` was not reversed", escaped(&pair.name));
    match result {
        Some(result) if result.error_code == 0 => Ok(()),
        Some(result) => Err(refusal(what, result.error_code as i16, Some(&result.error_message))),
        None => Err(refusal(what, -1, Some("The metadata leader does not know links. Upgrade all nodes."))),
    }
}

/// Prints the partitions that lose records. Beside a document they go to standard error.
fn list_dropped<'a>(plans: impl Iterator<Item = (&'a Pair, &'a Plan)>, output: Output) {
    let mut rows = Vec::new();
    for (pair, plan) in plans {
        for partition in plan.partitions.iter().filter(|partition| partition.tail.records > 0) {
            let (tail, name) = (&partition.tail, escaped(&pair.name));
            let [oldest, newest] = tail.times_ms.map_or(["-".into(), "-".into()], |times| times.map(rfc3339));
            let offsets = format!("{}-{}", tail.offsets.start, tail.offsets.end - 1);
            rows.push(vec![name, partition.index.to_string(), offsets, tail.records.to_string(), oldest, newest]);
        }
    }
    if rows.is_empty() {
        return;
    }
    let (left, right) = (Column::left, Column::right);
    let columns =
        [left("TOPIC"), right("PARTITION"), left("OFFSETS"), right("RECORDS"), left("OLDEST"), left("NEWEST")];
    let text = format!("Records to drop, which the other cluster may lack:\n{}", print::aligned(&columns, &rows));
    if output == Output::Table { print::out(&format!("{text}\n")) } else { print::remark(&text) }
}

/// These need no consent: retention gives two clusters different log starts all the time.
fn warn_of_heads(pair: &Pair, plan: &Plan) {
    for partition in plan.partitions.iter().filter(|partition| !partition.head.is_empty()) {
        let (name, index, head) = (escaped(&pair.name), partition.index, &partition.head);
        print::remark(&format!(
            "warning: the other cluster has deleted offsets {} to {} of {name}-{index}, so the mirror deletes them too",
            head.start,
            head.end - 1
        ));
    }
}

fn row(pair: &Pair, plan: Option<&Plan>) -> Json {
    let losing = plan.iter().flat_map(|plan| &plan.partitions).filter(|partition| partition.tail.records > 0);
    let dropped = losing.map(|partition| {
        let tail = &partition.tail;
        json!({
            "partition": partition.index,
            "first_offset": tail.offsets.start,
            "last_offset": tail.offsets.end - 1,
            "records": tail.records,
            "oldest_ms": tail.times_ms.map(|times| times[0]),
            "newest_ms": tail.times_ms.map(|times| times[1]),
        })
    });
    json!({
        "name": pair.name,
        "link": pair.source.link,
        "source_topic": pair.source.name,
        "method": plan.map(|plan| if plan.is_copied_again() { "copy again" } else { "continue" }),
        "dropped_records": plan.map(Plan::dropped_records),
        "dropped": dropped.collect::<Vec<_>>(),
    })
}
