import { atMost, cases, hold, remark, type Scenario } from './definition.js';

const common = { name: 'live-data', program: 'live-data.js', coresAwake: ['none'], secondsMax: 600 } as const;

/** Tables and filtered consumers, against NATS and Centrifugo. */
export const liveDataScenarios: readonly Scenario[] = [
  {
    ...common,
    cases: cases('first table', 'later tables'),
    headline: { ours: 'ours_p50_ms', peer: 'nats_p50_ms', unit: 'ms to load' },
    goals: [],
    remarks: [remark('ours_kib', 'KiB received'), remark('nats_kib', 'from NATS')],
  },
  {
    ...common,
    cases: cases('history of one key'),
    headline: { ours: 'ours_p50_ms', peer: 'jetstream_p50_ms', unit: 'ms to load' },
    goals: [],
    remarks: [],
  },
  {
    ...common,
    cases: cases('indexing'),
    headline: { ours: 'ours_cpu_per_million', peer: 'plain_cpu_per_million', unit: 'CPU-s per million records' },
    goals: [],
    remarks: [],
  },
  {
    ...common,
    cases: cases('one key each'),
    headline: { ours: 'ours_cpu_per_million', peer: 'jetstream_cpu_per_million', unit: 'CPU-s per million records' },
    goals: [],
    remarks: [
      remark('centrifugo_cpu_ratio', 'times the CPU of Centrifugo'),
      remark('ours_p99_ms', 'ms p99'),
      remark('jetstream_p99_ms', 'JetStream'),
      remark('centrifugo_p99_ms', 'Centrifugo'),
    ],
  },
  {
    ...common,
    cases: cases('1000 tables'),
    headline: { ours: 'ours_cpu_per_million', peer: 'nats_cpu_per_million', unit: 'CPU-s per million updates' },
    goals: [],
    remarks: [
      remark('ours_krecords_per_s', 'k values delivered per s'),
      remark('nats_krecords_per_s', 'NATS'),
      remark('ours_p99_ms', 'ms p99'),
      remark('nats_p99_ms', 'NATS'),
    ],
  },
  {
    ...common,
    cases: cases('reconnect'),
    headline: { ours: 'ours_resume_ms', unit: 'ms until all are live' },
    goals: [],
    remarks: [remark('ours_p50_ms', 'ms until half are live')],
  },
  {
    ...common,
    name: 'visitors',
    program: 'visitors.js',
    secondsMax: 1200,
    cases: cases('3 partitions', '24 partitions'),
    headline: { ours: 'ours_cpu_us', peer: 'centrifugo_cpu_us', unit: 'CPU-µs per arrival' },
    goals: [
      atMost('cpu_ratio', 1),
      atMost('restart_ratio', 1),
      hold(atMost('memory_ratio', 0.35)),
      atMost('ours_others_stale', 0),
    ],
    remarks: [
      remark('ours_driver_cpu_us', 'CPU-µs of the driver'),
      remark('ours_resume_ms', 'ms until all are live after a restart'),
      remark('centrifugo_resume_ms', 'Centrifugo'),
      remark('ours_gap_ms', 'ms stale at most'),
      remark('centrifugo_gap_ms', 'Centrifugo'),
    ],
  },
  {
    ...common,
    name: 'stream-arrival',
    program: 'stream-arrival.js',
    cases: cases('3 partitions', '48 partitions'),
    headline: { ours: 'ours_cpu_us', peer: 'table_cpu_us', unit: 'CPU-µs per arrival' },
    goals: [atMost('cpu_ratio', 1.5)],
    remarks: [],
  },
  {
    ...common,
    name: 'mirror-to-table',
    program: 'mirror-to-table.js',
    cases: cases('100 per second'),
    headline: { ours: 'ours_p99_ms', peer: 'java_p99_ms', unit: 'ms p99' },
    goals: [atMost('added_p99_ms', 10)],
    remarks: [],
  },
  {
    ...common,
    name: 'visitors-attack',
    program: 'visitors-attack.js',
    cases: cases('5000 visitors'),
    headline: { ours: 'ours_resume_ms', unit: 'ms until all are live' },
    goals: [],
    remarks: [remark('p99_ratio', 'times the usual p99'), remark('ours_kafka_login_max_ms', 'ms for the slowest Kafka login')],
  },
];
