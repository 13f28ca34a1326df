import { expect, test } from 'vitest';
import { profileSettings, readProfile } from '../../model/config/hardware-profile.js';
import { choose, reasonsOf, settingsOf } from './choose.js';
import { type Measurements, type SyncPoint, type WritePoint, writeKinds } from './measurements.js';

const GiB = 2 ** 30;
const cores = (from: number, count: number) => Array.from({ length: count }, (_, index) => from + index);

const sync = (depth: number, size: number, p50Us: number, countPerSecond = 1000): SyncPoint => {
  return { depth, size, areCoresAwake: false, p50Us, p99Us: p50Us * 3, countPerSecond };
};

/** io_uring does every kind of write at 1500 MB/s and 0.4 CPU seconds per GB. The arguments are the thread pool's figures. */
function writesWith(...threads: readonly (readonly [rate: number, cpu: number])[]): readonly WritePoint[] {
  return writeKinds.flatMap((kind, index) => {
    const [rate = 0, cpu = 0] = threads[index] ?? [];
    return [
      { kind, io: 'uring', rate: 1500, cpu: 0.4 },
      { kind, io: 'fallback', rate, cpu },
    ];
  });
}

/** A server with one disk and one NUMA node. */
const server: Measurements = {
  coresCount: 64,
  topology: {
    cores: cores(0, 8),
    physicalCores: cores(0, 8),
    numaNodes: [{ node: 0, cores: cores(0, 8) }],
    diskNode: undefined,
    nics: [],
  },
  memorySize: 32 * GiB,
  io: 'uring',
  syncs: [
    sync(1, 4096, 100),
    { ...sync(1, 4096, 90), areCoresAwake: true },
    ...[800, 1900, 2000, 2010].map((count, index) => sync(index + 1, 256 * 1024, 500, count)),
  ],
  writes: writesWith([1400, 0.4], [1400, 0.4], [1400, 0.4]),
  preallocation: { size: 2 ** 24, p50Us: 100, p99Us: 200 },
  backgroundLoad: 0,
  segmentWriteDepths: [4, 16, 64].map((depth) => ({ depth, rate: 1000 })),
};

const chosen = (found: Partial<Measurements>) => settingsOf(choose({ ...server, ...found }));

test('produces a valid profile for a typical server', () => {
  const settings = chosen({});
  expect(settings).toEqual({ shards: 7, journal: '1024MiB' });
  expect(readProfile('p', { name: 'p', about: '', isVerified: true, settings })).toMatchObject({ ok: true });
});

test("the cgroup's CPU quota limits the shards", () => {
  expect(chosen({ coresCount: 3 })).toMatchObject({ shards: 2 });
});

test('a single core still gets one shard', () => {
  expect(chosen({ topology: { ...server.topology, cores: [0], physicalCores: [0] } })).toMatchObject({ shards: 1 });
});

test('limits shards when memory is short', () => {
  const many = {
    cores: cores(0, 17),
    physicalCores: cores(0, 17),
    numaNodes: [{ node: 0, cores: cores(0, 17) }],
    diskNode: undefined,
    nics: [],
  };
  expect(chosen({ topology: many, memorySize: 64 * GiB })).toMatchObject({ shards: 16 });
  expect(chosen({ topology: many, memorySize: 2 * GiB })).toMatchObject({ shards: 8 });
});

test('keeps the default number of concurrent journal writes unless another is significantly faster', () => {
  const journalWrites = (...counts: readonly number[]) => {
    return { syncs: counts.map((count, index) => sync(index + 2, 256 * 1024, 500, count)) };
  };
  expect(chosen(journalWrites(2000, 1900, 2100))).not.toHaveProperty('journal-writes-max');
  expect(chosen(journalWrites(1000, 1100, 2000))).toMatchObject({ 'journal-writes-max': 4 });
});

test('changes the number of segment writes in flight when that is significantly faster', () => {
  const segmentWriteDepths = [100, 200, 900].map((rate, index) => ({ depth: 4 ** (index + 1), rate }));
  expect(chosen({ segmentWriteDepths })).toMatchObject({ 'segment-writes-max': 64 });
});

test('chooses the thread pool only if it is better at most kinds of write and worse at none', () => {
  const [faster, cheaper, equal, slower] = [
    [2500, 0.6],
    [1500, 0.2],
    [1600, 0.35],
    [900, 0.1],
  ] as const;
  expect(chosen({ writes: writesWith(faster, cheaper, equal) })).toMatchObject({ io: 'fallback' });
  expect(chosen({ writes: writesWith(faster, equal, equal) })).not.toHaveProperty('io');
  expect(chosen({ writes: writesWith(faster, faster, slower) })).not.toHaveProperty('io');
  expect(chosen({ writes: server.writes.filter(({ io }) => io === 'fallback') })).not.toHaveProperty('io');
});

test('raises the minimum group commit size when the fixed cost per sync is high', () => {
  const journalWrites = (small: number, large: number) => {
    return chosen({ syncs: [sync(1, 4096, small), sync(1, 256 * 1024, large)] });
  };
  expect(journalWrites(140, 680)).not.toHaveProperty('journal-write-size-min');
  expect(journalWrites(8000, 10_000)).toMatchObject({ 'journal-write-size-min': '1024KiB' });
  expect(journalWrites(20, 700)).toMatchObject({ 'journal-write-size-min': '16KiB' });
});

test('preallocates enough to last until the next preallocation completes', () => {
  const slow = (p99Us: number) => chosen({ preallocation: { size: 2 ** 24, p50Us: 100, p99Us } })['segment-preallocate-max'];
  // At 1500 MB/s, 4 MiB takes 2.8 ms.
  expect([2700, 2900, 1e9].map(slow)).toEqual([undefined, '32MiB', '1024MiB']);
});

test('gives a reason for every setting, including those left at their default', () => {
  expect(Object.keys(reasonsOf(choose(server))).sort()).toEqual([...profileSettings].sort());
});

test('keeps the default for anything that could not be measured', () => {
  const settings = chosen({ syncs: [], writes: [], segmentWriteDepths: [], preallocation: undefined });
  expect(Object.keys(settings)).toEqual(['shards', 'journal']);
});

test('produces a valid profile for a very large machine', () => {
  const all = cores(0, 64);
  const topology = { ...server.topology, cores: all, physicalCores: all, numaNodes: [{ node: 0, cores: all }] };
  const settings = chosen({ topology, memorySize: 512 * GiB });
  expect(settings.shards).toBe(63);
  expect(readProfile('p.json', { name: 'large', about: 'a test', isVerified: false, settings })).toMatchObject({ ok: true });
});

test('the shards are a multiple of the drives, and each drive gets at least one', () => {
  const drive = { path: '/a', disk: 'nvme0n1', syncP50Us: 20, syncP99Us: 40, rate: 2000 };
  const shardsWith = (count: number) => Number(chosen({ drives: new Array(count).fill(drive) })['shards']);
  const most = Number(chosen({})['shards']);
  expect([shardsWith(most - 1), shardsWith(most + 1)]).toEqual([most - 1, most + 1]);
});
