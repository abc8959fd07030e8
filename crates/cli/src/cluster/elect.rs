//! `cluster elect`: preferred and unclean leader elections (KIP-183, KIP-460).

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_client::messages::ElectLeadersRequest;
use chronik_client::messages::elect_leaders_request::TopicPartitions;
use chronik_client::{Cluster, ErrorCode, Partition, To, Topics, Versions, message};
use chronik_config::{Code, Problem};
use chronik_operations::moves;
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_state::metadata::topic_name::{CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE};
use clap::{ArgGroup, Args};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::arguments::{OldFlags, OutputArgument};
use crate::broker_error::refusal;
use crate::confirm::confirm;
use crate::connection::{ConnectionArguments, Failure};
use crate::exit::Exit;
use crate::partitions::{self, PartitionArguments, PartitionId};
use crate::{listing, print};

const ELECT: Versions = Versions::new(1, 2);
/// The effects of lost records in the internal topics on intact ones.
const INTERNAL_LOSSES: [(&str, &str); 4] = [
    (
        SCHEMAS_TOPIC,
        "records of other topics cannot be decoded without their schemas. A backup has them: see docs/operate/backup.md",
    ),
    (CONSUMER_OFFSETS, "groups without their offsets begin by `auto.offset.reset`"),
    (TRANSACTION_STATE, "open transactions hang until `chronik-server transaction abort --hanging`"),
    (SHARE_GROUP_STATE, "share groups without their state repeat or skip records"),
];
const PAUSE: Duration = Duration::from_millis(200);
const EXAMPLES: &str = "Examples:
  chronik-server cluster elect --preferred --all
  chronik-server cluster elect --unclean --topic orders --partition 3";

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("election").required(true).args(["preferred", "unclean"])), after_help = EXAMPLES)]
pub(crate) struct ElectArguments {
    /// Make the first replica of each partition its leader, if it is in sync
    #[arg(long)]
    preferred: bool,
    /// Give partitions without a leader one that may lack acknowledged records. These records are lost
    #[arg(long)]
    unclean: bool,
    #[command(flatten)]
    selection: PartitionArguments,
    /// All partitions that need the election; the default without --topic
    #[arg(long, visible_alias = "all-topic-partitions", conflicts_with = "topic")]
    all: bool,
    /// Do not ask before an unclean election
    #[arg(short, long)]
    yes: bool,
    /// List the partitions that need the election, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgument,
    #[command(flatten)]
    pub(super) connection: ConnectionArguments,
}

type Partitions = BTreeMap<PartitionId, Partition>;

impl ElectArguments {
    fn is_needed(&self, partition: &Partition) -> bool {
        if self.unclean { partition.leader.is_none() } else { partition.leader != partition.replicas.first().copied() }
    }
}

pub(crate) fn run(arguments: &ElectArguments, old: &OldFlags) -> Exit {
    arguments.connection.run(old, async |session| elect(arguments, &session.cluster).await)
}

async fn elect(arguments: &ElectArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let mut before = arguments.selection.find(cluster).await?;
    // An election shows that the metadata is current. Without one, only the replicas can.
    let evidence = match before.values().any(|partition| arguments.is_needed(partition)) {
        true => Exit::Done,
        false => crate::evidence::confirm_replicas(cluster, before.values()).await,
    };
    if evidence != Exit::Done {
        return Ok(evidence);
    }
    before.retain(|_, partition| arguments.is_needed(partition));
    let emptied = if arguments.unclean { without_disks(cluster, &before).await? } else { Vec::new() };
    if !emptied.is_empty() {
        let named = partitions::named(emptied.iter().copied());
        print::remark(&format!(
            "warning: all replicas of {named} are offline or still empty: an election gives up all their records"
        ));
    }
    for (topic, effect) in INTERNAL_LOSSES {
        if arguments.unclean && before.keys().any(|(name, _)| name == topic) {
            print::remark(&format!("warning: {topic} may lose records, and {effect}"));
        }
    }
    let (mut refused, mut after) = (BTreeMap::new(), Partitions::new());
    if before.is_empty() {
        let leader = if arguments.unclean { "a leader" } else { "its preferred leader" };
        print::remark(&format!("no election is needed: each of these partitions has {leader}"));
    } else if !arguments.dry_run {
        if arguments.unclean {
            print::remark(
                "warning: new records take the offsets of lost ones, and a group beyond the new end skips them. Stop the \
                 producers, and after the election run `chronik-server group reset` for the groups of these topics",
            );
        }
        let change =
            format!("elect leaders that may lack acknowledged records for {}", partitions::named(before.keys()));
        confirm(cluster, &change, arguments.yes || !arguments.unclean).await?;
        let deadline = Instant::now() + cluster.time_left();
        refused = request(cluster, arguments, &before).await?;
        let accepted: Vec<&PartitionId> = before.keys().filter(|id| !refused.contains_key(*id)).collect();
        after = wait(cluster, arguments, &accepted, deadline).await;
    }
    let rows = before.iter().map(|(id, partition)| {
        let now = after.get(id).filter(|now| !arguments.is_needed(now));
        let result = match (refused.remove(id), now) {
            (Some(failure), _) => Err(failure),
            (None, Some(_)) => Ok("elected"),
            (None, None) if arguments.dry_run && emptied.contains(&id) => Ok("would start empty"),
            (None, None) if arguments.dry_run => foresee(arguments, id, partition).map(|()| "would be elected"),
            (None, None) => Err(not_finished(id)),
        };
        let leader = now.and_then(|now| now.leader);
        (json!({"topic": id.0, "partition": id.1, "replicas": partition.replicas, "before": partition.leader, "after": leader}), result)
    });
    let columns = [
        ("TOPIC", "topic"),
        ("PARTITION", "partition"),
        ("REPLICAS", "replicas"),
        ("BEFORE", "before"),
        ("AFTER", "after"),
    ];
    Ok(listing::finish(&columns, rows.collect(), arguments.output.output))
}

