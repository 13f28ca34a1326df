import { asleepAndAwake, atMost, cases, type Remark, remark, type Scenario } from './definition.js';

const crossings: readonly Remark[] = [
  remark('copies_per_byte', 'copies per byte by Millrace'),
  remark('socket_crossings_per_mb', 'N-API calls per MB to the sockets'),
  remark('log_crossings_per_mb', 'to the log'),
  remark('copy_crossings_per_mb', 'to copy'),
  remark('wakes_per_mb', 'JavaScript wake-ups per MB'),
];
const clients: readonly Remark[] = [
  remark('ours_busiest_client_thread', 'of a core for the busiest client thread with Millrace'),
  remark('kafka_busiest_client_thread', 'with Kafka'),
];

const deviceRequests: readonly Remark[] = [
  remark('ours_device_writes_per_mib', 'writes per MiB'),
  remark('ours_device_flushes_per_mib', 'flushes per MiB'),
];

/** The cases of `drive` with a limited bandwidth. They have no peer, because Kafka writes nothing until a short run has ended. */
const limitedDrive = [16, 64, 128].map(
  (batchKib): Scenario => ({
    name: 'drive',
    program: 'drive.js',
    cases: cases(`16 partitions ${batchKib} KiB`, `100 partitions ${batchKib} KiB`),
    sharesProcess: true,
    coresAwake: ['none'],
    headline: { ours: 'ours_device_bytes_per_byte', unit: 'bytes written per byte' },
    goals: [],
    remarks: [
      remark('bandwidth_ratio', 'of the bandwidth stored'),
      remark('device_busy_ratio', 'written'),
      remark('ours_journal_growth_per_byte', 'bytes per byte to grow the new journal'),
      ...deviceRequests,
      remark('ours_p99_ms', 'ms p99'),
    ],
    secondsMax: 300,
  }),
);

/**
 * Scenarios that drive Millrace's Kafka listener and Apache Kafka with the same clients, using Kafka's own tools where they
 * exist. Peers are downloaded on first use.
 */
export const kafkaScenarios: readonly Scenario[] = [
  {
    name: 'kafka-produce',
    program: 'kafka-produce.js',
    cases: cases('100 B', '1 KiB on empty page cache', '1 KiB on full page cache'),
    coresAwake: asleepAndAwake,
    headline: { ours: 'ours_cpu_per_million', peer: 'kafka_cpu_per_million', unit: 'CPU-s per million' },
    goals: [],
    remarks: [
      remark('ours_krecords_per_s', 'k records/s'),
      remark('kafka_krecords_per_s', 'Kafka'),
      remark('rate_ratio', 'of its rate'),
      remark('buffered_krecords_per_s', 'k/s not synced'),
      remark('buffered_cpu_per_million', 'CPU-s per million not synced'),
      remark('buffered_cpu_ratio', 'of Kafka’s'),
      ...clients,
      ...crossings,
      remark('staged_copies_per_byte', 'bounce buffer copies per byte, replacing the page cache copy'),
    ],
    secondsMax: 3600,
  },
  {
    name: 'kafka-consume',
    program: 'kafka-consume.js',
    cases: cases('100 B first read', '1 KiB first read'),
    coresAwake: ['none'],
    headline: { ours: 'ours_cpu_per_gb', peer: 'kafka_cpu_per_gb', unit: 'CPU-s per GB' },
    goals: [],
    remarks: [
      remark('ours_mb_per_s', 'MB/s'),
      remark('kafka_mb_per_s', 'Kafka'),
      remark('rate_ratio', 'of its rate'),
      remark('process_cpu_ratio', 'of its CPU excluding kernel threads'),
      ...clients,
    ],
    secondsMax: 1200,
  },
  ...[
    { names: ['1 shard produce', '2 shards produce', '4 shards produce', '1 shard consume'], goals: [] },
    { names: ['2 shards consume'], goals: [atMost('cpu_ratio', 0.7)] },
    { names: ['4 shards consume'], goals: [] },
  ].map(
    ({ names, goals }): Scenario => ({
      name: 'kafka-shards',
      program: 'kafka-shards.js',
      cases: cases(...names),
      sharesProcess: true,
      coresAwake: ['none'],
      headline: { ours: 'ours_cpu_per_million', peer: 'kafka_cpu_per_million', unit: 'us CPU per record' },
      goals,
      remarks: [
        remark('ours_krecords_per_s', 'k records/s'),
        remark('kafka_krecords_per_s', 'Kafka'),
        remark('process_cpu_ratio', 'of its CPU excluding kernel threads'),
        ...clients,
      ],
      secondsMax: 300,
    }),
  ),
  ...limitedDrive,
  {
    name: 'drive',
    program: 'drive.js',
    cases: cases('production plain', 'production zstd'),
    sharesProcess: true,
    coresAwake: ['none'],
    headline: { ours: 'ours_cpu_per_gb', peer: 'kafka_cpu_per_gb', unit: 'CPU-s per GB stored' },
    goals: [],
    remarks: [
      remark('process_cpu_ratio', 'of its CPU excluding kernel threads'),
      remark('ours_device_bytes_per_byte', 'bytes written per byte'),
      remark('kafka_device_bytes_per_byte', 'Kafka'),
      ...deviceRequests,
    ],
    secondsMax: 600,
  },
  {
    name: 'many-groups',
    program: 'many-groups.js',
    cases: cases('1'),
    coresAwake: asleepAndAwake,
    headline: { ours: 'ours_cpu_us', peer: 'kafka_cpu_us', unit: 'us CPU per commit' },
    goals: [],
    remarks: [
      remark('ours_commits_per_s', 'commits/s'),
      remark('kafka_commits_per_s', 'Kafka'),
      remark('ours_joined_s', 's until all groups were stable, right after startup'),
      remark('kafka_joined_s', 'Kafka'),
      remark('ours_grown_mib', 'MiB of memory growth'),
      remark('kafka_grown_mib', 'Kafka'),
    ],
    secondsMax: 900,
  },
  {
    name: 'load-generator',
    program: 'load-generator.js',
    cases: cases('1 KiB'),
    coresAwake: ['none'],
    headline: { ours: 'load_krecords_per_core_s', peer: 'java_krecords_per_core_s', unit: 'k records/s per client core' },
    goals: [],
    remarks: [
      remark('paced_rate_ratio', "of the tool's rate at a fixed rate"),
      remark('max_rate_ratio', 'unthrottled'),
      remark('median_ratio', 'of the median of kafka-e2e-latency'),
      remark('load_scheduled_median_ms', 'ms from the scheduled send time'),
      remark('websocket_krecords_per_core_s', 'k records/s per core over WebSocket'),
    ],
    secondsMax: 400,
  },
];
