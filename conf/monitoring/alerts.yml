# Alerts for Prometheus: rule_files in prometheus.yml names this file. `action` is what to do.
groups:
  - name: zookeeper-kafka
    rules:
      - alert: ServerDown
        expr: up{job=~"zookeeper|kafka"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} at {{ $labels.instance }} does not answer"
          action: "Start its unit or its container if it is stopped. Its log names the reason."

      - alert: ZooKeeperWithoutLeader
        expr: max(quorum_size{job="zookeeper"}) > 1 unless on() count(leader_uptime{job="zookeeper"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The ZooKeeper ensemble has no leader: nothing can be written"
          action: "Start ZooKeeper on more machines: more than half of the servers in zoo.cfg must run and reach each other's ports 2888 and 3888."

      - alert: ZooKeeperSlowDisk
        expr: rate(fsynctime_sum{job="zookeeper"}[5m]) / (rate(fsynctime_count{job="zookeeper"}[5m]) > 0) > 100
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A sync of ZooKeeper's log at {{ $labels.instance }} takes {{ $value | humanize }} ms"
          action: "Run `iostat -x 1` on that machine to see what else writes to the disk, or set dataLogDir in zoo.cfg to a folder on a faster one."

      - alert: DiskAlmostFull
        expr: kafka_log_logmanager_usablebytes / kafka_log_logmanager_totalbytes < 0.1 or disk_full{job="zookeeper"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.job }} at {{ $labels.instance }} is almost full"
          action: "Remove other files from that disk, or keep less: `retention.bytes` of the topics that `kafka-log-dirs.sh --bootstrap-server HOST:9092 --describe` shows as the largest, autopurge.purgeInterval=24 in zoo.cfg. Remove nothing in the data folders by hand."

      - alert: DataDamaged
        expr: scrub_damaged_files > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} at {{ $labels.instance }} has damaged data that it has not repaired"
          action: "The status page and the log of that server name the data, and the reason why the repair waits. Do not restart the server before that is solved."

      - alert: KafkaReplicaDamaged
        expr: scrub_damaged_ranges > scrub_lost_ranges
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "The broker at {{ $labels.instance }} has damaged records that it has not repaired"
          action: "`kafka-log-dirs.sh --bootstrap-server HOST:9092 --damage` names the offsets, and the reason why the repair waits. Start the brokers that are down."

      - alert: KafkaRecordsLost
        expr: scrub_lost_ranges > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The broker at {{ $labels.instance }} has damaged records of which no replica has a copy"
          action: "`kafka-log-dirs.sh --bootstrap-server HOST:9092 --damage` names the lost offsets, and the command that accepts the loss. Until then, consumers get an error at these offsets."

      - alert: DataRepaired
        expr: delta(scrub_recent_repairs[1d]) > 0
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }} at {{ $labels.instance }} has repaired damaged data"
          action: "The events on its status page name the data. Check that your backup is recent."

      - alert: DiskFailing
        expr: scrub_recent_repairs >= 2
        labels: { severity: warning }
        annotations:
          summary: "Data of {{ $labels.job }} at {{ $labels.instance }} needed {{ $value }} repairs within 90 days"
          action: "Take a backup, and replace this card or disk."

      - alert: ScrubOverdue
        expr: time() - (scrub_last_pass_seconds > 0) > 60 * 86400
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} at {{ $labels.instance }} has not checked its files for 60 days"
          action: "Look at its log and at the interval of the scrub in its configuration. `zkServer.sh scrub` checks ZooKeeper's files now, and `kafka-log-dirs.sh --bootstrap-server HOST:9092 --scrub` those of the brokers."

      - alert: CertificateEnds
        expr: tls_certificate_days_left < 30 or kafka_server_tls_certificate_days_left < 30
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.job }} at {{ $labels.instance }} ends in {{ $value }} days"
          action: "Replace it in its key store, which the server reads again within 10 s. `deploy.sh --secure` and `secure.sh` renew the certificates that they made."

      - alert: ClientCertificateEnds
        expr: tls_client_certificate_days_left < 30 or kafka_server_tls_client_certificate_days_left < 30
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The certificate of a client of {{ $labels.job }} at {{ $labels.instance }} ends in {{ $value }} days"
          action: "The status page and the log of that server name the client. Give it a new certificate, and restart it."

      - alert: KafkaPartitionsOffline
        expr: kafka_controller_kafkacontroller_offlinepartitionscount > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader: they can be neither written nor read"
          action: "Start the brokers that `kafka-topics.sh --describe --unavailable-partitions` lists as their replicas. `kafka-recover.sh --bootstrap-server HOST:9092` shows the other choices."

      - alert: KafkaUnderMinInSync
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} refuse producers with acks=all"
          action: "Start the brokers that are away: `kafka-topics.sh --describe --under-min-isr-partitions` lists the replicas of these partitions."

      - alert: KafkaUnderReplicated
        expr: kafka_server_replicamanager_underreplicatedpartitions > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} lack a replica that is in sync"
          action: "`kafka-topics.sh --describe --under-replicated-partitions` lists them. Start the broker that is in Replicas and not in Isr, or look at its log and its disk if it runs."

      - alert: KafkaGroupFallsBehind
        expr: kafka_consumergroup_lag_sum > 1000 and deriv(kafka_consumergroup_lag_sum[15m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.consumergroup }} is {{ $value }} records behind in {{ $labels.topic }}, and falls further behind"
          action: "`kafka-consumer-groups.sh --describe --group {{ $labels.consumergroup }}` shows which member is slow or missing. Start more consumers, up to the number of partitions."
