import type { Target } from '../scenarios/definition.js';
import type { PlannedCase } from './plan.js';

/**
 * Iggy is in no package registry, so it was measured on another machine. Its numbers are treated as absolute targets, with
 * their slack.
 */
const iggy = { kind: 'absolute', quoted: 'Apache Iggy 0.8 on another machine' } as const;
const atLeast = (metric: string, value: number): Target => ({ metric, bound: 'at least', value, ...iggy });
const atMost = (metric: string, value: number): Target => ({ metric, bound: 'at most', value, ...iggy });

/**
 * Targets for the workload of 1000 records per batch: 1.2 times Iggy's rates at 0.6 times its CPU time. A batch is 1 MB, so
 * 1 µs per batch equals 1 ms per GB.
 */
const targets: Readonly<Record<string, readonly Target[]>> = {
  'kafka-shapes/1000 records at a time': [
    atLeast('ours_krecords_per_s', 1.2 * 820),
    atMost('ours_cpu_us', 0.6 * 950),
    atLeast('ours_read_mb_per_s', 1.2 * 1100),
    atMost('ours_read_cpu_per_gb', 0.6 * 0.75),
  ],
  // This rate is the only known number for Iggy's WebSocket transport.
  'websocket-shapes/1000 records at a time': [atLeast('ours_krecords_per_s', 1.2 * 400)],
};

/** Returns the targets derived from quoted results of peers that cannot run here. */
export function quotedTargets({ scenario, case: name }: PlannedCase): readonly Target[] {
  return targets[`${scenario.name}/${name}`] ?? [];
}
