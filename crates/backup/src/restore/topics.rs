//! Creates the topics of a restore, or finds those of its earlier run. Other topics are never changed.

use chronik_client::messages::CreateTopicsRequest;
use chronik_client::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use chronik_client::{Cluster, ErrorCode, To, Topics, Versions, message};
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::table::SUBJECTS_CONFIG;
use chronik_tier::backup::Topic;
use chronik_units::text::harmless;
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::configs::{self, Described, TOPIC};
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::requests::{check, not_yet, patiently};
use crate::schemas::is_registry;

const PARALLEL_TOPICS: usize = 8;
/// The limit of one CreateTopics request.
const PARTITIONS_PER_REQUEST: usize = 10_000;

/// Returns the topics that have to be created. It fails if one of an earlier run would lose a config that was set for it.
pub(super) async fn missing<'a>(
    cluster: &Cluster,
    topics: &'a [Topic],
    options: &RestoreOptions,
) -> Result<Vec<&'a Topic>, Error> {
    patiently(cluster, async || {
        let known = cluster.metadata(Topics::All).await?.topics;
        let (existing, missing): (Vec<_>, _) = topics.iter().partition(|topic| known.contains_key(&topic.name));
        for (topic, found) in existing.iter().zip(describe_own(cluster, &existing).await?) {
            if options.automatic_number.is_none() && !is_registry(topic) {
                check_configs(topic, &found, options)?;
                check_replicas(&known[&topic.name], options)?;
            }
        }
        Ok(missing)
    })
    .await
}

/// Returns whether an earlier run has created one of the topics. [`missing`] fails for any other topic of such a name.
pub(super) async fn have_begun(cluster: &Cluster, topics: &[Topic]) -> Result<bool, Error> {
    let known = patiently(cluster, async || Ok(cluster.metadata(Topics::All).await?.topics)).await?;
    Ok(topics.iter().any(|topic| !is_registry(topic) && known.contains_key(&topic.name)))
}

/// Returns the name of a topic that another run of the restore, or an operator, has opened or replaced since this one began.
pub(super) async fn opened_meanwhile(cluster: &Cluster, topics: &[Topic]) -> Result<Option<String>, Error> {
    match describe_own(cluster, &Vec::from_iter(topics)).await {
        Err(Error::TopicExists(topic) | Error::OtherRestore { topic, .. }) => Ok(Some(topic)),
        described => described.map(|_| None),
    }
}

fn check_replicas(found: &chronik_client::Topic, options: &RestoreOptions) -> Result<(), Error> {
    let present = found.partitions.iter().map(|partition| partition.replicas.len() as i16).min();
    match options.replication_factor.zip(present).filter(|(wanted, present)| wanted != present) {
        None => Ok(()),
        Some((wanted, present)) => Err(Error::NeedsChoice {
            what: format!(
                "the unfinished topic `{}` has the replication factor {present}, and not {wanted}",
                found.name
            ),
            fix: "delete that topic, or continue without --replication-factor".to_owned(),
        }),
    }
}

/// The label of a restore does not have its `--set`. The restore itself adds to the subjects of a table.
fn check_configs(topic: &Topic, found: &Described, options: &RestoreOptions) -> Result<(), Error> {
    let is_chosen = |name: &str| name == SUBJECTS_CONFIG || options.set.iter().any(|(set, _)| set == name);
    for (name, present) in found.own.iter().chain(&found.link_configs).filter(|(name, _)| !is_chosen(name)) {
        if let Some(saved) = topic.configs.get(name).or(topic.retention.get(name)).filter(|saved| *saved != present) {
            return Err(Error::NeedsChoice {
                what: harmless(&format!(
                    "the unfinished topic `{}` has {name}={present}, and the backup has {saved}",
                    topic.name
                )),
                fix: format!("repeat the --set options of the first run, or choose with --set {name}=VALUE"),
            });
        }
    }
    Ok(())
}

