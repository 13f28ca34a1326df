import { expect, test } from 'vitest';
import { initialState, mayRead, nextState, pageCapacity, pageMax, type ReadEvent, type ReadState } from './reading.js';

const after = (...events: readonly ReadEvent[]): ReadState => events.reduce(nextState, initialState);
const places = [
  { partition: 0, offset: 10, end: 20 },
  { partition: 1, offset: 5, end: 5 },
];
const opened: ReadEvent = { type: 'opened', places };
const batch = (partition: number, nextOffset: number, shown: number): ReadEvent => ({
  type: 'batch',
  partition,
  nextOffset,
  shown,
});

test('reads nothing before the start positions are known', () => {
  expect(mayRead(initialState)).toBe(false);
});

test('goes live immediately when there is nothing to catch up on', () => {
  expect(after({ type: 'opened', places: [{ partition: 0, offset: 5, end: 5 }] }).phase.name).toBe('live');
});

test('goes live once every partition has reached its initial end offset', () => {
  const both: ReadEvent = {
    type: 'opened',
    places: [
      { partition: 0, offset: 0, end: 4 },
      { partition: 1, offset: 0, end: 2 },
    ],
  };
  expect(after(both, batch(0, 9, 9)).phase).toMatchObject({ name: 'catching-up' });
  expect(after(both, batch(0, 9, 9), batch(1, 1, 1)).phase).toMatchObject({ name: 'catching-up' });
  const live = after(both, batch(0, 9, 9), batch(1, 2, 1));
  expect(live.phase.name).toBe('live');
  expect(pageCapacity(live)).toBeUndefined();
});

test('stops at a full page and loads another on continue', () => {
  const held = after(opened, batch(0, 15, pageMax));
  expect(held.phase.name).toBe('held');
  expect(mayRead(held)).toBe(false);
  const on = nextState(held, { type: 'continue' });
  expect(mayRead(on)).toBe(true);
  expect(pageCapacity(on)).toBe(pageMax);
  expect(nextState(on, batch(0, 20, 5)).phase.name).toBe('live');
});

test('goes live when a page fills exactly at the end', () => {
  expect(after(opened, batch(0, 20, pageMax)).phase.name).toBe('live');
});

test('pausing and resuming preserves the state in every phase', () => {
  for (const events of [[], [opened], [opened, batch(0, 20, 1)]] as const) {
    const paused = after(...events, { type: 'pause' });
    expect(mayRead(paused)).toBe(false);
    expect(nextState(paused, { type: 'continue' })).toEqual(after(...events));
  }
});

test('a batch in flight during a pause still counts', () => {
  expect(after(opened, { type: 'pause' }, batch(0, 20, 1), { type: 'continue' }).phase.name).toBe('live');
});

test('the ended and failed phases are final', () => {
  const failed = after(opened, { type: 'failed', why: 'x' });
  expect(failed.phase).toEqual({ name: 'failed', why: 'x' });
  expect(nextState(failed, opened).phase.name).toBe('failed');
  expect(mayRead(after(opened, { type: 'ended', why: 'deleted' }, { type: 'continue' }))).toBe(false);
});

test('does not wait for an end offset that disappeared while a page was held', () => {
  const held = after(opened, batch(0, 15, pageMax));
  expect(held.phase.name).toBe('held');
  const without = nextState(held, batch(0, Number.POSITIVE_INFINITY, 0));
  expect(without.phase.name).toBe('held');
  expect(nextState(without, { type: 'continue' }).phase.name).toBe('live');
});
