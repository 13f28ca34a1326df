import { expect, test } from 'vitest';
import type { LogStore, StoreFailure } from '../native/log.js';
import { Operations } from './operations.js';
import { RequestIds } from './request-ids.js';

/** Sets up a fake store that records its operations. The test decides how each ends. */
function setUp() {
  const calls: { readonly handle: number; readonly requestId: number; readonly kind: string; readonly to: number }[] = [];
  let nowMs = 0;
  let isClosed = false;
  const store = {
    startOperation: (handle: number, requestId: number, kind: string, to: number) => {
      if (isClosed) return { code: 'closed', message: 'the log is closed' };
      calls.push({ handle, requestId, kind, to });
      return undefined;
    },
  } as unknown as LogStore;
  const clock = { monotonicMs: () => nowMs, wallMs: () => 0, after: () => () => undefined };
  const operations = new Operations(store, new RequestIds(), clock);
  const ends: string[] = [];
  const start = (handle: number, to: number) =>
    operations.start(handle, 'log-start', to, (failure) => ends.push(`${handle} to ${to}: ${failure?.code ?? 'done'}`));
  const end = (failure?: StoreFailure) => operations.ended(calls.shift()?.requestId ?? -1, failure);
  const advance = (ms: number) => {
    nowMs += ms;
    operations.tick();
  };
  const close = () => {
    isClosed = true;
  };
  return { operations, start, end, advance, close, ends, inFlight: () => calls.map(({ handle, to }) => `${handle} to ${to}`) };
}

const busy: StoreFailure = { code: 'busy', message: '' };

test('runs the operations of one partition in order, and those of different partitions concurrently', () => {
  const { operations, start, end, advance, ends, inFlight } = setUp();
  start(1, 10);
  start(1, 11);
  start(2, 20);
  expect(inFlight()).toEqual(['1 to 10', '2 to 20']);
  expect(operations.deadlineMs()).toBe(Number.POSITIVE_INFINITY);
  end();
  // The next operation starts in the next tick, which the deadline requests.
  expect([inFlight(), operations.deadlineMs()]).toEqual([['2 to 20'], 0]);
  advance(0);
  expect(inFlight()).toEqual(['2 to 20', '1 to 11']);
  end();
  end({ code: 'out-of-range', message: '' });
  expect(ends).toEqual(['1 to 10: done', '2 to 20: done', '1 to 11: out-of-range']);
  start(1, 12);
  expect(inFlight()).toEqual(['1 to 12']);
});

test('retries a busy operation with exponential backoff and keeps its position', () => {
  const { operations, start, end, advance, ends, inFlight } = setUp();
  start(1, 10);
  start(1, 11);
  for (const waitMs of [2, 4, 8, 16, 32, 64, 100, 100]) {
    end(busy);
    advance(waitMs - 1);
    expect(inFlight()).toEqual([]);
    expect(operations.deadlineMs()).toBeGreaterThan(0);
    advance(1);
    expect(inFlight()).toEqual(['1 to 10']);
  }
  end();
  advance(0);
  end();
  expect(ends).toEqual(['1 to 10: done', '1 to 11: done']);
});

test('fails every operation on a closed store and ignores unknown request ids', () => {
  const { operations, start, advance, close, ends } = setUp();
  expect(operations.ended(77)).toBe(false);
  close();
  start(1, 10);
  start(1, 11);
  advance(0);
  expect(ends).toEqual(['1 to 10: offline', '1 to 11: offline']);
});