/// Fails if the cluster would refuse the topics. It gets them together, because their sum may exceed a limit, such as that of a team.
pub(super) async fn validate(cluster: &Cluster, mut topics: &[&Topic]) -> Result<(), Error> {
    while !topics.is_empty() {
        let mut partitions = 0;
        let beyond = topics.iter().position(|topic| {
            partitions += topic.partitions.len();
            partitions > PARTITIONS_PER_REQUEST
        });
        let (first, rest) = topics.split_at(beyond.unwrap_or(topics.len()).max(1));
        patiently(cluster, async || send(cluster, first, true).await).await?;
        topics = rest;
    }
    Ok(())
}

pub(super) async fn create(cluster: &Cluster, topics: &[&Topic]) -> Result<(), Error> {
    let results =
        stream::iter(topics.chunks(1)).map(|one| patiently(cluster, async move || send(cluster, one, false).await));
    results.buffer_unordered(PARALLEL_TOPICS).try_collect().await
}

/// Returns the created topics in the order of `topics`. Sets the saved defaults where the defaults of this cluster differ.
pub(super) async fn prepare(cluster: &Cluster, topics: &[Topic]) -> Result<Vec<chronik_client::Topic>, Error> {
    patiently(cluster, async || {
        // The IDs are read before the check, so that no other topic can take a name in between.
        let mut known = cluster.metadata(Topics::All).await?.topics;
        let described = describe_own(cluster, &Vec::from_iter(topics)).await?;
        let changes = topics.iter().zip(&described).map(|(topic, found)| {
            let own = topic.configs.iter().filter(|(name, value)| found.own.get(*name) != Some(value));
            let inherited = topic.retention.iter().filter(|(name, value)| {
                !topic.configs.contains_key(*name) && found.effective.get(*name) != Some(value)
            });
            (&*topic.name, own.chain(inherited).map(|(name, value)| (&**name, Some(&**value))).collect())
        });
        configs::alter(cluster, TOPIC, &changes.collect::<Vec<_>>()).await?;
        let created = topics.iter().map(|topic| {
            let found = known.remove(&topic.name).filter(|found| found.partitions.len() >= topic.partitions.len());
            found.ok_or_else(|| not_yet(&format!("topic `{}` does not appear", topic.name)))
        });
        created.collect()
    })
    .await
}

fn creatable(topic: &Topic) -> CreatableTopic {
    let configs = topic.configs.iter().map(|(name, value)| {
        message!(CreatableTopicConfig { name: name.as_str().into(), value: Some(value.as_str().into()) })
    });
    message!(CreatableTopic {
        name: topic.name.as_str().into(),
        num_partitions: topic.partitions.len() as i32,
        replication_factor: topic.replication_factor,
        configs: configs.collect(),
    })
}

async fn send(cluster: &Cluster, topics: &[&Topic], validate_only: bool) -> Result<(), Error> {
    let topics = topics.iter().copied().map(creatable).collect();
    let request = message!(CreateTopicsRequest { topics, validate_only });
    for result in cluster.ask(To::Any, &request, Versions::new(2, 7), |_| 0).await?.topics {
        let checked = check(
            &format!("create topic `{}`", result.name.as_str()),
            result.error_code,
            result.error_message.as_deref(),
        );
        match (ErrorCode::from_code(result.error_code), checked) {
            // The response to an earlier attempt may have been lost. `prepare` checks whose topic it is.
            (Some(ErrorCode::TopicAlreadyExists), _) => {}
            (Some(ErrorCode::InvalidConfig), Err(Error::Cluster(error))) => return Err(Error::ConfigRefused(error)),
            (_, checked) => checked?,
        }
    }
    Ok(())
}

/// Describes existing topics, and fails unless this restore has created all of them.
async fn describe_own(cluster: &Cluster, topics: &[&Topic]) -> Result<Vec<Described>, Error> {
    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let described = configs::describe(cluster, TOPIC, &names).await?;
    for (topic, found) in topics.iter().zip(&described) {
        match found.own.get(RESTORE_CONFIG) {
            same if same == topic.configs.get(RESTORE_CONFIG) => {}
            Some(other) => return Err(Error::OtherRestore { topic: topic.name.clone(), restore: other.clone() }),
            None => return Err(Error::TopicExists(topic.name.clone())),
        }
    }
    Ok(described)
}
