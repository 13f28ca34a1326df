import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { expect, test } from 'vitest';
import type { HostResult } from '../../model/assignment.js';
import { ShardFailures } from './shard-failures.js';

const orders = '1'.repeat(32) as TopicId;
const diskFull: Failure = { error: 'disk-full' };

function createFixture() {
  const lines: (readonly [Record<string, unknown>, string])[] = [];
  const log = { error: (fields: Record<string, unknown>, text: string) => lines.push([fields, text]) };
  const failures = new ShardFailures({ monotonicMs: () => 0 }, log as never, (topicId) =>
    topicId === orders ? 'orders' : undefined,
  );
  const report = (results: readonly HostResult[]) => {
    failures.report(0, results);
    return lines.splice(0);
  };
  return report;
}

const offline = (count: number, failure = diskFull): readonly HostResult[] =>
  Array.from({ length: count }, (_, partition) => ({ topicId: orders, partition, failure }));

test('logs one line for a topic without disk space, regardless of partition count and retries', () => {
  const report = createFixture();
  const logged = report(offline(2000));
  expect(logged).toMatchObject([[{ topic: 'orders', partitionsCount: 2000, failure: diskFull }, /keeps retrying/]]);
  expect(logged[0]?.[0]['partitions']).toHaveLength(20);
  expect(report(offline(2000))).toEqual([]);
  expect(report(offline(7))).toMatchObject([[{ partitionsCount: 7 }, {}]]);
});

test('logs again when a partition fails after it has recovered', () => {
  const report = createFixture();
  expect(report(offline(1))).toHaveLength(1);
  expect(report([{ topicId: orders, partition: 0, handle: 3 }])).toEqual([]);
  expect(report(offline(1))).toHaveLength(1);
});

test('logs a separate line for each kind of failure in a topic', () => {
  const damaged = { topicId: orders, partition: 9, failure: { error: 'storage-failed' } } as const;
  const removal = { topicId: orders, partition: 8, failure: { error: 'storage-failed' }, isRemoval: true } as const;
  const texts = createFixture()([...offline(2), damaged, removal]).map(([{ partitions }, text]) => [partitions, text]);
  expect(texts).toEqual([
    [[0, 1], 'partitions are offline; retrying'],
    [[9], 'partitions are offline'],
    [[8], 'could not remove the files of a deleted topic'],
  ]);
});
