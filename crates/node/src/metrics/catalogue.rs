//! The table of all metrics. Scrapes and the reference page come from it, and dashboards and alerts may use only these.

pub use chronik_runtime::config::Detail;

/// The definition of a metric.
#[derive(Debug)]
pub struct Metric {
    /// Its name, as scrapers see it.
    pub name: &'static str,
    /// Its Prometheus type.
    pub kind: Kind,
    /// The names of its labels; a summary has `quantile` besides, a histogram `le`.
    pub labels: &'static [&'static str],
    /// Its unit; empty for plain counts.
    pub unit: &'static str,
    /// Below this level it is not emitted.
    pub detail: Detail,
    /// Its compatibility promise.
    pub stability: Stability,
    /// It is emitted only with `metrics.exporter_names`.
    pub exporter_names: bool,
    /// Its help text.
    pub help: &'static str,
}

/// The Prometheus type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It only grows, until the process ends.
    Counter,
    /// It goes up and down.
    Gauge,
    /// Counts in buckets.
    Histogram,
    /// Quantiles since the process began.
    Summary,
}

/// The compatibility promise of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stability {
    /// Name, labels and meaning stay within a major version.
    Stable,
    /// May change with a minor version, with an entry in the changelog.
    Evolving,
}

impl Kind {
    /// Returns the name in the Prometheus text format.
    pub fn as_str(self) -> &'static str {
        match self {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
            Kind::Summary => "summary",
        }
    }
}

impl Stability {
    /// Returns the name on the reference page.
    pub fn as_str(self) -> &'static str {
        match self {
            Stability::Stable => "stable",
            Stability::Evolving => "evolving",
        }
    }
}

const SECONDS: &str = "seconds";
const MS: &str = "milliseconds";
const BYTES: &str = "bytes";
const RECORDS: &str = "records";

pub(crate) const HEALTH_STATUS: Metric = Metric {
    help: "Health of the cluster as this node sees it, without links: 0 healthy, 1 degraded, 2 unavailable.",
    ..gauge("chronik_cluster_health_status")
};
pub(crate) const NODES: Metric = Metric {
    labels: &["state"],
    help: "Number of nodes of the cluster by state, as this node sees them.",
    ..gauge("chronik_cluster_nodes")
};
pub(crate) const TOPICS: Metric = Metric { help: "Number of topics in the cluster.", ..gauge("chronik_cluster_topics") };
pub(crate) const PARTITIONS: Metric = Metric { help: "Number of partitions in the cluster.", ..gauge("chronik_cluster_partitions") };
pub(crate) const UNCLEAN_EPOCHS: Metric = Metric {
    help: "Sum of the leader epochs in which partitions last gave up committed records. It increases with each unclean election.",
    ..gauge("chronik_cluster_unclean_leader_epochs")
};
pub(crate) const OFFLINE_PARTITIONS: Metric = Metric {
    help: "Number of partitions in the cluster without a leader.",
    ..gauge("chronik_cluster_offline_partitions")
};
pub(crate) const UNDER_REPLICATED: Metric = Metric {
    help: "Number of partitions in the cluster with fewer in-sync replicas than assigned replicas.",
    ..gauge("chronik_cluster_under_replicated_partitions")
};
pub(crate) const UNDER_MIN_ISR: Metric = Metric {
    help: "Number of partitions in the cluster with fewer in-sync replicas than min.insync.replicas.",
    ..gauge("chronik_cluster_under_min_isr_partitions")
};
pub(crate) const NODES_BY_STAGE: Metric = Metric {
    labels: &["stage"],
    help: "Number of nodes by membership stage: `member`, `joining`, `replacing`, `leaving`, `away` or `returning`.",
    ..gauge("chronik_cluster_members")
};
pub(crate) const RAFT_NODES: Metric = Metric {
    labels: &["role"],
    help: "Number of nodes by role in the Raft group of the metadata: `voter`, `learner`, `observer`, or `none` for a \
           node without a data directory. All are 0 without `[[peers]]`.",
    ..gauge("chronik_raft_nodes")
};
pub(crate) const MOVING_PARTITIONS: Metric = Metric {
    help: "Number of partitions in the cluster to which a move is adding a replica.",
    ..gauge("chronik_cluster_moving_partitions")
};
pub(crate) const COMPACTION_BYTES: Metric = Metric {
    labels: &["state"],
    unit: BYTES,
    help: "Size of the replicas of compacted topics at the last check, by `state`: `clean`, or `dirty` for segments \
           that compaction has not reached yet.",
    ..gauge("chronik_compaction_log_bytes")
};
pub(crate) const COMPACTION_FAILING: Metric = Metric {
    help: "Replicas whose last compaction failed. The log of the node gives the reason.",
    ..gauge("chronik_compaction_failing_partitions")
};
pub(crate) const COMPACTION_PASSES: Metric = Metric {
    help: "Completed compaction passes.",
    ..counter("chronik_compaction_passes_total")
};
pub(crate) const COMPACTION_REMOVED_BYTES: Metric = Metric {
    unit: BYTES,
    help: "Bytes that completed compaction passes have removed.",
    ..counter("chronik_compaction_removed_bytes_total")
};
pub(crate) const COMPACTION_SECONDS: Metric = Metric {
    unit: SECONDS,
    help: "Duration of the completed compaction passes, throttling included.",
    ..counter("chronik_compaction_seconds_total")
};
pub(crate) const MOVE_BYTES_REMAINING: Metric = Metric {
    unit: BYTES,
    help: "Estimate of the bytes that this node, as leader, has yet to send to replicas that a move is adding and to \
           replaced nodes. Planned moves count once they have started.",
    ..gauge("chronik_move_bytes_remaining")
};

pub(crate) const REQUEST_DURATION: Metric = Metric {
    labels: &["api", "result"],
    unit: SECONDS,
    help: "Time from the receipt of a request until its response is ready, including the intended wait of fetch and \
           join requests. Result: `ok`; `error` if a produce or fetch request failed for a partition; `closed` if \
           the request closed its connection.",
    ..histogram("chronik_kafka_request_duration_seconds")
};
pub(crate) const NODE_BYTES: Metric = Metric {
    labels: &["direction"],
    unit: BYTES,
    help: "Bytes of record batches received from producers (in) and sent to consumers (out) by this node.",
    ..counter("chronik_kafka_node_bytes_total")
};
pub(crate) const NODE_RECORDS: Metric = Metric {
    unit: RECORDS,
    help: "Records received from producers by this node.",
    ..counter("chronik_kafka_node_records_total")
};
pub(crate) const TOPIC_BYTES: Metric = Metric {
    labels: &["direction", "topic"],
    unit: BYTES,
    detail: Detail::Topic,
    help: "Bytes of record batches received from producers (in) and sent to consumers (out) by this node, per topic. \
           Topics without traffic are omitted.",
    ..counter("chronik_kafka_bytes_total")
};
pub(crate) const TOPIC_RECORDS: Metric = Metric {
    labels: &["topic"],
    unit: RECORDS,
    detail: Detail::Topic,
    help: "Records received from producers by this node, per topic. Topics without traffic are omitted.",
    ..counter("chronik_kafka_records_total")
};
pub(crate) const CONNECTIONS: Metric = Metric {
    labels: &["listener"],
    help: "Number of open connections of Kafka clients.",
    ..gauge("chronik_kafka_connections")
};
pub(crate) const AUTHENTICATIONS: Metric = Metric {
    labels: &["listener", "result"],
    help: "Logins by SASL or client certificate. `error` also counts failed TLS handshakes, unfinished logins and \
           expired sessions.",
    ..counter("chronik_authentications_total")
};
pub(crate) const CERTIFICATE_EXPIRY: Metric = Metric {
    labels: &["listener"],
    unit: "seconds",
    help: "Unix time at which the certificate of a listener with TLS expires.",
    ..gauge("chronik_certificate_expiry_timestamp_seconds")
};
pub(crate) const NODE_CONNECTIONS: Metric = Metric {
    labels: &["type"],
    help: "Open connections to and from other nodes: `plain` or `secured`.",
    ..gauge("chronik_node_connections")
};
pub(crate) const NODE_REFUSALS: Metric = Metric {
    labels: &["direction", "error"],
    help: "Connections between nodes that either side has refused, for the `mode`, a `certificate`, the `secret` or an unfinished `handshake`.",
    ..counter("chronik_node_connections_refused_total")
};
pub(crate) const NODE_CERTIFICATE_EXPIRY: Metric = Metric {
    unit: "seconds",
    help: "Unix time at which the certificate for connections between nodes expires.",
    ..gauge("chronik_node_certificate_expiry_timestamp_seconds")
};
pub(crate) const HTTP_FAILED_LOGINS: Metric =
    Metric { help: "HTTP requests with wrong credentials.", ..counter("chronik_http_authentication_failures_total") };
