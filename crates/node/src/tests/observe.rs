#![cfg(test)]
//! The probes of a node, from before its start until after its end.

use std::time::Duration;

use chronik_runtime::config::Config;
use tokio::sync::mpsc;

use crate::observe::{Observer, Phase};

const PATIENCE: Duration = Duration::from_millis(50);

fn metrics(observer: &Observer) -> Option<String> {
    chronik_runtime::thread::event_loop().unwrap().block_on(observer.metrics())
}

fn codes(observer: &Observer) -> Vec<&'static str> {
    observer.unready().iter().map(|reason| reason.code).collect()
}

#[test]
fn a_thread_that_does_not_answer_is_named() {
    let data_dir = tempfile::tempdir().unwrap();
    let listen = vec![([127, 0, 0, 1], 0).into()];
    let config = Config { data_dir: data_dir.path().to_owned(), listen, reactors: 1, ..Config::default() };
    let (node, _listeners, _ready) = crate::testing::open(config).unwrap();
    let observer = Observer::default();
    observer.watch(&node.observed);
    chronik_runtime::thread::event_loop().unwrap().block_on(async {
        assert!(observer.silent_threads(PATIENCE).await.is_empty(), "none is there yet");
        observer.enter(Phase::Serving);
        assert_eq!(observer.silent_threads(PATIENCE).await, ["reactor-0"], "nobody runs it");
        let (dealt, accepted) = mpsc::unbounded_channel();
        let running = tokio::task::spawn_local(node.serve_clients(0, accepted));
        assert!(observer.silent_threads(Duration::from_secs(20)).await.is_empty());
        // Again, as the answer before is not one to this question.
        assert!(observer.silent_threads(Duration::from_secs(20)).await.is_empty());
        node.runtime.shutdown.stop();
        drop(dealt);
        running.await.unwrap();
    });
}

/// Opening the log may take long, and nobody is to end a node for it.
#[test]
fn a_node_that_opens_its_log_says_so() {
    let data_dir = tempfile::tempdir().unwrap();
    let listen = vec![([127, 0, 0, 1], 0).into()];
    let config = Config { data_dir: data_dir.path().to_owned(), listen, reactors: 1, ..Config::default() };
    drop(crate::testing::open(config.clone()).unwrap());
    std::fs::remove_dir_all(data_dir.path().join("wal")).unwrap();
    let observer = Observer::default();
    crate::run(config, Vec::new(), &observer, |_| unreachable!("its log is gone")).unwrap_err();
    assert_eq!(codes(&observer), ["RECOVERING"], "where it came to its end");
}

#[test]
fn a_node_says_from_the_beginning_to_the_end_why_it_is_not_ready() {
    let observer = Observer::default();
    assert_eq!(codes(&observer), ["BEGINNING"]);
    observer.enter(Phase::Founding);
    assert_eq!(codes(&observer), ["WAITING_FOR_NODES"]);
    observer.enter(Phase::Recovering);
    assert_eq!(codes(&observer), ["RECOVERING"]);
    assert!(observer.cluster().is_none() && metrics(&observer).is_none());
    let data_dir = tempfile::tempdir().unwrap();
    let config = Config { data_dir: data_dir.path().to_owned(), listen: Vec::new(), ..Config::default() };
    let (node, listeners, ready) = crate::testing::open(config).unwrap();
    observer.watch(&node.observed);
    assert_eq!(codes(&observer), ["RECOVERING"], "it knows itself, and does not serve");
    observer.enter(Phase::Joining);
    assert_eq!(codes(&observer), ["NOT_REGISTERED"]);
    observer.enter(Phase::Serving);
    assert!(codes(&observer).is_empty());
    let report = observer.cluster().unwrap();
    assert_eq!((report.answered_by, report.health.metadata_leader, report.nodes.len()), (1, Some(1), 1));
    assert!(metrics(&observer).unwrap().contains("\nchronik_cluster_health_status 0\n"));
    node.runtime.shutdown.stop();
    assert_eq!(codes(&observer), ["STOPPING"]);
    drop((node, listeners, ready));
    assert_eq!(codes(&observer), ["STOPPED"]);
    assert!(observer.cluster().is_none(), "it does not keep the node");
}
