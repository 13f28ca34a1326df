import { type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import { counter, gauge } from '@millrace/common/metrics/definitions';
import type { ReplicationCounters } from '../native/replication.js';

const counters = {
  sentBatches: counter('replication_sent_batches', 'Batches sent to followers, counted once per follower.'),
  sentSize: counter('replication_sent_bytes', 'Bytes of batches sent to followers.'),
  throttledSize: counter(
    'replication_throttled_bytes',
    'Bytes of batches sent under a throttle to followers that were not in sync.',
  ),
  receivedBatches: counter('replication_received_batches', 'Batches received from leaders.'),
  receivedSize: counter('replication_received_bytes', 'Bytes of batches received from leaders.'),
  fileReads: counter('replication_file_reads', 'Segment reads for followers too far behind to be served from memory.'),
  truncations: counter('replication_truncations', 'Truncations of a replica to where it diverged from its leader.'),
  resets: counter('replication_resets', "Times that a replica's log was discarded to be copied again from its leader."),
  failedSessions: counter('replication_failures', 'Times that copying a partition was interrupted by a storage error.'),
} as const;

const gauges = {
  links: gauge('replication_links', 'Open connections to leaders and followers.'),
  receiveMemorySize: gauge('replication_receive_memory_bytes', 'Memory allocated for batches received from leaders.'),
} as const;

/** The replication metrics of a shard. They share the shard's metrics buffer. */
export const replicationMetrics = { ...counters, ...gauges } as const;

/** Copies the native counters into the metrics buffer. */
export function sampleReplication(buffer: MetricsBuffer, values: ReplicationCounters): void {
  const writer = new MetricsWriter(buffer);
  for (const name of Object.keys(counters) as (keyof typeof counters)[]) writer.counter(name).raiseTo(values[name]);
  for (const name of Object.keys(gauges) as (keyof typeof gauges)[]) writer.gauge(name).set(values[name]);
}