pub(crate) const OPEN_PORTS: Metric = Metric {
    labels: &["state"],
    help: "Ports that other machines can use without authentication. The state is `acknowledged` with \
           `security.insecure`, else `unacknowledged`.",
    ..gauge("chronik_open_ports")
};
pub(crate) const DANGLING_CLIENTS: Metric = Metric {
    labels: &["listener"],
    help: "Connections that requested metadata, stayed open for at least five seconds, and ended without any other \
           activity from the same address. These clients probably cannot reach the advertised address \
           (`--advertise`).",
    ..counter("chronik_kafka_dangling_clients_total")
};

pub(crate) const GROUPS: Metric = Metric {
    labels: &["type", "state"],
    help: "Groups that this node coordinates, by type (classic, consumer, share, streams) and state.",
    ..gauge("chronik_groups")
};
pub(crate) const STORE_REQUESTS: Metric = Metric {
    labels: &["type"],
    help: "Requests to the object store, including retries and pages of listings: `put`, `get`, `head`, `list`, `delete`.",
    ..counter("chronik_store_requests_total")
};
pub(crate) const STORE_BYTES: Metric = Metric {
    labels: &["type"],
    unit: "bytes",
    help: "Contents of objects written to the object store (`put`) and read from it (`get`).",
    ..counter("chronik_store_bytes_total")
};
pub(crate) const STORE_FAILURES: Metric = Metric {
    labels: &["type"],
    help: "Operations on the object store that failed in spite of retries.",
    ..counter("chronik_store_failures_total")
};
pub(crate) const ACLS: Metric = Metric { help: "ACLs in the metadata.", ..gauge("chronik_acl_rules") };
pub(crate) const ACL_ENFORCED: Metric = Metric {
    help: "1 if this node refuses the requests that ACLs do not allow; 0 if ACLs are disabled or only logged.",
    ..gauge("chronik_acl_enforced")
};
pub(crate) const ACL_DENIALS: Metric = Metric {
    labels: &["type"],
    help: "Operations that ACLs denied, or with `acl.log_only` would have denied, by type of resource.",
    ..counter("chronik_acl_denials_total")
};
pub(crate) const QUOTA_THROTTLES: Metric = Metric {
    labels: &["type"],
    help: "Throttled requests by the name of the quota. For `connection_creation_rate`: pauses of a listener.",
    ..counter("chronik_quota_throttles_total")
};
pub(crate) const QUOTA_THROTTLE_TIME: Metric = Metric {
    labels: &["type"],
    unit: SECONDS,
    help: "Sum of the throttle times, by the name of the quota.",
    ..counter("chronik_quota_throttle_seconds_total")
};
pub(crate) const QUOTA_REFUSED_CONNECTIONS: Metric = Metric {
    labels: &["type"],
    help: "Connections refused by a limit of their address: `max.connections.per.ip` or `connection_creation_rate`.",
    ..counter("chronik_quota_refused_connections_total")
};
pub(crate) const QUOTA_BUCKETS: Metric = Metric {
    help: "Combinations of client and quota whose usage the node tracks; at most 65,536.",
    ..gauge("chronik_quota_buckets")
};
pub(crate) const SHARE_RECORDS: Metric = Metric {
    labels: &["event"],
    help: "Records of share groups in the partitions that this node leads: delivered, accepted, released, rejected, \
           renewed, expired (the lock ran out), exhausted (given up at the delivery limit), dead_lettered or \
           deleted (by retention, while unfinished).",
    ..counter("chronik_share_records_total")
};
pub(crate) const SHARE_SESSIONS: Metric = Metric {
    labels: &["group"],
    detail: Detail::Topic,
    help: "Members of a share group that fetch from this node.",
    ..gauge("chronik_share_sessions")
};
pub(crate) const SHARE_LOCKED_RECORDS: Metric = Metric {
    labels: &["group"],
    detail: Detail::Topic,
    help: "Records that members of a share group have acquired from this node and not acknowledged yet.",
    ..gauge("chronik_share_locked_records")
};
pub(crate) const SHARE_QUEUE_RECORDS: Metric = Metric {
    labels: &["group", "state"],
    detail: Detail::Topic,
    help: "Unfinished records of a share group in the partitions that this node leads: ready, in_flight, waiting for a \
           retry, or archiving until their dead letter is written. A group without members may have no series.",
    ..gauge("chronik_share_queue_records")
};
pub(crate) const SHARE_DEAD_RECORDS: Metric = Metric {
    labels: &["group"],
    detail: Detail::Topic,
    help: "Records that a share group has given up since its last reset. Its share coordinator reports them.",
    ..gauge("chronik_share_dead_records")
};
pub(crate) const SHARE_DELETED_RECORDS: Metric = Metric {
    help: "Unfinished records of this node's share groups that were deleted, until `group accept-loss`. \
           `cluster status` names the groups.",
    ..gauge("chronik_share_deleted_records")
};
pub(crate) const SHARE_HELD_DEAD_LETTERS: Metric = Metric {
    help: "Dead letters that this node cannot write. `cluster status` names the group and the reason.",
    ..gauge("chronik_share_held_dead_letters")
};

pub(crate) const GROUP_MEMBERS: Metric = Metric {
    labels: &["group"],
    detail: Detail::Topic,
    help: "Members of a consumer group that this node coordinates. Includes only groups that received a request \
           since this node became their coordinator.",
    ..gauge("chronik_group_members")
};
pub(crate) const GROUP_REBALANCES: Metric = Metric {
    labels: &["group"],
    detail: Detail::Topic,
    help: "Rebalances of the group since its creation: its generation or group epoch.",
    ..counter("chronik_group_rebalances_total")
};
pub(crate) const GROUP_LAG: Metric = Metric {
    labels: &["group", "topic", "partition"],
    unit: RECORDS,
    help: "Offsets from the first record that the group has not committed to the high watermark; 0 if only transaction markers and aborted records follow. Omitted while the leader of the partition is unavailable and the group coordinator has no in-sync replica. An empty label stands for a sum.",
    ..gauge("chronik_group_lag_records")
};
pub(crate) const GROUP_LAG_SECONDS: Metric = Metric {
    labels: &["group", "topic", "partition"],
    unit: SECONDS,
    help: "Age of the oldest record that the group has not committed, 0 if there is none. Estimated if the record is no longer in memory. An empty label stands for a maximum.",
    ..gauge("chronik_group_lag_seconds")
};
pub(crate) const GROUP_LAG_UNKNOWN: Metric = Metric {
    labels: &["group"],
    help: "Partitions of the group whose leader has not confirmed the lag, or whose log ends before the committed offset. Their lag is omitted, or may be too low. An empty label stands for a sum.",
    ..gauge("chronik_group_lag_unknown_partitions")
};
pub(crate) const GROUP_LAG_BYTES: Metric = Metric {
    labels: &["group", "topic", "partition"],
    unit: BYTES,
    help: "Bytes of the batches that the group has not committed. Estimated if they are no longer in memory. An empty label stands for a sum.",
    ..gauge("chronik_group_lag_bytes")
};

