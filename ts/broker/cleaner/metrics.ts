import { counter, gauge } from '@millrace/common/metrics/definitions';

/** Metrics of the node's log cleaner. The gauges are updated every `log.cleaner.backoff.ms`. */
export const cleanerMetrics = {
  passes: counter('cleaner_passes', 'Compaction passes whose result became part of the log.'),
  failedPasses: counter('cleaner_failed_passes', 'Compaction passes that failed. The node log gives the reason.'),
  fullMaps: counter(
    'cleaner_full_key_maps',
    'Passes that ended early because the key map was full. If this keeps rising, raise log.cleaner.dedupe.buffer.size.',
  ),
  readSize: counter('cleaner_read_bytes', 'Bytes that completed passes read. Records that are not yet compacted are read twice.'),
  writtenSize: counter('cleaner_written_bytes', 'Bytes that completed passes wrote.'),
  removedRecords: counter('cleaner_removed_records', 'Records and transaction markers that compaction removed.'),
  busyTime: counter('cleaner_busy_seconds', 'Time spent in passes, including waits for the throttle.'),
  dirtySize: gauge('cleaner_dirty_bytes', 'Size of the closed segments that could be compacted now and have not been.'),
  delay: gauge('cleaner_max_compaction_delay_seconds', 'The longest that any partition is overdue beyond max.compaction.lag.ms.'),
  uncleanable: gauge(
    'cleaner_uncleanable_partitions',
    'Replicas whose last pass failed, for example on a corrupt batch. They grow until a later pass succeeds.',
  ),
} as const;
