//! Publishes a new image in a fixed order: replicas, then the image, then the tasks that wait for it.
//!
//! Replicas come first, so that a reader that sees a partition in the image finds its log, in the role that the image says. When a
//! topic is deleted, the image comes first for the same reason. A replica that waits for the disk has no role until it follows (ADR 0119).

use std::sync::{Arc, Weak};

use chronik_runtime::metrics::Metrics;
use chronik_runtime::turn::Turns;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::Image;
use chronik_state::metadata::record::Record;
use futures_util::future::LocalBoxFuture;

use super::{LoadError, Metadata, changes};

/// Applies committed metadata to the rest of the node, as Kafka's `MetadataPublisher` does.
///
/// The metadata's Raft member waits during each call, so no call may submit a change. An error stops the node.
pub trait MetadataPublisher: Send + Sync {
    /// Applies `records` before readers see `image`, their result. Long work calls `turns`, which serves other tasks.
    fn before_delta<'a>(
        &'a self,
        image: &'a Image,
        records: &'a [Record],
        turns: &'a mut Turns,
    ) -> LocalBoxFuture<'a, Result<(), LoadError>>;

    /// Removes what `records` have deleted from the image `before`, once readers see the new image.
    fn after_delta<'a>(
        &'a self,
        before: &'a Image,
        records: &'a [Record],
        turns: &'a mut Turns,
    ) -> LocalBoxFuture<'a, ()>;

    /// Is called before readers see `image`, which replaces the whole metadata.
    fn before_snapshot(&self, image: &Image);

    /// Applies the whole of `image`, which readers see already: at the start, and for each snapshot.
    fn load(&self, image: &Image) -> Result<(), LoadError>;

    /// Is called after [`MetadataPublisher::load`] for a snapshot, with the image that it replaced.
    fn after_snapshot(&self, before: &Image, image: &Image);
}

impl Metadata {
    /// Sets the publisher, once, before the first change. It is weak because the parts behind it hold the metadata.
    pub fn set_publisher(&self, publisher: Weak<dyn MetadataPublisher>) {
        assert!(self.publisher.set(publisher).is_ok(), "the metadata has one publisher");
    }

    fn publisher(&self) -> Option<Arc<dyn MetadataPublisher>> {
        self.publisher.get()?.upgrade()
    }

    /// Ends the start, before any thread runs. A single node publishes its image. A member of a cluster only notes the
    /// addresses of the other members: it publishes nothing before it has registered.
    pub fn start(&self) -> Result<(), LoadError> {
        let Some(cluster) = &self.cluster else { return self.load_publisher(&self.image()) };
        let raft = self.raft.try_lock().expect("nothing runs yet");
        cluster.set_quorum(raft.member.membership());
        cluster.on_image(raft.applied(), true);
        Ok(())
    }

    fn load_publisher(&self, image: &Image) -> Result<(), LoadError> {
        self.storage.allow_references(image.allows_references());
        self.storage.allow_producer_changes(image.is_level_11());
        self.publisher().map_or(Ok(()), |publisher| publisher.load(image))
    }

    /// Publishes an image that replaces the whole metadata.
    pub(super) fn publish_whole(&self, image: Image) {
        let publisher = self.publisher();
        if let Some(publisher) = &publisher {
            publisher.before_snapshot(&image);
        }
        let image = Arc::new(image);
        let before = self.image.swap(Arc::clone(&image));
        self.published.send_replace(());
        if let Err(error) = self.load_publisher(&image) {
            return self.shutdown.fail(&error);
        }
        if let Some(publisher) = &publisher {
            publisher.after_snapshot(&before, &image);
        }
    }

    /// Publishes `image`, the result of `records`. The thread serves other connections meanwhile: one decision may create or
    /// delete thousands of partitions.
    pub async fn publish(&self, image: Image, records: &[Record]) {
        let (publisher, mut turns) = (self.publisher(), Turns::default());
        if let Some(publisher) = &publisher
            && let Err(fatal) = publisher.before_delta(&image, records, &mut turns).await
        {
            return self.shutdown.fail(&fatal);
        }
        let image = Arc::new(image);
        let before = self.image.swap(Arc::clone(&image));
        self.published.send_replace(());
        self.storage.allow_references(image.allows_references());
        self.storage.allow_producer_changes(image.is_level_11());
        count_changes(&self.metrics, self.node_id, &before, records);
        changes::tell(&before, &image, records);
        if let Some(publisher) = &publisher {
            publisher.after_delta(&before, records, &mut turns).await;
        }
    }
}

/// What became of partitions that this node leads by now.
fn count_changes(metrics: &Metrics, node_id: BrokerId, before: &Image, records: &[Record]) {
    for record in records {
        let Record::PartitionChange(change) = record else { continue };
        let Some(known) = before.partition(change.topic_id, change.partition) else { continue };
        if change.leader != node_id {
            continue;
        }
        metrics.leader_changes.add(u64::from(known.leader_epoch != change.leader_epoch));
        // With voters, a failed leader leaves the set in a record without a leader, so its successor counts that.
        let has_lost_leader = known.voters().is_some() && !known.in_sync.contains(&known.latest_leader());
        metrics.isr_shrinks.add(u64::from(has_lost_leader || change.in_sync.len() < known.in_sync.len()));
        metrics.isr_expands.add(u64::from(change.in_sync.len() > known.in_sync.len()));
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;
    use crate::testing::{MetadataFixture, create_topic};

    /// Notes each call, with the number of topics that readers see during it.
    struct Recorder {
        metadata: Arc<Metadata>,
        calls: Mutex<Vec<(&'static str, usize)>>,
    }

    impl Recorder {
        fn note(&self, call: &'static str) {
            self.calls.lock().push((call, self.metadata.image().topics().count()));
        }
    }

    impl MetadataPublisher for Recorder {
        fn before_delta<'a>(
            &'a self,
            _: &'a Image,
            _: &'a [Record],
            _: &'a mut Turns,
        ) -> LocalBoxFuture<'a, Result<(), LoadError>> {
            self.note("before_delta");
            Box::pin(async { Ok(()) })
        }

        fn after_delta<'a>(&'a self, _: &'a Image, _: &'a [Record], _: &'a mut Turns) -> LocalBoxFuture<'a, ()> {
            self.note("after_delta");
            Box::pin(async {})
        }

        fn before_snapshot(&self, _: &Image) {
            self.note("before_snapshot");
        }

        fn load(&self, _: &Image) -> Result<(), LoadError> {
            self.note("load");
            Ok(())
        }

        fn after_snapshot(&self, _: &Image, _: &Image) {
            self.note("after_snapshot");
        }
    }

    #[test]
    fn the_publisher_is_called_before_and_after_readers_see_an_image() {
        let data_dir = tempfile::tempdir().unwrap();
        let fixture = MetadataFixture::open(data_dir.path());
        let metadata = &fixture.metadata;
        let recorder = Arc::new(Recorder { metadata: Arc::clone(metadata), calls: Mutex::default() });
        metadata.set_publisher(Arc::<Recorder>::downgrade(&recorder));
        let calls = || std::mem::take(&mut *recorder.calls.lock());

        metadata.start().unwrap();
        assert_eq!(calls(), [("load", 0)]);
        fixture.run(async |reactor| _ = create_topic(metadata, reactor, "t", 1).await);
        assert_eq!(calls(), [("before_delta", 0), ("after_delta", 1)]);
        metadata.publish_whole(Image::default());
        assert_eq!(calls(), [("before_snapshot", 1), ("load", 0), ("after_snapshot", 0)]);
    }
}
