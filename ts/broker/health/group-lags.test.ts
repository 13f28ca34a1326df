import type { TopicId } from '@millrace/protocol/ids';
import { expect, test } from 'vitest';
import type { GroupCommits } from '../../coordinator/groups/group-commits.js';
import { noNode } from '../../model/cluster.js';
import { type LogLookup, noRecord } from '../../model/log-lookup.js';
import { type GroupLagReport, GroupLags } from './group-lags.js';

const [topicId, deletedId] = ['1', '2'] as unknown as readonly [TopicId, TopicId];

/** Each partition ends at 100. The record at offset N was written at N seconds, except that offset 99 is a transaction marker. */
function setUp(leaders: readonly number[]) {
  const state = { nowMs: 1_000_000, end: 100, markerOffset: 99, silent: noNode, asked: [] as LogLookup[] };
  let report: GroupLagReport | undefined;
  const lags = new GroupLags({
    clock: { monotonicMs: () => state.nowMs, wallMs: () => state.nowMs },
    topicOf: (name) => (name === 'orders' ? { topicId, partitions: leaders.map((leader) => ({ leader })) } : undefined),
    async lookUp(nodeId, lookups) {
      state.asked.push(...lookups);
      expect(lookups.filter(({ partition }) => leaders[partition] !== nodeId)).toEqual([]);
      const resultOf = ({ offset }: LogLookup) =>
        offset === undefined ? state.end : offset === state.markerOffset ? noRecord : 1000 * offset;
      return nodeId === state.silent ? [] : lookups.map(resultOf);
    },
    onReport: (each) => {
      report = each;
    },
  });
  const update = async (commits: readonly GroupCommits[]) => {
    [state.asked, state.nowMs] = [[], state.nowMs + 5000];
    await lags.update([{ commits, totalCount: commits.length }]);
    return report?.lags.map(({ group, records, seconds }) => [group, records, seconds]) ?? [];
  };
  const stuckAfter = async (seconds: number, commit: GroupCommits) => {
    for (let left = seconds; left > 0; left -= 5) await update([commit]);
    return (report?.lags[0] ?? report?.uncommitted?.[0])?.waiting;
  };
  return { state, update, stuckAfter, readsCount: () => state.asked.filter(({ offset }) => offset !== undefined).length };
}

const committed = (group: string, ...offsets: readonly number[]): GroupCommits => {
  return { group, topic: 'orders', topicId, isIdle: false, offsets: Float64Array.from(offsets) };
};

test('sums the records over all leaders, and takes the age of the oldest', async () => {
  const { update } = setUp([2, 3]);
  const commits = [
    committed('late', 0, 10, 1, 5),
    committed('ahead', 0, 101),
    committed('at-marker', 0, 99),
    { ...committed('queue', 0, 98), startOffsets: Float64Array.of(15) },
    { ...committed('outdated', 0, 10), topicId: deletedId },
    { ...committed('deleted', 0, 10), topic: 'deleted' },
  ];
  expect(await update(commits)).toEqual([
    ['late', 185, 1000],
    ['ahead', 0, 0],
    ['at-marker', 1, 0],
    ['queue', 2, 990],
  ]);
});

test('a lag is unknown while one of its partitions is offline or has a leader that does not respond', async () => {
  const { state, update } = setUp([2, 3, noNode]);
  const commits = [committed('here', 0, 100), committed('silent', 0, 100, 1, 5), committed('offline', 0, 100, 2, 100)];
  await update(commits);
  state.silent = 3;
  expect(await update(commits)).toEqual([
    ['here', 0, 0],
    ['silent', undefined, undefined],
    ['offline', undefined, undefined],
  ]);
});

test('3,000 groups share the high watermarks and take turns at reading, and those that do not move cost no more reads', async () => {
  const { state, update, readsCount } = setUp([2, 3]);
  const at = (offset: number) => Array.from({ length: 3000 }, (_, index) => committed(`g${index}`, 0, offset, 1, 100));
  await update(at(100));
  for (const knownCount of [1000, 2000, 3000]) {
    const lags = await update(at(knownCount / 100));
    expect([lags.filter(([, , seconds]) => seconds !== undefined).length, state.asked.length]).toEqual([knownCount, 1002]);
  }
  await update(at(30));
  await update(at(30));
  expect(new Set((await update(at(30))).map(([, , seconds]) => seconds))).toEqual(new Set([state.nowMs / 1000 - 30]));
  expect(readsCount()).toBe(0);
});

