# Prometheus alerting rules. docs/generated/metrics.md describes the metrics, and docs/OPERATING.md has a runbook for each alert.
# They expect one scrape job per cluster, with a name that starts with "millrace".
# The nodes evaluate the conditions, so these alerts agree with `millrace cluster status`. Adjust `for`, or filter by label.
groups:
  - name: millrace
    rules:
      # Every node serves the runbooks. The alerts link to a node that responds, or else to the last one that did.
      - record: millrace:runbooks
        expr: topk(1, max by (url) (millrace_runbooks_info)) or on () millrace:runbooks
      - alert: MillraceDown
        expr: up{job=~"millrace.*"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The node is not responding. Check the last line of its log for the cause."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracedown'
      - alert: MillraceDiskFailed
        expr: millrace_health_problem{problem="DiskFailed"}
        labels: { severity: page }
        annotations:
          summary: "A disk has failed and its shard is offline. Writes are no longer acknowledged."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracediskfailed'
      - alert: MillraceDriveOffline
        expr: max by (job, node, drive) (millrace_health_problem{problem="DriveOffline"})
        labels: { severity: page }
        annotations:
          summary: "The drive {{ $labels.drive }} of node {{ $labels.node }} is offline. The node serves only its other drives."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracedriveoffline'
      - alert: MillraceDrivesShareDevice
        expr: millrace_health_problem{problem="DrivesShareDevice"}
        labels: { severity: ticket }
        annotations:
          summary: "The drive {{ $labels.drive }} is on the same device as another of the node's drives. Check that both are mounted."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracedrivessharedevice'
      - alert: MillraceStalled
        expr: millrace_health_problem{problem="Stalled"}
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "A data thread, a journal write or the disk has been stalled for two minutes. Check the disk."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracestalled'
      - alert: MillraceProduceBlocked
        expr: max by (job, node, reason) (millrace_health_problem{problem="ProduceBlocked"})
        labels: { severity: page }
        annotations:
          summary: "Produce requests are being rejected because of node {{ $labels.node }}: {{ $labels.reason }}."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceproduceblocked'
      - alert: MillraceDriveFull
        expr: max by (job, node, drive) (millrace_health_problem{problem="DriveFull"})
        labels: { severity: page }
        annotations:
          summary: "The drive {{ $labels.drive }} of node {{ $labels.node }} is full. The node's other drives still accept records."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracedrivefull'
      - alert: MillraceDiskFullSoon
        expr: millrace_health_problem{problem="DiskFullSoon"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "At the current rate, the drive {{ $labels.drive }} will be full within a day and produce requests will be rejected."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracediskfullsoon'
      - alert: MillraceOfflinePartitions
        expr: millrace_health_problem{problem="OfflinePartitions"}
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Some partitions or consumer groups are offline."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceofflinepartitions'
      - alert: MillraceNoController
        expr: millrace_health_problem{problem="NoController"}
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The node cannot reach a majority of the voters. Leaders cannot fail over until it can."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracenocontroller'
      - alert: MillraceClockWrong
        expr: millrace_health_problem{problem="ClockWrong"}
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The node's clock is {{ $labels.reason }}. While it is unconfirmed, the node expires nothing by age."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceclockwrong'
      - alert: MillraceLeaderlessPartitions
        expr: max by (job) (millrace_health_problem{problem="LeaderlessPartitions"})
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Some partitions have no leader and serve no reads or writes. See millrace cluster status."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceleaderlesspartitions'
      - alert: MillraceUnderMinIsr
        expr: max by (job) (millrace_health_problem{problem="UnderMinIsr"})
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Some partitions have too few in-sync replicas and reject writes. See millrace cluster status."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceunderminisr'
      - alert: MillraceUnderReplicated
        expr: max by (job) (millrace_health_problem{problem="UnderReplicated"})
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Some replicas are not in sync. A node is down or cannot keep up."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceunderreplicated'
      - alert: MillraceSingleReplica
        expr: max by (job) (millrace_health_problem{problem="SingleReplica"})
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Some topics have one replica, and are lost with its drive. See millrace cluster status."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracesinglereplica'
      - alert: MillraceNodeFenced
        expr: max by (job) (millrace_health_problem{problem="NodeFenced"})
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A node has stopped, or the controller cannot reach it. See millrace cluster status."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracenodefenced'
      - alert: MillraceLinkFailing
        expr: max by (job, node) (millrace_health_problem{problem="LinkFailing"})
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "Node {{ $labels.node }} cannot reach another node that is running. See millrace cluster status."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracelinkfailing'
      - alert: MillraceIsrFlapping
        expr: millrace_health_problem{problem="IsrFlapping"}
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Followers of this node have been dropping out of the in-sync replicas for an hour."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceisrflapping'
      - alert: MillraceLeaderImbalance
        expr: max by (job) (millrace_health_problem{problem="LeaderImbalance"})
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Some partitions are not led by their preferred replica, although it is in sync."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceleaderimbalance'
      - alert: MillraceReassignmentStuck
        expr: max by (job) (millrace_health_problem{problem="ReassignmentStuck"})
        for: 24h
        labels: { severity: ticket }
        annotations:
          summary: "Partitions have been moving for a day. See millrace reassignment list."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracereassignmentstuck'
      - alert: MillraceDamageFound
        expr: millrace_health_problem{problem="DamageFound"}
        labels: { severity: ticket }
        annotations:
          summary: "A replica on this node was found damaged. Check its disk."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracedamagefound'
      - alert: MillraceDamagedReplicas
        expr: millrace_health_problem{problem="DamagedReplicas"}
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Damaged replicas have not been repaired from another node. See millrace cluster scrub."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracedamagedreplicas'
      - alert: MillraceRecordsDropped
        expr: millrace_health_problem{problem="RecordsDropped"}
        labels: { severity: page }
        annotations:
          summary: "A replica dropped records that may have been acknowledged, and kept them in a file. See millrace cluster status."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracerecordsdropped'
      - alert: MillraceTieredStorageFailing
        expr: millrace_health_problem{problem="TieredStorageFailing"}
        for: 15m
        labels: { severity: page }
        annotations:
          summary: "Tiered storage keeps failing. Old records may be unreadable, and the disk fills while nothing is uploaded."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracetieredstoragefailing'
      - alert: MillraceBucketStalled
        expr: millrace_health_problem{problem="BucketStalled"}
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The bucket of backups or tiered storage accepts requests, but moves no data."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracebucketstalled'
      - alert: MillraceTieredStorageBehind
        expr: millrace_health_problem{problem="TieredStorageBehind"}
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "More than 10 GiB of sealed segments have been waiting for their upload for an hour."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracetieredstoragebehind'
      - alert: MillraceSlowDrive
        expr: millrace_health_problem{problem="SlowDrive"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Most syncs on the drive {{ $labels.drive }} take over 100 ms."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceslowdrive'
      - alert: MillraceSlowProduce
        expr: millrace_health_problem{problem="SlowProduce"}
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The p99 produce latency is above 500 ms."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceslowproduce'
      - alert: MillraceJournalFull
        expr: millrace_health_problem{problem="JournalFull"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A journal is nearly full because segment writes cannot keep up with incoming records."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracejournalfull'
      - alert: MillraceBatchesRejected
        expr: millrace_health_problem{problem="BatchesRejected"}
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Producer batches are being rejected: {{ $labels.reason }}."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracebatchesrejected'
      - alert: MillraceConnectionsRejected
        expr: millrace_health_problem{problem="ConnectionsRejected"}
        for: 1m
        labels: { severity: "{{ if $labels.reason }}ticket{{ else }}page{{ end }}" }
        annotations:
          summary: "The node rejects clients, because {{ if $labels.reason }}one address has too many connections{{ else }}it has reached connections-max or its open file limit{{ end }}."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceconnectionsrejected'
      - alert: MillraceConsumerLag
        expr: max by (job, group, topic) (millrace_health_problem{problem="ConsumerLag"})
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Group {{ $labels.group }} is further behind on topic {{ $labels.topic }} than its lag.max.ms allows."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceconsumerlag'
      - alert: MillraceRecordsLost
        expr: max by (job, group, topic) (millrace_health_problem{problem="RecordsLost"})
        labels: { severity: ticket }
        annotations:
          summary: "Records of topic {{ $labels.topic }} were deleted before {{ with $labels.group }}group {{ . }} had committed{{ else }}a consumer had read{{ end }} them."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracerecordslost'
      - alert: MillraceQueueSkipping
        expr: max by (job, group, topic, reason) (millrace_health_problem{problem="QueueSkipping"})
        labels: { severity: ticket }
        annotations:
          summary: "Queue {{ $labels.group }} has skipped jobs of topic {{ $labels.topic }}: {{ $labels.reason }}."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracequeueskipping'
      - alert: MillraceDeadLettersFailing
        expr: millrace_health_problem{problem="DeadLettersFailing"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A queue's dead letters cannot be written."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracedeadlettersfailing'
      - alert: MillraceJobsPaused
        expr: max by (job) (millrace_health_problem{problem="JobsPaused"})
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "Repeating jobs are paused, because their author lacks the permission or the quota."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracejobspaused'
      - alert: MillraceTransactionStuck
        expr: max by (job) (millrace_health_problem{problem="TransactionStuck"})
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "A transaction is not ending, and blocks read_committed consumers. See millrace txn list."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracetransactionstuck'
      - alert: MillraceMemoryNearlyFull
        expr: millrace_health_problem{problem="MemoryNearlyFull"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The node is close to the memory limit of its host or cgroup."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracememorynearlyfull'
      - alert: MillraceBusy
        expr: millrace_health_problem{problem="Busy"}
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "A data thread is saturated. Add shards or reduce the client load."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracebusy'
      - alert: MillraceStalledReaders
        expr: millrace_health_problem{problem="StalledReaders"}
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "Clients are being disconnected because they do not read their responses. The node's log identifies them."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracestalledreaders'
      - alert: MillraceOrphanedFiles
        expr: millrace_health_problem{problem="OrphanedFiles"}
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Files of deleted topics could not be removed and will use disk space until the next restart."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceorphanedfiles'
      - alert: MillraceBackupOverdue
        expr: max by (job) (millrace_health_problem{problem="BackupOverdue"})
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "No scheduled backup has succeeded for two intervals. See millrace backup schedule."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracebackupoverdue'
      - alert: MillraceUncleanablePartitions
        expr: millrace_health_problem{problem="UncleanablePartitions"}
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "A compacted partition cannot be compacted and keeps growing. The node's log gives the reason."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceuncleanablepartitions'
      - alert: MillraceSchemaRegistryNearlyFull
        expr: max by (job) (millrace_health_problem{problem="SchemaRegistryNearlyFull"})
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The schema registry is over 80 % full. When it is full, it rejects new schemas."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceschemaregistrynearlyfull'
      - alert: MillraceCertificateExpiresSoon
        expr: millrace_health_problem{problem="CertificateExpiresSoon"}
        labels: { severity: ticket }
        annotations:
          summary: "A certificate of this node expires within two weeks. See millrace certificate renew."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracecertificateexpiressoon'
      - alert: MillraceCertificateReloadFailed
        expr: millrace_health_problem{problem="CertificateReloadFailed"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The TLS files are unusable, so the node would not start again. Its log gives the reason."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracecertificatereloadfailed'
      - alert: MillraceFailedLogins
        expr: millrace_health_problem{problem="FailedLogins"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "More than ten logins a minute are failing. The topic __audit_log has the addresses."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracefailedlogins'
      - alert: MillraceAuditEventsDropped
        expr: millrace_health_problem{problem="AuditEventsDropped"}
        labels: { severity: ticket }
        annotations:
          summary: "The audit log is incomplete: there were too many events, or its topic cannot be written."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceauditeventsdropped'
      - alert: MillraceSecuritySettingsDiffer
        expr: max by (job) (millrace_health_problem{problem="SecuritySettingsDiffer"})
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "The nodes differ in their security settings, so they do not deny the same clients."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracesecuritysettingsdiffer'
      - alert: MillraceMirrorStopped
        expr: max by (job) (millrace_health_problem{problem="MirrorStopped"})
        labels: { severity: page }
        annotations:
          summary: "A partition is no longer mirrored, because its source was truncated, trimmed, compacted or recreated."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracemirrorstopped'
      - alert: MillraceMirrorFailing
        expr: max by (job) (millrace_health_problem{problem="MirrorFailing"})
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "A mirror has been failing for ten minutes, so the copy is falling behind."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millracemirrorfailing'
      - alert: MillraceConnectTaskDown
        expr: max by (job, connector) (millrace_connect_task_state{state=~"failed|stalled"}) > 0 or max by (job, connector) (increase(millrace_connect_task_failures_total[3m])) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A connector's task keeps failing or makes no progress."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceconnecttaskdown'
      - alert: MillraceConnectDeadLetters
        # increase() misses the dead letters from before the first scrape of a new task.
        expr: sum by (job, connector) (increase(millrace_connect_task_dead_letters_total[15m]) > 0 or (millrace_connect_task_dead_letters_total unless millrace_connect_task_dead_letters_total offset 15m)) > 0
        labels: { severity: ticket }
        annotations:
          summary: "A connector has written bad records to its dead-letter topic."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceconnectdeadletters'
      - alert: MillraceConnectWalRetained
        expr: max by (job, connector) (millrace_connect_task_postgres_retained_wal_bytes) > 10 * 1024 ^ 3
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "PostgreSQL keeps more than 10 GiB of WAL for a connector, which can fill the database's disk."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceconnectwalretained'
      - alert: MillraceConnectTableUnwritable
        expr: max by (job, connector) (millrace_connect_task_postgres_unwritable_tables) > 0
        labels: { severity: page }
        annotations:
          summary: "PostgreSQL rejects UPDATE and DELETE on a table that a connector captures."
          runbook: '{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#millraceconnecttableunwritable'
