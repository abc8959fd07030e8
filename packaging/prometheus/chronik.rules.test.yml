# Tests of the alerts: promtool test rules packaging/prometheus/chronik.rules.test.yml
rule_files: [chronik.rules.yml]
evaluation_interval: 1m
tests:
  - name: critical alerts go on firing when the last node dies, and resolve when it is well again
    interval: 1m
    input_series:
      - series: up{job="chronik", cluster="a", instance="1"}
        values: 1x9 0x19 1x9
      - series: chronik_cluster_health_status{job="chronik", cluster="a", instance="1"}
        values: 2x9 stale _x19 0x9
      - series: chronik_cluster_offline_partitions{job="chronik", cluster="a", instance="1"}
        values: 4x9 stale _x19 0x9
      - series: chronik_limit_reached{job="chronik", cluster="a", instance="1", limit="producer_memory"}
        values: 1x9 stale _x19 0x9
      - series: up{job="chronik", cluster="b", instance="2"}
        values: 1x39
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{severity="critical", alertstate="firing"})
        eval_time: 10m
        exp_samples: &firing
          - { labels: '{alertname="ChronikUnavailable", cluster="a"}', value: 1 }
          - { labels: '{alertname="ChronikOfflinePartitions", cluster="a"}', value: 1 }
          - { labels: '{alertname="ChronikProducersRefused", cluster="a"}', value: 1 }
      - expr: count by (alertname, cluster) (ALERTS{severity="critical", alertstate="firing"})
        eval_time: 28m
        exp_samples: *firing
      - expr: ALERTS{severity="critical"}
        eval_time: 35m
        exp_samples: []

  - name: a healthy cluster whose targets vanish is unavailable
    interval: 1m
    input_series:
      - series: up{job="chronik", instance="1"}
        values: 1x4 stale
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{severity="critical", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="ChronikUnavailable"}', value: 1 }
          - { labels: '{alertname="ChronikNoTargets"}', value: 1 }

  - name: a limit, and the lag of groups without a series of their own, have alerts
    interval: 1m
    input_series:
      - series: up{job="chronik", instance="1"}
        values: 1x20
      - series: chronik_group_lag_seconds{job="chronik", instance="1"}
        values: 900x20
      - series: chronik_limit_reached{job="chronik", instance="1", limit="connections"}
        values: 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="ChronikGroupLag"}', value: 1 }
          - { labels: '{alertname="ChronikLimitReached"}', value: 1 }

  - name: an unclean election has an alert for an hour, and an earlier one has none
    interval: 1m
    input_series:
      - series: chronik_cluster_unclean_leader_epochs{job="chronik", instance="1"}
        values: 3x9 5x90
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikUncleanElection"})
        eval_time: 5m
        exp_samples: []
      - expr: count(ALERTS{alertname="ChronikUncleanElection"})
        eval_time: 15m
        exp_samples:
          - { labels: "{}", value: 1 }
      - expr: count(ALERTS{alertname="ChronikUncleanElection"})
        eval_time: 80m
        exp_samples: []

  - name: lost records have an alert that outlasts their node, until an operator ends it
    interval: 1m
    input_series:
      - series: up{job="chronik", instance="1"}
        values: 1x9 0x19 1x9
      - series: chronik_records_lost{job="chronik", instance="1"}
        values: 1x9 stale _x19 0x9
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikRecordsLost"})
        eval_time: 5m
        exp_samples:
          - { labels: "{}", value: 1 }
      - expr: count(ALERTS{alertname="ChronikRecordsLost"})
        eval_time: 25m
        exp_samples:
          - { labels: "{}", value: 1 }
      - expr: count(ALERTS{alertname="ChronikRecordsLost"})
        eval_time: 35m
        exp_samples: []
