import { expect, test } from 'vitest';
import { profileSettings, readProfile } from '../../model/config/hardware-profile.js';
import { choose, reasonsOf, settingsOf } from './choose.js';
import type { DirectAppendPoint, Measurements, SyncPoint } from './measurements.js';

const GiB = 2 ** 30;
const cores = (from: number, count: number) => Array.from({ length: count }, (_, index) => from + index);

const sync = (method: SyncPoint['method'], depth: number, size: number, p50Us: number, countPerSecond = 1000): SyncPoint => {
  return { method, depth, size, areCoresAwake: false, p50Us, p99Us: p50Us * 3, countPerSecond };
};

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
    sync('linked', 1, 4096, 100),
    { ...sync('linked', 1, 4096, 90), areCoresAwake: true },
    sync('dsync', 1, 4096, 98),
    ...[800, 1900, 2000, 2010].map((count, index) => sync('linked', index + 1, 256 * 1024, 500, count)),
  ],
  segmentWrites: [
    { use: 'direct', rate: 900, cpu: 0.3 },
    { use: 'buffered', rate: 1500, cpu: 0.5 },
  ],
  ioBackends: [
    { io: 'uring', rate: 500, cpu: 0.4 },
    { io: 'fallback', rate: 600, cpu: 0.3 },
  ],
  directAppends: [
    { method: 'journal', size: 384 * 1024, rate: 200 },
    { method: 'segment', size: 384 * 1024, rate: 300 },
  ],
  preallocation: { size: 2 ** 24, p50Us: 100, p99Us: 200 },
  backgroundLoad: 0,
  latencies: { journalWrites: [0.1], roundTrips: [0.2] },
  segmentWriteDepths: [4, 16, 64].map((depth) => ({ depth, rate: 1000 })),
  reads: [],
  roundTrip: { p50Us: 40, p99Us: 90 },
  copyRate: 6000,
  crcRate: 40_000,
  clientBatchUs: 200,
  codecs: [],
};

const chosen = (found: Partial<Measurements>) => settingsOf(choose({ ...server, ...found }));

test('produces a valid profile for a typical server', () => {
  const settings = chosen({});
  expect(settings).toEqual({
    shards: 7,
    memory: '2048MiB',
    journal: '1024MiB',
    sync: 'linked',
    'journal-writes-max': 3,
    'page-cache': 'direct',
    'segment-writes-max': 16,
  });
  expect(readProfile('p', { name: 'p', about: '', isVerified: true, settings })).toMatchObject({ ok: true });
});

test("with two NUMA nodes, pins data threads to separate physical cores on the disk's node", () => {
  const numaNodes = [
    { node: 0, cores: [...cores(0, 4), ...cores(8, 4)] },
    { node: 1, cores: [...cores(4, 4), ...cores(12, 4)] },
  ];
  const topology = { cores: cores(0, 16), physicalCores: cores(0, 8), numaNodes, diskNode: 1, nics: [] };
  expect(chosen({ topology })).toMatchObject({ shards: 3, cores: '5-7' });
});

test("the cgroup's CPU quota limits the shards", () => {
  expect(chosen({ coresCount: 3 })).toMatchObject({ shards: 2 });
});

test('a single core still gets one shard', () => {
  expect(chosen({ topology: { ...server.topology, cores: [0], physicalCores: [0] } })).toMatchObject({ shards: 1 });
});

test('scales memory with the threads, and limits shards when memory is short', () => {
  const many = {
    cores: cores(0, 17),
    physicalCores: cores(0, 17),
    numaNodes: [{ node: 0, cores: cores(0, 17) }],
    diskNode: undefined,
    nics: [],
  };
  expect(chosen({ topology: many, memorySize: 64 * GiB })).toMatchObject({ memory: '4096MiB' });
  expect(chosen({ topology: many, memorySize: 2 * GiB })).toMatchObject({ shards: 8, memory: '512MiB' });
});

