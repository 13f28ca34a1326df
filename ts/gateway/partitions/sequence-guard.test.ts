import { prematureSequence } from '@millrace/protocol/errors';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { expect, test } from 'vitest';
import { ProducerSequenceGuard } from './sequence-guard.js';

const overloaded = { error: 'overloaded' } as const;
const logExpects = (expectedSequence: number) => ({ error: 'out-of-order-sequence', expectedSequence }) as const;

function harness() {
  const gapChanges: boolean[] = [];
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
  const view = { namesThisNode: false };
  const guard = new ProducerSequenceGuard(clock, (hasGap) => gapChanges.push(hasGap));
  const batch = (baseSequence: number, producerEpoch = 0, partition = 't 0', leaderEpoch = 1) => {
    const plan = new BatchPlan([{ timestamp: 0, key: null, value: null }]);
    const bytes = new Uint8Array(plan.size);
    plan.write(bytes, crc32c, { producerId: 7n, producerEpoch, baseSequence });
    const check = guard.checkFor(partition, bytes, leaderEpoch, () => view.namesThisNode);
    if (check === undefined) throw new Error('the batch has no producer id');
    return check;
  };
  const errorFor = (...args: Parameters<typeof batch>) => batch(...args).rejection()?.error;
  return { gapChanges, clock, view, guard, batch, errorFor };
}

test('rejects batches after a rejected one as out of order until that one is retried', () => {
  const { gapChanges, batch, errorFor } = harness();
  batch(0).onRejected(overloaded);
  expect([errorFor(100), errorFor(110)]).toEqual(['out-of-order-sequence', 'out-of-order-sequence']);
  expect(errorFor(100, 0, 't 1')).toBeUndefined();
  expect([errorFor(0), errorFor(100)]).toEqual([undefined, undefined]);
  expect(gapChanges).toEqual([true, false]);
});

test('tracks the lowest rejected sequence, whatever the order of rejections', () => {
  const { batch, errorFor } = harness();
  for (const first of [100, 0, 110]) batch(first).onRejected(overloaded);
  expect([errorFor(100), errorFor(0), errorFor(100)]).toEqual(['out-of-order-sequence', undefined, undefined]);
});

test('still rejects a batch that arrived before the retry, even if it is checked after it', () => {
  const { batch } = harness();
  const [first, second] = [batch(0), batch(100)];
  first.onRejected(overloaded);
  const [retry, next] = [batch(0), batch(100)];
  const errors = [retry, second, next].map((one) => one.rejection()?.error);
  expect(errors).toEqual([undefined, 'out-of-order-sequence', undefined]);
});

test('handles sequence wraparound and accepts batches before the gap', () => {
  const { batch, errorFor } = harness();
  batch(2 ** 31 - 10).onRejected(overloaded);
  expect([errorFor(5), errorFor(2 ** 31 - 20), errorFor(5)]).toEqual([
    'out-of-order-sequence',
    undefined,
    'out-of-order-sequence',
  ]);
});

test('forgets a gap when the producer bumps its epoch or the gap expires', () => {
  const { gapChanges, clock, batch, errorFor } = harness();
  batch(0).onRejected(overloaded);
  expect([errorFor(0, 1), errorFor(100)]).toEqual([undefined, undefined]);
  batch(0).onRejected(overloaded);
  clock.nowMs += 600_000;
  expect(errorFor(0, 0, 't 1')).toBeUndefined();
  expect(gapChanges).toEqual([true, false, true, false]);
});

test('timeouts and permanent errors do not block later batches', () => {
  const { gapChanges, guard, batch, errorFor } = harness();
  for (const error of ['timed-out', 'invalid-batch'] as const) batch(0).onRejected({ error });
  expect([errorFor(100), gapChanges, guard.checkFor('t 0', new Uint8Array(3))]).toEqual([undefined, [], undefined]);
});

