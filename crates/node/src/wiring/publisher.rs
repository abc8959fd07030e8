//! Applies committed metadata to the replicas, coordinators, quotas and ACLs, in a fixed order.

use chronik_controller::metadata::{LoadError, MetadataPublisher};
use chronik_runtime::config::Config;
use chronik_runtime::ids::format_id;
use chronik_runtime::turn::Turns;
use chronik_state::metadata::Image;
use chronik_state::metadata::record::{ConfigResourceKind, Record};
use futures_util::future::LocalBoxFuture;
use tracing::info;

use crate::node::Node;

impl MetadataPublisher for Node {
    fn before_delta<'a>(
        &'a self,
        image: &'a Image,
        records: &'a [Record],
        turns: &'a mut Turns,
    ) -> LocalBoxFuture<'a, Result<(), LoadError>> {
        Box::pin(async move {
            self.replicas.apply(image, records, turns, &|id| self.coordinators.on_role(id)).await?;
            self.quotas.on_records(image, records);
            self.authorizer.follow_stored_acls(image);
            if records.iter().any(is_broker_config) {
                apply_broker_configs(self, image);
            }
            Ok(())
        })
    }

    fn after_delta<'a>(
        &'a self,
        before: &'a Image,
        records: &'a [Record],
        turns: &'a mut Turns,
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            for record in records {
                if let Record::RemoveTopic(removed) = record
                    && let Some(topic) = before.topic_by_id(removed.topic_id)
                {
                    self.replicas.remove_topic(topic, turns, &|id| self.coordinators.on_role(id)).await;
                    self.coordinators.on_topic_deleted(before, topic);
                    info!(name = %topic.name, id = format_id(topic.id.0), "topic deleted");
                }
            }
            self.cleaner.on_metadata_change();
        })
    }

    fn before_snapshot(&self, image: &Image) {
        self.authorizer.follow_stored_acls(image);
    }

    fn load(&self, image: &Image) -> Result<(), LoadError> {
        self.replicas.load_brokers(image);
        self.quotas.on_image(image);
        apply_broker_configs(self, image);
        self.replicas.load(image, &|id| self.coordinators.on_role(id))?;
        self.cleaner.on_metadata_change();
        Ok(())
    }

    fn after_snapshot(&self, before: &Image, image: &Image) {
        let gone = before.topics().filter(|topic| image.topic_by_id(topic.id).is_none());
        gone.for_each(|topic| self.coordinators.on_topic_deleted(image, topic));
    }
}

/// Takes over the defaults of topics from a changed configuration file, while no change of the metadata is under way.
pub(crate) async fn reconfigure(node: &Node, config: &Config) {
    let _no_change = node.metadata.lock_raft().await;
    if node.live.replace(config) {
        node.replicas.configure_all(&node.metadata.image());
        node.cleaner.on_metadata_change();
    }
}

fn is_broker_config(record: &Record) -> bool {
    matches!(record, Record::Config(config) if config.resource.kind == ConfigResourceKind::Broker)
}

fn apply_broker_configs(node: &Node, image: &Image) {
    node.dynamic.replace(node.live.load().layers(image, &node.config.node_id.to_string()));
}
