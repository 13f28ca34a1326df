# Prometheus alerting rules. docs/generated/metrics.md describes the metrics, and docs/OPERATING.md has a runbook for each alert.
# They expect one scrape job per cluster, with a name that starts with "millrace". Adjust the thresholds to your workload.
groups:
  - name: millrace
    rules:
      - alert: MillraceDown
        expr: up{job=~"millrace.*"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The node is not responding. Check the last line of its log for the cause."
          runbook: docs/OPERATING.md#millracedown
      - alert: MillraceDiskFailed
        expr: >-
          max by (instance) (millrace_shard_log_directory_offline) > 0
          unless on (instance) (millrace_drive_state{state=~"failed|missing|removed"} > 0
          unless on (instance) millrace_produce_blocked{reason="storage-failed"} > 0)
        labels: { severity: page }
        annotations:
          summary: "A disk has failed and its shard is offline. Writes are no longer acknowledged."
          runbook: docs/OPERATING.md#millracediskfailed
      - alert: MillraceDriveOffline
        expr: millrace_drive_state{state=~"failed|missing|removed"} > 0 unless on (instance) millrace_produce_blocked{reason="storage-failed"} > 0
        labels: { severity: page }
        annotations:
          summary: "The drive {{ $labels.drive }} is offline ({{ $labels.state }}). The node serves only its other drives."
          runbook: docs/OPERATING.md#millracedriveoffline
      - alert: MillraceStalled
        expr: >-
          (changes(millrace_thread_wakeups_total[2m]) == 0 and count_over_time(millrace_thread_wakeups_total[2m]) > 1)
          or (millrace_shard_journal_writes_total == millrace_shard_journal_writes_total offset 2m
          and min_over_time(millrace_shard_journal_busy_ratio[2m]) > 0.9)
          or min_over_time(millrace_disk_stalled[2m]) > 0
        labels: { severity: page }
        annotations:
          summary: "A data thread, a journal write or the disk has been stalled for two minutes. Check the disk."
          runbook: docs/OPERATING.md#millracestalled
      - alert: MillraceProduceBlocked
        expr: max by (instance, reason) (millrace_produce_blocked) > 0
        labels: { severity: page }
        annotations:
          summary: "Produce requests are being rejected: {{ $labels.reason }}."
          runbook: docs/OPERATING.md#millraceproduceblocked
      - alert: MillraceDriveFull
        expr: millrace_drive_state{state="full"} > 0 unless on (instance) millrace_produce_blocked > 0
        labels: { severity: page }
        annotations:
          summary: "The drive {{ $labels.drive }} is full. The node's other drives still accept records."
          runbook: docs/OPERATING.md#millracedrivefull
      - alert: MillraceDiskFullSoon
        expr: predict_linear(millrace_disk_headroom_bytes[6h], 24 * 3600) < 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "At the current rate, the drive {{ $labels.drive }} will be full within a day and produce requests will be rejected."
          runbook: docs/OPERATING.md#millracediskfullsoon
      - alert: MillraceOfflinePartitions
        expr: millrace_offline_partitions > 0 or sum by (instance) (millrace_coordinator_offline_partitions) > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Some partitions or consumer groups are offline."
          runbook: docs/OPERATING.md#millraceofflinepartitions
      - alert: MillraceNoController
        expr: millrace_controller_known == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The node cannot reach a majority of the voters. Leaders cannot fail over until it can."
          runbook: docs/OPERATING.md#millracenocontroller
      - alert: MillraceClockWrong
        expr: millrace_clock_problem == 1
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The node's clock is {{ $labels.reason }}. While it is unconfirmed, the node expires nothing by age."
          runbook: docs/OPERATING.md#millraceclockwrong
      - alert: MillraceLeaderlessPartitions
        expr: max by (job) (millrace_cluster_offline_partitions) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Some partitions have no leader and serve no reads or writes. See millrace cluster status."
          runbook: docs/OPERATING.md#millraceleaderlesspartitions
      - alert: MillraceUnderMinIsr
        expr: sum by (job) (millrace_under_min_isr_partitions) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Some partitions have too few in-sync replicas and reject writes. See millrace cluster status."
          runbook: docs/OPERATING.md#millraceunderminisr
      - alert: MillraceUnderReplicated
        expr: sum by (job) (millrace_under_replicated_partitions) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Some replicas are not in sync. A node is down or cannot keep up."
          runbook: docs/OPERATING.md#millraceunderreplicated
      - alert: MillraceNodeFenced
        expr: max by (job) (millrace_cluster_nodes{state="fenced"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A node has stopped, or the controller cannot reach it. See millrace cluster status."
          runbook: docs/OPERATING.md#millracenodefenced
      - alert: MillraceLinkFailing
        expr: max by (job, from, to) (millrace_cluster_failing_link) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "Node {{ $labels.from }} cannot reach node {{ $labels.to }}, which is running. See millrace cluster status."
          runbook: docs/OPERATING.md#millracelinkfailing
      - alert: MillraceIsrFlapping
        expr: sum by (instance) (increase(millrace_shard_isr_shrinks_total[15m]) - increase(millrace_shard_isr_stall_shrinks_total[15m])) > 0.5
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Followers of this node have been dropping out of the in-sync replicas for an hour."
          runbook: docs/OPERATING.md#millraceisrflapping
      - alert: MillraceLeaderImbalance
        expr: max by (job) (millrace_cluster_preferred_leader_imbalance) > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Some partitions are not led by their preferred replica, although it is in sync."
          runbook: docs/OPERATING.md#millraceleaderimbalance
      - alert: MillraceReassignmentStuck
        expr: sum by (job) (millrace_reassigning_partitions) > 0
        for: 24h
        labels: { severity: ticket }
        annotations:
          summary: "Partitions have been moving for a day. See millrace reassignment list."
          runbook: docs/OPERATING.md#millracereassignmentstuck
      - alert: MillraceDamageFound
        expr: increase(millrace_damage_found_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "A replica on this node was found damaged. Check its disk."
          runbook: docs/OPERATING.md#millracedamagefound
      - alert: MillraceDamagedReplicas
        expr: millrace_damaged_replicas > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Damaged replicas have not been repaired from another node. See millrace cluster scrub."
          runbook: docs/OPERATING.md#millracedamagedreplicas
      - alert: MillraceRecordsDropped
        expr: millrace_dropped_record_files > 0
        labels: { severity: page }
        annotations:
          summary: "A replica dropped records that may have been acknowledged, and kept them in a file. See millrace cluster status."
          runbook: docs/OPERATING.md#millracerecordsdropped
      - alert: MillraceTieredStorageFailing
        expr: increase(millrace_tier_errors_total[10m]) > 0
        for: 15m
        labels: { severity: page }
        annotations:
          summary: "Tiered storage keeps failing. Old records may be unreadable, and the disk fills while nothing is uploaded."
          runbook: docs/OPERATING.md#millracetieredstoragefailing
      - alert: MillraceBucketStalled
        expr: sum without (reason) (increase(millrace_tier_errors_total{reason="stalled"}[1m]) > 0 or increase(millrace_backup_request_errors_total{reason="stalled"}[1m]) > 0)
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The bucket of backups or tiered storage accepts requests, but moves no data."
          runbook: docs/OPERATING.md#millracebucketstalled
      - alert: MillraceTieredStorageBehind
        expr: millrace_tier_upload_lag_bytes > 10 * 2^30
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "More than 10 GiB of sealed segments have been waiting for their upload for an hour."
          runbook: docs/OPERATING.md#millracetieredstoragebehind
      - alert: MillraceSlowProduce
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(millrace_gateway_produce_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The p99 produce latency is above 500 ms."
          runbook: docs/OPERATING.md#millraceslowproduce
      - alert: MillraceJournalFull
        expr: max by (instance) (millrace_shard_journal_used_ratio) > 0.8
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A journal is nearly full because segment writes cannot keep up with incoming records."
          runbook: docs/OPERATING.md#millracejournalfull
      - alert: MillraceBatchesRejected
        expr: sum by (instance, error) (rate(millrace_gateway_batches_rejected_total[5m])) > 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Producer batches are being rejected: {{ $labels.error }}."
          runbook: docs/OPERATING.md#millracebatchesrejected
      - alert: MillraceConsumerLag
        # Without the instance label, the alert continues when another node becomes the group's coordinator.
        expr: min by (job, group, topic) (min_over_time(millrace_group_lag_records[15m])) > 100000
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Group {{ $labels.group }} has high lag on topic {{ $labels.topic }}."
          runbook: docs/OPERATING.md#millraceconsumerlag
      - alert: MillraceConsumerDelayed
        expr: min by (job, group, topic) (min_over_time(millrace_group_lag_seconds[15m])) > 900
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Group {{ $labels.group }} is more than 15 minutes behind on topic {{ $labels.topic }}."
          runbook: docs/OPERATING.md#millraceconsumerdelayed
      - alert: MillraceConsumerLagMissing
        expr: sum by (job, reason) (millrace_group_lag_missing_series) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The lag of some groups is not reported, so their alerts cannot fire: {{ $labels.reason }}."
          runbook: docs/OPERATING.md#millraceconsumerlagmissing
      - alert: MillraceQueueSkipping
        # A series appears with its first skipped record, which increase() alone would miss.
        expr: >-
          sum by (job, group, topic, reason) (
            increase(millrace_share_group_skipped_records_total[15m]) > 0
            or (millrace_share_group_skipped_records_total unless last_over_time(millrace_share_group_skipped_records_total[1h] offset 15m))
          )
        labels: { severity: ticket }
        annotations:
          summary: "Queue {{ $labels.group }} has skipped jobs of topic {{ $labels.topic }}: {{ $labels.reason }}."
          runbook: docs/OPERATING.md#millracequeueskipping
      - alert: MillraceDeadLettersFailing
        expr: increase(millrace_gateway_dead_letter_write_failures_total[2m]) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A queue's dead letters cannot be written."
          runbook: docs/OPERATING.md#millracedeadlettersfailing
      - alert: MillraceTransactionStuck
        expr: >-
          max by (job) (millrace_transaction_oldest_age_seconds) > 900
          or (sum by (job) (millrace_shard_open_transactions) > 0 and sum by (job) (millrace_transactions_open) == 0)
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "A transaction is not ending, and blocks read_committed consumers. See millrace txn list."
          runbook: docs/OPERATING.md#millracetransactionstuck
      - alert: MillraceBusy
        expr: max by (instance) (millrace_thread_busy_ratio) > 0.9
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "A data thread is saturated. Add shards or reduce the client load."
          runbook: docs/OPERATING.md#millracebusy
      - alert: MillraceStalledReaders
        expr: >-
          sum by (instance) (rate(millrace_gateway_websocket_connections_closed_total{reason="stalled"}[10m])) > 0
          or sum by (instance) (rate(millrace_gateway_kafka_connections_closed_total{reason="stalled"}[10m])) > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "Clients are being disconnected because they do not read their responses. The node's log identifies them."
          runbook: docs/OPERATING.md#millracestalledreaders
      - alert: MillraceOrphanedFiles
        expr: sum by (instance) (millrace_shard_orphaned_partitions) > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Files of deleted topics could not be removed and will use disk space until the next restart."
          runbook: docs/OPERATING.md#millraceorphanedfiles
      - alert: MillraceBackupOverdue
        expr: max by (job) (millrace_backup_age_seconds - 2 * millrace_backup_interval_seconds) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "No scheduled backup has succeeded for two intervals. See millrace backup schedule."
          runbook: docs/OPERATING.md#millracebackupoverdue
      - alert: MillraceUncleanablePartitions
        expr: millrace_cleaner_uncleanable_partitions > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "A compacted partition cannot be compacted and keeps growing. The node's log gives the reason."
          runbook: docs/OPERATING.md#millraceuncleanablepartitions
      - alert: MillraceSchemaRegistryNearlyFull
        expr: max by (job) (millrace_registry_used_bytes / (millrace_registry_capacity_bytes > 0)) > 0.8
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The schema registry is over 80 % full. When it is full, it rejects new schemas."
          runbook: docs/OPERATING.md#millraceschemaregistrynearlyfull
      - alert: MillraceCertificateExpiresSoon
        expr: >-
          millrace_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          or millrace_peer_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "A certificate of this node expires within two weeks. See millrace certificate renew."
          runbook: docs/OPERATING.md#millracecertificateexpiressoon
      - alert: MillraceCertificateReloadFailed
        expr: millrace_tls_reload_failed > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The TLS files are unusable, so the node would not start again. Its log gives the reason."
          runbook: docs/OPERATING.md#millracecertificatereloadfailed
      - alert: MillraceFailedLogins
        expr: sum by (instance) (increase(millrace_gateway_logins_total{outcome=~"failed|throttled"}[5m])) > 50
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "More than ten logins a minute are failing. The topic __audit_log has the addresses."
          runbook: docs/OPERATING.md#millracefailedlogins
      - alert: MillraceAuditEventsDropped
        expr: sum by (instance) (increase(millrace_gateway_audit_events_dropped_total[15m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "The audit log is incomplete: there were too many events, or its topic cannot be written."
          runbook: docs/OPERATING.md#millraceauditeventsdropped
      - alert: MillraceSecuritySettingsDiffer
        expr: max by (job) (millrace_cluster_security_settings_differ) > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "The nodes differ in their security settings, so they do not deny the same clients."
          runbook: docs/OPERATING.md#millracesecuritysettingsdiffer
      - alert: MillraceMirrorStopped
        expr: sum by (job) (millrace_mirror_stopped_partitions) > 0
        labels: { severity: page }
        annotations:
          summary: "A partition is no longer mirrored, because its source was truncated, trimmed, compacted or recreated."
          runbook: docs/OPERATING.md#millracemirrorstopped
      - alert: MillraceMirrorFailing
        expr: sum by (job) (millrace_mirror_failures) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "A mirror has been failing for ten minutes, so the copy is falling behind."
          runbook: docs/OPERATING.md#millracemirrorfailing
      - alert: MillraceConnectTaskDown
        expr: max by (job, connector) (millrace_connect_task_state{state=~"failed|stalled"}) > 0 or max by (job, connector) (increase(millrace_connect_task_failures_total[3m])) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A connector's task keeps failing or makes no progress."
          runbook: docs/OPERATING.md#millraceconnecttaskdown
      - alert: MillraceConnectDeadLetters
        expr: sum by (job, connector) (increase(millrace_connect_task_dead_letters_total[15m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "A connector has written bad records to its dead-letter topic."
          runbook: docs/OPERATING.md#millraceconnectdeadletters
      - alert: MillraceConnectWalRetained
        expr: max by (job, connector) (millrace_connect_task_postgres_retained_wal_bytes) > 10 * 1024 ^ 3
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "PostgreSQL keeps more than 10 GiB of WAL for a connector, which can fill the database's disk."
          runbook: docs/OPERATING.md#millraceconnectwalretained
      - alert: MillraceConnectTableUnwritable
        expr: max by (job, connector) (millrace_connect_task_postgres_unwritable_tables) > 0
        labels: { severity: page }
        annotations:
          summary: "PostgreSQL rejects UPDATE and DELETE on a table that a connector captures."
          runbook: docs/OPERATING.md#millraceconnecttableunwritable