pub(crate) const FSYNC_DURATION: Metric = Metric {
    unit: SECONDS,
    help: "Duration of a group commit of the write-ahead log: the write, and the sync if one was requested.",
    ..histogram("chronik_wal_fsync_duration_seconds")
};
pub(crate) const DISK_IO_BYTES: Metric = Metric {
    labels: &["class"],
    unit: BYTES,
    stability: Stability::Evolving,
    help: "Bytes read from the disk or written to it, by the class of work. Reads from the page cache do not count.",
    ..counter("chronik_disk_io_bytes_total")
};
pub(crate) const DISK_IO_REQUESTS: Metric = Metric {
    labels: &["class"],
    stability: Stability::Evolving,
    help: "Reads, writes and syncs given to the disk, by the class of work.",
    ..counter("chronik_disk_io_requests_total")
};
pub(crate) const DISK_IO_WAIT: Metric = Metric {
    labels: &["class"],
    unit: SECONDS,
    stability: Stability::Evolving,
    help: "Time for which requests have waited for their turn at the disk. Commits never wait.",
    ..counter("chronik_disk_io_wait_seconds_total")
};
pub(crate) const DISK_WINDOW: Metric = Metric {
    unit: BYTES,
    stability: Stability::Evolving,
    help: "Limit of the bytes in flight for all work except commits. It shrinks when commits are late.",
    ..gauge("chronik_disk_window_bytes")
};
pub(crate) const DISK_COMMIT_LATENCY: Metric = Metric {
    unit: SECONDS,
    stability: Stability::Evolving,
    help: "Moving average of the time that the disk takes for a small commit: up to 64 KiB, or 128 KiB on a slow disk.",
    ..gauge("chronik_disk_commit_latency_seconds")
};
pub(crate) const DISK_COMMITS_INLINE: Metric = Metric {
    stability: Stability::Evolving,
    help: "1 if commits are so short that the threads of the connections wait for them, else 0.",
    ..gauge("chronik_disk_commits_inline")
};
pub(crate) const DISK_COMMIT_DEPTH: Metric = Metric {
    stability: Stability::Evolving,
    help: "Commits that may be in flight at the same time.",
    ..gauge("chronik_disk_commit_depth")
};
pub(crate) const DISK_WRITE_ONCE: Metric = Metric {
    unit: BYTES,
    stability: Stability::Evolving,
    help: "Bytes of a partition in one commit from which they are written once. It is lower on a busy disk.",
    ..gauge("chronik_disk_write_once_bytes")
};
pub(crate) const REPLICA_LAG: Metric = Metric {
    labels: &["topic", "partition", "follower"],
    unit: SECONDS,
    detail: Detail::Partition,
    help: "Time since a follower last had all records of its leader, for partitions that this node leads.",
    ..gauge("chronik_replica_lag_seconds")
};
pub(crate) const REPLICA_LAG_BYTES: Metric = Metric {
    labels: &["topic", "partition", "follower"],
    unit: BYTES,
    detail: Detail::Partition,
    help: "Bytes that a follower lacks, for partitions that this node leads. Estimated if they are no longer in memory.",
    ..gauge("chronik_replica_lag_bytes")
};
pub(crate) const REPLICA_LAG_COMMITTED: Metric = Metric {
    labels: &["topic", "partition", "follower"],
    detail: Detail::Partition,
    help: "Committed records that a follower lacks, for partitions with quorum commit that this node leads.",
    ..gauge("chronik_replica_lag_committed_records")
};
pub(crate) const VOTERS: Metric = Metric {
    labels: &["topic", "partition"],
    detail: Detail::Partition,
    help: "Voters of a partition with quorum commit that this node leads. With 0, a write waits for all in-sync replicas.",
    ..gauge("chronik_partition_voters")
};
pub(crate) const ISR_SHRINKS: Metric = Metric {
    help: "Replicas removed from the in-sync sets of partitions that this node leads.",
    ..counter("chronik_isr_shrinks_total")
};
pub(crate) const ISR_EXPANDS: Metric = Metric {
    help: "Replicas added to the in-sync sets of partitions that this node leads.",
    ..counter("chronik_isr_expands_total")
};
pub(crate) const LEADER_CHANGES: Metric = Metric {
    help: "Partition leaderships that this node has taken over since it joined the cluster. The sum over all nodes is the number of leader changes.",
    ..counter("leader_changes_total")
};
pub(crate) const DISCOVERY_DURATION: Metric = Metric {
    unit: SECONDS,
    help: "Time from the start of a partition leadership of this node until an in-sync follower replicates from it.",
    ..histogram("chronik_follower_discovery_duration_seconds")
};
pub(crate) const DISCOVERY_TIME: Metric = Metric {
    unit: SECONDS,
    help: "Quantiles of chronik_follower_discovery_duration_seconds.",
    ..summary("follower_discovery_time")
};

