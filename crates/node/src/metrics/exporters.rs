//! The cluster by the names that kafka_exporter has. That one speaks for all brokers at once; here each thing is told by one node, so that sums over all of
//! them are what its dashboards expect.

use chronik_state::ids::LogId;
use chronik_state::metadata::{Image, Partition as Agreed};

use super::Exporter;
use super::catalogue::*;
use super::text::Text;
use crate::report;

/// A partition that this node leads.
struct Led<'a> {
    topic: &'a str,
    partition: String,
    agreed: &'a Agreed,
    log_start: f64,
    high_watermark: f64,
}

/// What a metric says of it.
type Told = (&'static Metric, fn(&Led<'_>) -> f64);

pub(super) fn cluster(text: &mut Text, exporter: &Exporter, image: &Image) {
    let own_id = exporter.config.node_id;
    let mut brokers = text.family(&EXPORTED_BROKERS);
    if report::metadata_leader(&exporter.reporter) == Some(own_id) {
        brokers.sample(&[], image.brokers().filter(|broker| !broker.fenced).count() as f64);
    }
    let mut partitions = text.family(&EXPORTED_PARTITIONS);
    for topic in image.topics().filter(|topic| topic.partitions.get(&0).is_some_and(|first| first.leader == own_id)) {
        partitions.sample(&[&topic.name], topic.partitions.len() as f64);
    }
    let led = led(exporter, image);
    let values: [Told; 6] = [
        (&EXPORTED_END, |led| led.high_watermark),
        (&EXPORTED_START, |led| led.log_start),
        (&EXPORTED_IN_SYNC, |led| led.agreed.in_sync.len() as f64),
        (&EXPORTED_LEADER, |led| f64::from(led.agreed.leader)),
        (&EXPORTED_REPLICAS, |led| led.agreed.replicas.len() as f64),
        (&EXPORTED_UNDER_REPLICATED, |led| f64::from(led.agreed.in_sync.len() < led.agreed.replicas.len())),
    ];
    for (metric, value) in values {
        let mut family = text.family(metric);
        led.iter().for_each(|led| family.sample(&[led.topic, &led.partition], value(led)));
    }
}

fn led<'a>(exporter: &Exporter, image: &'a Image) -> Vec<Led<'a>> {
    let mut led = Vec::new();
    for topic in image.topics() {
        for (index, agreed) in topic.partitions.iter().filter(|(_, agreed)| agreed.leader == exporter.config.node_id) {
            let Some(held) = exporter.partitions.partition(LogId { topic: topic.id, partition: *index }) else {
                continue;
            };
            led.push(Led {
                topic: &topic.name,
                partition: index.to_string(),
                agreed,
                log_start: held.start_offset() as f64,
                high_watermark: held.high_watermark() as f64,
            });
        }
    }
    led
}
