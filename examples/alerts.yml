# Prometheus alerting rules. docs/generated/metrics.md describes the metrics, and docs/OPERATING.md has a runbook for each alert.
# They expect one scrape job per cluster, with a name that starts with "millrace".
# The nodes evaluate the conditions, so these alerts agree with `millrace cluster status`. Adjust `for`, or filter by label.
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
        expr: millrace_health_problem{problem="DiskFailed"}
        labels: { severity: page }
        annotations:
          summary: "A disk has failed and its shard is offline. Writes are no longer acknowledged."
          runbook: docs/OPERATING.md#millracediskfailed
      - alert: MillraceDriveOffline
        expr: max by (job, node, drive) (millrace_health_problem{problem="DriveOffline"})
        labels: { severity: page }
        annotations:
          summary: "The drive {{ $labels.drive }} of node {{ $labels.node }} is offline. The node serves only its other drives."
          runbook: docs/OPERATING.md#millracedriveoffline
      - alert: MillraceStalled
        expr: millrace_health_problem{problem="Stalled"}
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "A data thread, a journal write or the disk has been stalled for two minutes. Check the disk."
          runbook: docs/OPERATING.md#millracestalled
      - alert: MillraceProduceBlocked
        expr: max by (job, node, reason) (millrace_health_problem{problem="ProduceBlocked"})
        labels: { severity: page }
        annotations:
          summary: "Produce requests are being rejected because of node {{ $labels.node }}: {{ $labels.reason }}."
          runbook: docs/OPERATING.md#millraceproduceblocked
      - alert: MillraceDriveFull
        expr: max by (job, node, drive) (millrace_health_problem{problem="DriveFull"})
        labels: { severity: page }
        annotations:
          summary: "The drive {{ $labels.drive }} of node {{ $labels.node }} is full. The node's other drives still accept records."
          runbook: docs/OPERATING.md#millracedrivefull
      - alert: MillraceDiskFullSoon
        expr: millrace_health_problem{problem="DiskFullSoon"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "At the current rate, the drive {{ $labels.drive }} will be full within a day and produce requests will be rejected."
          runbook: docs/OPERATING.md#millracediskfullsoon
      - alert: MillraceOfflinePartitions
        expr: millrace_health_problem{problem="OfflinePartitions"}
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Some partitions or consumer groups are offline."
          runbook: docs/OPERATING.md#millraceofflinepartitions
      - alert: MillraceNoController
        expr: millrace_health_problem{problem="NoController"}
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The node cannot reach a majority of the voters. Leaders cannot fail over until it can."
          runbook: docs/OPERATING.md#millracenocontroller
      - alert: MillraceClockWrong
        expr: millrace_health_problem{problem="ClockWrong"}
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The node's clock is {{ $labels.reason }}. While it is unconfirmed, the node expires nothing by age."
          runbook: docs/OPERATING.md#millraceclockwrong
      - alert: MillraceLeaderlessPartitions
        expr: max by (job) (millrace_health_problem{problem="LeaderlessPartitions"})
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Some partitions have no leader and serve no reads or writes. See millrace cluster status."
          runbook: docs/OPERATING.md#millraceleaderlesspartitions
      - alert: MillraceUnderMinIsr
        expr: max by (job) (millrace_health_problem{problem="UnderMinIsr"})
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Some partitions have too few in-sync replicas and reject writes. See millrace cluster status."
          runbook: docs/OPERATING.md#millraceunderminisr
      - alert: MillraceUnderReplicated
        expr: max by (job) (millrace_health_problem{problem="UnderReplicated"})
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Some replicas are not in sync. A node is down or cannot keep up."
          runbook: docs/OPERATING.md#millraceunderreplicated
      - alert: MillraceSingleReplica
        expr: max by (job) (millrace_health_problem{problem="SingleReplica"})
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Some topics have one replica, and are lost with its drive. See millrace cluster status."
          runbook: docs/OPERATING.md#millracesinglereplica
      - alert: MillraceNodeFenced
        expr: max by (job) (millrace_health_problem{problem="NodeFenced"})
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A node has stopped, or the controller cannot reach it. See millrace cluster status."
          runbook: docs/OPERATING.md#millracenodefenced
      - alert: MillraceLinkFailing
        expr: max by (job, node) (millrace_health_problem{problem="LinkFailing"})
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "Node {{ $labels.node }} cannot reach another node that is running. See millrace cluster status."
          runbook: docs/OPERATING.md#millracelinkfailing
      - alert: MillraceIsrFlapping
        expr: millrace_health_problem{problem="IsrFlapping"}
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Followers of this node have been dropping out of the in-sync replicas for an hour."
          runbook: docs/OPERATING.md#millraceisrflapping
      - alert: MillraceLeaderImbalance
        expr: max by (job) (millrace_health_problem{problem="LeaderImbalance"})
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Some partitions are not led by their preferred replica, although it is in sync."
          runbook: docs/OPERATING.md#millraceleaderimbalance
      - alert: MillraceReassignmentStuck
        expr: max by (job) (millrace_health_problem{problem="ReassignmentStuck"})
        for: 24h
        labels: { severity: ticket }
        annotations:
          summary: "Partitions have been moving for a day. See millrace reassignment list."
          runbook: docs/OPERATING.md#millracereassignmentstuck
      - alert: MillraceDamageFound
        expr: millrace_health_problem{problem="DamageFound"}
        labels: { severity: ticket }
        annotations:
          summary: "A replica on this node was found damaged. Check its disk."
          runbook: docs/OPERATING.md#millracedamagefound
      - alert: MillraceDamagedReplicas
        expr: millrace_health_problem{problem="DamagedReplicas"}
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Damaged replicas have not been repaired from another node. See millrace cluster scrub."
          runbook: docs/OPERATING.md#millracedamagedreplicas
      - alert: MillraceRecordsDropped
        expr: millrace_health_problem{problem="RecordsDropped"}
        labels: { severity: page }
        annotations:
          summary: "A replica dropped records that may have been acknowledged, and kept them in a file. See millrace cluster status."
          runbook: docs/OPERATING.md#millracerecordsdropped
      - alert: MillraceTieredStorageFailing
        expr: millrace_health_problem{problem="TieredStorageFailing"}
        for: 15m
        labels: { severity: page }
        annotations:
          summary: "Tiered storage keeps failing. Old records may be unreadable, and the disk fills while nothing is uploaded."
          runbook: docs/OPERATING.md#millracetieredstoragefailing
      - alert: MillraceBucketStalled
        expr: millrace_health_problem{problem="BucketStalled"}
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The bucket of backups or tiered storage accepts requests, but moves no data."
          runbook: docs/OPERATING.md#millracebucketstalled
      - alert: MillraceTieredStorageBehind
        expr: millrace_health_problem{problem="TieredStorageBehind"}
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "More than 10 GiB of sealed segments have been waiting for their upload for an hour."
          runbook: docs/OPERATING.md#millracetieredstoragebehind
      - alert: MillraceSlowDrive
        expr: millrace_health_problem{problem="SlowDrive"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Most syncs on the drive {{ $labels.drive }} take over 100 ms."
          runbook: docs/OPERATING.md#millraceslowdrive
      - alert: MillraceSlowProduce
        expr: millrace_health_problem{problem="SlowProduce"}
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The p99 produce latency is above 500 ms."
          runbook: docs/OPERATING.md#millraceslowproduce
      - alert: MillraceJournalFull
        expr: millrace_health_problem{problem="JournalFull"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A journal is nearly full because segment writes cannot keep up with incoming records."
          runbook: docs/OPERATING.md#millracejournalfull
      - alert: MillraceBatchesRejected
        expr: millrace_health_problem{problem="BatchesRejected"}
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Producer batches are being rejected: {{ $labels.reason }}."
          runbook: docs/OPERATING.md#millracebatchesrejected
      - alert: MillraceConnectionsRejected
        expr: millrace_health_problem{problem="ConnectionsRejected"}
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The node rejects clients, because it has reached connections-max or its open file limit."
          runbook: docs/OPERATING.md#millraceconnectionsrejected
      - alert: MillraceConsumerLag
        expr: max by (job, group, topic) (millrace_health_problem{problem="ConsumerLag"})
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Group {{ $labels.group }} is further behind on topic {{ $labels.topic }} than its lag.max.ms allows."
          runbook: docs/OPERATING.md#millraceconsumerlag
      - alert: MillraceRecordsLost
        expr: max by (job, group, topic) (millrace_health_problem{problem="RecordsLost"})
        labels: { severity: ticket }
        annotations:
          summary: "Records of topic {{ $labels.topic }} were deleted before group {{ $labels.group }} had committed them."
          runbook: docs/OPERATING.md#millracerecordslost
      - alert: MillraceQueueSkipping
        expr: max by (job, group, topic, reason) (millrace_health_problem{problem="QueueSkipping"})
        labels: { severity: ticket }
        annotations:
          summary: "Queue {{ $labels.group }} has skipped jobs of topic {{ $labels.topic }}: {{ $labels.reason }}."
          runbook: docs/OPERATING.md#millracequeueskipping
      - alert: MillraceDeadLettersFailing
        expr: millrace_health_problem{problem="DeadLettersFailing"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A queue's dead letters cannot be written."
          runbook: docs/OPERATING.md#millracedeadlettersfailing
      - alert: MillraceJobsPaused
        expr: max by (job) (millrace_health_problem{problem="JobsPaused"})
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "Repeating jobs are paused, because their author lacks the permission or the quota."
          runbook: docs/OPERATING.md#millracejobspaused
      - alert: MillraceTransactionStuck
        expr: max by (job) (millrace_health_problem{problem="TransactionStuck"})
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "A transaction is not ending, and blocks read_committed consumers. See millrace txn list."
          runbook: docs/OPERATING.md#millracetransactionstuck
      - alert: MillraceMemoryNearlyFull
        expr: millrace_health_problem{problem="MemoryNearlyFull"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The node is close to the memory limit of its host or cgroup."
          runbook: docs/OPERATING.md#millracememorynearlyfull
      - alert: MillraceBusy
        expr: millrace_health_problem{problem="Busy"}
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "A data thread is saturated. Add shards or reduce the client load."
          runbook: docs/OPERATING.md#millracebusy
      - alert: MillraceStalledReaders
        expr: millrace_health_problem{problem="StalledReaders"}
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "Clients are being disconnected because they do not read their responses. The node's log identifies them."
          runbook: docs/OPERATING.md#millracestalledreaders
      - alert: MillraceOrphanedFiles
        expr: millrace_health_problem{problem="OrphanedFiles"}
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Files of deleted topics could not be removed and will use disk space until the next restart."
          runbook: docs/OPERATING.md#millraceorphanedfiles
      - alert: MillraceBackupOverdue
        expr: max by (job) (millrace_health_problem{problem="BackupOverdue"})
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "No scheduled backup has succeeded for two intervals. See millrace backup schedule."
          runbook: docs/OPERATING.md#millracebackupoverdue
      - alert: MillraceUncleanablePartitions
        expr: millrace_health_problem{problem="UncleanablePartitions"}
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "A compacted partition cannot be compacted and keeps growing. The node's log gives the reason."
          runbook: docs/OPERATING.md#millraceuncleanablepartitions
      - alert: MillraceSchemaRegistryNearlyFull
        expr: max by (job) (millrace_health_problem{problem="SchemaRegistryNearlyFull"})
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The schema registry is over 80 % full. When it is full, it rejects new schemas."
          runbook: docs/OPERATING.md#millraceschemaregistrynearlyfull
      - alert: MillraceCertificateExpiresSoon
        expr: millrace_health_problem{problem="CertificateExpiresSoon"}
        labels: { severity: ticket }
        annotations:
          summary: "A certificate of this node expires within two weeks. See millrace certificate renew."
          runbook: docs/OPERATING.md#millracecertificateexpiressoon
      - alert: MillraceCertificateReloadFailed
        expr: millrace_health_problem{problem="CertificateReloadFailed"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The TLS files are unusable, so the node would not start again. Its log gives the reason."
          runbook: docs/OPERATING.md#millracecertificatereloadfailed
      - alert: MillraceFailedLogins
        expr: millrace_health_problem{problem="FailedLogins"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "More than ten logins a minute are failing. The topic __audit_log has the addresses."
          runbook: docs/OPERATING.md#millracefailedlogins
      - alert: MillraceAuditEventsDropped
        expr: millrace_health_problem{problem="AuditEventsDropped"}
        labels: { severity: ticket }
        annotations:
          summary: "The audit log is incomplete: there were too many events, or its topic cannot be written."
          runbook: docs/OPERATING.md#millraceauditeventsdropped
      - alert: MillraceSecuritySettingsDiffer
        expr: max by (job) (millrace_health_problem{problem="SecuritySettingsDiffer"})
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "The nodes differ in their security settings, so they do not deny the same clients."
          runbook: docs/OPERATING.md#millracesecuritysettingsdiffer
      - alert: MillraceMirrorStopped
        expr: max by (job) (millrace_health_problem{problem="MirrorStopped"})
        labels: { severity: page }
        annotations:
          summary: "A partition is no longer mirrored, because its source was truncated, trimmed, compacted or recreated."
          runbook: docs/OPERATING.md#millracemirrorstopped
      - alert: MillraceMirrorFailing
        expr: max by (job) (millrace_health_problem{problem="MirrorFailing"})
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