pub(crate) const LEADER_COUNT: Metric = Metric {
    labels: &["node_id"],
    help: "Number of partitions that this node leads.",
    ..gauge("chronik_raft_leader_count")
};
pub(crate) const FOLLOWER_COUNT: Metric = Metric {
    labels: &["node_id"],
    help: "Number of partitions that this node follows.",
    ..gauge("chronik_raft_follower_count")
};
pub(crate) const PARTITIONS_LED: Metric = Metric { help: "Number of partitions that this node leads.", ..gauge("chronik_partitions_led") };
pub(crate) const PARTITIONS_FOLLOWED: Metric = Metric { help: "Number of partitions that this node follows.", ..gauge("chronik_partitions_followed") };
pub(crate) const LEADER_EPOCH: Metric = Metric {
    labels: &["topic", "partition"],
    detail: Detail::Partition,
    help: "Leader epoch of a partition that this node leads. It increases with each election.",
    ..gauge("chronik_partition_leader_epoch")
};
pub(crate) const UNCLEAN_EPOCH: Metric = Metric {
    labels: &["topic", "partition"],
    detail: Detail::Partition,
    help: "Leader epoch of the last unclean election of a partition that this node leads, if it had one.",
    ..gauge("chronik_partition_unclean_leader_epoch")
};
pub(crate) const TOPIC_SIZE: Metric = Metric {
    labels: &["topic"],
    unit: BYTES,
    detail: Detail::Topic,
    help: "Size of the logs of a topic on this node. The sum over all nodes counts every replica.",
    ..gauge("chronik_topic_size_bytes")
};
pub(crate) const SNAPSHOTS: Metric = Metric {
    labels: &["source"],
    help: "Metadata snapshots, by source: taken by this node (own), or received from the metadata leader (leader).",
    ..counter("chronik_raft_snapshots_total")
};
pub(crate) const BACKUP_WRITER: Metric = Metric {
    help: "1 on the node that writes the continuous backup, which is the metadata leader.",
    ..gauge("chronik_backup_writer")
};
pub(crate) const BACKUP_LAG_SECONDS: Metric = Metric {
    unit: SECONDS,
    help: "On the writer: age of the last exact point that is known to restore, or else the time without one. A restart does not reset it.",
    ..gauge("chronik_backup_lag_seconds")
};
pub(crate) const BACKUP_CHECKED_SECONDS: Metric = Metric {
    unit: SECONDS,
    help: "On the writer: Unix time at which the base and the entries of the newest point were last read, and found intact.",
    ..gauge("chronik_backup_checked_timestamp_seconds")
};
pub(crate) const BACKUP_FAILING: Metric = Metric {
    help: "1 while the journal belongs to another writer, is disputed, damaged or unreadable, or its last base or expiry has failed.",
    ..gauge("chronik_backup_failing")
};
pub(crate) const BACKUP_GAPS: Metric = Metric {
    help: "Times that this node has found records truncated, or deleted before the continuous backup had them.",
    ..counter("chronik_backup_gaps_total")
};
pub(crate) const TIER_LAG_BYTES: Metric = Metric {
    unit: BYTES,
    help: "Size of the sealed segments that wait for their upload, in the partitions that this node leads.",
    ..gauge("chronik_tier_upload_lag_bytes")
};
pub(crate) const TIER_LAG_SECONDS: Metric = Metric {
    unit: SECONDS,
    help: "Time for which the oldest sealed segment has waited for its upload by this node; 0 if none waits.",
    ..gauge("chronik_tier_upload_lag_seconds")
};
pub(crate) const TIER_FAILING: Metric = Metric {
    help: "Number of tiered replicas on this node whose last upload, read, check or deletion failed, or that have no store. \
           At least 1 while the objects of deleted topics cannot be deleted.",
    ..gauge("chronik_tier_failing_partitions")
};
pub(crate) const TIER_OWNER_MISSING: Metric = Metric {
    help: "1 while uploads or deletions fail because the store lacks the object `owner` of this cluster.",
    ..gauge("chronik_tier_owner_missing")
};
pub(crate) const TIER_STORED_BYTES: Metric = Metric {
    unit: BYTES,
    help: "Size of the tiered records of the partitions that this node leads.",
    ..gauge("chronik_tier_stored_bytes")
};
pub(crate) const TIER_SEGMENTS: Metric = Metric {
    help: "Number of tiered segments of the partitions that this node leads.",
    ..gauge("chronik_tier_segments")
};
pub(crate) const TIER_CACHE_BYTES: Metric = Metric {
    unit: BYTES,
    help: "Memory that is used or reserved for data read from the object store.",
    ..gauge("chronik_tier_cache_bytes")
};
pub(crate) const TIER_COPIED_BYTES: Metric = Metric {
    unit: BYTES,
    help: "Bytes that followers on this node have copied from the object store instead of from their leaders.",
    ..counter("chronik_tier_replica_copied_bytes_total")
};
pub(crate) const TIER_FAILURES: Metric = Metric {
    labels: &["type"],
    help: "Number of failed attempts of tiering: upload, read, check or delete.",
    ..counter("chronik_tier_failures_total")
};
pub(crate) const LINK_UP: Metric = Metric {
    labels: &["link"],
    help: "1 if the last round of a link has reached its source and found no trouble of the whole link, else 0. Reported by the metadata leader.",
    ..gauge("chronik_link_up")
};
pub(crate) const LINK_COPIED_BYTES: Metric = Metric {
    labels: &["link"],
    unit: BYTES,
    help: "Bytes that this node has copied from the source of a link.",
    ..counter("chronik_link_copied_bytes_total")
};
pub(crate) const LINK_TOPIC_STATE: Metric = Metric {
    labels: &["link", "topic", "state"],
    detail: Detail::Topic,
    help: "1 for the state of a topic of a link: the worst trouble that this node knows, or else the phase.",
    ..gauge("chronik_link_topic_state")
};
pub(crate) const LINK_LAG_RECORDS: Metric = Metric {
    labels: &["link", "topic"],
    unit: RECORDS,
    detail: Detail::Topic,
    help: "Offsets that the source had in its last answer and the mirror lacks, in the partitions that this node leads.",
    ..gauge("chronik_link_lag_records")
};
pub(crate) const LINK_LAG_SECONDS: Metric = Metric {
    labels: &["link", "topic"],
    unit: SECONDS,
    detail: Detail::Topic,
    help: "The mirror has every record that the source had this long ago, in the partitions that this node leads; 0 while it keeps up, and +Inf until its first copy is complete.",
    ..gauge("chronik_link_lag_seconds")
};
pub(crate) const TABLE_STATE: Metric = Metric {
    labels: &["topic", "state"],
    detail: Detail::Topic,
    help: "1 for the state of each table that this node writes: starting, running, waiting, stopped, off or deleting.",
    ..gauge("chronik_table_state")
};
pub(crate) const TABLE_ROWS: Metric = Metric {
    labels: &["topic"],
    detail: Detail::Topic,
    help: "Rows of the table, including the bad ones.",
    ..gauge("chronik_table_rows")
};
pub(crate) const TABLE_BAD_ROWS: Metric = Metric {
    labels: &["topic"],
    detail: Detail::Topic,
    help: "Rows of the table whose record could not be decoded.",
    ..gauge("chronik_table_bad_rows")
};
pub(crate) const TABLE_STALE_ROWS: Metric = Metric {
    labels: &["topic"],
    detail: Detail::Topic,
    help: "Rows of an upsert table whose key has another row or a deletion in another partition, at most.",
    ..gauge("chronik_table_stale_rows")
};
pub(crate) const TABLE_FILES: Metric = Metric {
    labels: &["topic"],
    detail: Detail::Topic,
    help: "Data and delete files of the table's current snapshot.",
    ..gauge("chronik_table_files")
};
pub(crate) const TABLE_SIZE: Metric = Metric {
    labels: &["topic"],
    unit: BYTES,
    detail: Detail::Topic,
    help: "Size of the files of the table's current snapshot.",
    ..gauge("chronik_table_size_bytes")
};
pub(crate) const TABLE_MISSED: Metric = Metric {
    labels: &["topic"],
    detail: Detail::Topic,
    help: "Offsets that were deleted before the table got them, since the last `table resume`.",
    ..gauge("chronik_table_missed_offsets")
};
pub(crate) const TABLE_LAG: Metric = Metric {
    labels: &["topic"],
    unit: SECONDS,
    detail: Detail::Topic,
    help: "The table has every record that was committed this long ago. It rises to the table's interval between two turns.",
    ..gauge("chronik_table_lag_seconds")
};
pub(crate) const TABLE_KEY_MEMORY: Metric = Metric {
    unit: BYTES,
    help: "Memory of the keys of the upsert tables that this node writes.",
    ..gauge("chronik_table_key_memory_bytes")
};
pub(crate) const TABLE_KEY_MEMORY_LIMIT: Metric = Metric {
    unit: BYTES,
    help: "Most memory for the keys of upsert tables. A table that needs more stops.",
    ..gauge("chronik_table_key_memory_limit_bytes")
};
pub(crate) const OPEN_TRANSACTION_AGE: Metric = Metric {
    unit: SECONDS,
    help: "Age of the oldest open transaction in the partitions that this node leads; 0 if there is none.",
    ..gauge("chronik_open_transaction_age_seconds")
};
pub(crate) const STABLE_OFFSET_LAG: Metric = Metric {
    labels: &["topic", "partition"],
    detail: Detail::Partition,
    help: "Number of records that an open transaction holds back from read_committed consumers, in a partition that this node leads.",
    ..gauge("chronik_last_stable_offset_lag_records")
};
pub(crate) const ISR_SIZE: Metric = Metric {
    labels: &["topic", "partition"],
    detail: Detail::Partition,
    help: "Number of in-sync replicas of a partition that this node leads.",
    ..gauge("chronik_raft_isr_size")
};
pub(crate) const ELECTION_COUNT: Metric = Metric {
    labels: &["topic", "partition"],
    detail: Detail::Partition,
    help: "Leader elections since the creation of the partition, which equals its leader epoch, for partitions that this node leads.",
    ..gauge("chronik_raft_election_count")
};
pub(crate) const FOLLOWER_LAG_ENTRIES: Metric = Metric {
    labels: &["topic", "partition", "follower"],
    unit: RECORDS,
    detail: Detail::Partition,
    help: "Records that a follower lacks, for partitions that this node leads.",
    ..gauge("chronik_raft_follower_lag_entries")
};
pub(crate) const FOLLOWER_LAG: Metric = Metric {
    labels: &["topic", "partition", "follower_id"],
    unit: RECORDS,
    detail: Detail::Partition,
    help: "Old name of chronik_raft_follower_lag_entries.",
    ..gauge("chronik_raft_follower_lag")
};
pub(crate) const FOLLOWER_LAG_MS: Metric = Metric {
    labels: &["topic", "partition", "follower"],
    unit: MS,
    detail: Detail::Partition,
    help: "chronik_replica_lag_seconds in milliseconds.",
    ..gauge("chronik_raft_follower_lag_ms")
};
pub(crate) const LEADER_ID: Metric = Metric {
    help: "Node ID of the metadata leader, as far as this node knows; -1 if there is none.",
    ..gauge("chronik_raft_leader_id")
};
pub(crate) const TERM: Metric =
    Metric { help: "Latest term of the metadata Raft group that this node knows.", ..gauge("chronik_raft_term") };
