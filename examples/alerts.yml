# Prometheus alerting rules. The metrics are described in docs/generated/metrics.md, and the runbook is docs/operating/troubleshooting.md.
# Adjust the thresholds to your workload.
groups:
  - name: millrace
    rules:
      - alert: MillraceDown
        expr: up{job="millrace"} == 0
        for: 1m
        labels: { severity: page }
        annotations: { summary: "The node is not responding. Check the last line of its log for the cause." }
      - alert: MillraceDiskFailed
        expr: max by (instance) (millrace_shard_log_directory_offline) > 0
        labels: { severity: page }
        annotations: { summary: "A disk has failed and its shard is offline. Writes are no longer acknowledged." }
      - alert: MillraceStalled
        expr: >-
          (changes(millrace_thread_wakeups_total[2m]) == 0 and count_over_time(millrace_thread_wakeups_total[2m]) > 1)
          or (millrace_shard_journal_writes_total == millrace_shard_journal_writes_total offset 2m
          and min_over_time(millrace_shard_journal_busy_ratio[2m]) > 0.9)
        labels: { severity: page }
        annotations:
          { summary: "A data thread or a journal write has been stalled for two minutes, blocking clients. Check the disk." }
      - alert: MillraceProduceBlocked
        expr: max by (instance, reason) (millrace_produce_blocked) > 0
        labels: { severity: page }
        annotations: { summary: "Produce requests are being rejected: {{ $labels.reason }}." }
      - alert: MillraceDiskFullSoon
        expr: predict_linear(millrace_disk_headroom_bytes[6h], 24 * 3600) < 0
        for: 30m
        labels: { severity: ticket }
        annotations: { summary: "At the current rate, the disk will be full within a day and produce requests will be rejected." }
      - alert: MillraceOfflinePartitions
        expr: millrace_offline_partitions > 0 or sum by (instance) (millrace_coordinator_offline_partitions) > 0
        for: 2m
        labels: { severity: page }
        annotations: { summary: "Some partitions or consumer groups are offline." }
      - alert: MillraceNoController
        expr: millrace_controller_known == 0
        for: 1m
        labels: { severity: page }
        annotations: { summary: "The node cannot reach a majority of the voters. Leaders cannot fail over until it can." }
      - alert: MillraceLeaderlessPartitions
        expr: max by (job) (millrace_cluster_offline_partitions) > 0
        for: 1m
        labels: { severity: page }
        annotations: { summary: "Some partitions have no leader and serve no reads or writes. See millrace cluster status." }
      - alert: MillraceUnderMinIsr
        expr: sum by (job) (millrace_under_min_isr_partitions) > 0
        for: 1m
        labels: { severity: page }
        annotations: { summary: "Some partitions have too few in-sync replicas and reject writes. See millrace cluster status." }
      - alert: MillraceUnderReplicated
        expr: sum by (job) (millrace_under_replicated_partitions) > 0
        for: 10m
        labels: { severity: ticket }
        annotations: { summary: "Some replicas are not in sync. A node is down or cannot keep up." }
      - alert: MillraceNodeFenced
        expr: max by (job) (millrace_cluster_nodes{state="fenced"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations: { summary: "A node has stopped, or the controller cannot reach it. See millrace cluster status." }
      - alert: MillraceSlowProduce
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(millrace_gateway_produce_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: ticket }
        annotations: { summary: "The p99 produce latency is above 500 ms." }
      - alert: MillraceJournalFull
        expr: max by (instance) (millrace_shard_journal_used_ratio) > 0.8
        for: 5m
        labels: { severity: ticket }
        annotations: { summary: "A journal is nearly full because segment writes cannot keep up with incoming records." }
      - alert: MillraceBatchesRejected
        expr: sum by (instance, error) (rate(millrace_gateway_batches_rejected_total[5m])) > 1
        for: 10m
        labels: { severity: ticket }
        annotations: { summary: "Producer batches are being rejected: {{ $labels.error }}." }
      - alert: MillraceConsumerLag
        expr: min_over_time(millrace_group_lag_records[15m]) > 100000
        for: 5m
        labels: { severity: ticket }
        annotations: { summary: "Group {{ $labels.group }} has high lag on topic {{ $labels.topic }}." }
      - alert: MillraceBusy
        expr: max by (instance) (millrace_thread_busy_ratio) > 0.9
        for: 15m
        labels: { severity: ticket }
        annotations: { summary: "A data thread is saturated. Add shards or reduce the client load." }
      - alert: MillraceStalledReaders
        expr: >-
          sum by (instance) (rate(millrace_gateway_websocket_connections_closed_total{reason="stalled"}[10m])) > 0
          or sum by (instance) (rate(millrace_gateway_kafka_connections_closed_total{reason="stalled"}[10m])) > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          { summary: "Clients are being disconnected because they do not read their responses. The node's log identifies them." }
      - alert: MillraceOrphanedFiles
        expr: sum by (instance) (millrace_shard_orphaned_partitions) > 0
        for: 1h
        labels: { severity: ticket }
        annotations: { summary: "Files of deleted topics could not be removed and will use disk space until the next restart." }
      - alert: MillraceUncleanablePartitions
        expr: millrace_cleaner_uncleanable_partitions > 0
        for: 15m
        labels: { severity: ticket }
        annotations: { summary: "A compacted partition cannot be compacted and keeps growing. The node's log gives the reason." }
      - alert: MillraceCertificateExpiresSoon
        expr: >-
          millrace_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          or millrace_peer_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: ticket }
        annotations: { summary: "A certificate of this node expires within two weeks. See millrace certificate renew." }
      - alert: MillraceCertificateReloadFailed
        expr: millrace_tls_reload_failed > 0
        for: 5m
        labels: { severity: ticket }
        annotations: { summary: "The TLS files are unusable, so the node would not start again. Its log gives the reason." }
      - alert: MillraceFailedLogins
        expr: sum by (instance) (increase(millrace_gateway_logins_total{outcome=~"failed|throttled"}[5m])) > 50
        for: 5m
        labels: { severity: ticket }
        annotations: { summary: "More than ten logins a minute are failing. The topic __audit_log has the addresses." }
      - alert: MillraceAuditEventsDropped
        expr: sum by (instance) (increase(millrace_gateway_audit_events_dropped_total[15m])) > 0
        labels: { severity: ticket }
        annotations: { summary: "The audit log is incomplete: there were too many events, or its topic cannot be written." }
