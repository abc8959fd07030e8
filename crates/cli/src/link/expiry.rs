//! Finds the mirrors with expired records. A mirror has no retention of its own, so it loses them when it opens.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_client::{Cluster, OffsetQuery, Topics};
use chronik_operations::OperationError;
use chronik_operations::configs::{self, TOPIC};
use chronik_operations::links::MirrorStatus;
use chronik_units::time::now_ms;
use tokio::time::timeout;

use crate::print;
use crate::text::{escaped, listed};

/// A node that hangs delays a failover by this much.
const WITHIN: Duration = Duration::from_secs(5);

/// Warns of the topics in which all records of a partition have expired. Older records before newer ones are usual.
pub(super) async fn warn(cluster: &Cluster, mirrors: &[&MirrorStatus]) {
    if mirrors.is_empty() {
        return;
    }
    let why = match timeout(WITHIN.min(cluster.time_left() / 3), expired(cluster, mirrors)).await {
        Ok(Ok(names)) if names.is_empty() => return,
        Ok(Ok(names)) => {
            return print::remark(&format!(
                "warning: {}: all records of a partition are older than retention.ms, which applies from the opening on. To \
                 keep them, first copy them with chronik-server backup create",
                listed("topic", &Vec::from_iter(names.iter().map(String::as_str)))
            ));
        }
        Ok(Err(error)) => escaped(&error.to_string()),
        Err(_) => "a node has not answered in time".to_owned(),
    };
    print::remark(&format!("warning: the age of the records is not checked: {why}"));
}

async fn expired(cluster: &Cluster, mirrors: &[&MirrorStatus]) -> Result<BTreeSet<String>, OperationError> {
    let names = Vec::from_iter(mirrors.iter().map(|mirror| mirror.topic.name.as_str()));
    let known = cluster.metadata(Topics::All).await?.topics;
    let (mut limits_ms, mut wanted) = (BTreeMap::new(), BTreeMap::new());
    for (mirror, described) in mirrors.iter().zip(configs::describe(cluster, TOPIC, &names).await?) {
        let (topic, effective) = match described {
            Ok(described) => (&mirror.topic, described.effective),
            Err(error) => {
                let (name, why) = (escaped(&mirror.topic.name), escaped(&error.to_string()));
                print::remark(&format!("warning: topic `{name}`: the age of the records is not checked: {why}"));
                continue;
            }
        };
        let deletes = effective.get("cleanup.policy").is_some_and(|policy| policy.contains("delete"));
        let retention_ms = effective.get("retention.ms").and_then(|value| value.parse::<i64>().ok());
        if let Some(retention_ms) = retention_ms.filter(|ms| deletes && *ms >= 0) {
            limits_ms.insert(&topic.name, now_ms() - retention_ms);
            // The question to a partition without a leader would wait for one.
            let all = known.get(&topic.name).into_iter().flat_map(|topic| &topic.partitions);
            let (led, leaderless): (Vec<_>, Vec<_>) = all.partition(|partition| partition.leader.is_some());
            if !leaderless.is_empty() {
                let name = escaped(&topic.name);
                print::remark(&format!(
                    "warning: topic `{name}`: the age of the records is not checked in partitions without a leader"
                ));
            }
            let partitions = led.into_iter().map(|partition| (topic.name.clone(), partition.index));
            wanted.extend(partitions.map(|partition| (partition, OffsetQuery::MAX_TIMESTAMP)));
        }
    }
    let mut found = BTreeSet::new();
    for ((name, _), listed) in cluster.offsets(wanted).await {
        if listed?.timestamp_ms.is_some_and(|newest_ms| newest_ms < limits_ms[&name]) {
            found.insert(name);
        }
    }
    Ok(found)
}