pub(crate) const APPLIED_INDEX: Metric = Metric {
    help: "Index of the last entry of the metadata log that this node has applied.",
    ..gauge("chronik_raft_applied_index")
};
pub(crate) const ELECTIONS: Metric = Metric {
    help: "Number of times that this node has observed a new metadata leader.",
    ..counter("chronik_raft_elections_total")
};
pub(crate) const ELECTION_DURATION: Metric = Metric {
    unit: SECONDS,
    help: "Time during which this node knew no metadata leader.",
    ..histogram("chronik_raft_election_duration_seconds")
};
pub(crate) const ELECTION_LATENCY: Metric = Metric {
    unit: MS,
    help: "Quantiles of chronik_raft_election_duration_seconds.",
    ..summary("chronik_raft_election_latency_ms")
};
pub(crate) const COMMIT_DURATION: Metric = Metric {
    unit: SECONDS,
    help: "Time from the proposal of a metadata change until it is applied, on the metadata leader.",
    ..histogram("chronik_raft_commit_duration_seconds")
};
pub(crate) const COMMIT_LATENCY: Metric = Metric {
    unit: MS,
    help: "Quantiles of chronik_raft_commit_duration_seconds.",
    ..summary("chronik_raft_commit_latency_ms")
};
pub(crate) const SNAPSHOT_COUNT: Metric = Metric {
    labels: &["source"],
    help: "Metadata snapshots, by source: taken by this node (own), or received from the metadata leader (leader).",
    ..counter("chronik_raft_snapshot_count")
};
pub(crate) const SNAPSHOT_SIZE: Metric = Metric {
    unit: BYTES,
    help: "Size of the last metadata snapshot that this process has taken, before compression; 0 if there is none.",
    ..gauge("chronik_raft_snapshot_size_bytes")
};
pub(crate) const SNAPSHOT_APPLY_DURATION: Metric = Metric {
    unit: SECONDS,
    help: "Time to apply a metadata snapshot received from the metadata leader.",
    ..histogram("chronik_raft_snapshot_apply_duration_seconds")
};
pub(crate) const SNAPSHOT_APPLY_LATENCY: Metric = Metric {
    unit: MS,
    help: "Quantiles of chronik_raft_snapshot_apply_duration_seconds.",
    ..summary("chronik_raft_snapshot_apply_latency_ms")
};
pub(crate) const RPC_DURATION: Metric = Metric {
    labels: &["rpc"],
    unit: SECONDS,
    help: "Duration of requests from this node to other nodes that were answered.",
    ..histogram("chronik_raft_rpc_duration_seconds")
};
pub(crate) const RPC_LATENCY: Metric = Metric {
    labels: &["rpc"],
    unit: MS,
    help: "Quantiles of chronik_raft_rpc_duration_seconds.",
    ..summary("chronik_raft_rpc_latency_ms")
};
pub(crate) const RPC_ERRORS: Metric = Metric {
    labels: &["rpc", "error"],
    help: "Requests from this node to other nodes that failed, by gRPC status code.",
    ..counter("chronik_raft_rpc_errors_total")
};

pub(crate) const DISK_FREE: Metric = Metric {
    unit: BYTES,
    help: "Space that this process can still use on the file system of the data directory.",
    ..gauge("chronik_disk_free_bytes")
};
pub(crate) const DISK_TOTAL: Metric = Metric {
    unit: BYTES,
    help: "Size of the file system of the data directory.",
    ..gauge("chronik_disk_total_bytes")
};
pub(crate) const WAL_DISK_FREE: Metric = Metric {
    unit: BYTES,
    help: "Space that this process can still use on the file system of `storage.wal_dir`; only if that is set.",
    ..gauge("chronik_wal_disk_free_bytes")
};
pub(crate) const WAL_DISK_TOTAL: Metric = Metric {
    unit: BYTES,
    help: "Size of the file system of `storage.wal_dir`; only if that is set.",
    ..gauge("chronik_wal_disk_total_bytes")
};
pub(crate) const DISK_FULL_ETA: Metric = Metric {
    unit: SECONDS,
    help: "Estimated time until the node rejects produce requests because of low disk space \
           (`storage.disk_reserve`), based on earlier scrapes within the last half hour; +Inf if free space is not \
           shrinking, and in the first five minutes of scrapes.",
    ..gauge("chronik_disk_full_eta_seconds")
};
pub(crate) const RECORDS_LOST: Metric = Metric {
    help: "1 if a start has found the end of a write-ahead log missing or unreadable, until an operator acknowledges that.",
    ..gauge("chronik_records_lost")
};
pub(crate) const DATA_DIR_OFFLINE: Metric = Metric {
    labels: &["directory"],
    help: "1 if this directory is offline, else 0; only with `data_dirs`.",
    ..gauge("chronik_data_dir_offline")
};
pub(crate) const DATA_DIR_FREE: Metric = Metric {
    labels: &["directory"],
    unit: BYTES,
    help: "Space that this process can still use on the file system of this directory; only with `data_dirs`.",
    ..gauge("chronik_data_dir_free_bytes")
};
pub(crate) const DATA_DIR_TOTAL: Metric = Metric {
    labels: &["directory"],
    unit: BYTES,
    help: "Size of the file system of this directory; only with `data_dirs`.",
    ..gauge("chronik_data_dir_total_bytes")
};
pub(crate) const DAMAGED_SEGMENTS: Metric = Metric {
    help: "Number of segments with damaged records on the disk of this node that are not yet repaired.",
    ..gauge("chronik_damaged_segments")
};

pub(crate) const PROCESS_CPU: Metric =
    Metric { unit: SECONDS, help: "Total user and system CPU time spent in seconds.", ..counter("process_cpu_seconds_total") };
pub(crate) const MEMORY_BUDGET: Metric = Metric {
    labels: &["source"],
    unit: BYTES,
    help: "The memory budget. `source` is `configured`, `cgroup`, `machine` or `default`.",
    ..gauge("chronik_memory_budget_bytes")
};
pub(crate) const MEMORY_LIMIT: Metric = Metric {
    labels: &["part"],
    unit: BYTES,
    help: "The share of the memory budget for a part of the node.",
    ..gauge("chronik_memory_limit_bytes")
};
pub(crate) const MEMORY_USED: Metric = Metric {
    labels: &["part"],
    unit: BYTES,
    help: "Memory that a part uses or has reserved.",
    ..gauge("chronik_memory_used_bytes")
};
pub(crate) const MEMORY_WAITING: Metric = Metric {
    labels: &["part"],
    help: "Connections that wait for memory for `requests` or `responses`.",
    ..gauge("chronik_memory_waiting_connections")
};
pub(crate) const MEMORY_WAITS: Metric = Metric {
    labels: &["part"],
    help: "Requests and responses that have queued for memory.",
    ..counter("chronik_memory_waits_total")
};
pub(crate) const LIMIT_REACHED: Metric = Metric {
    labels: &["limit"],
    help: "1 while the node is at a limit, or has refused a client there within 30 seconds.",
    ..gauge("chronik_limit_reached")
};
pub(crate) const LIMIT_REFUSALS: Metric = Metric {
    labels: &["limit"],
    help: "Requests and connections that were refused at a limit, except those of the memory for producers and schemas.",
    ..counter("chronik_limit_refusals_total")
};
pub(crate) const PROCESS_RESIDENT: Metric =
    Metric { unit: BYTES, help: "Resident memory size in bytes.", ..gauge("process_resident_memory_bytes") };
