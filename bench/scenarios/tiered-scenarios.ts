import { atLeast, cases, remark, type Scenario } from './definition.js';

/** Cold reads from tiered storage, against rclone on the same S3 server. */
export const tieredScenarios: readonly Scenario[] = [
  {
    name: 'tiered-read',
    program: 'tiered-read.js',
    cases: cases('0 ms', '30 ms'),
    coresAwake: ['none'],
    headline: { ours: 'ours_mb_per_s', peer: 'rclone_mb_per_s', unit: 'MB/s' },
    goals: [atLeast('rate_ratio', 0.8)],
    remarks: [
      remark('rclone_discarding_mb_per_s', 'MB/s rclone without writing files'),
      remark('ours_gets_per_8_mib', 'GETs per 8 MiB'),
      remark('ours_cpu_per_gb', 'CPU-s of the node per GB'),
    ],
    secondsMax: 400,
  },
];
