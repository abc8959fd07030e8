//! The work of a link on the metadata leader: topics, ACLs, group offsets and promotions.

use chronik_state::ids::{LeaderEpoch, LogId, Offset, TimestampMs, TopicId};
use chronik_state::link::*;
use chronik_state::metadata::Topic;

use super::Checked;
use super::clients::acl;
use super::site::{Route, logs_of};
use super::world::World;

/// A promotion between two requests.
#[derive(Default)]
pub(super) struct Promoter {
    since_ms: TimestampMs,
    promotion: Promotion,
    reading: Option<Reading>,
}

/// The source's half of a reading. The mirror's half is read later.
struct Reading {
    fence: Fence,
    ends: Vec<Option<(LeaderEpoch, Offset)>>,
    time_ms: TimestampMs,
}

fn describe(topic: &Topic) -> SourceTopic {
    let (name, own) = (topic.name.to_string(), (*topic.configs).clone());
    SourceTopic {
        name,
        id: topic.id,
        is_internal: false,
        partitions: topic.partitions.len() as i32,
        effective: own.clone(),
        own,
    }
}

impl World {
    pub(super) fn round(&mut self, at: usize) -> Checked {
        let (site, image) = (&self.sites[at], self.sites[1 - at].image().clone());
        let (link, route) = (self.sites[1 - at].name, site.route);
        // A link without mirrors cannot tell another cluster from its source.
        let is_new = site.image().mirrors_of(link).next().is_none();
        if site.is_kafka || route == Route::Cut || (route == Route::OtherCluster && is_new) {
            return Ok(());
        }
        let mut source = SourceCluster { cluster_id: link.into(), ..SourceCluster::default() };
        let mut access = SourceAccess { cluster_id: link, ..SourceAccess::default() };
        match route {
            Route::Denied => source.denied = image.topics().map(|topic| topic.name.to_string()).collect(),
            Route::OtherCluster => {
                (source.cluster_id, access.cluster_id, access.acls) =
                    ("north".into(), "north", Some(vec![acl("north", "a")]));
                let topic = |name: &str| SourceTopic {
                    name: name.into(),
                    id: self.new_id(),
                    partitions: 3,
                    ..Default::default()
                };
                source.topics = ["a", "z"].map(topic).into();
            }
            Route::Open | Route::Cut => {
                source.topics = image.topics().map(|topic| describe(topic)).collect();
                (access.acls, access.copied) =
                    (Some(image.acls().iter().cloned().collect()), image.links().copied_keys().collect());
            }
        }
        let selection = Selection {
            topics: vec!["*".into()],
            prefix: self.prefix.into(),
            partitions_max: 100,
            ..Default::default()
        };
        let (before, now_ms) = (self.sites[at].controller.clone(), self.now_ms);
        let topics = before.sync_topics(link, &selection, &source, &mut || self.new_id(), (0, now_ms));
        self.commit(at, &topics.records);
        self.sites[at].findings = topics.reply;
        let acls = self.sites[at].controller.sync_access(link, self.prefix, &access);
        self.commit(at, &acls.records);
        for (log, source) in self.copies(at) {
            let is_copying =
                self.sites[at].closed_mirror(log.topic).is_some_and(|mirror| mirror.phase == Phase::Copying);
            if let Some(own) = self.sites[at].leader_log(log).filter(|_| is_copying && route == Route::Open) {
                self.copy_group_offset(at, log, source, own.high_watermark);
            }
        }
        self.check_round(at, before.image())
    }

    /// Returns the partitions of a site's mirrors, each with its source, if that exists.
    pub(super) fn copies(&self, at: usize) -> Vec<(LogId, LogId)> {
        let source = &self.sites[1 - at];
        let mirrors = self.sites[at].image().mirrors_of(source.name);
        let pairs = mirrors.flat_map(|(topic, mirror)| {
            logs_of(topic).map(|log| (log, LogId { topic: mirror.source.topic_id, ..log }))
        });
        pairs.filter(|(_, log)| source.image().partition(log.topic, log.partition).is_some()).collect()
    }

