import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { disturbanceMeter, disturbanceWarning, otherProcessesShare } from './disturbance.js';
import { cpuSecondsOf, cpuSecondsWithChildrenOf } from './processes.js';

test('computes the load of other processes as a share of the capacity of all cores', () => {
  expect([otherProcessesShare(3, 1, 4), otherProcessesShare(0.99, 1, 4), otherProcessesShare(0, 0, 0)]).toEqual([0.5, 0, 0]);
});

test('warns when other load exceeds 10 %', () => {
  expect(disturbanceWarning({ stealShare: 0.02, otherProcessesShare: 0.08 })).toBeUndefined();
  expect(disturbanceWarning({ stealShare: 0.1, otherProcessesShare: 0.5 })).toBe('OTHER LOAD USED 60 % OF THE MACHINE');
});

test('discounts steal time caused by our own disk I/O, and never counts more than the overall steal time', () => {
  expect(disturbanceWarning({ stealShare: 0.14, idleDiskStealShare: 0.01, otherProcessesShare: 0.02 })).toBeUndefined();
  expect(disturbanceWarning({ stealShare: 0.3, idleDiskStealShare: 0.2, otherProcessesShare: 0.02 })).toBe(
    'OTHER LOAD USED 22 % OF THE MACHINE',
  );
  expect(disturbanceWarning({ stealShare: 0.03, idleDiskStealShare: 0.2, otherProcessesShare: 0.02 })).toBeUndefined();
});

test('still warns about 50 % steal time when the idle-disk intervals had none', () => {
  expect(disturbanceWarning({ stealShare: 0.5, idleDiskStealShare: 0, otherProcessesShare: 0 })).toBe(
    'OTHER LOAD USED 35 % OF THE MACHINE',
  );
});

test('counts the CPU time of an exited child as our own', () => {
  const meter = disturbanceMeter();
  const [alone, all] = [cpuSecondsOf(process.pid), cpuSecondsWithChildrenOf(process.pid)];
  spawnSync(process.execPath, ['-e', 'while (process.cpuUsage().user < 100_000);']);
  const grown = cpuSecondsWithChildrenOf(process.pid) - all - (cpuSecondsOf(process.pid) - alone);
  expect(grown).toBeGreaterThan(0.05);
  const { otherProcessesShare: others } = meter();
  expect(others >= 0 && others <= 1).toBe(true);
});
