//! The partitions that a reset is about.

use std::collections::BTreeSet;

use chronik_client::{Cluster, Topic};
use chronik_config::{Code, Place, Problem};
use chronik_operations::topics::named::{Selected, select};

use super::committed::Offsets;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::partitions::Partitions;
use crate::print;
use crate::text::escaped;

/// The partitions that `--topic` names: `orders`, `orders:0,2`, `orders*`.
pub(super) async fn named(cluster: &Cluster, given: &[String]) -> Result<Partitions, Failure> {
    let mut partitions = Partitions::new();
    for text in given {
        let (name, indexes) = parse(text)?;
        let Selected { topics, mut missing } = select(cluster, &[name.to_owned()]).await?;
        if let Some((_, failure)) = missing.pop() {
            return Err(Failure::from(failure));
        }
        for topic in &topics {
            partitions.extend(of_topic(topic, indexes.as_deref())?);
        }
    }
    Ok(partitions)
}

/// The partitions of these offsets whose topics still exist. Of the others it warns.
pub(super) async fn existing(cluster: &Cluster, offsets: &Offsets) -> Result<Partitions, Failure> {
    let topics: BTreeSet<&String> = offsets.keys().map(|(topic, _)| topic).collect();
    let names: Vec<&str> = topics.into_iter().map(String::as_str).collect();
    let found = cluster.metadata(chronik_client::Topics::Named(&names)).await?.topics;
    for name in names.iter().filter(|name| !found.contains_key(**name)) {
        print::remark(&format!("warning: topic `{}` does not exist; its offsets are left as they are", escaped(name)));
    }
    Ok(offsets.keys().filter(|(topic, _)| found.contains_key(topic)).cloned().collect())
}

/// A topic's name, and the partitions behind the colon.
fn parse(text: &str) -> Result<(&str, Option<Vec<i32>>), Failure> {
    let Some((name, indexes)) = text.split_once(':') else { return Ok((text, None)) };
    let indexes: Result<Vec<i32>, _> = indexes.split(',').map(|index| index.trim().parse()).collect();
    indexes.map(|indexes| (name, Some(indexes))).map_err(|_| {
        let problem = Problem::error(Code::Argument, "partitions are numbers with commas between them")
            .at(Place::flag("--topic", text))
            .fix("write TOPIC or TOPIC:0,2");
        Failure::new(problem, Exit::Usage)
    })
}

fn of_topic(topic: &Topic, indexes: Option<&[i32]>) -> Result<Partitions, Failure> {
    let all = topic.partitions.iter().map(|partition| partition.index);
    let chosen: Vec<i32> = match indexes {
        None => all.collect(),
        Some(indexes) => {
            let known: BTreeSet<i32> = all.collect();
            if let Some(unknown) = indexes.iter().find(|index| !known.contains(index)) {
                let what = format!("topic `{}` has no partition {unknown}", escaped(&topic.name));
                let fix = format!("its partitions are 0 to {}", known.last().copied().unwrap_or_default());
                return Err(Failure::new(Problem::error(Code::NoTopic, what).fix(fix), Exit::NotFound));
            }
            indexes.to_vec()
        }
    };
    Ok(chosen.into_iter().map(|index| (topic.name.clone(), index)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_stand_behind_a_colon() {
        assert_eq!(parse("orders").expect("sound"), ("orders", None));
        assert_eq!(parse("orders:0, 2").expect("sound"), ("orders", Some(vec![0, 2])));
        assert_eq!(parse("orders:a").expect_err("no number").exit, Exit::Usage);
    }
}