test('rates a sync method by its worst mode, and keeps the default unless the other is significantly faster', () => {
  const linked = sync('linked', 1, 4096, 300);
  const [good, bad] = [sync('dsync', 1, 4096, 100), { ...sync('dsync', 1, 4096, 4000), areCoresAwake: true }];
  expect(chosen({ syncs: [linked, good] })).toMatchObject({ sync: 'dsync' });
  expect(chosen({ syncs: [linked, good, bad] })).toMatchObject({ sync: 'linked' });
  expect(chosen({ syncs: [linked, { ...good, p50Us: 290 }] })).toMatchObject({ sync: 'linked' });
  expect(chosen({ syncs: [good] })).toMatchObject({ sync: 'dsync' });
});

test('keeps the default number of concurrent journal writes unless another is significantly faster', () => {
  const journalWrites = (...counts: readonly number[]) => {
    return { syncs: counts.map((count, index) => sync('linked', index + 2, 256 * 1024, 500, count)) };
  };
  expect(chosen(journalWrites(2000, 1900, 2100))).toMatchObject({ 'journal-writes-max': 3 });
  expect(chosen(journalWrites(1000, 1100, 2000))).toMatchObject({ 'journal-writes-max': 4 });
});

test('changes the write depth and the I/O backend when that is significantly faster', () => {
  const rates = [100, 200, 900].map((rate, index) => ({ depth: 4 ** (index + 1), rate }));
  const threads = { io: 'fallback', rate: 900, cpu: 0.3 } as const;
  const uring = { io: 'uring', rate: 500, cpu: 0.4 } as const;
  expect(chosen({ segmentWriteDepths: rates, ioBackends: [uring, threads] })).toMatchObject({
    'segment-writes-max': 64,
    io: 'fallback',
  });
  expect(chosen({ ioBackends: [threads] })).not.toHaveProperty('io');
});

test('raises the minimum group commit size when the fixed cost per sync is high', () => {
  const journalWrites = (small: number, large: number) => {
    return chosen({ syncs: [sync('linked', 1, 4096, small), sync('linked', 1, 256 * 1024, large)] });
  };
  expect(journalWrites(140, 680)).not.toHaveProperty('journal-write-size-min');
  expect(journalWrites(8000, 10_000)).toMatchObject({ 'journal-write-size-min': '1024KiB' });
  expect(journalWrites(20, 700)).toMatchObject({ 'journal-write-size-min': '16KiB' });
});

test('sets the direct append threshold to the smallest size that pays off, or very high if none does', () => {
  const chosenBy = (...rates: readonly (readonly [journal: number, segment: number])[]) => {
    const directAppends = rates.flatMap(([journal, segment], index): readonly DirectAppendPoint[] => {
      const size = [128, 384, 1024][index] ?? 0;
      return [
        { method: 'journal', size: size * 1024, rate: journal },
        { method: 'segment', size: size * 1024, rate: segment },
      ];
    });
    return chosen({ directAppends })['direct-append-size-min'];
  };
  expect(chosenBy([100, 110], [200, 190], [300, 500])).toBeUndefined();
  expect(chosenBy([100, 150], [200, 300], [300, 500])).toBe('128KiB');
  expect(chosenBy([100, 50], [200, 100], [300, 290])).toBe('1024KiB');
  expect(chosenBy([100, 50], [200, 100], [300, 100])).toBe('8MiB');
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
  const nothing = {
    syncs: [],
    segmentWrites: [],
    segmentWriteDepths: [],
    ioBackends: [],
    directAppends: [],
    preallocation: undefined,
  };
  const settings = chosen(nothing);
  expect(Object.keys(settings)).toEqual(['shards', 'memory', 'journal']);
});

test('ignores a page cache mode that uses little CPU but is far too slow', () => {
  const slow = { use: 'direct', rate: 100, cpu: 0.1 } as const;
  expect(chosen({ segmentWrites: [slow, { use: 'dontcache', rate: 1500, cpu: 0.4 }] })).toMatchObject({
    'page-cache': 'dontcache',
  });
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
