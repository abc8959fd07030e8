use super::*;

/// Returns a subtopology with the changelog `log<id>`, whose inputs are joined.
fn part(id: &str, sources: &[&str], repartitioned: &[&str], sinks: &[&str]) -> Subtopology {
    let indexes = |topics: &[&str]| (0..topics.len() as i16).collect();
    Subtopology {
        id: id.into(),
        source_topics: sources.iter().copied().map(String::from).collect(),
        changelog_topics: vec![internal(&format!("log{id}"))],
        repartition_sink_topics: sinks.iter().copied().map(String::from).collect(),
        repartition_source_topics: repartitioned.iter().copied().map(internal).collect(),
        copartition_groups: vec![CopartitionGroup {
            source_topics: indexes(sources),
            repartition_source_topics: indexes(repartitioned),
        }],
    }
}

fn fixed(mut part: Subtopology, partitions: i32) -> Subtopology {
    part.repartition_source_topics[0].partitions = partitions;
    part
}

fn join(subtopologies: &[Subtopology]) -> Result<HeartbeatReply, GroupError> {
    let topology = Some(Topology { epoch: 0, subtopologies: subtopologies.into() });
    let mut shard = Shard::with_topics(&[("two", 2), ("five", 5), ("log9", 3)]);
    shard.send(Heartbeat { topology, ..joining("a") }).inspect_err(|_| assert_eq!(shard.log, []))
}

fn created(subtopologies: &[Subtopology]) -> String {
    let reply = join(subtopologies).unwrap();
    assert_eq!(codes(&reply), [StatusCode::MissingInternalTopics]);
    reply
        .missing_topics
        .iter()
        .map(|topic| format!("{}:{}", topic.name, topic.partitions))
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn partition_counts_flow_from_the_sources_in_any_order_of_subtopologies() {
    let merged = Subtopology { copartition_groups: vec![], ..part("2", &["two", "five"], &[], &["r"]) };
    assert_eq!(
        created(&[part("0", &[], &["s"], &[]), part("1", &[], &["r"], &["s"]), merged]),
        "log0:5 log1:5 log2:5 r:5 s:5"
    );
}

#[test]
fn a_foreign_key_join_gives_each_repartition_topic_the_count_of_its_table() {
    let parts = [part("0", &["two"], &["response"], &["request"]), part("1", &["five"], &["request"], &["response"])];
    assert_eq!(created(&parts), "log0:2 log1:5 request:5 response:2");
}

#[test]
fn joined_repartition_topics_get_the_fixed_count_or_the_largest() {
    let with = |joined| created(&[part("0", &["two"], &[], &["r"]), part("1", &["five"], &[], &["s"]), joined]);
    assert_eq!(with(part("2", &[], &["r", "s"], &[])), "log0:2 log1:5 log2:5 r:5 s:5");
    assert_eq!(with(fixed(part("2", &[], &["r", "s"], &[]), 3)), "log0:2 log1:5 log2:3 r:3 s:3");
}

#[test]
fn topics_that_do_not_fit_give_a_status_and_no_tasks() {
    for (part, code) in [
        (part("0", &["two", "none"], &[], &[]), StatusCode::MissingSourceTopics),
        (part("0", &["two", "five"], &[], &[]), StatusCode::IncorrectlyPartitionedTopics),
        (fixed(part("0", &["two"], &["r"], &[]), 3), StatusCode::IncorrectlyPartitionedTopics),
        (part("9", &["two"], &[], &[]), StatusCode::IncorrectlyPartitionedTopics),
    ] {
        let reply = join(&[part]).unwrap();
        assert_eq!((codes(&reply), reply.tasks, reply.missing_topics), (vec![code], Some(Tasks::new()), vec![]));
    }
}

#[test]
fn an_invalid_topology_is_refused_and_not_stored() {
    let valid = || part("0", &["two"], &[], &[]);
    let index = |index| vec![CopartitionGroup { source_topics: vec![index], repartition_source_topics: vec![] }];
    for parts in [
        vec![part("0", &[], &[], &[])],
        vec![part("0", &["__consumer_offsets"], &[], &[])],
        vec![part("0", &["two"], &[], &["a b"])],
        vec![part("0", &["two"], &["unwritten"], &[])],
        vec![part("0", &["two"], &[], &vec!["r"; 10_001])],
        vec![part("0", &[], &["r"], &["s"]), part("1", &[], &["s"], &["r"])],
        vec![fixed(part("0", &[], &["r"], &[]), i32::MAX)],
        vec![fixed(part("0", &["two"], &["r"], &["r"]), -1)],
        vec![valid(), part("0", &["five"], &[], &[])],
        vec![valid(), part("1", &["two"], &[], &[])],
        vec![Subtopology { copartition_groups: index(1), ..valid() }],
        vec![Subtopology { copartition_groups: index(-1), ..valid() }],
        vec![Subtopology { changelog_topics: vec![InternalTopic { partitions: 2, ..internal("log") }], ..valid() }],
    ] {
        assert_eq!(join(&parts), Err(GroupError::StreamsInvalidTopology), "{parts:?}");
    }
}

#[test]
fn an_older_topology_is_stale_and_a_changed_one_is_refused() {
    let mut shard = Shard::new();
    let mut join = |member_id, epoch| {
        let mut request = joining(member_id);
        request.topology.as_mut().unwrap().epoch = epoch;
        shard.send(request).map(|reply| codes(&reply))
    };
    assert_eq!(join("a", 1), Ok(vec![]));
    assert_eq!(join("b", 0), Ok(vec![StatusCode::StaleTopology]));
    assert_eq!(join("c", 2), Err(GroupError::InvalidRequest));
}
