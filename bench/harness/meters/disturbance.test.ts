import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { disturbanceMeter, disturbanceWarning, othersShare } from './disturbance.js';
import { cpuSecondsOf, cpuSecondsWithChildrenOf } from './processes.js';

test('computes the load of other processes as a share of the capacity of all cores', () => {
  expect([othersShare(3, 1, 4), othersShare(0.99, 1, 4), othersShare(0, 0, 0)]).toEqual([0.5, 0, 0]);
});

test('warns when other load exceeds 10 %', () => {
  expect(disturbanceWarning({ stolenShare: 0.02, othersShare: 0.08 })).toBeUndefined();
  expect(disturbanceWarning({ stolenShare: 0.1, othersShare: 0.5 })).toBe('OTHERS HAD 60 % OF THE MACHINE');
});

test('discounts steal time caused by our own disk I/O, and never counts more than the overall steal time', () => {
  expect(disturbanceWarning({ stolenShare: 0.14, stolenAtRestShare: 0.01, othersShare: 0.02 })).toBeUndefined();
  expect(disturbanceWarning({ stolenShare: 0.3, stolenAtRestShare: 0.2, othersShare: 0.02 })).toBe(
    'OTHERS HAD 22 % OF THE MACHINE',
  );
  expect(disturbanceWarning({ stolenShare: 0.03, stolenAtRestShare: 0.2, othersShare: 0.02 })).toBeUndefined();
});

test('still warns about 50 % steal time when the idle-disk intervals had none', () => {
  expect(disturbanceWarning({ stolenShare: 0.5, stolenAtRestShare: 0, othersShare: 0 })).toBe('OTHERS HAD 35 % OF THE MACHINE');
});

test('counts the CPU time of an exited child as our own', () => {
  const meter = disturbanceMeter();
  const [alone, all] = [cpuSecondsOf(process.pid), cpuSecondsWithChildrenOf(process.pid)];
  spawnSync(process.execPath, ['-e', 'while (process.cpuUsage().user < 100_000);']);
  const grown = cpuSecondsWithChildrenOf(process.pid) - all - (cpuSecondsOf(process.pid) - alone);
  expect(grown).toBeGreaterThan(0.05);
  const { othersShare: others } = meter();
  expect(others >= 0 && others <= 1).toBe(true);
});
