# Alerts for Chronik. Add this file to `rule_files` of Prometheus. The scrape job of the nodes must be named "chronik". With several clusters, give each
# its own label `cluster` (docs/operate/metrics.md).
groups:
  - name: chronik
    rules:
      # Has a series for each cluster of which no node answers, and for a day after its targets have vanished. Critical alerts then use the last
      # values of the nodes, so that they do not resolve.
      - record: chronik:cluster_down
        expr: max by (cluster) (last_over_time(up{job="chronik"}[1d])) unless max by (cluster) (up{job="chronik"}) == 1

      - alert: ChronikUnavailable
        expr: max by (cluster) (chronik_cluster_health_status) == 2 or chronik:cluster_down
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster, or a part of it, does not serve its clients
          description: A node reports the cluster as unavailable, or no node answers. Open /clusterz on any node to see the problems and their fixes.

      - alert: ChronikDegraded
        expr: max by (cluster) (chronik_cluster_health_status) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The cluster is degraded
          description: A node has reported a problem for ten minutes. Open /clusterz on any node to see the problems and their fixes.

      - alert: ChronikNodeNotScraped
        expr: up{job="chronik"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: The node is down, or its HTTP port cannot be reached. Start the node, or check the network. If it was removed from the cluster, delete its scrape target.

      - alert: ChronikNoTargets
        expr: absent(up{job="chronik"})
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: Prometheus has no target in the job "chronik"
          description: No other alert can fire. Check the service discovery, and the name of the scrape job.

      - alert: ChronikNoMetadataLeader
        expr: max by (cluster) (chronik_raft_leader_id) == -1 or (min by (cluster) (last_over_time(chronik_raft_leader_id[1d])) == -1 and on (cluster) chronik:cluster_down)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: There is no metadata leader
          description: Topics cannot be created, and partition leaders cannot be elected. Check that a majority of the voters is running, and that they can reach each other's raft ports.

      - alert: ChronikOfflinePartitions
        expr: max by (cluster) (chronik_cluster_offline_partitions) > 0 or (max by (cluster) (last_over_time(chronik_cluster_offline_partitions[1d])) > 0 and on (cluster) chronik:cluster_down)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader"
          description: Clients cannot write to or read from these partitions. Start the nodes that have their replicas.

      - alert: ChronikUnderMinIsr
        expr: max by (cluster) (chronik_cluster_under_min_isr_partitions) > 0 or (max by (cluster) (last_over_time(chronik_cluster_under_min_isr_partitions[1d])) > 0 and on (cluster) chronik:cluster_down)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions reject writes with acks=all"
          description: These partitions have fewer in-sync replicas than min.insync.replicas. Start the nodes that are down.

      - alert: ChronikUnderReplicated
        expr: max by (cluster) (chronik_cluster_under_replicated_partitions) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions are under-replicated"
          description: Followers have been down or too slow for ten minutes. Start them, or check their disks and network.

      - alert: ChronikReplicationLag
        expr: max by (cluster, instance, follower) (chronik_replica_lag_seconds) > 5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.follower }} is {{ $value }} s behind its leader {{ $labels.instance }}"
          description: After replica_lag_max_ms the follower leaves the in-sync set. Check its disk and network.

      # `resets` counts how often the remaining bytes have decreased.
      - alert: ChronikMoveStuck
        expr: max by (cluster) (chronik_cluster_moving_partitions) > 0 and sum by (cluster) (resets(chronik_move_bytes_remaining[15m])) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} moving partitions make no progress"
          description: A target node is down or has a full disk, or producers write faster than the throttle allows. Run chronik-server cluster list-nodes.

      - alert: ChronikLearnerStuck
        expr: max by (cluster) (chronik_raft_nodes{role="learner"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A learner has not become a voter
          description: It does not catch up with the metadata. Check its log, and the network to its raft address.

      - alert: ChronikNodeNotJoined
        expr: max by (cluster) (chronik_cluster_members{stage="joining"}) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: A node was added an hour ago and has not joined
          description: Start it with an empty data directory, or free its number with chronik-server cluster remove-node.

      - alert: ChronikRemovalStuck
        expr: max by (cluster) (chronik_cluster_members{stage="leaving"}) > 0 and max by (cluster) (chronik_cluster_moving_partitions) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A node is being removed, but no partition moves
          description: The other nodes are down or have no room for its replicas. Run chronik-server cluster list-nodes.

      - alert: ChronikNodeAway
        expr: max by (cluster) (chronik_cluster_members{stage="away"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A node is down for longer than restore_copies_after
          description: Its replicas move to nodes that have room. Start it, or use chronik-server cluster replace-node or remove-node --force.

      - alert: ChronikProducersRefused
        expr: chronik_limit_reached{limit="producer_memory"} > 0 or (last_over_time(chronik_limit_reached{limit="producer_memory"}[1d]) > 0 and on (cluster) chronik:cluster_down)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses new idempotent producers"
          description: Their share of the memory is full. `chronik-server client list --sort memory` names the applications that hold it. Let them reuse their producers, or raise limits.memory.

      - alert: ChronikLimitReached
        expr: max by (cluster, instance, limit) (max_over_time(chronik_limit_reached{limit!="producer_memory"}[3m]) + (increase(chronik_limit_refusals_total[3m]) or 0 * chronik_limit_reached)) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is at its limit {{ $labels.limit }}"
          description: The node refuses the work of clients, or exceeds its memory budget. chronik-server cluster status names the effect and the fix.

      - alert: ChronikClientsWaitForMemory
        expr: chronik_memory_waiting_connections > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} connections wait for the memory of {{ $labels.part }}"
          description: Large requests are delayed. Raise limits.memory.

      - alert: ChronikProducerMemoryShort
        expr: chronik_memory_used_bytes{part="producers"} / chronik_memory_limit_bytes > 0.8
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the memory for idempotent producers is nearly full"
          description: At the limit the node refuses new ones. See docs/operate/memory.md.

      - alert: ChronikTransactionHangs
        expr: chronik_open_transaction_age_seconds > 16 * 60
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: a transaction has been open for {{ $value | humanizeDuration }}"
          description: Consumers with read_committed get no later records of its partitions. Run chronik-server transaction list --hanging.

      - alert: ChronikSchemaRegistryStale
        expr: chronik_schema_registry_stale > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot read the topic of the schema registry"
          description: It registers no schema, and answers only for the ids that it knows. Run chronik-server cluster status.

      # Groups that have no series of their own, because of metrics.detail or metrics.max_series, share one without these labels.
      - alert: ChronikGroupLag
        expr: max by (cluster, group, topic) (chronik_group_lag_seconds) > 300
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ with $labels.group }}Group {{ . }}{{ else }}A group{{ end }} is {{ $value | humanizeDuration }} behind{{ with $labels.topic }} in topic {{ . }}{{ end }}"
          description: The consumers have stopped, or are slower than the producers. chronik_group_members shows the number of members.

      - alert: ChronikGroupLagUnknown
        expr: max by (cluster, group) (chronik_group_lag_unknown_partitions) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The lag of {{ with $labels.group }}group {{ . }}{{ else }}some groups{{ end }} is unknown in {{ $value }} partitions"
          description: Their leaders do not answer, or their logs end before the committed offsets, so ChronikGroupLag may miss a group that is behind. Run chronik-server group describe.

      - alert: ChronikDeadLettersHeld
        expr: chronik_share_held_dead_letters > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write {{ $value }} dead letters"
          description: Their records stay unfinished. chronik-server cluster status names the share group, the reason and the fix.

      - alert: ChronikJobsGivenUp
        expr: sum by (cluster) (increase(chronik_share_records_total{event="exhausted"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Share groups have given up records at their delivery limit
          description: chronik_share_dead_records names the groups. Mend the cause, then send their dead letters again with chronik-server resend.

      - alert: ChronikJobsDeleted
        expr: sum by (cluster) (chronik_share_deleted_records) > 0 or sum by (cluster) (increase(chronik_share_records_total{event="deleted"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Records were deleted before their share group had finished them
          description: chronik-server cluster status names the group. Raise the retention of the topic or add members, then run chronik-server group accept-loss.

      - alert: ChronikUncleanElection
        expr: >-
          max by (cluster) (chronik_cluster_unclean_leader_epochs)
          > min_over_time(max by (cluster) (chronik_cluster_unclean_leader_epochs)[1h:1m])
        labels: { severity: warning }
        annotations:
          summary: A replica that may lack acknowledged records has become a leader within the last hour
          description: chronik_partition_unclean_leader_epoch names the partitions. Check the offsets of their groups, and look for hanging transactions.

      - alert: ChronikManyElections
        expr: max by (cluster) (increase(chronik_raft_elections_total[10m])) > 5
        labels: { severity: warning }
        annotations:
          summary: More than five elections of a metadata leader in ten minutes
          description: The nodes lose contact with each other, or their disks stall for longer than election_timeout_ms. Check the network and the disks.

      - alert: ChronikInSyncSetsFlap
        # Does not fire if a node was down, because all in-sync sets with that node shrink then.
        expr: >-
          sum by (cluster) (increase(chronik_isr_shrinks_total[10m])) > 20
          unless on (cluster) max_over_time(max by (cluster) (chronik_cluster_nodes{state!="up"})[10m:15s]) > 0
        labels: { severity: warning }
        annotations:
          summary: Replicas repeatedly leave their in-sync sets
          description: The disk or network of a follower is close to its limit.

      - alert: ChronikSlowDisk
        expr: histogram_quantile(0.99, sum by (cluster, instance, le) (rate(chronik_wal_fsync_duration_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: a commit to disk takes {{ $value }} s"
          description: Producers wait for each commit of the write-ahead log. Check the disk.

      - alert: ChronikDiskFull
        expr: chronik_disk_free_bytes / chronik_disk_total_bytes < 0.1 or (last_over_time(chronik_disk_free_bytes[1d]) / last_over_time(chronik_disk_total_bytes[1d]) < 0.1 and on (cluster) chronik:cluster_down)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: less than 10 % of the disk is free"
          description: With less free space than disk_reserve, the node rejects produce requests. Shorten the retention, or free disk space.

      - alert: ChronikRecordsLost
        expr: chronik_records_lost > 0 or (last_over_time(chronik_records_lost[1d]) > 0 and on (cluster) chronik:cluster_down)
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: a disk has lost synced records"
          description: A start has found the end of a write-ahead log missing or unreadable. chronik-server cluster status shows whether other nodes had the records, and the file whose deletion ends this alert.

      - alert: ChronikDiskOffline
        expr: chronik_data_dir_offline > 0 or (last_over_time(chronik_data_dir_offline[1d]) > 0 and on (cluster) chronik:cluster_down)
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: the directory {{ $labels.directory }} is offline"
          description: Its replicas are copied to the node's other disks, and last copies are unavailable. chronik-server cluster status shows the reason. Mount, repair or replace the disk, and restart the node.

      - alert: ChronikDataDirFull
        expr: chronik_data_dir_free_bytes / chronik_data_dir_total_bytes < 0.1 or (last_over_time(chronik_data_dir_free_bytes[1d]) / last_over_time(chronik_data_dir_total_bytes[1d]) < 0.1 and on (cluster) chronik:cluster_down)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: less than 10 % of the disk of {{ $labels.directory }} is free"
          description: With less free space than disk_reserve, the replicas on this disk take no records. Shorten the retention, or free disk space.

      - alert: ChronikWalDiskFull
        expr: chronik_wal_disk_free_bytes / chronik_wal_disk_total_bytes < 0.25 or (last_over_time(chronik_wal_disk_free_bytes[1d]) / last_over_time(chronik_wal_disk_total_bytes[1d]) < 0.25 and on (cluster) chronik:cluster_down)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: less than 25 % of the disk of wal_dir is free"
          description: With less free space than disk_reserve, the node rejects produce requests. Free space on that disk, or enlarge it.

      - alert: ChronikDiskFullSoon
        expr: chronik_disk_full_eta_seconds < 86400
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: disk full in {{ $value | humanizeDuration }}"
          description: The estimate is based on the last half hour. The node rejects produce requests once free space falls below disk_reserve. Shorten the retention, or free disk space.

      - alert: ChronikBackupBehind
        expr: max by (cluster) (chronik_backup_lag_seconds) > 120 or (max by (cluster) (last_over_time(chronik_backup_lag_seconds[1d])) > 120 and on (cluster) chronik:cluster_down)
        labels: { severity: critical }
        annotations:
          summary: "The last exact point of the continuous backup is {{ $value | humanizeDuration }} old"
          description: A loss of all disks would lose the records since then. chronik-server cluster status shows the reason.

      - alert: ChronikBackupFails
        expr: max by (cluster) (chronik_backup_writer - chronik_backup_failing) < 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The continuous backup has no writer, is stopped, disputed or damaged, or cannot make its bases
          description: chronik-server cluster status shows the reason. See docs/operate/continuous-backup.md.

      - alert: ChronikBackupGap
        expr: max by (cluster) (increase(chronik_backup_gaps_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: Records were truncated, or deleted before the continuous backup had them
          description: A new base begins by itself if one is needed. chronik-server backup verify lists the gaps.

      - alert: ChronikTierFails
        expr: max by (cluster, instance) (chronik_tier_failing_partitions) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: tiering fails for {{ $value }} partitions"
          description: Old records may be unreadable, segments stay on the disk, or a clone of the cluster uses the store. chronik-server cluster status shows the cause.

      - alert: ChronikTierBehind
        expr: max by (cluster, instance) (chronik_tier_upload_lag_seconds) > 1800
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: uploads are {{ $value | humanizeDuration }} behind"
          description: The disk fills up until they catch up. Look for a slow object store, a low upload limit, or open transactions.

      - alert: ChronikLinkDown
        expr: max by (cluster, link) (chronik_link_up) == 0 or (min by (cluster, link) (last_over_time(chronik_link_up[1d])) == 0 and on (cluster) chronik:cluster_down)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "the link {{ $labels.link }} copies nothing"
          description: A failover would lose all records since it stopped. `chronik-server link status` names the cause and the fix. Remove a link that is no longer needed.

      - alert: ChronikMirrorBehind
        expr: max by (cluster, link) (chronik_link_lag_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "a mirror of the link {{ $labels.link }} is {{ $value | humanizeDuration }} behind"
          description: A failover would lose the records of that time. +Inf means that a first copy is not complete. Look for a paused mirror, a low throttle or a slow network in `chronik-server link status`.

      - alert: ChronikMirrorInTrouble
        expr: max by (cluster, link, topic, state) (chronik_link_topic_state{state!~"COPYING|PAUSED|PROMOTING|PROMOTED|FAILED_OVER|REVERSIBLE"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the topic {{ $labels.topic }} of the link {{ $labels.link }} is {{ $labels.state }}"
          description: "`chronik-server link status` names the cause and the fix."

      - alert: ChronikTableInTrouble
        expr: max by (cluster, topic, state) (chronik_table_state{state=~"waiting|stopped"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the table of {{ $labels.topic }} is {{ $labels.state }}"
          description: Retention waits for it for at most a day. `chronik-server table describe` names the cause and the fix.

      - alert: ChronikTableBehind
        expr: max by (cluster, topic) (chronik_table_lag_seconds) > 2 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the table of {{ $labels.topic }} is {{ $value | humanizeDuration }} behind"
          description: Retention waits for it for at most a day. Look for a slow store, or raise `tables.threads`.

      - alert: ChronikTableMissedRecords
        expr: max by (cluster, topic) (chronik_table_missed_offsets) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "the table of {{ $labels.topic }} has missed {{ $value }} offsets"
          description: They were deleted before the table got them. `chronik-server table resume` acknowledges that.

      - alert: ChronikTableBadRows
        expr: max by (cluster, topic) (chronik_table_bad_rows) > 0 unless max by (cluster, topic) (chronik_table_bad_rows) <= max by (cluster, topic) (chronik_table_bad_rows offset 6h)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "the table of {{ $labels.topic }} has {{ $value }} bad rows, more than six hours ago"
          description: Their columns lack the values. The column `_error` has the reason for each.

      - alert: ChronikTableStaleRows
        expr: max by (cluster, topic) (chronik_table_stale_rows) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the upsert table of {{ $labels.topic }} has up to {{ $value }} doubled or stale rows"
          description: Their keys are in several partitions. `chronik-server table describe` names the fix.

      - alert: ChronikTableKeysFillMemory
        expr: chronik_table_key_memory_bytes > 0.5 * chronik_table_key_memory_limit_bytes
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the keys of upsert tables use more than half of their memory"
          description: The memory of a table doubles as it grows, and the table stops at the limit. Raise `tables.memory`.

      - alert: ChronikNodeRefused
        expr: sum by (cluster, instance, error) (rate(chronik_node_connections_refused_total{error!="handshake"}[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: connections between nodes are refused ({{ $labels.error }})"
          description: The logs of both nodes name the cause and the fix.

      - alert: ChronikNodeCertificateExpires
        expr: min by (cluster, instance) (chronik_node_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the certificate for other nodes expires within 14 days"
          description: Replace the files of the certificate. The node reads them without a restart.

      - alert: ChronikListenerCertificateExpires
        expr: min by (cluster, instance, listener) (chronik_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the certificate of the listener {{ $labels.listener }} expires within 14 days"
          description: Replace the files of the certificate. The node reads them without a restart.

      - alert: ChronikClientsDangle
        expr: sum by (cluster, instance) (increase(chronik_kafka_dangling_clients_total[10m])) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: clients cannot reach the advertised address"
          description: Clients request metadata, and then make no further connection. Correct --advertise, or make that address reachable for the clients.

      - alert: ChronikAclsNotEnforced
        expr: chronik_acl_rules > 0 and chronik_acl_enforced == 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the cluster has ACLs, but this node does not enforce them"
          description: Set acl.enabled, and remove acl.log_only.

      - alert: ChronikProduceFails
        expr: sum by (cluster, instance) (rate(chronik_kafka_request_duration_seconds_count{api="Produce", result!="ok"}[5m])) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} produce requests per second fail"
          description: Clients retry after most errors. The logs of the clients show the error.

      - alert: ChronikLogLinesDropped
        expr: sum by (cluster, instance, log) (increase(chronik_logging_dropped_lines_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} drops lines of its {{ $labels.log }} log"
          description: Its standard error takes no lines. Check the log driver or the reader of the pipe, and the disk of the audit file.

      - alert: ChronikMetricsLeftOut
        expr: max by (cluster) (chronik_metrics_series_dropped) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} lines are omitted from /metrics"
          description: Alerts on single topics, tables and partitions may miss a problem. Raise metrics.max_series, or lower metrics.detail.
