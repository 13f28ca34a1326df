import { describe, expect, test } from 'vitest';
import { jobOf, MemoryScheduler } from '../../support/memory-scheduler.js';

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;

test('beyond the limit of paused jobs, the others are postponed, and all run once their author may write again', async () => {
  const node = new MemoryScheduler(2);
  node.denial = 'over quota';
  await node.change({ jobs: [...'abcde'].map((id) => jobOf(id, { everyMs: minuteMs, author: 'ann' })) });
  expect(await node.pass(30 * minuteMs)).toEqual([]);
  expect(await node.describe()).toMatchObject({ count: 5, pausedCount: 2 });
  node.denial = undefined;
  expect(new Set(await node.pass(12 * minuteMs))).toEqual(new Set('abcde'));
});

describe('a request that arrives late', () => {
  const request = (sequence: number, change: object) => ({ requestId: 'client', sequence, ...change });
  const schedule = (sequence: number, value = 'a') => request(sequence, { jobs: [jobOf('a', { delayMs: minuteMs }, value)] });
  const cancel = (sequence: number) => request(sequence, { cancel: ['a'] });

  /** The client's requests are applied in order. Then the first one arrives again, at the next scheduler. */
  async function sentAfter(requests: readonly object[], { isFirstLost = false } = {}) {
    const node = new MemoryScheduler();
    for (const each of requests.slice(Number(isFirstLost))) await node.change(each);
    node.restart();
    await node.change(requests[0] ?? {}).catch(() => undefined);
    return node.pass(2 * minuteMs);
  }

  test.for([false, true])('does not undo the later requests of its client (it was never applied: %s)', async (isFirstLost) => {
    expect(await sentAfter([cancel(1), schedule(2)], { isFirstLost })).toEqual(['a']);
    expect(await sentAfter([schedule(1), cancel(2)], { isFirstLost })).toEqual([]);
    const versions = [1, 2, 3, 4, 5, 6, 7].map((sequence) => schedule(sequence, `version ${sequence}`));
    expect(await sentAfter(versions, { isFirstLost })).toEqual(['version 7']);
  });

  test.for([cancel(1), { requestId: 'once', cancel: ['a'] }])(
    "does not undo another client's work, also if it changed nothing at first (%o)",
    async (first) => {
      expect(await sentAfter([first, { jobs: [jobOf('a', { delayMs: minuteMs })] }])).toEqual(['a']);
    },
  );

  test('gets the first response, whatever has happened to its jobs since', async () => {
    const node = new MemoryScheduler();
    await node.change({ jobs: [jobOf('b', { delayMs: hourMs })] });
    const change = request(1, { jobs: [jobOf('a', { delayMs: 1000 })], cancel: ['b', '__proto__'] });
    const response = await node.change(change);
    expect(await node.pass(2000)).toEqual(['a']);
    for (let count = 0; count < 6; count++) await node.change({ jobs: ['a', 'b'].map((id) => jobOf(id, { delayMs: hourMs })) });
    expect(await node.change(change)).toEqual(response);
    expect([response.cancelled, (await node.describe()).count]).toEqual([[true, false], 2]);
  });
});

describe('a second call with the same job', () => {
  test('moves the deadline of a single job, and schedules it again after it has run', async () => {
    const node = new MemoryScheduler();
    const remind = () => node.change({ jobs: [jobOf('a', { delayMs: 10 * minuteMs })] });
    await remind();
    await node.pass(8 * minuteMs);
    expect(await remind()).toMatchObject({ jobs: [{ isNew: true }] });
    expect([await node.pass(8 * minuteMs), await node.pass(3 * minuteMs)]).toEqual([[], ['a']]);
    await remind();
    expect(await node.pass(11 * minuteMs)).toEqual(['a']);
  });

  test('leaves a repeating job as it is', async () => {
    const node = new MemoryScheduler();
    const start = () => node.change({ jobs: [jobOf('a', { everyMs: 10 * minuteMs, author: 'ann' })] });
    await start();
    await node.pass(8 * minuteMs);
    expect(await start()).toMatchObject({ jobs: [{ isNew: false }] });
    expect(await node.pass(3 * minuteMs)).toEqual(['a']);
  });
});

describe('a clock that is eight hours ahead', () => {
  test('sends no job and takes no delay while it is not confirmed', async () => {
    const node = new MemoryScheduler();
    await node.change({ jobs: [jobOf('a', { delayMs: hourMs })] });
    [node.skewMs, node.isClockConfirmed] = [8 * hourMs, false];
    node.restart();
    await expect(node.change({ jobs: [jobOf('b', { delayMs: 0 })] })).rejects.toMatchObject({ retriable: true });
    expect(await node.pass(minuteMs)).toEqual([]);
    [node.skewMs, node.isClockConfirmed] = [0, true];
    expect([await node.pass(58 * minuteMs), await node.pass(2 * minuteMs)]).toEqual([[], ['a']]);
  });

  test.for(['while the node runs', 'with a restart'])('leaves no job late once it is corrected %s', async (how) => {
    const node = new MemoryScheduler();
    const startMs = Date.now();
    await node.change({ jobs: [jobOf('tick', { everyMs: minuteMs, author: 'ann' })] });
    node.skewMs = 8 * hourMs;
    await node.pass(2000);
    const delayed = Array.from({ length: 2500 }, (_, index) => jobOf(`${index}`, { delayMs: 5 * minuteMs }, 'delayed'));
    for (let index = 0; index < delayed.length; index += 500) await node.change({ jobs: delayed.slice(index, index + 500) });
    const at = { atMs: startMs + 9 * hourMs };
    await node.change({ jobs: [jobOf('fixed', at), jobOf('hourly', { ...at, everyMs: hourMs, author: 'ann' })] });
    await node.change({ cancel: ['7'] });

    node.skewMs = 0;
    if (how === 'with a restart') node.restart();
    expect(await node.pass(4.5 * minuteMs)).toEqual(Array(4).fill('tick'));
    expect((await node.pass(minuteMs)).filter((value) => value === 'delayed')).toHaveLength(2499);
    const { next } = await node.describe();
    expect(next).toMatchObject([{ id: 'tick' }, { id: 'fixed', ...at }, { id: 'hourly', ...at }]);
  });
});
