//! Finds the mirrors that would accept no records when they open, because their team is at `max.stored.bytes`.

use std::time::Duration;

use chronik_client::Cluster;
use chronik_operations::configs::{self, TEAM, TOPIC};
use chronik_operations::links::MirrorStatus;
use chronik_operations::{OperationError, teams};
use chronik_state::team::{TeamLimit, Teams};
use tokio::time::timeout;

use crate::print;
use crate::text::escaped;

/// A node that hangs delays a failover by this much.
pub(super) const WITHIN: Duration = Duration::from_secs(5);
const LIMIT: TeamLimit = TeamLimit::StoredBytes;

/// Returns a sentence for each such mirror. Prints a warning if the teams cannot be read.
pub(super) async fn find(cluster: &Cluster, mirrors: &[&MirrorStatus]) -> Vec<String> {
    if mirrors.is_empty() {
        return Vec::new();
    }
    let names: Vec<&str> = mirrors.iter().map(|mirror| mirror.topic.name.as_str()).collect();
    let why = match timeout(WITHIN.min(cluster.time_left() / 3), read(cluster, &names)).await {
        Ok(Ok(sentences)) => return sentences,
        Ok(Err(error)) => escaped(&error.to_string()),
        Err(_) => "a node has not answered in time".to_owned(),
    };
    print::remark(&format!("warning: the limits of teams are not checked: {why}"));
    Vec::new()
}

async fn read(cluster: &Cluster, topics: &[&str]) -> Result<Vec<String>, OperationError> {
    let names = configs::list(cluster, TEAM).await?.unwrap_or_default();
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let (described, _) = teams::describe(cluster, &Vec::from_iter(names.iter().map(String::as_str))).await?;
    let mut all = Teams::default();
    for (name, team) in &described {
        all.set(name, &team.configs);
    }
    let mut sentences = Vec::new();
    for (topic, found) in topics.iter().zip(configs::describe(cluster, TOPIC, topics).await?) {
        // A config may give the topic to another team than its name does.
        if found.is_err() {
            print::remark(&format!("warning: topic `{}`: its team is not known without its configs", escaped(topic)));
        }
        let own = found.unwrap_or_default().own;
        let Some(team) = all.of_topic(topic, &own) else { continue };
        let used = described.get(&*team.name).and_then(|described| described.used.get(LIMIT.name()));
        let used = used.and_then(|(bytes, _)| u64::try_from(*bytes).ok());
        if let Some((used, limit)) = used.zip(team.limit(LIMIT)).filter(|(used, limit)| used >= limit) {
            sentences.push(format!(
                "topic `{}` would accept no records: team `{}` has {}={limit}, and {used} bytes on a node; fix: raise the \
                 limit, or delete other topics or records of the team",
                escaped(topic),
                escaped(&team.name),
                LIMIT.name()
            ));
        }
    }
    Ok(sentences)
}
