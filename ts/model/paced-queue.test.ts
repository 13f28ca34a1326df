import { expect, test } from 'vitest';
import { PacedQueue } from './paced-queue.js';

function setUp(countMax = 100) {
  const state = { nowMs: 0, timers: [] as { atMs: number; callback: () => void }[], order: [] as string[] };
  const after = (delayMs: number, callback: () => void) => {
    state.timers.push({ atMs: state.nowMs + delayMs, callback });
    return () => void state.timers.pop();
  };
  const queue = new PacedQueue({ monotonicMs: () => state.nowMs, wallMs: () => 0, after }, countMax);
  const add = (name: string, costMs: number) =>
    queue.add(name.charAt(0), () => {
      state.nowMs += costMs;
      state.order.push(name);
    });
  const runTimers = () => {
    for (let timer = state.timers.shift(); timer !== undefined; timer = state.timers.shift()) {
      state.nowMs = timer.atMs;
      timer.callback();
    }
  };
  return { state, queue, add, runTimers };
}

test('cheap tasks run at once', () => {
  const { state, add } = setUp();
  for (const name of ['a1', 'a2', 'b1']) add(name, 1);
  expect([state.order, state.timers]).toEqual([['a1', 'a2', 'b1'], []]);
});

test('costly tasks get half of the time, in order, and another key does not wait for all of them', () => {
  const { state, add, runTimers } = setUp();
  for (const name of ['a1', 'a2', 'a3', 'a4']) add(name, 20);
  add('b1', 0);
  expect(state.order).toEqual(['a1']);
  runTimers();
  expect([state.order, state.nowMs]).toEqual([['a1', 'a2', 'b1', 'a3', 'a4'], 140]);
});

test('one key cannot fill the queue for the others, and a flush runs what waits', () => {
  const { state, queue, add } = setUp(2);
  expect(['a1', 'a2', 'a3', 'a4', 'b1', 'c1', 'd1'].filter((name) => !add(name, 20))).toEqual(['a4', 'd1']);
  queue.flush();
  expect([state.order.length, state.timers]).toEqual([5, []]);
});
