import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Semaphore } from './semaphore.js';

test('grants reservations in FIFO order without exceeding the budget', () => {
  const reads = new Semaphore(10);
  const started: string[] = [];
  const reserve = (name: string, size: number) => reads.reserve(size, () => started.push(name));
  reserve('a', 6);
  reserve('b', 4);
  reserve('c', 5);
  reserve('small, and not before c', 1);
  expect(started).toEqual(['a', 'b']);
  reads.release(4);
  expect(started).toEqual(['a', 'b']);
  reads.release(6);
  expect(started).toEqual(['a', 'b', 'c', 'small, and not before c']);
});

test('grants a reservation larger than the budget once nothing else is reserved', () => {
  const reads = new Semaphore(10);
  const started: string[] = [];
  reads.reserve(1, () => started.push('small'));
  reads.reserve(100, () => started.push('large'));
  expect(started).toEqual(['small']);
  reads.release(1);
  reads.reserve(1, () => started.push('behind'));
  expect(started).toEqual(['small', 'large']);
  reads.release(100);
  expect(started).toEqual(['small', 'large', 'behind']);
});

test('serves the next reservation without recursion when memory is released immediately', () => {
  const reads = new Semaphore(10);
  const started: number[] = [];
  for (let number = 0; number < 20_000; number += 1) {
    reads.reserve(10, () => {
      started.push(number);
      if (number > 0) reads.release(10);
    });
  }
  reads.release(10);
  expect(started).toHaveLength(20_000);
});

test('tryReserve fails when the size does not fit, or when it would overtake a waiting reservation', () => {
  const memory = new Semaphore(10);
  expect([memory.tryReserve(100), memory.tryReserve(1)]).toEqual([true, false]);
  memory.release(100);
  expect([memory.tryReserve(6), memory.tryReserve(5), memory.freeSize]).toEqual([true, false, 4]);
  memory.reserve(5, () => undefined);
  expect(memory.tryReserve(1)).toBe(false);
});

test('a release wakes the oldest retry and reserves nothing for it, and the last release wakes all', async () => {
  const writes = new Semaphore(2);
  const woken: string[] = [];
  writes.tryReserve(2);
  for (const name of ['a', 'b', 'c']) writes.afterRelease(() => woken.push(name));
  writes.release(1);
  expect(woken).toEqual([]);
  await setImmediate();
  expect([woken, writes.freeSize]).toEqual([['a'], 1]);
  writes.release(1);
  await setImmediate();
  expect(woken).toEqual(['a', 'b', 'c']);
});

test('runs a limited number of tasks at a time, in the order of the calls', async () => {
  const tasks = new Semaphore(2);
  const started: number[] = [];
  const ends = Array.from({ length: 4 }, () => Promise.withResolvers<string>());
  const results = ends.map((end, number) =>
    tasks.run(() => {
      started.push(number);
      return end.promise;
    }),
  );
  await setImmediate();
  expect(started).toEqual([0, 1]);
  ends[1]?.resolve('second');
  expect(await results[1]).toBe('second');
  await setImmediate();
  expect(started).toEqual([0, 1, 2]);
});

test('a task that throws passes its error to the caller and its turn to the next task', async () => {
  const tasks = new Semaphore(1);
  const failing = tasks.run(() => {
    throw new Error('broken');
  });
  const next = tasks.run(() => 'done');
  await expect(failing).rejects.toThrow('broken');
  expect(await next).toBe('done');
});
