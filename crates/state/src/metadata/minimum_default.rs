//! Describes the `min.insync.replicas` of topics that do not set it. The whole cluster has one such value, so it is shown
//! as the dynamic default of all brokers, as by Apache Kafka with eligible leaders (KIP-966).

use alloc::string::ToString;

use crate::metadata::configs::{ConfigDescription, ConfigSource, ConfigSynonym};
use crate::metadata::{Image, MIN_IN_SYNC};

impl Image {
    /// Adds the cluster's default to the configs of a topic or a broker, unless a client has set one.
    pub fn describe_default_minimum(&self, described: &mut [ConfigDescription]) {
        let Some(config) = described.iter_mut().find(|config| config.name == MIN_IN_SYNC) else { return };
        let source = ConfigSource::DynamicDefaultBroker;
        let at = config.synonyms.partition_point(|synonym| synonym.source.code() < source.code());
        let Some(of_node) = config.synonyms.get(at).filter(|synonym| synonym.source != source) else { return };
        let value = self.highest_minimum_of_nodes().map_or_else(|| of_node.value.clone(), |count| count.to_string());
        if at == 0 {
            (config.source, config.value) = (source, Some(value.clone()));
        }
        config.synonyms.insert(at, ConfigSynonym { name: MIN_IN_SYNC, value, source });
    }

    /// Returns the highest value in the files of the nodes, if any has one.
    pub(super) fn highest_minimum_of_nodes(&self) -> Option<i32> {
        self.brokers().map(|broker| broker.min_in_sync_replicas).max().filter(|count| *count > 0)
    }
}
