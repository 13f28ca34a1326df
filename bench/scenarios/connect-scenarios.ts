import { atLeast, atMost, cases, remark, type Scenario } from './definition.js';

/** `millrace connect` against Debezium on Kafka Connect, on the same Millrace node. */
export const connectScenarios: readonly Scenario[] = [
  {
    name: 'cdc',
    program: 'cdc.js',
    cases: cases('drain'),
    coresAwake: ['none'],
    headline: { ours: 'ours_krecords_per_s', peer: 'debezium_krecords_per_s', unit: 'k changes/s' },
    goals: [atLeast('rate_ratio', 2), atMost('cpu_ratio', 0.4), atMost('memory_ratio', 0.25)],
    remarks: [remark('ours_peak_mib', 'MiB peak memory'), remark('debezium_peak_mib', 'Debezium')],
    secondsMax: 1200,
  },
];
