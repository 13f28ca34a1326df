import { expect, test } from 'vitest';
import { layoutRows } from './directory-verdicts.js';
import type { Facts, SyncFact } from './facts.js';
import { type Row, table } from './format.js';
import { canRun, evaluateChecks } from './verdicts.js';

const sync: SyncFact = { io: 'uring', areCoresAwake: false, error: '', p50Us: 90, p99Us: 200, count: 200 };

/** A machine that passes every check. */
const healthy: Facts = {
  kernel: '6.8.0-40-generic',
  node: '20.19.0',
  coreCount: 16,
  numaNodeCount: 1,
  hugePages: 'madvise',
  clockSource: 'tsc',
  uring: { error: '', hasSingleIssuer: true, hasDeferTaskrun: true },
  sockets: { error: '', kind: 'uring', fallbackReason: '' },
  uringDisabled: 0,
  seccompMode: 0,
  openFiles: { soft: 1_048_576, hard: 1_048_576 },
  memlock: { soft: Number.POSITIVE_INFINITY, hard: Number.POSITIVE_INFINITY },
  isRoot: false,
  dataDirectory: '/srv/data',
  probedDirectory: '/srv/data',
  mount: { point: '/srv', type: 'xfs', source: '/dev/nvme0n1', options: ['rw', 'noatime'] },
  devices: [{ name: 'nvme0n1', model: 'Some SSD', writeCache: 'write through' }],
  directory: {
    error: '',
    freeSize: 2 ** 40,
    totalSize: 2 ** 41,
    directError: '',
    directMemoryAlignment: 4,
    directPositionAlignment: 512,
    hasCachestat: true,
  },
  syncs: [sync, { ...sync, areCoresAwake: true }],
};

const forbidden = {
  error: 'Operation not permitted (os error 1)',
  hasSingleIssuer: false,
  hasDeferTaskrun: false,
};
const lowMemlock = { soft: 8 << 20, hard: Number.POSITIVE_INFINITY };
const problems = (facts: Partial<Facts>): readonly Row[] =>
  evaluateChecks({ ...healthy, ...facts }).filter(({ verdict }) => verdict !== 'ok');

test('a healthy machine gets no advice', () => {
  expect(problems({})).toEqual([]);
  expect(canRun(evaluateChecks(healthy))).toBe(true);
});

test.each<[string, Partial<Facts>, string, string]>([
  ['a volatile cache', { devices: [{ name: 'sda', model: '', writeCache: 'write back' }] }, 'write cache', 'power cut'],
  ['an old kernel', { kernel: '5.15.0' }, 'kernel', '6.1 or newer'],
  ['io_uring disabled', { uring: forbidden, uringDisabled: 2 }, 'io_uring', 'sysctl -w kernel.io_uring_disabled=0'],
  ['io_uring restricted to a group', { uring: forbidden, uringDisabled: 1 }, 'io_uring', 'kernel.io_uring_group'],
  ['io_uring blocked by seccomp', { uring: forbidden, seccompMode: 2 }, 'io_uring', 'seccomp'],
  ['io_uring not built into the kernel', { uring: forbidden }, 'io_uring', 'CONFIG_IO_URING'],
  [
    'sockets without io_uring',
    { sockets: { error: '', kind: 'epoll', fallbackReason: 'io_uring_setup: not permitted' } },
    'Kafka sockets',
    'io_uring',
  ],
  [
    'a kernel that does not report page cache residency',
    { directory: { ...healthy.directory, hasCachestat: false } },
    'reads of old data',
    'cachestat',
  ],
  ['io_uring without DEFER_TASKRUN', { uring: { ...healthy.uring, hasDeferTaskrun: false } }, 'io_uring', 'DEFER_TASKRUN'],
  ['a memlock limit', { memlock: lowMemlock }, 'memlock', 'LimitMEMLOCK=infinity'],
  ['huge pages disabled', { hugePages: 'never' }, 'huge pages', 'echo madvise'],
  ['a low open file limit', { openFiles: { soft: 1024, hard: 4096 } }, 'open files', 'LimitNOFILE'],
  ['a slow clock source', { clockSource: 'hpet' }, 'clock source', 'tsc'],
  ['one core', { coreCount: 1 }, 'cores', 'two or more'],
  ['two NUMA nodes', { numaNodeCount: 2 }, 'cores', 'numactl'],
  ['an in-memory filesystem', { mount: { point: '/', type: 'tmpfs', source: 'tmpfs', options: [] } }, 'filesystem', 'memory'],
  [
    'write barriers disabled',
    { mount: { point: '/', type: 'ext4', source: 'x', options: ['nobarrier'] } },
    'filesystem',
    'stable media',
  ],
  [
    'a filesystem that is not benchmarked',
    { mount: { point: '/', type: 'btrfs', source: 'x', options: [] } },
    'filesystem',
    'ext4 and xfs',
  ],
  ['low disk space', { directory: { ...healthy.directory, freeSize: 2 ** 30 } }, 'free space', 'retention'],
])('%s: warns with advice, and a node can still run', (_name, facts, check, advice) => {
  const found = problems(facts);
  expect(found.map((row) => [row.check, row.verdict])).toEqual([[check, 'warn']]);
  expect(found[0]?.advice).toContain(advice);
  expect(canRun(evaluateChecks({ ...healthy, ...facts }))).toBe(true);
});