/// Returns the partitions whose replicas are all offline or still empty in a move, one of them on a node that runs.
async fn without_disks<'a>(cluster: &Cluster, partitions: &'a Partitions) -> Result<Vec<&'a PartitionId>, Failure> {
    let metadata = cluster.metadata(Topics::None).await?;
    let has_no_disk = |partition: &Partition| {
        partition.offline.len() == partition.replicas.len()
            && partition.offline.iter().any(|id| metadata.brokers.contains_key(id))
    };
    let mut moving = moves::list(cluster).await?;
    moving.retain(|id, moving| {
        partitions.get(id).is_some_and(|partition| moving.origin().iter().all(|node| partition.offline.contains(node)))
    });
    let copied = moves::progress(cluster, &moving).await;
    let has_only_empty = |id: &PartitionId, partition: &Partition| {
        copied.get(id).is_some_and(|copied| copied.total_bytes == 0)
            && partition.offline.len() < partition.replicas.len()
    };
    let emptied = partitions.iter().filter(|(id, partition)| has_no_disk(partition) || has_only_empty(id, partition));
    Ok(emptied.map(|(id, _)| id).collect())
}

/// Returns the partitions whose election was refused.
async fn request(
    cluster: &Cluster,
    arguments: &ElectArguments,
    wanted: &Partitions,
) -> Result<BTreeMap<PartitionId, Failure>, Failure> {
    let topics = partitions::by_topic(wanted.keys()).into_iter();
    let topics = topics.map(|(topic, partitions)| message!(TopicPartitions { topic: topic.into(), partitions }));
    let request = message!(ElectLeadersRequest {
        election_type: i8::from(arguments.unclean),
        topic_partitions: Some(topics.collect()),
        timeout_ms: chronik_operations::timeout_ms(cluster),
    });
    let asked = cluster.ask(To::Controller, &request, ELECT, |response| {
        let first = response.replica_election_results.iter().flat_map(|topic| &topic.partition_result).next();
        if response.error_code == 0 { first.map_or(0, |partition| partition.error_code) } else { response.error_code }
    });
    let response = asked.await?;
    if response.error_code != 0 {
        return Err(refusal("no leader was elected".to_owned(), response.error_code, None));
    }
    // After a timeout the election may still take place.
    let accepted = [ErrorCode::None, ErrorCode::ElectionNotNeeded, ErrorCode::RequestTimedOut].map(ErrorCode::code);
    let mut refused = BTreeMap::new();
    for topic in &response.replica_election_results {
        for result in topic.partition_result.iter().filter(|result| !accepted.contains(&result.error_code)) {
            let id = (topic.topic.to_string(), result.partition_id);
            refused.insert(id.clone(), explain(&id, result.error_code, result.error_message.as_deref()));
        }
    }
    Ok(refused)
}

/// Returns the last known state of the partitions. An unclean election ends after the replicas have reported their logs.
async fn wait(
    cluster: &Cluster,
    arguments: &ElectArguments,
    accepted: &[&PartitionId],
    deadline: Instant,
) -> Partitions {
    let mut known = Partitions::new();
    loop {
        if let Ok(now) = partitions::refresh(cluster, accepted.iter().copied()).await {
            known = now;
        }
        let is_elected = |id: &&PartitionId| known.get(*id).is_some_and(|now| !arguments.is_needed(now));
        if accepted.iter().all(is_elected) || Instant::now() + PAUSE >= deadline {
            return known;
        }
        sleep(PAUSE).await;
    }
}

/// Returns the refusal that the metadata predicts.
fn foresee(arguments: &ElectArguments, id: &PartitionId, partition: &Partition) -> Result<(), Failure> {
    let is_online = |replica: &i32| !partition.offline.contains(replica);
    let (may_succeed, error) = match arguments.unclean {
        true => (partition.replicas.iter().any(is_online), ErrorCode::EligibleLeadersNotAvailable),
        false => (
            partition.replicas.first().is_some_and(|first| is_online(first) && partition.isr.contains(first)),
            ErrorCode::PreferredLeaderNotAvailable,
        ),
    };
    if may_succeed { Ok(()) } else { Err(explain(id, error.code(), None)) }
}

fn explain(id: &PartitionId, code: i16, message: Option<&str>) -> Failure {
    let mut failure = refusal(format!("{} gets no new leader", partitions::named([id])), code, message);
    let fix = match ErrorCode::from_code(code) {
        Some(ErrorCode::PreferredLeaderNotAvailable) => {
            "start the node of its first replica, and wait until it is in sync"
        }
        Some(ErrorCode::EligibleLeadersNotAvailable) => "start a node that has a replica of it",
        _ => return failure,
    };
    failure.problem.fix = format!("{fix}; see chronik-server cluster status");
    Failure { exit: Exit::Unhealthy, ..failure }
}

fn not_finished(id: &PartitionId) -> Failure {
    let problem = Problem::error(Code::NoLeader, format!("the election for {} has not ended", partitions::named([id])))
        .fix(
            "run the command again. A full or hanging disk keeps a replica from leading: chronik-server cluster status",
        );
    Failure::new(problem, Exit::StillRunning)
}