pub(crate) const PROCESS_VIRTUAL: Metric =
    Metric { unit: BYTES, help: "Virtual memory size in bytes.", ..gauge("process_virtual_memory_bytes") };
pub(crate) const PROCESS_OPEN_FDS: Metric = Metric { help: "Number of open file descriptors.", ..gauge("process_open_fds") };
pub(crate) const PROCESS_MAX_FDS: Metric = Metric { help: "Maximum number of open file descriptors.", ..gauge("process_max_fds") };
pub(crate) const PROCESS_START: Metric = Metric {
    unit: SECONDS,
    help: "Start time of the process since the Unix epoch in seconds.",
    ..gauge("process_start_time_seconds")
};

pub(crate) const BUILD_INFO: Metric =
    Metric { labels: &["version"], help: "Always 1. The labels contain the version of the program.", ..gauge("chronik_build_info") };
pub(crate) const RESTART_REQUIRED: Metric = Metric {
    help: "1 if the configuration file contains changes that the node has not applied. After a reload (SIGHUP), the \
           log lists the changes that need a restart.",
    ..gauge("chronik_config_restart_required")
};
pub(crate) const LOGGING_DROPPED: Metric = Metric {
    labels: &["log"],
    help: "Lines of the `node` log or the `audit` trail that were dropped, because their output was blocked or failed.",
    ..counter("chronik_logging_dropped_lines_total")
};
pub(crate) const LOGGING_BLOCKED: Metric = Metric {
    labels: &["output"],
    help: "1 if `stderr` or the `audit_file` has not taken a waiting line for 5 s, else 0.",
    ..gauge("chronik_logging_blocked")
};
pub(crate) const UPTIME: Metric =
    Metric { unit: SECONDS, help: "Time since the node opened its log.", ..gauge("chronik_uptime_seconds") };
pub(crate) const SERIES: Metric =
    Metric { help: "Number of lines in this response, without this metric and chronik_metrics_series_dropped.", ..gauge("chronik_metrics_series") };
pub(crate) const SERIES_DROPPED: Metric = Metric {
    help: "Number of lines about topics, groups and partitions that were omitted from this response because of metrics.max_series.",
    ..gauge("chronik_metrics_series_dropped")
};

pub(crate) const SEARCH_LAG_RECORDS: Metric = Metric {
    unit: RECORDS,
    stability: Stability::Evolving,
    help: "Stable offsets that the search index does not cover yet, over this node's replicas of topics with chronik.search.enable=true. Searches read these records.",
    ..gauge("chronik_search_index_lag_records")
};
pub(crate) const SEARCH_LAG_SECONDS: Metric = Metric {
    unit: SECONDS,
    stability: Stability::Evolving,
    help: "Longest time since the search index of a replica on this node covered all its stable offsets. Up to about 10 s is normal.",
    ..gauge("chronik_search_index_lag_seconds")
};
pub(crate) const SEARCH_DURATION: Metric = Metric {
    unit: SECONDS,
    stability: Stability::Evolving,
    help: "Time for one page of a search that a client has sent to this node, including the work of other nodes.",
    ..histogram("chronik_search_query_duration_seconds")
};
pub(crate) const SEARCH_TAIL_BYTES: Metric = Metric {
    unit: BYTES,
    stability: Stability::Evolving,
    help: "Uncompressed bytes that these searches have read where no index covers them.",
    ..counter("chronik_search_tail_scanned_bytes_total")
};
pub(crate) const SEARCH_INCOMPLETE: Metric = Metric {
    labels: &["reason"],
    stability: Stability::Evolving,
    help: "Pages of these searches that have missing ranges, by reason. A page counts once for each of its reasons.",
    ..counter("chronik_search_incomplete_total")
};

pub(crate) const SCHEMA_REQUESTS: Metric = Metric {
    labels: &["result"],
    stability: Stability::Evolving,
    help: "Requests to the schema registry on this node: `success`, `refused` (status 4xx), or `failed` because its topic was not available.",
    ..counter("chronik_schema_registry_requests_total")
};
pub(crate) const SCHEMA_CHANGES: Metric = Metric {
    stability: Stability::Evolving,
    help: "Requests to this node that have changed the schema registry.",
    ..counter("chronik_schema_registry_changes_total")
};
pub(crate) const SCHEMA_CONFLICTS: Metric = Metric {
    stability: Stability::Evolving,
    help: "Changes that this node had to decide again, because the change of another node came first.",
    ..counter("chronik_schema_registry_conflicts_total")
};
pub(crate) const SCHEMA_VERSIONS: Metric = Metric {
    stability: Stability::Evolving,
    help: "Versions of all subjects in this node's copy of the schema registry, including soft-deleted ones.",
    ..gauge("chronik_schema_registry_versions")
};
pub(crate) const SCHEMA_OFFSET: Metric = Metric {
    stability: Stability::Evolving,
    help: "Offset up to which this node has applied the topic __schemas.",
    ..gauge("chronik_schema_registry_offset")
};
pub(crate) const SCHEMA_STALE: Metric = Metric {
    stability: Stability::Evolving,
    help: "1 if the last attempt of this node to read __schemas has failed, else 0. The node then answers only for the ids that it knows.",
    ..gauge("chronik_schema_registry_stale")
};

pub(crate) const EXPORTED_BROKERS: Metric =
    Metric { help: "Number of available brokers. Reported by the metadata leader.", ..exported("kafka_brokers", Detail::Node, &[]) };
pub(crate) const EXPORTED_PARTITIONS: Metric = Metric {
    help: "Number of partitions of a topic. Reported by the node that leads its first partition.",
    ..exported("kafka_topic_partitions", Detail::Topic, &["topic"])
};
pub(crate) const EXPORTED_END: Metric =
    Metric { help: "High watermark of the partition.", ..exported_partition("kafka_topic_partition_current_offset") };
pub(crate) const EXPORTED_START: Metric =
    Metric { help: "Offset of the oldest record in the partition.", ..exported_partition("kafka_topic_partition_oldest_offset") };
pub(crate) const EXPORTED_IN_SYNC: Metric =
    Metric { help: "Number of in-sync replicas of the partition.", ..exported_partition("kafka_topic_partition_in_sync_replica") };
pub(crate) const EXPORTED_LEADER: Metric =
    Metric { help: "Node ID of the partition leader.", ..exported_partition("kafka_topic_partition_leader") };
pub(crate) const EXPORTED_REPLICAS: Metric =
    Metric { help: "Number of replicas of the partition.", ..exported_partition("kafka_topic_partition_replicas") };
