// Selects the results that docs/BENCHMARKS.md shows first.

/** A metric's name is given without its prefix, which is `ours` or that of the peer. */
export type SummaryRow = readonly [label: string, name: string, metric: string, peer: keyof typeof peerNames];

export const peerNames = {
  kafka: 'Kafka, not synced',
  jetstream: 'JetStream, synced',
  nats: 'NATS',
  bullmq: 'BullMQ, synced',
  centrifugo: 'Centrifugo',
} as const;

export const summaryRows: Readonly<Record<string, readonly SummaryRow[]>> = {
  'Services over WebSocket': [
    ['Send to arrival, three synced replicas: p50, ms', 'send-to-arrival/1000 fsync follower', 'p50_ms', 'jetstream'],
    ['The same: p99, ms', 'send-to-arrival/1000 fsync follower', 'p99_ms', 'jetstream'],
    ['Request and reply, which NATS does not store: p50, ms', 'request-reply/1 in flight on 3 nodes', 'p50_ms', 'nats'],
    ['Get a key, which may be stale in NATS: p50, ms', 'state/get 1 in flight', 'p50_ms', 'nats'],
    ['Jobs a second', 'jobs/100 in flight', 'rate_per_s', 'bullmq'],
  ],
  'Browser dashboards': [
    ['A visitor arrives, with TLS and two tables: CPU, µs', 'visitors/24 partitions', 'cpu_us', 'centrifugo'],
    ['Memory for each visitor, KiB', 'visitors/24 partitions', 'kib', 'centrifugo'],
    ['One record to 1,000 subscribers: CPU for each, µs', 'fan-out/1000 at 50', 'cpu_per_million', 'centrifugo'],
  ],
  Operators: [
    ['TLS, JSON, 100 partitions, two groups: CPU-s per GB', 'drive/production plain', 'cpu_per_gb', 'kafka'],
    ['The same: **bytes written** for each byte stored', 'drive/production plain', 'device_bytes_per_byte', 'kafka'],
    ['Pause of a Java producer when a node is killed, ms', 'cluster/kill', 'java_gap_ms', 'kafka'],
  ],
  'Load tests': [
    ['Produce 100 B to one node: k records a second', 'kafka-produce/100 B', 'krecords_per_s', 'kafka'],
    ['Produce 1 KiB to three replicas: k records a second', 'cluster/produce 1 KiB', 'krecords_per_s', 'kafka'],
  ],
};