    fn copy_group_offset(&mut self, at: usize, log: LogId, source: LogId, high_watermark: Offset) {
        if let Some(committed) = self.sites[1 - at].logs[&source].group_offset {
            self.sites[at].partition(log).group_offset = Some(copied_group_offset(committed, high_watermark));
        }
    }

    pub(super) fn advance_promotion(&mut self, at: usize, id: TopicId) -> Checked {
        let Some(mirror) = self.sites[at].closed_mirror(id).filter(|mirror| mirror.phase == Phase::Promoting) else {
            return Ok(());
        };
        let (since_ms, source) = (mirror.since_ms, mirror.source.topic_id);
        let promoter = self.sites[at].promoters.remove(&id).filter(|promoter| promoter.since_ms == since_ms);
        let mut promoter = promoter.unwrap_or(Promoter { since_ms, ..Promoter::default() });
        match promoter.reading.take() {
            None => promoter.reading = self.read_source(1 - at, source),
            Some(reading) => self.decide_promotion(at, (id, source), &mut promoter, &reading)?,
        }
        self.sites[at].promoters.insert(id, promoter);
        Ok(())
    }

    /// Makes the source read-only, if it can be, and reads its ends.
    fn read_source(&mut self, from: usize, id: TopicId) -> Option<Reading> {
        let topic =
            self.sites[from].image().topic_by_id(id).filter(|_| self.sites[1 - from].route == Route::Open)?.clone();
        let is_kafka = self.sites[from].is_kafka;
        if !is_kafka && !topic.configs.contains_key(READ_ONLY_CONFIG) {
            self.commit(from, &self.sites[from].config_change(&topic.name, READ_ONLY_CONFIG, "true"));
        }
        let (mut fence, mut ends) = (if is_kafka { Fence::Unavailable } else { Fence::Confirmed }, Vec::new());
        for log in logs_of(&topic) {
            // The end of a deposed leader stands still. Without a fence, nothing protects a promotion from that.
            let leader = if is_kafka { self.sites[from].leader(log) } else { self.source_leader(from, log) };
            if !is_kafka && !leader.is_some_and(|(node, _)| self.shows_read_only(from, node, id)) {
                fence = Fence::Pending;
            }
            ends.push(leader.and_then(|leader| Some((leader.1, self.ask(from, log, leader)?.end()))));
        }
        Some(Reading { fence, ends, time_ms: self.now_ms })
    }

    pub(super) fn shows_read_only(&self, at: usize, node: usize, id: TopicId) -> bool {
        self.sites[at].image_of(node).topic_by_id(id).is_some_and(|topic| topic.configs.contains_key(READ_ONLY_CONFIG))
    }

    fn decide_promotion(
        &mut self,
        at: usize,
        (id, source): (TopicId, TopicId),
        promoter: &mut Promoter,
        reading: &Reading,
    ) -> Checked {
        let site = &self.sites[at];
        let ends = |(partition, source): (i32, &Option<(LeaderEpoch, Offset)>)| {
            let log = LogId { topic: id, partition };
            let leader = site.leader(log).map(|(node, _)| &site.logs[&log].replicas[node]);
            let copy =
                leader.and_then(|leader| Some((leader.log.high_watermark, leader.copier.as_ref()?.checked_epoch())));
            PartitionEnds { source: *source, copy, stored: site.image().links().partition(log) }
        };
        let partitions: Vec<PartitionEnds<'_>> = (0..).zip(&reading.ends).map(ends).collect();
        let next = promoter.promotion.on_ends(reading.fence, &partitions, reading.time_ms);
        let high_watermarks: Vec<Offset> = partitions.iter().filter_map(|ends| Some(ends.copy?.0)).collect();
        self.note("readings of promotions", &(at, id, next, &reading.ends, &high_watermarks));
        match next {
            Next::Wait(_) => Ok(()),
            Next::CopyOffsets => {
                for (partition, high_watermark) in (0..).zip(high_watermarks) {
                    self.copy_group_offset(
                        at,
                        LogId { topic: id, partition },
                        LogId { topic: source, partition },
                        high_watermark,
                    );
                }
                promoter.promotion.on_offsets_copied();
                Ok(())
            }
            Next::Open => self.command(at, id, Command::Open { promoting_since_ms: promoter.since_ms }),
        }
    }
}
