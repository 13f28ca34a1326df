import {
  asleepAndAwake,
  atLeast,
  atMost,
  cases,
  hold,
  noWorseThanPeer,
  otherLogs,
  type Remark,
  remark,
  type Scenario,
} from './definition.js';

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

const latency: Pick<Scenario, 'program' | 'headline' | 'goals' | 'remarks' | 'secondsMax'> = {
  program: 'kafka-end-to-end.js',
  headline: { ours: 'ours_p50_ms', peer: 'kafka_p50_ms', unit: 'ms p50' },
  goals: [atMost('p50_ratio', 1), atMost('p99_ratio', 1), atMost('cpu_ratio', 1), atMost('ours_missing', 0)],
  remarks: [
    remark('ours_p99_ms', 'ms p99'),
    remark('kafka_p99_ms', 'Kafka'),
    remark('p50_ratio', 'of its p50'),
    remark('p99_ratio', 'of its p99'),
    remark('kafka_missing', 'missing with Kafka'),
    remark('ours_send_delay_ms', 'ms maximum client send delay'),
    remark('ours_runs_paused', 'runs paused by the host'),
    remark('kafka_runs_paused', 'with Kafka'),
  ],
  secondsMax: 900,
};

/**
 * Scenarios that drive Millrace's Kafka listener and Apache Kafka with the same clients, using Kafka's own tools where they
 * exist. Peers are downloaded on first use.
 */
export const kafkaScenarios: readonly Scenario[] = [
  ...[
    { names: ['100 B'], rateRatio: 1.1 },
    { names: ['1 KiB on empty page cache', '1 KiB on full page cache'], rateRatio: 1 },
  ].map(
    ({ names, rateRatio }): Scenario => ({
      name: 'kafka-produce',
      program: 'kafka-produce.js',
      cases: cases(...names),
      coresAwake: asleepAndAwake,
      headline: { ours: 'ours_cpu_per_million', peer: 'kafka_cpu_per_million', unit: 'CPU-s per million' },
      // Millrace syncs before it acknowledges and Kafka does not.
      goals: [hold(atMost('cpu_ratio', 0.5)), hold(atLeast('rate_ratio', rateRatio))],
      remarks: [
        remark('ours_krecords_per_s', 'k records/s'),
        remark('kafka_krecords_per_s', 'Kafka'),
        remark('rate_ratio', 'of its rate'),
        remark('buffered_krecords_per_s', 'k/s not synced'),
        remark('buffered_cpu_per_million', 'CPU-s per million not synced'),
        remark('buffered_cpu_ratio', 'of Kafka’s'),
        ...otherLogs,
        ...clients,
        ...crossings,
        remark('staged_copies_per_byte', 'bounce buffer copies per byte, replacing the page cache copy'),
      ],
      secondsMax: 3600,
    }),
  ),
  {
    name: 'kafka-produce-synced',
    program: 'kafka-produce.js',
    cases: cases('1 partition', '8 partitions'),
    growsWith: 'partitions',
    coresAwake: asleepAndAwake,
    headline: { ours: 'ours_krecords_per_s', peer: 'kafka_krecords_per_s', unit: 'k/s' },
    goals: noWorseThanPeer,
    remarks: [
      remark('rate_ratio', 'of Kafka’s rate'),
      remark('buffered_krecords_per_s', 'k/s not synced'),
      remark('ours_cpu_per_million', 'CPU-s per million'),
      remark('kafka_cpu_per_million', 'Kafka'),
      remark('buffered_cpu_per_million', 'not synced'),
      ...otherLogs,
      ...clients,
      ...crossings,
    ],
    secondsMax: 3600,
  },
  ...[
    {
      names: ['100 B first read', '1 KiB first read'],
      goals: [hold(atMost('cpu_ratio', 0.85)), hold(atLeast('rate_ratio', 1.4))],
    },
    { names: ['100 B', '1 KiB', '1 KiB of 32 partitions'], goals: noWorseThanPeer },
  ].map(
    ({ names, goals }): Scenario => ({
      name: 'kafka-consume',
      program: 'kafka-consume.js',
      cases: cases(...names),
      coresAwake: ['none'],
      headline: { ours: 'ours_cpu_per_gb', peer: 'kafka_cpu_per_gb', unit: 'CPU-s per GB' },
      goals,
      remarks: [
        remark('ours_mb_per_s', 'MB/s'),
        remark('kafka_mb_per_s', 'Kafka'),
        remark('rate_ratio', 'of its rate'),
        remark('process_cpu_ratio', 'of its CPU excluding kernel threads'),
        ...clients,
        ...crossings,
      ],
      secondsMax: 1200,
    }),
  ),
  {
    name: 'kafka-partitions',
    program: 'kafka-partitions.js',
    cases: cases('2000'),
    coresAwake: asleepAndAwake,
    headline: { ours: 'ours_krecords_per_s', peer: 'kafka_krecords_per_s', unit: 'k/s' },
    goals: [],
    remarks: [
      remark('ours_cpu_per_million', 'CPU-s per million'),
      remark('kafka_cpu_per_million', 'Kafka'),
      remark('partitions', 'partitions'),
      remark('ours_created_ms', 'ms to create them'),
      remark('kafka_created_ms', 'Kafka'),
      remark('ours_create_response_ms', 'ms to the response'),
      remark('kafka_create_response_ms', 'Kafka'),
      ...clients,
    ],
    secondsMax: 1800,
  },
  {
    name: 'kafka-many-partitions',
    program: 'kafka-partitions.js',
    cases: cases('10000'),
    coresAwake: ['none'],
    headline: { ours: 'ours_krecords_per_s', unit: 'k/s' },
    goals: [atMost('records_missing', 0)],
    remarks: [
      remark('partitions', 'partitions'),
      remark('created_ms', 'ms to create them'),
      remark('kib_each', 'KiB each'),
      remark('used_kib_each', 'KiB each once used'),
      remark('partitions_used', 'used'),
      remark('resident_mib', 'MiB resident'),
    ],
    secondsMax: 300,
  },
  {
    name: 'many-groups',
    program: 'many-groups.js',
    cases: cases('1', '100', '1000'),
    growsWith: 'groups',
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
    name: 'compaction',
    program: 'compaction.js',
    cases: cases('100 B', '100 B zstd'),
    coresAwake: ['none'],
    headline: { ours: 'ours_mb_per_cpu_s', peer: 'kafka_mb_per_cpu_s', unit: 'MB per CPU-s' },
    goals: [atLeast('efficiency_ratio', 1.5)],
    remarks: [
      remark('cleaned_mb', 'MB compacted'),
      remark('ours_mb_per_s', 'MB/s'),
      remark('kafka_mb_per_s', 'Kafka'),
      remark('ours_peak_mib', 'MiB peak memory'),
      remark('kafka_peak_mib', 'Kafka'),
      remark('ours_grown_mib', 'MiB of that for the pass'),
    ],
    secondsMax: 300,
  },
  {
    name: 'kafka-end-to-end',
    cases: cases('1000 buffered', '50000 buffered'),
    coresAwake: ['none'],
    ...latency,
  },
  {
    name: 'kafka-end-to-end-synced',
    cases: cases('1000 fsync', '50000 fsync'),
    coresAwake: asleepAndAwake,
    ...latency,
  },
];