test('a group is stuck once one partition has waited for 90 seconds, although its others move', async () => {
  const { stuckAfter } = setUp([1, 1]);
  expect(await stuckAfter(85, committed('g', 0, 10, 1, 5))).toBeUndefined();
  expect(await stuckAfter(10, committed('g', 0, 20, 1, 5))).toEqual({
    partition: 1,
    offset: 5,
    sinceMs: 1_005_000,
    members: 'running',
  });
  expect(await stuckAfter(5, committed('g', 0, 20, 1, 6))).toBeUndefined();
});

test.each([
  ['has read everything', committed('g', 0, 100)],
  ['has only a transaction marker left', committed('g', 0, 99)],
  ['has no members', { ...committed('g', 0, 5), isIdle: true }],
  [
    'is a queue with one postponed job',
    { ...committed('g', 0, 99), startOffsets: Float64Array.of(15), postponedCounts: Float64Array.of(1) },
  ],
])('a group that %s is not stuck, and neither is a member that then starts', async (_, commit) => {
  const { stuckAfter } = setUp([1]);
  expect([await stuckAfter(600, commit), await stuckAfter(60, committed('g', 0, 5))]).toEqual([undefined, undefined]);
});

test('a group that has twice committed after ten minutes is stuck only after twenty', async () => {
  const { stuckAfter } = setUp([1]);
  for (const offset of [1, 2]) await stuckAfter(600, committed('g', 0, offset));
  expect(await stuckAfter(1100, committed('g', 0, 3))).toBeUndefined();
  expect(await stuckAfter(200, committed('g', 0, 3))).toBeDefined();
});

test('a new coordinator finds a stuck group within seconds, and knows since when', async () => {
  const commit = { ...committed('g', 0, 5), committedAtMs: Float64Array.of(500_000) };
  expect(await setUp([1]).stuckAfter(15, commit)).toMatchObject({ sinceMs: 500_000 });
});

test('a consumer that keeps crashing on one record is stuck', async () => {
  const { stuckAfter } = setUp([1]);
  for (const isIdle of [false, true, false, true]) await stuckAfter(isIdle ? 40 : 5, { ...committed('g', 0, 5), isIdle });
  expect(await stuckAfter(5, committed('g', 0, 5))).toMatchObject({ offset: 5 });
});

test.each([
  ['timed out', 30, true, 'lost'],
  ['left while it was stuck', 300, false, 'lost'],
  ['left in good order', 5, false, undefined],
])('a group whose last member %s is told from the others', async (_, seconds, isAbandoned, members) => {
  const { state, stuckAfter } = setUp([1]);
  await stuckAfter(seconds, committed('g', 0, 5));
  const empty = { ...committed('g', 0, 5), isIdle: true, isAbandoned };
  expect((await stuckAfter(600, empty))?.members).toBe(members);
  state.end++;
  expect(await stuckAfter(5, empty)).toMatchObject({ members: members ?? 'stopped', sinceMs: 1_005_000 });
  expect(await stuckAfter(60, committed('g', 0, 5))).toBeUndefined();
});

test.each([[[0, 200]], [[]]])('with the commits %j, a partition without an offset waits once it has grown', async (offsets) => {
  const { state, stuckAfter } = setUp([1, 1]);
  expect(await stuckAfter(600, committed('g', ...offsets))).toBeUndefined();
  state.end++;
  expect(await stuckAfter(95, committed('g', ...offsets))).toMatchObject({ partition: offsets.length / 2, offset: 100 });
});

test('a queue whose due jobs are not finished is stuck, although no new ones arrive', async () => {
  const queue = { ...committed('g', 0, 97), startOffsets: Float64Array.of(15), postponedCounts: Float64Array.of(1) };
  expect(await setUp([1]).stuckAfter(95, queue)).toMatchObject({ offset: 15 });
});

test('a group that waited at an open transaction is not stuck after that has aborted', async () => {
  const { state, stuckAfter } = setUp([1]);
  await stuckAfter(10, committed('g', 0, 98));
  [state.end, state.markerOffset] = [101, 98];
  expect(await stuckAfter(85, committed('g', 0, 98))).toBeUndefined();
});

test('the usual time of a group that commits rarely is remembered while it has no lag', async () => {
  const { state, stuckAfter } = setUp([1]);
  for (const offset of [100, 101, 102]) {
    await stuckAfter(5, committed('g', 0, offset));
    state.end++;
    expect((await stuckAfter(300, committed('g', 0, offset))) === undefined).toBe(offset === 102);
  }
});
