import { expect, test } from 'vitest';
import { jobOf, MemoryScheduler } from '../../support/memory-scheduler.js';

const minuteMs = 60_000;

test('beyond the limit of paused jobs, the others are postponed, and all run once their author may write again', async () => {
  const node = new MemoryScheduler(2);
  node.denial = 'over quota';
  await node.change({ jobs: [...'abcde'].map((id) => jobOf(id, { everyMs: minuteMs, author: 'ann' })) });
  expect(await node.pass(30 * minuteMs)).toEqual([]);
  expect(await node.describe()).toMatchObject({ count: 5, pausedCount: 2 });
  node.denial = undefined;
  expect(new Set(await node.pass(12 * minuteMs))).toEqual(new Set('abcde'));
});
