import { counter, gauge, histogram, latencyBounds } from '@millrace/common/metrics/definitions';
import { replicationMetrics } from './replication-metrics.js';

/** A shard's metrics. The log counts most of them itself, and they are copied here periodically for /metrics. */
export const storeMetrics = {
  ticks: counter('shard_ticks', 'Iterations of the work loop: one per wake-up, plus more while work remains.'),
  appendedBatches: counter('shard_appended_batches', 'Batches appended and acknowledged.'),
  appendedSize: counter('shard_appended_bytes', 'Bytes of batches appended and acknowledged.'),
  journalWrites: counter('shard_journal_writes', 'Journal writes (group commits), each one synced write.'),
  journalBusyTime: counter('shard_journal_busy_seconds', 'Time during which at least one journal write was in flight.'),
  journalBusy: gauge(
    'shard_journal_busy_ratio',
    'Fraction of the last few seconds during which at least one journal write was in flight.',
  ),
  commitLatency: histogram(
    'shard_journal_write_duration_seconds',
    'Latency of journal writes from submission to acknowledgement: the minimum that a producer waits. The label drive is the data directory.',
    latencyBounds,
  ),
  journalUsed: gauge(
    'shard_journal_used_ratio',
    'Fraction of the journal in use, sampled every few seconds. 1 means that a write is waiting for space.',
  ),
  isBacklogged: gauge(
    'shard_journal_backlogged',
    '1 while records arrive faster than the journal acknowledges them, usually because the drive is the limit. Direct appends then start at a smaller size.',
  ),
  journalSize: counter(
    'shard_journal_written_bytes',
    'Bytes written to the journal. Its records are written again, to their segments.',
  ),
  directAppendSize: counter(
    'shard_direct_appended_bytes',
    'Bytes of synced batches that were written only once, straight to their segments.',
  ),
  journalEntries: counter('shard_journal_entries', 'Journal entries written, for batches and partition operations.'),
  segmentWrites: counter('shard_segment_writes', 'Writes to segment files.'),
  segmentSize: counter('shard_segment_written_bytes', 'Bytes written to segment files.'),
  bouncedSize: counter('shard_bounce_buffer_copied_bytes', 'Segment bytes copied into aligned bounce buffers for direct I/O.'),
  checkpoints: counter('shard_checkpoints', 'Checkpoints, each of which syncs segments and frees journal space.'),
  fileSyncs: counter('shard_file_syncs', 'Syncs of segment files and directories.'),
  readAheadSize: counter('shard_read_ahead_bytes', 'Segment bytes prefetched and verified by read-ahead.'),
  systemCalls: counter('shard_system_calls', 'System calls made by the storage engine.'),
  nativeCalls: counter('shard_native_calls', 'N-API calls from JavaScript into the storage engine.'),
  readCopiedSize: counter('shard_read_copied_bytes', 'Bytes read from segment files and copied into response buffers.'),
  partitions: gauge('shard_partitions', 'Partitions with a replica on this shard.'),
  heldAcks: gauge('shard_held_acks', 'Batches that are durable on this leader and wait for its followers.'),
  isrShrinks: counter('shard_isr_shrinks', 'Times that a partition led by this shard lost in-sync replicas.'),
  isrStallShrinks: counter('shard_isr_stall_shrinks', 'The ISR shrinks that were for replica.stall.time.max.ms.'),
  isrExpands: counter('shard_isr_expands', 'Times that a partition led by this shard gained in-sync replicas.'),
  followerLagMax: gauge(
    'shard_follower_lag_max',
    'The most offsets by which a connected follower is behind a partition that this shard leads.',
  ),
  oldestTransactionAge: gauge(
    'shard_oldest_transaction_age_seconds',
    'How long this shard has seen the same transaction as its oldest open one, whether or not a coordinator knows it.',
  ),
  openTransactions: gauge(
    'shard_open_transactions',
    'Transactions that have written to a partition led by this shard and have not ended, counted once per partition.',
  ),
  lastStableLagMax: gauge(
    'shard_last_stable_offset_lag_max',
    'The most offsets that open transactions hide from read_committed consumers of a partition that this shard leads.',
  ),
  producerStateSize: gauge(
    'shard_producer_state_bytes',
    'Memory of the idempotent and transactional producers that the partitions remember.',
  ),
  dataSize: gauge('shard_data_bytes', 'Total size of all segments and key indexes.'),
  keyIndexSize: gauge('shard_key_index_bytes', 'Total size of the key indexes.'),
  keyIndexLag: gauge('shard_key_index_lag_bytes', 'Log that the key indexes have yet to cover. Reads by key scan it.'),
  keyIndexRead: counter(
    'shard_key_index_read_bytes',
    'Bytes that reads by key have read from indexes and logs, or decompressed.',
  ),
  keyIndexFailures: counter(
    'shard_key_index_failures',
    'Damaged index files, and failed attempts to write one. Both are retried.',
  ),
  segments: gauge('shard_segments', 'Number of segment files.'),
  unremoved: gauge('shard_orphaned_partitions', 'Partitions of deleted topics whose files could not be removed.'),
  isOffline: gauge(
    'shard_log_directory_offline',
    '1 if the log directory is offline after a disk failure and acknowledges no more writes.',
  ),
} as const;

export const shardMetrics = { ...storeMetrics, ...replicationMetrics } as const;
