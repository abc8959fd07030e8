//! GetTelemetrySubscriptions and PushTelemetry. Apache Kafka offers them only with a plugin, so the transcript is Chronik's own.

use chronik_wire::messages::{ApiVersionsRequest, GetTelemetrySubscriptionsRequest, PushTelemetryRequest};
use chronik_wire::{ApiKey, Uuid, message};

use crate::ask::{Asker, transcript};
use crate::group_configs::CLIENT_METRICS;
use crate::requests::alter_configs;

#[test]
fn telemetry() {
    transcript("telemetry", async |asker: &mut Asker| {
        assert!(!is_advertised(asker).await);
        subscribe(asker, "a", "2000", "").await;
        subscribe(
            asker,
            "b",
            "1000",
            "client_software_name=te.*,client_software_version=1,client_source_address=127.0.0.1",
        )
        .await;
        subscribe(asker, "part.of.the.name", "100", "client_software_name=te").await;
        subscribe(asker, "one.of.two", "100", "client_software_name=test,client_id=other").await;
        assert!(is_advertised(asker).await);

        let first = asker.ask_silently(&GetTelemetrySubscriptionsRequest::default(), 0).await;
        assert_eq!((first.requested_metrics, first.push_interval_ms), (vec!["a".into(), "b".into()], 1000));
        let (client_instance_id, subscription_id) = (first.client_instance_id, first.subscription_id);
        let push = |change: fn(&mut PushTelemetryRequest)| {
            let mut push = message!(PushTelemetryRequest { client_instance_id, subscription_id });
            change(&mut push);
            push
        };
        asker.ask("the largest push", &push(|push| push.metrics = vec![0; 1 << 20].into()), [0]).await;
        asker.ask("too large", &push(|push| push.metrics = vec![0; (1 << 20) + 1].into()), [0]).await;
        asker.ask("unknown compression", &push(|push| push.compression_type = 5), [0]).await;
        asker.ask("without an instance id", &push(|push| push.client_instance_id = Uuid::default()), [0]).await;

        subscribe(asker, "*", "1000", "").await;
        asker.ask("after a change of the subscriptions", &push(|_| {}), [0]).await;
        let second = asker.ask_silently(&message!(GetTelemetrySubscriptionsRequest { client_instance_id }), 0).await;
        assert_eq!((second.requested_metrics, second.client_instance_id), (vec!["*".into()], client_instance_id));
    });
}

async fn subscribe(asker: &mut Asker, metrics: &str, interval_ms: &str, conditions: &str) {
    let configs = [("metrics", Some(metrics)), ("interval.ms", Some(interval_ms)), ("match", Some(conditions))];
    let response = asker.ask_silently(&alter_configs(CLIENT_METRICS, metrics, &configs), 2).await;
    assert_eq!(response.responses[0].error_code, 0);
}

async fn is_advertised(asker: &mut Asker) -> bool {
    let request =
        message!(ApiVersionsRequest { client_software_name: "test".into(), client_software_version: "1".into() });
    asker.ask_silently(&request, 3).await.api_keys.iter().any(|api| api.api_key == ApiKey::PushTelemetry.code())
}