test('after a redirect, batches in flight are redirected too, and the gap is soon forgotten because another node fills it', () => {
  const { gapChanges, clock, batch, errorFor } = harness();
  batch(0).onRejected({ error: 'not-leader' });
  expect(errorFor(100)).toBe('not-leader');
  clock.nowMs += 1000;
  expect([errorFor(0, 0, 't 1'), gapChanges, errorFor(100)]).toEqual([undefined, [true, false], undefined]);
});

test('a gap from an earlier leader epoch never causes a sequence error, because another leader may have filled it', () => {
  const { clock, batch, errorFor } = harness();
  batch(0).onRejected(overloaded);
  expect(errorFor(100, 0, 't 0', 3)).toBe('not-leader');
  clock.nowMs += 1000;
  expect([errorFor(100), errorFor(100, 0, 't 0', 3)]).toEqual(['out-of-order-sequence', undefined]);
});

test.each(['overloaded', 'disk-full', 'storage-failed', 'not-enough-replicas', 'leader-not-available', 'unknown-topic'] as const)(
  'batches after one that was rejected as %s are premature, so that librdkafka keeps its producer epoch',
  (error) => {
    const { batch } = harness();
    const [first, queued] = [batch(0), batch(100)];
    first.onRejected({ error });
    const rejections = [batch(110), batch(0), queued, batch(100)].map((one) => one.rejection());
    expect(rejections).toEqual([prematureSequence, undefined, prematureSequence, undefined]);
  },
);

test('leaves the decision to the log once the producer has abandoned the missing batch', () => {
  const { clock, guard, batch } = harness();
  batch(0).onRejected(overloaded);
  clock.nowMs += 1000;
  const rejections = Array.from({ length: 11 }, () => batch(100).rejection());
  expect(rejections).toEqual([...Array(10).fill(prematureSequence), undefined]);
  expect(guard.reported('t 0', logExpects(0))).toEqual(logExpects(0));
});

test('redirects a late batch that the log finds out of order only because of the redirected one', () => {
  const { clock, guard, batch, errorFor } = harness();
  batch(50).onRejected({ error: 'not-leader' });
  clock.nowMs += 1000;
  expect(errorFor(100)).toBeUndefined();
  expect([50, 60].map((sequence) => guard.reported('t 0', logExpects(sequence)).error)).toEqual([
    'not-leader',
    'out-of-order-sequence',
  ]);
});

test.each([
  ['has closed', 1000],
  ['is still open', 0],
])('after the leadership has returned, a batch behind a redirected one gets no sequence error if the gap %s', (_, laterMs) => {
  const { clock, guard, batch } = harness();
  const next = batch(112, 0, 't 0', 3);
  // Another leader stores 108 to 110 meanwhile, so this log lacks only 111.
  batch(108).onRejected({ error: 'not-leader' });
  for (const sequence of [111, 109]) batch(sequence, 0, 't 0', 3).onRejected({ error: 'not-leader' });
  clock.nowMs += laterMs;
  if (laterMs > 0) expect(next.rejection()).toBeUndefined();
  expect([111, 112].map((sequence) => guard.reported('t 0', logExpects(sequence)).error)).toEqual([
    'not-leader',
    'out-of-order-sequence',
  ]);
});

test('a leader that was still opening the partition keeps the gap for as long as it leads, since no other node can fill it', () => {
  const { gapChanges, clock, view, batch, errorFor } = harness();
  view.namesThisNode = true;
  batch(0).onRejected({ error: 'not-leader' });
  clock.nowMs += 5000;
  expect([errorFor(100), gapChanges]).toEqual(['not-leader', [true]]);
  view.namesThisNode = false;
  clock.nowMs += 1000;
  expect([errorFor(0, 0, 't 1'), gapChanges]).toEqual([undefined, [true, false]]);
});

test('keeps no gap for a name that is too long for a topic', () => {
  const { batch } = harness();
  expect(batch(0, 0, `${'t'.repeat(249)} -2147483648`)).toBeDefined();
  expect(() => batch(0, 0, `${'t'.repeat(1000)} 0`)).toThrow('no producer id');
});
