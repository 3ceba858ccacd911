# Series for `promtool test rules`: when each alert of conf/monitoring/alerts.yml fires, and when it does not.
# The test writes a copy next to a copy of the rules.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  # all is well
  - interval: 1m
    input_series:
      - { series: 'up{job="kafka",instance="pi1"}', values: "1x60" }
      - { series: 'quorum_size{job="zookeeper",instance="pi1"}', values: "3x60" }
      - { series: 'leader_uptime{job="zookeeper",instance="pi1"}', values: "1+60000x60" }
      - { series: 'fsynctime_sum{job="zookeeper",instance="pi1"}', values: "0+500x60" }
      - { series: 'fsynctime_count{job="zookeeper",instance="pi1"}', values: "0+100x60" }
      - { series: 'disk_full{job="zookeeper",instance="pi1"}', values: "0x60" }
      - { series: 'kafka_log_logmanager_usablebytes{job="kafka",instance="pi1"}', values: "11x60" }
      - { series: 'kafka_log_logmanager_totalbytes{job="kafka",instance="pi1"}', values: "100x60" }
      - { series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="kafka"}', values: "0x60" }
      - { series: 'kafka_server_replicamanager_underminisrpartitioncount{job="kafka"}', values: "0x60" }
      # a restart of one broker
      - { series: 'kafka_server_replicamanager_underreplicatedpartitions{job="kafka"}', values: "0x10 5x5 0x45" }
      # one group catches up, another is a little behind
      - { series: 'kafka_consumergroup_lag_sum{consumergroup="a",topic="t"}', values: "90000-1000x60" }
      - { series: 'kafka_consumergroup_lag_sum{consumergroup="b",topic="t"}', values: "0+1x60" }
    alert_rule_test:
      - { eval_time: 50m, alertname: ServerDown }
      - { eval_time: 50m, alertname: ZooKeeperWithoutLeader }
      - { eval_time: 50m, alertname: ZooKeeperSlowDisk }
      - { eval_time: 50m, alertname: DiskAlmostFull }
      - { eval_time: 50m, alertname: KafkaPartitionsOffline }
      - { eval_time: 50m, alertname: KafkaUnderMinInSync }
      - { eval_time: 14m, alertname: KafkaUnderReplicated }
      - { eval_time: 50m, alertname: KafkaUnderReplicated }
      - { eval_time: 50m, alertname: KafkaGroupFallsBehind }
  # a server alone has no leader and needs none
  - interval: 1m
    input_series:
      - { series: 'znode_count{job="zookeeper",instance="pi1"}', values: "5x60" }
    alert_rule_test:
      - { eval_time: 50m, alertname: ZooKeeperWithoutLeader }
  # a sync takes 180 ms, and the disk is full
  - interval: 1m
    input_series:
      - { series: 'fsynctime_sum{job="zookeeper",instance="pi1"}', values: "0+18000x60" }
      - { series: 'fsynctime_count{job="zookeeper",instance="pi1"}', values: "0+100x60" }
      - { series: 'disk_full{job="zookeeper",instance="pi1"}', values: "1x60" }
      - { series: 'kafka_log_logmanager_usablebytes{job="kafka",instance="pi2"}', values: "9x60" }
      - { series: 'kafka_log_logmanager_totalbytes{job="kafka",instance="pi2"}', values: "100x60" }
    promql_expr_test:
      - expr: sort_desc(ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: 'ALERTS{alertname="ZooKeeperSlowDisk",alertstate="firing",instance="pi1",job="zookeeper",severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="DiskAlmostFull",alertstate="firing",instance="pi1",job="zookeeper",severity="critical"}', value: 1 }
          - { labels: 'ALERTS{alertname="DiskAlmostFull",alertstate="firing",instance="pi2",job="kafka",severity="critical"}', value: 1 }

  # one server cannot repair a file, and another repairs for the second time
  - interval: 1m
    input_series:
      - { series: 'scrub_damaged_files{job="zookeeper",instance="pi1"}', values: "1x60" }
      - { series: 'scrub_recent_repairs{job="zookeeper",instance="pi1"}', values: "1x60" }
      - { series: 'scrub_damaged_files{job="zookeeper",instance="pi2"}', values: "0x20 1 0x39" }
      - { series: 'scrub_recent_repairs{job="zookeeper",instance="pi2"}', values: "1x21 2x39" }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - { labels: 'ALERTS{alertname="DataDamaged",alertstate="firing",instance="pi1",job="zookeeper",severity="critical"}', value: 1 }
          - { labels: 'ALERTS{alertname="DataRepaired",alertstate="firing",instance="pi2",job="zookeeper",severity="info"}', value: 1 }
          - { labels: 'ALERTS{alertname="DiskFailing",alertstate="firing",instance="pi2",job="zookeeper",severity="warning"}', value: 1 }

  # one broker waits for a repair, one has lost records, and one repairs its replica at once
  - interval: 1m
    input_series:
      - { series: 'scrub_damaged_ranges{job="kafka",instance="pi1"}', values: "1x60" }
      - { series: 'scrub_lost_ranges{job="kafka",instance="pi1"}', values: "0x60" }
      - { series: 'scrub_damaged_ranges{job="kafka",instance="pi2"}', values: "1x60" }
      - { series: 'scrub_lost_ranges{job="kafka",instance="pi2"}', values: "1x60" }
      - { series: 'scrub_damaged_ranges{job="kafka",instance="pi3"}', values: "0x28 1 1 0x30" }
      - { series: 'scrub_lost_ranges{job="kafka",instance="pi3"}', values: "0x60" }
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - { labels: 'ALERTS{alertname="KafkaReplicaDamaged",alertstate="firing",instance="pi1",job="kafka",severity="critical"}', value: 1 }
          - { labels: 'ALERTS{alertname="KafkaRecordsLost",alertstate="firing",instance="pi2",job="kafka",severity="critical"}', value: 1 }

  # certificates have 30 days left, and then 29
  - interval: 1m
    input_series:
      - { series: 'kafka_server_tls_certificate_days_left{job="kafka",instance="pi1"}', values: "30x20 29x20" }
      - { series: 'tls_client_certificate_days_left{job="zookeeper",instance="pi1"}', values: "30x20 29x20" }
    alert_rule_test:
      - { eval_time: 20m, alertname: CertificateEnds }
      - eval_time: 40m
        alertname: CertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning, job: kafka, instance: pi1 }
            exp_annotations:
              summary: "The certificate of kafka at pi1 ends in 29 days"
              action: "Replace it in its key store, which the server reads again within 10 s. `deploy.sh --secure` and `secure.sh` renew the certificates that they made."
      - { eval_time: 20m, alertname: ClientCertificateEnds }
      - eval_time: 40m
        alertname: ClientCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning, job: zookeeper, instance: pi1 }
            exp_annotations:
              summary: "The certificate of a client of zookeeper at pi1 ends in 29 days"
              action: "The status page and the log of that server name the client. Give it a new certificate, and restart it."
