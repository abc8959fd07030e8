//! Settings of a running node that a changed configuration file can replace.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::{ArcSwap, Guard};
use chronik_state::access::acl::AclSettings;
use chronik_state::metadata::Image;
use chronik_state::metadata::configs::{BROKER_CONFIGS, BrokerLayers, ConfigMap, TOPIC_CONFIGS};

use crate::config::{Config, MetricsConfig};

/// Topic defaults that the metadata leader decides by: every node of the cluster reads them at its start and goes on with them.
const DECIDED_BY_CONTROLLER: &[&str] =
    &["chronik.commit", "chronik.sync", "min.insync.replicas", "unclean.leader.election.enable"];

/// Returns whether [`LiveConfig::replace`] replaces the setting with this Kafka name. It replaces the defaults of
/// topics, except those that the controller uses.
pub fn is_reloadable(kafka_name: &str) -> bool {
    let mut broker_names = TOPIC_CONFIGS.iter().flat_map(|topic| topic.broker_names);
    broker_names.any(|known| known.name == kafka_name) && !DECIDED_BY_CONTROLLER.contains(&kafka_name)
}

/// The current values of the settings that a reload changes. [`Config`] has the values of the start.
pub struct LiveConfig(ArcSwap<LiveSettings>, AclSwitch);

/// Whether requests are checked against ACLs.
struct AclSwitch {
    is_configured: bool,
    /// A copy of `acl.enabled` that costs a request one load.
    is_on: AtomicBool,
}

/// One version of the settings that a reload changes.
#[derive(Clone, Debug, PartialEq)]
pub struct LiveSettings {
    pub acl: AclSettings,
    pub metrics: MetricsConfig,
    pub connections_max: usize,
    /// Settings by Kafka's names, as [`Config::kafka`] has them.
    pub kafka: ConfigMap,
}

impl LiveSettings {
    /// Adds `acl` under Kafka's names. Tools look at `authorizer.class.name` to decide whether they show ACLs.
    fn describing_acls(mut self) -> Self {
        if self.acl.enabled {
            let described = [
                ("authorizer.class.name", AclSettings::KAFKA_AUTHORIZER.to_owned()),
                ("super.users", Vec::from_iter(self.acl.super_users.iter().map(String::as_str)).join(";")),
                ("allow.everyone.if.no.acl.found", self.acl.allow_everyone_if_no_acl_found.to_string()),
            ];
            self.kafka.extend(described.map(|(name, value)| (name.to_owned(), value)));
        }
        self
    }

    /// Returns the broker configs that a topic inherits on this node. `broker` is the node's config resource name.
    pub fn layers<'a>(&'a self, image: &'a Image, broker: &str) -> BrokerLayers<'a> {
        BrokerLayers { broker: image.broker_configs(broker), cluster: image.broker_configs(""), node: &self.kafka }
    }
}

impl LiveConfig {
    /// Starts with the values of `config`.
    pub fn new(config: &Config) -> Self {
        let (metrics, connections_max, kafka) = (config.metrics, config.connections_max, config.kafka.clone());
        let settings = LiveSettings { acl: config.acl.clone(), metrics, connections_max, kafka }.describing_acls();
        let switch = AclSwitch { is_configured: config.acl.enabled, is_on: config.acl.enabled.into() };
        LiveConfig(ArcSwap::from_pointee(settings), switch)
    }

    /// Returns whether requests are checked against ACLs.
    pub fn checks_acls(&self) -> bool {
        self.1.is_on.load(Ordering::Acquire)
    }

    /// Changes `acl.enabled`, for a node whose configuration leaves it to the stored ACLs.
    pub fn switch_acls(&self, enabled: bool) {
        self.0.rcu(|before| {
            let mut after = LiveSettings::clone(before);
            after.acl.enabled = enabled;
            after.kafka.remove("authorizer.class.name");
            after.describing_acls()
        });
        self.1.is_on.store(enabled, Ordering::Release);
    }

    /// Returns the current values.
    pub fn load(&self) -> Guard<Arc<LiveSettings>> {
        self.0.load()
    }

    /// Applies the reloadable settings of `config`. Returns whether the defaults of topics have changed.
    pub fn replace(&self, config: &Config) -> bool {
        let before = self.0.load_full();
        let mut kafka = before.kafka.clone();
        for name in BROKER_CONFIGS.iter().map(|known| known.name).filter(|name| is_reloadable(name)) {
            match config.kafka.get(name) {
                Some(value) => kafka.insert(name.to_owned(), value.clone()),
                None => kafka.remove(name),
            };
        }
        let topics_change = kafka != before.kafka;
        if let Some(told) = kafka.get_mut("max.connections") {
            *told = config.connections_max.to_string();
        }
        if config.acl.enabled != self.1.is_configured && config.acl.enabled != before.acl.enabled {
            tracing::warn!(
                "ACLs stay {} until the node restarts",
                if before.acl.enabled { "enabled" } else { "disabled" }
            );
        }
        let acl = AclSettings { enabled: before.acl.enabled, ..config.acl.clone() };
        let after = LiveSettings { acl, metrics: config.metrics, connections_max: config.connections_max, kafka };
        self.0.store(Arc::new(after.describing_acls()));
        topics_change
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_can_change_is_replaced() {
        let kafka =
            |pairs: &[(&str, &str)]| pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let start = kafka(&[
            ("min.insync.replicas", "1"),
            ("log.retention.hours", "1"),
            ("num.partitions", "1"),
            ("node.id", "1"),
        ]);
        let live = LiveConfig::new(&Config { kafka: start, ..Config::default() });
        let changed = kafka(&[("min.insync.replicas", "2"), ("log.retention.ms", "5"), ("num.partitions", "2")]);
        assert!(live.replace(&Config { kafka: changed.clone(), connections_max: 7, ..Config::default() }));
        assert_eq!(live.load().connections_max, 7);
        let expected = kafka(&[
            ("min.insync.replicas", "1"),
            ("log.retention.ms", "5"),
            ("num.partitions", "1"),
            ("node.id", "1"),
        ]);
        assert_eq!(live.load().kafka, expected);
        assert!(!live.replace(&Config { kafka: changed, ..Config::default() }), "the topics keep what they have");
    }
}
