import { atLeast, cases, remark, type Scenario } from './definition.js';

export const backupScenario: Scenario = {
  name: 'backup',
  program: 'backup.js',
  cases: cases('upload', 'restore'),
  coresAwake: ['none'],
  headline: { ours: 'ours_mb_per_s', peer: 'rclone_mb_per_s', unit: 'MB/s' },
  goals: [atLeast('rate_ratio', 0.8)],
  remarks: [remark('copied_mb', 'MB copied')],
  secondsMax: 300,
};
