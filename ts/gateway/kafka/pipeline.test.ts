import { expect, test } from 'vitest';
import { type FinishedResponse, Pipeline } from './pipeline.js';

function responseOf(byte: number): FinishedResponse {
  return { encoded: { bytes: Uint8Array.of(byte), gaps: [], size: 1 }, sent: () => undefined };
}

test('returns responses in request order, whichever finishes first', () => {
  const pipeline = new Pipeline();
  let readyCount = 0;
  const ready = () => void readyCount++;
  const [first, second, third] = [pipeline.add(ready), pipeline.add(ready), pipeline.add(ready)];
  second(responseOf(2));
  expect([readyCount, pipeline.next()]).toEqual([0, undefined]);
  first({ encoded: undefined, sent: () => undefined });
  expect(readyCount).toBe(1);
  expect(pipeline.next()?.encoded).toBeUndefined();
  expect(pipeline.next()?.encoded?.bytes).toEqual(Uint8Array.of(2));
  expect([pipeline.next(), pipeline.isEmpty]).toEqual([undefined, false]);
  third(responseOf(3));
  expect(readyCount).toBe(2);
  expect(pipeline.next()?.encoded?.bytes).toEqual(Uint8Array.of(3));
  expect(pipeline.isEmpty).toBe(true);
});

test('dropping releases finished responses, even those after an unfinished one, and returns no more', () => {
  const pipeline = new Pipeline();
  const sent: number[] = [];
  const ready = () => undefined;
  const [first, second] = [pipeline.add(ready), pipeline.add(ready)];
  second({ ...responseOf(2), sent: () => sent.push(2) });
  pipeline.drop();
  expect([sent, pipeline.isEmpty]).toEqual([[2], true]);
  first({ ...responseOf(1), sent: () => sent.push(1) });
  expect(pipeline.next()).toBeUndefined();
});

/** A task that logs when it starts and when it is cancelled. `finish` completes its request. */
function taskOf(events: string[], name: string, finish?: () => void) {
  return () => {
    events.push(`${name} began`);
    finish?.();
    return () => void events.push(`${name} called off`);
  };
}

test('an ordered task starts only after all earlier responses are sent, including synchronous ones', () => {
  const pipeline = new Pipeline();
  const events: string[] = [];
  const ready = () => undefined;
  const slow = pipeline.add(ready);
  const fetch = pipeline.add(ready);
  pipeline.runInOrder(taskOf(events, 'first', () => fetch(responseOf(2))));
  const other = pipeline.add(ready);
  pipeline.runInOrder(taskOf(events, 'second'));
  slow(responseOf(1));
  const unsent = pipeline.next();
  expect(events).toEqual([]);
  unsent?.sent();
  expect(events).toEqual(['first began']);
  const next = pipeline.next();
  expect([next?.encoded?.bytes, events]).toEqual([Uint8Array.of(2), ['first began']]);
  next?.sent();
  expect(events).toEqual(['first began', 'second began']);
  other(responseOf(3));
  expect(pipeline.next()?.encoded?.bytes).toEqual(Uint8Array.of(3));
});

test('dropping cancels the running task and never starts the waiting one', () => {
  const pipeline = new Pipeline();
  const events: string[] = [];
  const ready = () => undefined;
  pipeline.add(ready)(responseOf(1));
  const unsent = pipeline.next();
  unsent?.sent();
  pipeline.add(ready);
  pipeline.runInOrder(taskOf(events, 'running'));
  pipeline.add(ready);
  pipeline.runInOrder(taskOf(events, 'waiting'));
  pipeline.drop();
  expect(events).toEqual(['running began', 'running called off']);
});

test('a response sent after the pipeline is dropped starts no task', () => {
  const pipeline = new Pipeline();
  const events: string[] = [];
  const ready = () => undefined;
  pipeline.add(ready)(responseOf(1));
  const unsent = pipeline.next();
  pipeline.add(ready);
  pipeline.runInOrder(taskOf(events, 'waiting'));
  pipeline.drop();
  unsent?.sent();
  expect(events).toEqual([]);
});
