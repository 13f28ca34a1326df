import { expect, test } from 'vitest';
import type { LogStore, StoreFailure } from '../native/log.js';
import type { Partition } from './partition.js';
import { Removals } from './removals.js';
import { RequestIds } from './request-ids.js';

test('retries a removal that is busy or out of space, and leaves other failures to the next start', () => {
  const requestIds: number[] = [];
  let nowMs = 0;
  const store = { startOperation: (_: number, requestId: number) => void requestIds.push(requestId) } as unknown as LogStore;
  const clock = { monotonicMs: () => nowMs, wallMs: () => 0, after: () => () => undefined };
  const overdue: number[] = [];
  const removals = new Removals(store, new RequestIds(), clock, (count) => overdue.push(count));
  const results: (string | undefined)[] = [];
  removals.start({ handle: 1, index: 0 } as Partition, (failure) => results.push(failure?.error));
  const end = (code?: StoreFailure['code']) =>
    removals.ended(requestIds.shift() ?? -1, code === undefined ? undefined : { code, message: '' });
  const advance = (ms: number) => {
    nowMs += ms;
    removals.tick();
  };
  end('busy');
  advance(10);
  end('no-space');
  advance(19);
  expect(requestIds).toEqual([]);
  advance(1);
  expect([requestIds.length, results]).toEqual([1, []]);
  // A topic deletion waits for at most two seconds.
  advance(2000);
  end('no-space');
  expect([results, overdue]).toEqual([['deletion-incomplete'], [1]]);
  advance(40);
  end();
  expect([results.length, overdue, removals.deadlineMs()]).toEqual([1, [1, 0], Number.POSITIVE_INFINITY]);
  removals.start({ handle: 2, index: 1 } as Partition, (failure) => results.push(failure?.error));
  end('io');
  expect([results[1], removals.deadlineMs()]).toEqual(['deletion-incomplete', Number.POSITIVE_INFINITY]);
});
