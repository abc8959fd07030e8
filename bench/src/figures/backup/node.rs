//! A node with or without a continuous backup, and the commands for its store.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chronik_load::{Cluster, Target};
use chronik_wire::backup::{self, Action, BackupQuery, BackupReply};
use chronik_wire::message;
use chronik_wire::messages::ListTransactionsRequest;
use serde_json::Value as Json;

use crate::distant_store::DistantStore;
use crate::lab::Lab;
use crate::process::{Broker, free_port, server};
use crate::session::Session;

pub(super) const POLL: Duration = Duration::from_millis(20);
pub(super) const TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct Node {
    pub(super) broker: Broker,
    pub(super) cluster: Cluster,
    pub(super) status: Status,
}

/// A connection that asks for the state of the backup.
pub(super) struct Status(Session);

impl Node {
    /// `backup` has the store and the interval. Returns when the first base is complete.
    pub(super) fn start(lab: &mut Lab, backup: Option<(&DistantStore, &str)>) -> Result<Node> {
        let (directory, port) = (lab.node_directory()?, free_port()?);
        let mut command = server(&lab.programs.server, &directory, port, "commit", &[])?;
        if let Some((store, interval)) = backup {
            command
                .envs(variables(store))
                .envs([("CHRONIK_BACKUP__CONTINUOUS", "true"), ("CHRONIK_BACKUP__INTERVAL", interval)]);
        }
        let broker = Broker::start(command, port, directory)?;
        broker.wait()?;
        let mut node = Node {
            cluster: Cluster::connect(&broker.address().to_string())?,
            status: Status(Session::open(&broker)?),
            broker,
        };
        if backup.is_some() {
            node.wait_for_point()?;
        }
        Ok(node)
    }

    pub(super) fn topic(&mut self, name: &str, partitions: usize) -> Result<Target> {
        Ok(self.cluster.create_topic(name, partitions, &[("retention.ms", "-1")])?)
    }

    pub(super) fn ends(&mut self, topic: &str) -> Result<Vec<u64>> {
        let target = self.cluster.describe_topic(topic)?;
        Ok(self.cluster.end_offsets(&target)?)
    }

    /// Returns when the store has all records up to now.
    pub(super) fn wait_for_point(&mut self) -> Result<()> {
        let began = Instant::now();
        while began.elapsed().as_millis() as i64 <= self.status.lag_ms()? {
            ensure!(began.elapsed() < TIMEOUT, "the backup has no new point after {TIMEOUT:?}");
            std::thread::sleep(POLL);
        }
        Ok(())
    }

    /// Runs a subcommand of `backup` on this node, and returns its result.
    pub(super) fn backup(&self, lab: &Lab, store: &DistantStore, words: &[&str]) -> Result<Json> {
        let mut command = Command::new(&lab.programs.server);
        command.arg("backup").args(words).args(["-o", "json", "-b", &self.broker.address().to_string()]);
        let output = command.envs(variables(store)).output()?;
        ensure!(output.status.success(), "backup {words:?}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(serde_json::from_slice(&output.stdout)?)
    }
}

impl Status {
    /// Returns the age of the last exact point in the store.
    pub(super) fn lag_ms(&mut self) -> Result<i64> {
        let query = BackupQuery { action: Action::Status.into(), ..BackupQuery::default() };
        let request = message!(ListTransactionsRequest { unknown_tagged_fields: backup::to_fields(&query) });
        let response = self.0.ask(&request, 0, |response| response.error_code)?;
        let status = backup::from_fields::<BackupReply>(&response.unknown_tagged_fields).and_then(|reply| reply.status);
        Ok(status.context("the node has no continuous backup")?.lag_ms.unwrap_or(i64::MAX))
    }
}

fn variables(store: &DistantStore) -> [(&str, &str); 5] {
    [
        ("CHRONIK_BACKUP__URL", "s3://bench"),
        ("CHRONIK_TIER__ENDPOINT", &store.endpoint),
        ("AWS_ACCESS_KEY_ID", "test-key-id"),
        ("AWS_SECRET_ACCESS_KEY", "test-secret-key"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ]
}