test.each<[string, Partial<Facts['directory']>, string]>([
  ['no write permission', { error: 'Permission denied' }, 'data directory'],
  ['no O_DIRECT', { directError: 'Invalid argument' }, 'O_DIRECT'],
  ['an alignment above the journal block size', { directPositionAlignment: 65_536 }, 'O_DIRECT'],
  ['a full disk', { freeSize: 2 ** 20 }, 'free space'],
])('%s: fails the check', (_name, directory, check) => {
  const rows = evaluateChecks({ ...healthy, directory: { ...healthy.directory, ...directory } });
  expect(rows.filter(({ verdict }) => verdict === 'fail').map((row) => row.check)).toEqual([check]);
  expect(canRun(rows)).toBe(false);
});

test('ignores a low memlock limit for root or without io_uring', () => {
  expect(problems({ memlock: lowMemlock, isRoot: true })).toEqual([]);
  expect(problems({ memlock: lowMemlock, uring: forbidden }).map(({ check }) => check)).toEqual(['io_uring']);
});

test('the advice for a slow sync depends on the other sync measurements', () => {
  const slow = { ...sync, p50Us: 4000 };
  const adviceFor = (...syncs: SyncFact[]) => problems({ syncs }).map(({ advice }) => advice);
  expect(adviceFor(slow, { ...sync, areCoresAwake: true })[0]).toContain('deep sleep states');
  expect(adviceFor(slow)[0]).toContain('this device is slow');
});

test('the table prints advice below its row', () => {
  const rows: Row[] = [
    { check: 'a', value: '1', verdict: 'ok', advice: '' },
    { check: 'long', value: '2', verdict: 'fail', advice: 'fix it' },
  ];
  expect(table(rows)).toBe('ok    a     1\nFAIL  long  2\n            → fix it\n');
});

test('a second drive that is not writable fails the check', () => {
  const second = { ...healthy, directory: { ...healthy.directory, error: 'Permission denied' } };
  expect(canRun(evaluateChecks(healthy, second))).toBe(false);
});

test('warns of data directories that share a disk, and of the only one on the root filesystem', () => {
  const on = (path: string, disk: string) => ({ path, disk, isOnRootFilesystem: disk === 'sda' });
  const found = (...drives: ReturnType<typeof on>[]) => layoutRows(drives).map(({ verdict, value }) => `${verdict}: ${value}`);
  expect(found(on('/a', 'nvme0n1'), on('/b', 'nvme1n1'))).toEqual(['ok: 2 separate devices: nvme0n1, nvme1n1']);
  expect(found(on('/a', 'nvme0n1'), on('/b', 'nvme0n1'), on('/c', 'sda'))).toEqual([
    'warn: /a and /b are both on nvme0n1',
    'warn: /c is on the root filesystem',
  ]);
});
