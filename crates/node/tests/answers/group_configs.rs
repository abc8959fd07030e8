//! The configs of groups and of client metrics subscriptions.

use chronik_wire::message;
use chronik_wire::messages::ListConfigResourcesRequest;

use crate::ask::{Asker, transcript};
use crate::configs::{APPEND, DELETE, SET, SUBTRACT};
use crate::requests::*;

pub(crate) const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;

#[test]
fn group_configs() {
    transcript("group_configs", async |asker: &mut Asker| {
        let (session, reset) = ("consumer.session.timeout.ms", "share.auto.offset.reset");
        change_and_delete(asker, GROUP, [(session, "50000"), (reset, "by_duration:PT1H")]).await;
        let bad =
            [(session, "44999"), (session, "60001"), (session, "x"), ("share.isolation.level", "x"), ("nonsense", "1")];
        refuse(asker, GROUP, &bad).await;
        asker.ask("appended to a number", &change_configs(GROUP, "r", &[(session, APPEND, Some("1"))]), [1]).await;
    });
}

#[test]
fn client_metrics_configs() {
    transcript("client_metrics_configs", async |asker: &mut Asker| {
        change_and_delete(
            asker,
            CLIENT_METRICS,
            [("interval.ms", "1000"), ("match", "client_id=a.*, client_source_port=1")],
        )
        .await;
        let bad = [
            ("interval.ms", "99"),
            ("interval.ms", "x"),
            ("match", "x=y"),
            ("match", "client_id=("),
            ("match", "client_id"),
            ("nonsense", "1"),
        ];
        refuse(asker, CLIENT_METRICS, &bad).await;
        for (operation, items) in [(APPEND, "a,b,c"), (SUBTRACT, "b")] {
            asker
                .ask_silently(&change_configs(CLIENT_METRICS, "list", &[("metrics", operation, Some(items))]), 1)
                .await;
        }
        asker
            .ask(
                "appending and subtracting have no effect",
                &describe_configs(CLIENT_METRICS, "list", Some(&["metrics"])),
                [4],
            )
            .await;
        asker.ask("listed in version 0", &ListConfigResourcesRequest::default(), [0]).await;
    });
}

async fn change_and_delete(asker: &mut Asker, kind: i8, configs: [(&str, &str); 2]) {
    let describe = async |asker: &mut Asker| {
        asker.settle().await;
        for (name, _) in configs {
            let mut request = describe_configs(kind, "r", Some(&[name]));
            request.include_synonyms = true;
            asker.ask(name, &request, [4]).await;
        }
        asker.ask("listed", &message!(ListConfigResourcesRequest { resource_types: vec![kind] }), [1]).await;
    };
    let (name, value) = configs[0];
    asker.ask("set", &change_configs(kind, "r", &configs.map(|(name, value)| (name, SET, Some(value)))), 0..=1).await;
    describe(asker).await;
    asker.ask("replaced by the first", &alter_configs(kind, "r", &[(name, Some(value))]), 0..=2).await;
    asker.ask("the first deleted", &change_configs(kind, "r", &[(name, DELETE, None)]), [1]).await;
    describe(asker).await;
    asker.ask("set without a name", &change_configs(kind, "", &[(name, SET, Some(value))]), [1]).await;
    asker.ask("described without a name", &describe_configs(kind, "", None), [4]).await;
}

async fn refuse(asker: &mut Asker, kind: i8, configs: &[(&str, &str)]) {
    for (name, value) in configs {
        asker.ask(&format!("{name}={value}"), &change_configs(kind, "r", &[(name, SET, Some(value))]), [1]).await;
    }
}