pub(crate) const EXPORTED_UNDER_REPLICATED: Metric = Metric {
    help: "1 if at least one replica of the partition is not in sync, else 0.",
    ..exported_partition("kafka_topic_partition_under_replicated_partition")
};
pub(crate) const EXPORTED_COMMITTED: Metric = Metric {
    help: "Committed offset of the group.",
    ..exported("kafka_consumergroup_current_offset", Detail::Partition, &["consumergroup", "topic", "partition"])
};
pub(crate) const EXPORTED_LAG: Metric = Metric {
    help: "Same as chronik_group_lag_records.",
    ..exported("kafka_consumergroup_lag", Detail::Partition, &["consumergroup", "topic", "partition"])
};
pub(crate) const EXPORTED_GROUP_LAG: Metric = Metric {
    help: "Same as chronik_group_lag_records.",
    ..exported("kafka_consumergroup_group_lag", Detail::Partition, &["group", "topic", "partition"])
};
pub(crate) const EXPORTED_GROUP_LAG_SECONDS: Metric = Metric {
    help: "Same as chronik_group_lag_seconds.",
    ..exported("kafka_consumergroup_group_lag_seconds", Detail::Partition, &["group", "topic", "partition"])
};
pub(crate) const EXPORTED_MAX_LAG: Metric = Metric {
    help: "Largest lag of the group over all partitions, in records.",
    ..exported("kafka_consumergroup_group_max_lag", Detail::Partition, &["group"])
};
pub(crate) const EXPORTED_MAX_LAG_SECONDS: Metric = Metric {
    help: "Largest lag of the group over all partitions, in seconds.",
    ..exported("kafka_consumergroup_group_max_lag_seconds", Detail::Partition, &["group"])
};

/// Every metric, in the order in which they are emitted.
pub static METRICS: &[&Metric] = &[
    &HEALTH_STATUS,
    &NODES,
    &TOPICS,
    &PARTITIONS,
    &UNCLEAN_EPOCHS,
    &OFFLINE_PARTITIONS,
    &UNDER_REPLICATED,
    &UNDER_MIN_ISR,
    &NODES_BY_STAGE,
    &RAFT_NODES,
    &MOVING_PARTITIONS,
    &MOVE_BYTES_REMAINING,
    &COMPACTION_BYTES,
    &COMPACTION_FAILING,
    &COMPACTION_PASSES,
    &COMPACTION_REMOVED_BYTES,
    &COMPACTION_SECONDS,
    &REQUEST_DURATION,
    &NODE_BYTES,
    &NODE_RECORDS,
    &CONNECTIONS,
    &AUTHENTICATIONS,
    &CERTIFICATE_EXPIRY,
    &OPEN_PORTS,
    &NODE_CONNECTIONS,
    &NODE_REFUSALS,
    &NODE_CERTIFICATE_EXPIRY,
    &HTTP_FAILED_LOGINS,
    &DANGLING_CLIENTS,
    &FSYNC_DURATION,
    &DISK_IO_BYTES,
    &DISK_IO_REQUESTS,
    &DISK_IO_WAIT,
    &DISK_WINDOW,
    &DISK_COMMIT_LATENCY,
    &DISK_COMMITS_INLINE,
    &DISK_COMMIT_DEPTH,
    &DISK_WRITE_ONCE,
    &ISR_SHRINKS,
    &ISR_EXPANDS,
    &LEADER_CHANGES,
    &DISCOVERY_DURATION,
    &DISCOVERY_TIME,
    &LEADER_COUNT,
    &FOLLOWER_COUNT,
    &PARTITIONS_LED,
    &PARTITIONS_FOLLOWED,
    &LEADER_ID,
    &TERM,
    &APPLIED_INDEX,
    &ELECTIONS,
    &ELECTION_DURATION,
    &ELECTION_LATENCY,
    &COMMIT_DURATION,
    &COMMIT_LATENCY,
    &SNAPSHOT_COUNT,
    &SNAPSHOTS,
    &SNAPSHOT_SIZE,
    &SNAPSHOT_APPLY_DURATION,
    &SNAPSHOT_APPLY_LATENCY,
    &RPC_DURATION,
    &RPC_LATENCY,
    &RPC_ERRORS,
    &DISK_FREE,
    &DISK_TOTAL,
    &DISK_FULL_ETA,
    &WAL_DISK_FREE,
    &WAL_DISK_TOTAL,
    &RECORDS_LOST,
    &DATA_DIR_OFFLINE,
    &DATA_DIR_FREE,
    &DATA_DIR_TOTAL,
    &DAMAGED_SEGMENTS,
    &BUILD_INFO,
    &MEMORY_BUDGET,
    &MEMORY_LIMIT,
    &MEMORY_USED,
    &MEMORY_WAITING,
    &MEMORY_WAITS,
    &LIMIT_REACHED,
    &LIMIT_REFUSALS,
    &PROCESS_CPU,
    &PROCESS_RESIDENT,
    &PROCESS_VIRTUAL,
    &PROCESS_OPEN_FDS,
    &PROCESS_MAX_FDS,
    &PROCESS_START,
    &RESTART_REQUIRED,
    &LOGGING_DROPPED,
    &LOGGING_BLOCKED,
    &UPTIME,
    &TOPIC_BYTES,
    &TOPIC_RECORDS,
    &TOPIC_SIZE,
    &GROUPS,
    &GROUP_MEMBERS,
    &GROUP_REBALANCES,
    &GROUP_LAG,
    &GROUP_LAG_SECONDS,
    &GROUP_LAG_BYTES,
    &GROUP_LAG_UNKNOWN,
    &BACKUP_WRITER,
    &BACKUP_LAG_SECONDS,
    &BACKUP_CHECKED_SECONDS,
    &BACKUP_FAILING,
    &BACKUP_GAPS,
    &TIER_LAG_BYTES,
    &TIER_LAG_SECONDS,
    &TIER_FAILING,
    &TIER_OWNER_MISSING,
    &TIER_STORED_BYTES,
    &TIER_SEGMENTS,
    &TIER_CACHE_BYTES,
    &TIER_COPIED_BYTES,
    &TIER_FAILURES,
    &LINK_UP,
    &LINK_COPIED_BYTES,
    &LINK_TOPIC_STATE,
    &LINK_LAG_RECORDS,
    &LINK_LAG_SECONDS,
    &SEARCH_LAG_RECORDS,
    &SEARCH_LAG_SECONDS,
    &SEARCH_DURATION,
    &SEARCH_TAIL_BYTES,
    &SEARCH_INCOMPLETE,
    &SCHEMA_REQUESTS,
    &SCHEMA_CHANGES,
    &SCHEMA_CONFLICTS,
    &SCHEMA_VERSIONS,
    &SCHEMA_OFFSET,
    &SCHEMA_STALE,
    &TABLE_STATE,
    &TABLE_ROWS,
    &TABLE_BAD_ROWS,
    &TABLE_STALE_ROWS,
    &TABLE_FILES,
    &TABLE_SIZE,
    &TABLE_MISSED,
    &TABLE_LAG,
    &TABLE_KEY_MEMORY,
    &TABLE_KEY_MEMORY_LIMIT,
    &OPEN_TRANSACTION_AGE,
    &STABLE_OFFSET_LAG,
    &STORE_REQUESTS,
    &STORE_BYTES,
    &STORE_FAILURES,
    &ACLS,
    &ACL_ENFORCED,
    &ACL_DENIALS,
    &QUOTA_THROTTLES,
    &QUOTA_THROTTLE_TIME,
    &QUOTA_REFUSED_CONNECTIONS,
    &QUOTA_BUCKETS,
    &SHARE_RECORDS,
    &SHARE_SESSIONS,
    &SHARE_LOCKED_RECORDS,
    &SHARE_QUEUE_RECORDS,
    &SHARE_DEAD_RECORDS,
    &SHARE_DELETED_RECORDS,
    &SHARE_HELD_DEAD_LETTERS,
    &ISR_SIZE,
    &ELECTION_COUNT,
    &LEADER_EPOCH,
    &UNCLEAN_EPOCH,
    &REPLICA_LAG,
    &REPLICA_LAG_BYTES,
    &REPLICA_LAG_COMMITTED,
    &VOTERS,
    &FOLLOWER_LAG_ENTRIES,
    &FOLLOWER_LAG_MS,
    &FOLLOWER_LAG,
    &EXPORTED_BROKERS,
    &EXPORTED_PARTITIONS,
    &EXPORTED_END,
    &EXPORTED_START,
    &EXPORTED_IN_SYNC,
    &EXPORTED_LEADER,
    &EXPORTED_REPLICAS,
    &EXPORTED_UNDER_REPLICATED,
    &EXPORTED_COMMITTED,
    &EXPORTED_LAG,
    &EXPORTED_GROUP_LAG,
    &EXPORTED_GROUP_LAG_SECONDS,
    &EXPORTED_MAX_LAG,
    &EXPORTED_MAX_LAG_SECONDS,
    &SERIES,
    &SERIES_DROPPED,
];

