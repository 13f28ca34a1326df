import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { expect, test } from 'vitest';
import type { PartitionDescription } from '../../model/ports.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { describePartitions } from './describe-topic.js';

type Done = (result: Result<PartitionDescription, Failure>) => void;

test('describes partitions with bounded concurrency and returns results in order', () => {
  const waiting: { readonly handle: number; readonly done: Done }[] = [];
  const calls = { describe: (handle: number, done: Done) => void waiting.push({ handle, done }) };
  const partitions = Array.from({ length: 200 }, (_, handle) => ({ calls, route: { handle } }) as unknown as RoutedPartition);
  let received: readonly Result<PartitionDescription, Failure>[] = [];
  describePartitions(partitions, (results) => {
    received = results;
  });
  let maxInFlight = 0;
  while (waiting.length > 0) {
    maxInFlight = Math.max(maxInFlight, waiting.length);
    const { handle, done } = waiting.pop() ?? waiting[0] ?? { handle: 0, done: () => undefined };
    done(ok({ size: handle } as PartitionDescription));
  }
  expect(maxInFlight).toBeLessThanOrEqual(64);
  expect(received.map((result) => result.ok && result.value.size)).toEqual(partitions.map((_, index) => index));
});

test('completes synchronously for an empty list', () => {
  let completionCount = 0;
  describePartitions([], (results) => {
    completionCount += 1;
    expect(results).toEqual([]);
  });
  expect(completionCount).toBe(1);
});
