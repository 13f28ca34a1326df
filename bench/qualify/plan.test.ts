import { expect, test } from 'vitest';
import { type Drive, GiB, type Plan, planFor, sizingFor } from './plan.js';

const drivesOf = (count: number, freeGib: number): readonly Drive[] =>
  Array.from({ length: count }, (_, device) => ({ path: `/mnt/${device}`, device, freeSize: freeGib * GiB }));

test('a full run takes under half an hour, and writes no more to four drives of 30 TB than to one of 1 TB', () => {
  for (const drives of [drivesOf(4, 28_000), drivesOf(1, 930)]) {
    const plan = planFor(drives, 64, false) as Plan;
    expect(plan.seconds).toBeLessThan(30 * 60);
    expect(plan).toMatchObject({ runSizeMax: 32 * GiB, writtenSizeMax: 883 * GiB });
  }
});

test('the journals and two runs take at most half of the free space of the fullest drive', () => {
  const drives = [...drivesOf(3, 1000), { path: '/mnt/3', device: 3, freeSize: 100 * GiB }];
  expect(planFor(drives, 64, false)).toMatchObject({ runSizeMax: 17 * GiB });
});

test('names each drive that has too little space, and counts the journals of all directories on one filesystem', () => {
  expect(planFor(drivesOf(2, 30), 8, false)).toHaveProperty('cases');
  const shared = drivesOf(2, 30).map((drive) => ({ ...drive, device: 0 }));
  expect(planFor(shared, 8, false)).toEqual(['/mnt/0 has 30 GiB free, and needs 36', '/mnt/1 has 30 GiB free, and needs 36']);
});

test('no case changes the page cache or needs the generator that keeps the cores awake', () => {
  const { cases } = planFor(drivesOf(1, 1000), 8, false) as Plan;
  expect(cases.filter((one) => one.case.includes('page cache') || one.coresAwake.includes('on'))).toEqual([]);
  expect(cases.map(({ coresAwake }) => coresAwake.length)).toEqual([1, 1, 1, 1, 1]);
});

test.each([
  [{ shards: 1, drivesCount: 1, coresCount: 2, memorySize: 4 * GiB }, 8, { heapGib: 1, ioThreads: 8, networkThreads: 3 }],
  [{ shards: 6, drivesCount: 3, coresCount: 16, memorySize: 32 * GiB }, 12, { heapGib: 4, ioThreads: 12, networkThreads: 4 }],
  [{ shards: 64, drivesCount: 4, coresCount: 128, memorySize: 512 * GiB }, 64, { heapGib: 6, ioThreads: 16, networkThreads: 8 }],
])('%j gives each shard the same number of partitions, and Kafka at least its defaults', (host, partitions, kafka) => {
  expect(sizingFor(host)).toEqual({ partitions, kafka });
});
