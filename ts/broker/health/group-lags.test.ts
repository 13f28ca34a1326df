import type { TopicId } from '@millrace/protocol/ids';
import { expect, test } from 'vitest';
import type { GroupCommits } from '../../coordinator/groups/group-commits.js';
import { noNode } from '../../model/cluster.js';
import { type LogLookup, noRecord } from '../../model/log-lookup.js';
import { type GroupLagReport, GroupLags } from './group-lags.js';

const [topicId, deletedId] = ['1', '2'] as unknown as readonly [TopicId, TopicId];

/** Each partition ends at 100. The record at offset N was written at N seconds, except that offset 99 is a transaction marker. */
function setUp(leaders: readonly number[]) {
  const state = { nowMs: 1_000_000, start: 0, end: 100, markerOffset: 99, silent: noNode, asked: [] as LogLookup[] };
  let report: GroupLagReport | undefined;
  const lags = new GroupLags({
    clock: { monotonicMs: () => state.nowMs, wallMs: () => state.nowMs },
    topicOf: (name) => (name === 'orders' ? { topicId, partitions: leaders.map((leader) => ({ leader })) } : undefined),
    async lookUp(nodeId, lookups) {
      state.asked.push(...lookups);
      expect(lookups.filter(({ partition }) => leaders[partition] !== nodeId)).toEqual([]);
      const resultOf = ({ offset, isStart }: LogLookup) =>
        offset === undefined ? (isStart ? state.start : state.end) : offset === state.markerOffset ? noRecord : 1000 * offset;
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
  const lagAfter = async (seconds: number, commit: GroupCommits) => {
    for (let left = seconds; left > 0; left -= 5) await update([commit]);
    return report?.lags[0] ?? report?.uncommitted?.[0];
  };
  return {
    state,
    lags,
    update,
    lagAfter,
    latest: () => report,
    readsCount: () => state.asked.filter(({ offset }) => offset !== undefined).length,
  };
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
    { ...committed('queue', 0, 98), dueOffsets: Float64Array.of(15) },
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
    expect([lags.filter(([, , seconds]) => seconds !== undefined).length, state.asked.length]).toEqual([knownCount, 1004]);
  }
  await update(at(30));
  await update(at(30));
  expect(new Set((await update(at(30))).map(([, , seconds]) => seconds))).toEqual(new Set([state.nowMs / 1000 - 30]));
  expect(readsCount()).toBe(0);
});

test('the oldest record of a lag comes with its partition and the last commit there', async () => {
  const commit = { ...committed('g', 0, 20, 1, 5), committedAtMs: Float64Array.of(900_000, 500_000) };
  expect((await setUp([1, 1]).lagAfter(5, commit))?.oldest).toMatchObject({ partition: 1, offset: 5, committedAtMs: 500_000 });
});

test.each([[[0, 200]], [[]]])('with the commits %j, a partition without an offset lags once it has grown', async (offsets) => {
  const { state, lagAfter } = setUp([1, 1]);
  expect((await lagAfter(600, committed('g', ...offsets)))?.oldest).toBeUndefined();
  state.end++;
  expect((await lagAfter(5, committed('g', ...offsets)))?.oldest).toMatchObject({ partition: offsets.length / 2, offset: 100 });
});

test('a group that waited at an open transaction has no lag in seconds after that has aborted', async () => {
  const { state, lagAfter } = setUp([1]);
  await lagAfter(10, committed('g', 0, 98));
  [state.end, state.markerOffset] = [101, 98];
  expect(await lagAfter(35, committed('g', 0, 98))).toMatchObject({ seconds: 0, oldest: undefined });
});

test('records that were deleted unread are remembered for an hour after the group has moved on', async () => {
  const { state, lagAfter } = setUp([1]);
  state.start = 40;
  expect((await lagAfter(10, committed('g', 0, 5)))?.lost).toMatchObject({ count: 35 });
  expect((await lagAfter(3500, committed('g', 0, 100)))?.lost).toMatchObject({ count: 35 });
  expect((await lagAfter(200, committed('g', 0, 100)))?.lost).toBeUndefined();
});

test('a group that deletes what it has just committed loses nothing, although its commits are reported late', async () => {
  const { state, lagAfter } = setUp([1]);
  for (let offset = 10; offset < 100; offset += 10) {
    state.start = offset;
    expect((await lagAfter(5, committed('g', 0, offset - 10)))?.lost).toBeUndefined();
  }
});

test('a group that waits for its turn keeps its lag, and costs no lookup', async () => {
  const { state, lags, lagAfter, latest } = setUp([1]);
  const lag = await lagAfter(5, { ...committed('g', 0, 5), isIdle: true });
  [state.asked, state.nowMs] = [[], state.nowMs + 5000];
  await lags.update([{ commits: [], waiting: [{ group: 'g', topic: 'orders', isIdle: true }], totalCount: 1 }]);
  expect([latest()?.lags, state.asked]).toEqual([[lag], []]);
});

test('a group with members gets its lag in seconds at once, behind any number without', async () => {
  const abandoned = Array.from({ length: 3000 }, (_, index) => ({ ...committed(`g${index}`, 0, 5), isIdle: true }));
  expect((await setUp([1]).update([...abandoned, committed('running', 0, 5)]))[0]).toEqual(['running', 95, 1000]);
});
