import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { disturbanceMeter, disturbanceWords, othersShare } from './disturbance.js';
import { cpuSecondsOf, cpuSecondsWithChildrenOf } from './processes.js';

test('what is not ours, of what all cores could have given', () => {
  expect([othersShare(3, 1, 4), othersShare(0.99, 1, 4), othersShare(0, 0, 0)]).toEqual([0.5, 0, 0]);
});

test('more than a tenth is worth a word', () => {
  expect(disturbanceWords({ stolenShare: 0.02, othersShare: 0.08 })).toBeUndefined();
  expect(disturbanceWords({ stolenShare: 0.1, othersShare: 0.5 })).toBe('OTHERS HAD 60 % OF THE MACHINE');
});

test('what our own disk took is no disturbance, and a rest that was worse than the whole adds none', () => {
  expect(disturbanceWords({ stolenShare: 0.14, stolenAtRestShare: 0.01, othersShare: 0.02 })).toBeUndefined();
  expect(disturbanceWords({ stolenShare: 0.3, stolenAtRestShare: 0.2, othersShare: 0.02 })).toBe(
    'OTHERS HAD 22 % OF THE MACHINE',
  );
  expect(disturbanceWords({ stolenShare: 0.03, stolenAtRestShare: 0.2, othersShare: 0.02 })).toBeUndefined();
});

test('a calm moment does not excuse a host that took half of the rest', () => {
  expect(disturbanceWords({ stolenShare: 0.5, stolenAtRestShare: 0, othersShare: 0 })).toBe('OTHERS HAD 35 % OF THE MACHINE');
});

test('a child that has ended is ours', () => {
  const meter = disturbanceMeter();
  const [alone, all] = [cpuSecondsOf(process.pid), cpuSecondsWithChildrenOf(process.pid)];
  spawnSync(process.execPath, ['-e', 'while (process.cpuUsage().user < 100_000);']);
  const grown = cpuSecondsWithChildrenOf(process.pid) - all - (cpuSecondsOf(process.pid) - alone);
  expect(grown).toBeGreaterThan(0.05);
  const { othersShare: others } = meter();
  expect(others >= 0 && others <= 1).toBe(true);
});
