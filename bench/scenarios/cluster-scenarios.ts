import { atMost, cases, type Remark, remark, type Scenario } from './definition.js';

const shared = { name: 'cluster', program: 'cluster.js', coresAwake: ['none'], sharesProcess: true, showsLines: true } as const;

const gaps: readonly Remark[] = [
  remark('sdk_worst_gap_ms', 'ms at worst'),
  remark('java_gap_ms', 'ms Java client'),
  remark('java_worst_gap_ms', 'at worst'),
  remark('peer_java_gap_ms', 'with Kafka'),
  remark('librdkafka_gap_ms', 'ms librdkafka'),
  remark('peer_librdkafka_gap_ms', 'with Kafka'),
  remark('tuned_gap_ms', 'ms librdkafka refreshing every 100 ms'),
  remark('peer_tuned_gap_ms', 'with Kafka'),
  remark('sends_failed', 'failed sends'),
  remark('peer_sends_failed', 'with Kafka'),
];

/** Three Millrace nodes against three Apache Kafka nodes. Restarts come last, because they lose Kafka's compiled code. */
export const clusterScenarios: readonly Scenario[] = [
  {
    ...shared,
    cases: cases('produce 1 KiB'),
    headline: { ours: 'ours_cpu_per_million', peer: 'kafka_cpu_per_million', unit: 'CPU-s per million' },
    goals: [],
    remarks: [
      remark('ours_krecords_per_s', 'k records/s'),
      remark('buffered_krecords_per_s', 'not synced'),
      remark('kafka_krecords_per_s', 'Kafka'),
      remark('buffered_cpu_ratio', 'of Kafka’s CPU not synced'),
      remark('buffered_rate_ratio', 'of its rate not synced'),
    ],
    secondsMax: 900,
  },
  {
    ...shared,
    cases: cases('kill'),
    headline: { ours: 'sdk_gap_ms', unit: 'ms gap, SDK' },
    goals: [atMost('sends_failed', 0)],
    remarks: gaps,
    secondsMax: 900,
  },
];