const fn metric(name: &'static str, kind: Kind) -> Metric {
    Metric { name, kind, labels: &[], unit: "", detail: Detail::Node, stability: Stability::Stable, exporter_names: false, help: "" }
}

const fn counter(name: &'static str) -> Metric {
    metric(name, Kind::Counter)
}

const fn gauge(name: &'static str) -> Metric {
    metric(name, Kind::Gauge)
}

const fn histogram(name: &'static str) -> Metric {
    metric(name, Kind::Histogram)
}

const fn summary(name: &'static str) -> Metric {
    metric(name, Kind::Summary)
}

/// A name that dashboards know from kafka_exporter or kafka-lag-exporter.
const fn exported(name: &'static str, detail: Detail, labels: &'static [&'static str]) -> Metric {
    Metric { detail, labels, exporter_names: true, ..gauge(name) }
}

const fn exported_partition(name: &'static str) -> Metric {
    exported(name, Detail::Partition, &["topic", "partition"])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fmt::Write;
    use std::path::Path;

    use super::*;

    const BEGIN: &str = "<!-- metrics: generated -->\n";
    const END: &str = "<!-- metrics: end -->\n";

    #[test]
    fn the_reference_page_is_current() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operate/metrics.md");
        let page = std::fs::read_to_string(&path).expect("the page is there");
        let (before, rest) = page.split_once(BEGIN).expect("a mark for the table");
        let (_, after) = rest.split_once(END).expect("an end mark for the table");
        let current = format!("{before}{BEGIN}\n{}\n{END}{after}", table());
        if std::env::var_os("UPDATE_DOCS").is_some() {
            return std::fs::write(&path, &current).expect("the page can be written");
        }
        assert!(page == current, "docs/operate/metrics.md is behind the table: UPDATE_DOCS=1 cargo test -p chronik-node reference");
    }

    fn table() -> String {
        let mut table = "| name | kind | labels | unit | detail | stability | description |\n|---|---|---|---|---|---|---|\n".to_owned();
        for metric in METRICS {
            let labels = metric.labels.iter().map(|label| format!("`{label}`")).collect::<Vec<_>>().join(", ");
            let (kind, detail, stability) = (metric.kind.as_str(), metric.detail.as_str(), metric.stability.as_str());
            let asked = if metric.exporter_names { ", `exporter_names`" } else { "" };
            let _ = writeln!(table, "| `{}` | {kind} | {labels} | {} | {detail}{asked} | {stability} | {} |", metric.name, metric.unit, metric.help);
        }
        table
    }

    /// Names that Prometheus's linter refuses, kept for those who use them, each with the metric that tells the same.
    const KEPT: &[(&str, &str)] = &[
        ("chronik_raft_leader_count", "chronik_partitions_led"),
        ("chronik_raft_follower_count", "chronik_partitions_followed"),
        ("chronik_raft_election_count", "chronik_partition_leader_epoch"),
        ("chronik_raft_snapshot_count", "chronik_raft_snapshots_total"),
        ("chronik_raft_follower_lag_ms", "chronik_replica_lag_seconds"),
        ("chronik_raft_election_latency_ms", "chronik_raft_election_duration_seconds"),
        ("chronik_raft_commit_latency_ms", "chronik_raft_commit_duration_seconds"),
        ("chronik_raft_snapshot_apply_latency_ms", "chronik_raft_snapshot_apply_duration_seconds"),
        ("chronik_raft_rpc_latency_ms", "chronik_raft_rpc_duration_seconds"),
    ];

    /// The rules of `promtool check metrics` (`promlint`): what it says of a name.
    fn lint(name: &str, kind: Kind) -> Option<&'static str> {
        const ABBREVIATED: &[&str] = &["s", "ms", "us", "ns", "sec", "b", "kb", "mb", "gb", "tb", "pb", "m", "h", "d"];
        const OTHER_UNITS: &[&str] = &["minutes", "hours", "days", "weeks", "bits", "milliseconds", "microseconds", "nanoseconds", "kilobytes", "megabytes"];
        const KINDS: &[&str] = &["counter", "gauge", "histogram", "summary", "untyped"];
        let words: Vec<&str> = name.split('_').collect();
        let has = |listed: &[&str]| words[1..].iter().any(|word| listed.contains(word));
        let ends = |listed: &[&str]| listed.contains(words.last().expect("a word"));
        match kind {
            Kind::Counter if !ends(&["total"]) => Some("counter metrics should have \"_total\" suffix"),
            Kind::Gauge | Kind::Histogram | Kind::Summary if ends(&["total"]) => Some("non-counter metrics should not have \"_total\" suffix"),
            Kind::Counter | Kind::Gauge if ends(&["bucket", "count", "sum"]) => Some("a suffix of histograms and summaries"),
            _ if has(ABBREVIATED) => Some("metric names should not contain abbreviated units"),
            _ if has(OTHER_UNITS) => Some("use base unit"),
            _ if has(KINDS) => Some("metric name should not include type"),
            _ => None,
        }
    }

    #[test]
    fn the_linter_of_prometheus_accepts_a_name_for_everything() {
        let kind = |name: &str| METRICS.iter().find(|metric| metric.name == name).unwrap_or_else(|| panic!("{name} is gone")).kind;
        for metric in METRICS {
            let instead = KEPT.iter().find(|(kept, _)| *kept == metric.name).map(|(_, instead)| *instead);
            let refused = lint(metric.name, metric.kind);
            assert_eq!(refused.is_some(), instead.is_some(), "{}: {refused:?}", metric.name);
            if let Some(instead) = instead {
                assert_eq!(lint(instead, kind(instead)), None, "{instead}");
            }
        }
    }

    #[test]
    fn names_say_what_they_count() {
        let mut seen = BTreeSet::new();
        for metric in METRICS {
            let name = metric.name;
            assert!(seen.insert(name), "{name} stands for two metrics");
            assert!(metric.help.ends_with('.'), "{name}: help is sentences");
            assert!(name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_'), "{name}");
            assert!(metric.kind != Kind::Histogram || name.ends_with("_seconds"), "{name}: the unit comes last");
            // The promised names that go against the rule.
            let is_promised = ["chronik_raft_snapshot_count"].contains(&name);
            assert_eq!(metric.kind == Kind::Counter && !is_promised, name.ends_with("_total"), "{name}: counters end in _total");
            let allowed = ["node_id", "topic", "partition", "group", "listener", "api", "result", "direction", "state"];
            let allowed = [&allowed[..], &["follower", "follower_id", "source", "rpc", "error", "version", "consumergroup", "stage", "role", "type", "event", "class", "reason", "link", "directory", "part", "limit", "log", "output"]].concat();
            assert!(metric.labels.iter().all(|label| allowed.contains(label)), "{name}: a label of unknown cardinality");
            let names_many = metric.labels.iter().any(|label| ["topic", "group", "partition", "follower", "consumergroup"].contains(label));
            // These exist at every detail, and `lags` keeps them to the limit of series by summing them up.
            let is_summed_up = name.starts_with("chronik_group_lag_");
            assert_eq!(metric.detail > Detail::Node, names_many && !is_summed_up, "{name}: its detail level");
        }
    }
}
