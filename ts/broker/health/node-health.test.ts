import { pino } from 'pino';
import { expect, test } from 'vitest';
import type { NodeHealth } from '../threads/messages.js';
import { DriveHealth } from './drive-health.js';
import { HealthMonitor } from './node-health.js';

const logged: string[] = [];
const log = pino({ level: 'info' }, { write: (line: string) => void logged.push(line) });

function createMonitor(threadsCount: number, drivesCount = 1) {
  const create = (_: unknown, id: number) =>
    new DriveHealth({ id, path: `/mnt/${id}`, shardsCount: 1 }, log, () => monitor.broadcast());
  const healths: readonly DriveHealth[] = Array.from({ length: drivesCount }, create);
  const broadcasts: NodeHealth[] = [];
  const ports = {
    log,
    threadsCount,
    drives: { healths, statuses: [] },
    groupLags: { update: async () => undefined },
    broadcast: (one: NodeHealth) => void broadcasts.push(one),
  };
  const monitor = new HealthMonitor(ports, 'info');
  return { monitor, broadcasts, healths };
}

const fullDisk = { error: 'disk-full', message: 'full' } as const;

test('an offline log directory rejects writes even when the disk has free space', () => {
  const { monitor, broadcasts, healths } = createMonitor(1);
  healths[0]?.setFullDisk(fullDisk);
  expect([monitor.rejection, broadcasts.at(-1)?.isReady]).toEqual([fullDisk, false]);
  healths[0]?.onOffline(0, 'EIO');
  healths[0]?.setFullDisk(undefined);
  expect(broadcasts.at(-1)).toMatchObject({
    isReady: false,
    produceRejection: { error: 'storage-failed' },
    reasons: ['shard 0: EIO'],
  });
});

test('a node is ready and accepts writes until its last drive fails or fills', () => {
  const { broadcasts, healths } = createMonitor(2, 2);
  healths[0]?.onOffline(0, 'EIO');
  expect([broadcasts.at(-1)?.isReady, broadcasts.at(-1)?.produceRejection]).toEqual([true, undefined]);
  healths[1]?.setFullDisk(fullDisk);
  expect(broadcasts.at(-1)).toMatchObject({ isReady: false, reasons: ['shard 0: EIO', 'full'] });
});

test('a draining node is not ready but still accepts writes', () => {
  const { monitor, broadcasts } = createMonitor(1);
  monitor.drain();
  expect([broadcasts.at(-1)?.isReady, broadcasts.at(-1)?.produceRejection]).toEqual([false, undefined]);
});

test('broadcasts usage only after every thread has reported', () => {
  const { monitor, broadcasts } = createMonitor(2);
  const usage = { topics: [], commits: { commits: [], totalCount: 0 }, skipped: [] };
  const [first, second] = [{}, {}];
  monitor.setUsage(first, usage);
  expect(broadcasts).toHaveLength(0);
  monitor.setUsage(second, usage);
  expect(broadcasts).toHaveLength(1);
});

test('logs a log level change under the more verbose of the two levels', () => {
  const { monitor } = createMonitor(1);
  const changes = () => logged.filter((line) => line.includes('log level')).length;
  monitor.setLogLevel('error');
  expect(changes()).toBe(1);
  monitor.setLogLevel('info');
  expect(changes()).toBe(2);
});
