import { atMost, cases, remark, type Scenario } from './definition.js';

const common = { name: 'live-data', program: 'live-data.js', coresAwake: ['none'], secondsMax: 600 } as const;

/** Tables and filtered consumers, against NATS and Centrifugo. */
export const liveDataScenarios: readonly Scenario[] = [
  {
    ...common,
    cases: cases('first table', 'later tables'),
    headline: { ours: 'ours_p50_ms', peer: 'nats_p50_ms', unit: 'ms to load' },
    goals: [atMost('time_ratio', 0.5), atMost('bytes_ratio', 0.7)],
    remarks: [remark('ours_kib', 'KiB received'), remark('nats_kib', 'from NATS')],
  },
  {
    ...common,
    cases: cases('one key each'),
    headline: { ours: 'ours_cpu_per_million', peer: 'jetstream_cpu_per_million', unit: 'CPU-s per million records' },
    goals: [atMost('cpu_ratio', 0.5), atMost('centrifugo_cpu_ratio', 1)],
    remarks: [
      remark('centrifugo_cpu_ratio', 'times the CPU of Centrifugo'),
      remark('ours_p99_ms', 'ms p99'),
      remark('jetstream_p99_ms', 'JetStream'),
      remark('centrifugo_p99_ms', 'Centrifugo'),
    ],
  },
  {
    ...common,
    cases: cases('1000 tables', '100 equal tables'),
    headline: { ours: 'ours_cpu_per_million', peer: 'nats_cpu_per_million', unit: 'CPU-s per million updates' },
    goals: [atMost('cpu_ratio', 0.2)],
    remarks: [
      remark('ours_krecords_per_s', 'k values delivered per s'),
      remark('nats_krecords_per_s', 'NATS'),
      remark('ours_p99_ms', 'ms p99'),
      remark('nats_p99_ms', 'NATS'),
    ],
  },
  {
    ...common,
    cases: cases('slow link', 'slow link with 8 partitions'),
    headline: { ours: 'ours_age_max_ms', peer: 'nats_age_max_ms', unit: 'ms, oldest value' },
    goals: [atMost('ours_age_max_ms', 1000)],
    remarks: [remark('ours_p50_ms', 'ms median age'), remark('nats_p50_ms', 'NATS')],
  },
  {
    ...common,
    cases: cases('reconnect'),
    headline: { ours: 'ours_resume_ms', unit: 'ms until all are live' },
    goals: [atMost('ours_resume_ms', 3000)],
    remarks: [remark('ours_p50_ms', 'ms until half are live')],
  },
];
