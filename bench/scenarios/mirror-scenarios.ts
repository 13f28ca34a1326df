import { atLeast, atMost, cases, remark, type Scenario } from './definition.js';

function mirror(name: string, rateRatio: number, cpuRatio: number): Scenario {
  return {
    name: 'mirror',
    program: 'mirror.js',
    cases: cases(name),
    coresAwake: ['none'],
    headline: { ours: 'ours_krecords_per_s', peer: 'kafka_krecords_per_s', unit: 'k records/s' },
    goals: [atLeast('rate_ratio', rateRatio), atMost('cpu_ratio', cpuRatio)],
    remarks: [remark('ours_bytes_per_record', 'B stored per record'), remark('kafka_bytes_per_record', 'with MirrorMaker 2')],
    secondsMax: 1200,
  };
}

/** A link against MirrorMaker 2, between the same Millrace nodes. */
export const mirrorScenarios: readonly Scenario[] = [mirror('100 B lz4', 3, 0.25), mirror('1 KiB', 1.2, 0.4)];
