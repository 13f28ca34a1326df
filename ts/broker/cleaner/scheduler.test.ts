import { setImmediate as settle } from 'node:timers/promises';
import type { TopicId } from '@millrace/protocol/ids';
import { expect, test } from 'vitest';
import type { PassReport } from '../../native/cleaning.js';
import type { CompactedLog } from '../../shard/cleaning.js';
import { type CleanedShard, CleanerScheduler } from './scheduler.js';

const backoffMs = 1000;
const counts = { readSize: 0, writtenSize: 0, replacedSize: 0, removedRecords: 0, keysCount: 0, isMapFull: false };

/** A log's number is its topic ID, its handle and the ID of its plans. Even numbers are on shard 0. */
function logOf(number: number, fields: Partial<CompactedLog> = {}): CompactedLog {
  const sizes = { cleanSize: 100, dirtySize: 100, uncleanableSize: 0, firstDirty: 0, overdueMs: 0 };
  return { topicId: String(number) as TopicId, partition: 0, handle: number, isDue: true, ...sizes, ...fields };
}

async function createFixture(logs: CompactedLog[], threadsCount = 1) {
  const state = { nowMs: 0, uncleanableCount: 0, timer: undefined as (() => void) | undefined };
  const running = new Map<number, (report: PassReport) => void>();
  const events: string[] = [];
  const shardOf = (shard: number): CleanedShard => ({
    surveyCleaning: async () => logs.filter(({ handle }) => handle % 2 === shard),
    planCleaning: async ({ handle }) => ({ planId: handle, inputSize: 0, dirtySize: 0 }),
    endCleaning: async (_log, planId, end) => events.push(`${end} ${planId}`) > 0 && end === 'swap',
  });
  const after = (_delayMs: number, callback: () => void) => {
    state.timer = callback;
    return () => void Object.assign(state, { timer: undefined });
  };
  const scheduler = new CleanerScheduler(
    {
      clock: { monotonicMs: () => state.nowMs, wallMs: () => 0, after },
      shards: [0, 1].map(shardOf),
      run: (planId) => new Promise((resolve) => running.set(planId, resolve)),
      cancel: (planId) => events.push(`cancel ${planId}`),
      onSurvey: (_logs, uncleanableCount) => Object.assign(state, { uncleanableCount }),
      onPass: () => undefined,
    },
    { threadsCount, backoffMs },
  );
  const finish = async (planId: number, outcome: PassReport['outcome'] = 'complete') => {
    const resolve = running.get(planId);
    running.delete(planId);
    resolve?.({ outcome, ...counts });
    await settle();
  };
  const wait = async (ms: number) => {
    state.nowMs += ms;
    state.timer?.();
    await settle();
  };
  scheduler.start();
  await settle();
  return { scheduler, state, events, finish, wait, running: () => [...running.keys()] };
}

test('cleans the most overdue log first, then the dirtiest of all shards, and none that is not due', async () => {
  const overdue = logOf(4, { dirtySize: 1, overdueMs: 5 });
  const logs = [logOf(0), logOf(1, { dirtySize: 900 }), logOf(2, { dirtySize: 300 }), logOf(3, { isDue: false }), overdue];
  const { events, finish, running } = await createFixture(logs);
  for (const expected of [4, 1, 2, 0]) {
    expect(running()).toEqual([expected]);
    await finish(expected);
  }
  expect([running(), events]).toEqual([[], ['swap 4', 'swap 1', 'swap 2', 'swap 0']]);
});

test('runs one pass per thread, and never two over one log', async () => {
  const { finish, wait, running } = await createFixture(
    [logOf(0, { dirtySize: 900 }), logOf(1, { dirtySize: 300 }), logOf(2)],
    2,
  );
  await wait(backoffMs);
  expect(running()).toEqual([0, 1]);
  await finish(1);
  expect(running()).toEqual([0, 2]);
});

test('a log that stays due waits for the backoff, unless its pass was partial', async () => {
  const { finish, wait, running } = await createFixture([logOf(0)]);
  await finish(0, 'partial');
  expect(running()).toEqual([0]);
  await finish(0);
  expect(running()).toEqual([]);
  await wait(backoffMs);
  expect(running()).toEqual([0]);
});

test('a failed log counts as uncleanable and is retried at doubling intervals, while others are cleaned', async () => {
  const logs = [logOf(0, { dirtySize: 900 }), logOf(1)];
  const { state, events, finish, wait, running } = await createFixture(logs);
  await finish(0, 'failed');
  await finish(1);
  logs.pop();
  expect([events, state.uncleanableCount]).toEqual([['fail 0', 'swap 1'], 1]);
  for (const [pauseMs, outcome] of [
    [60_000, 'failed'],
    [120_000, 'complete'],
  ] as const) {
    await wait(pauseMs - 1);
    expect(running()).toEqual([]);
    await wait(1);
    expect(running()).toEqual([0]);
    await finish(0, outcome);
  }
  expect(state.uncleanableCount).toBe(0);
});

test('cancels the pass over a topic that is deleted or no longer compacted', async () => {
  const logs = [logOf(0), logOf(1), logOf(2)];
  const { scheduler, events, wait } = await createFixture(logs, 3);
  scheduler.forgetTopic('1' as TopicId);
  logs.pop();
  await wait(backoffMs);
  expect(events).toEqual(['cancel 1', 'cancel 2']);
});

test('stopping cancels the running pass, waits until its plan is returned, and starts no other', async () => {
  const { scheduler, state, events, finish, running } = await createFixture([logOf(0, { dirtySize: 900 }), logOf(1)]);
  void scheduler.stop().then(() => events.push('stopped'));
  await settle();
  await finish(0, 'abandoned');
  expect([events, running(), state.timer]).toEqual([['cancel 0', 'discard 0', 'stopped'], [], undefined]);
});
