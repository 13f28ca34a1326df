import { atLeast, atMost, cases, remark, type Scenario } from './definition.js';

function nexmark(efficiencyRatio: number, ...names: string[]): Scenario {
  return {
    name: 'nexmark',
    program: 'nexmark.js',
    cases: cases(...names),
    coresAwake: ['none'],
    headline: { ours: 'ours_krecords_per_cpu_s', peer: 'kafka_krecords_per_cpu_s', unit: 'k records per CPU-s' },
    goals: [atLeast('efficiency_ratio', efficiencyRatio), atMost('memory_ratio', 0.4)],
    remarks: [
      remark('ours_peak_mib', 'MiB peak memory'),
      remark('kafka_peak_mib', 'Kafka Streams'),
      remark('ours_resume_ms', 'ms to resume after kill -9'),
      remark('kafka_resume_ms', 'Kafka Streams'),
      remark('ours_node_per_million', 'CPU-s of the node per million records'),
      remark('kafka_node_per_million', 'with Kafka Streams'),
    ],
    secondsMax: 1200,
  };
}

/** `@millrace/streams` against Kafka Streams, on the same Millrace node. */
export const streamsScenarios: readonly Scenario[] = [
  nexmark(1, 'q1', 'q2'),
  nexmark(1.5, 'q5', 'q7', 'q8', 'q8-large exactly-once'),
];
