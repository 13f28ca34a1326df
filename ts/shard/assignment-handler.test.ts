import type { TopicId } from '@millrace/protocol/ids';
import { expect, test } from 'vitest';
import type { HostedPartition, HostResult } from '../model/assignment.js';
import { logDefaults } from '../model/config/topic-settings.js';
import type { LogStore, PartitionState } from '../native/log.js';
import { AssignmentHandler } from './assignment-handler.js';
import { Operations } from './operations.js';
import { Removals } from './removals.js';
import { RequestIds } from './request-ids.js';

const topicId = '0'.repeat(32) as TopicId;
const name = { topicId, partition: 0 };
const hosted = (settings: Partial<HostedPartition['settings']> = {}): HostedPartition => {
  return { ...name, settings: { ...logDefaults, ...settings } };
};

/** Sets up a fake store that holds the partitions in `handles`, creates more on demand, and records request ids. */
function setUp(...handles: readonly number[]) {
  const requestIds: number[] = [];
  const created = [...handles];
  const stateOf = (handle: number) => {
    const counts = { logStart: 0, end: 0, localDurableOffset: 0, writtenOffset: 0, size: 0, segmentsCount: 0, generation: 0 };
    return {
      handle,
      topic: topicId,
      index: 0,
      leaderEpoch: 1,
      lastBatchEpoch: 1,
      durability: 'fsync',
      isDamaged: false,
      hadHoles: false,
      ...counts,
    } as const;
  };
  const store = {
    binding: { partitions: (): readonly PartitionState[] => handles.map(stateOf) },
    partition: stateOf,
    configure: () => undefined,
    configureCompaction: () => undefined,
    startOperation: (_: number, requestId: number) => void requestIds.push(requestId),
    createPartitions: (requestId: number) => {
      requestIds.push(requestId);
      return { ok: true, value: [created.push(created.length) - 1] };
    },
  } as unknown as LogStore;
  const clock = { monotonicMs: () => 0, wallMs: () => 0, after: () => () => undefined };
  const idSequence = new RequestIds();
  const control = new AssignmentHandler({
    store,
    partitions: new Map(),
    requestIds: idSequence,
    operations: new Operations(store, idSequence, clock),
    roles: { added: () => undefined, dropped: () => undefined, deleted: () => undefined },
    keyIndexes: { configure: () => undefined, close: () => undefined },
    removals: new Removals(store, idSequence, clock, () => undefined),
  });
  const responses: (readonly HostResult[])[] = [];
  const host = (partition: HostedPartition) =>
    control.assign({ shard: 0, host: [partition], remove: [] }, (response) => responses.push(response));
  return { control, host, responses, takeRequestId: () => requestIds.shift() ?? -1 };
}

test('keeps hosting a partition whose durability change failed, and reports the failure', () => {
  const { control, host, responses, takeRequestId } = setUp(0);
  host(hosted({ durability: 'buffered' }));
  control.failed(0, takeRequestId(), { code: 'offline', message: 'the journal failed' });
  const failure = { error: 'storage-failed', message: 'the journal failed' };
  expect(responses).toEqual([[{ ...name, handle: 0, failure }]]);
  host(hosted());
  expect(responses[1]).toEqual([{ ...name, handle: 0 }]);
});

test('reports a failed partition creation as retriable, and creates it on the next assignment', () => {
  const { control, host, responses, takeRequestId } = setUp();
  host(hosted());
  control.failed(0, takeRequestId(), { code: 'io', message: 'EMFILE: too many open files' });
  const message = 'partition 0 of the topic could not be created (EMFILE: too many open files): the node keeps retrying';
  expect(responses).toEqual([[{ ...name, failure: { error: 'storage-failed', retry: 'later', message } }]]);
  host(hosted());
  control.done(takeRequestId());
  expect(responses[1]).toEqual([{ ...name, handle: 1 }]);
});

test('removes a recovered partition if the first assignment lists its topic as deleted, and keeps it otherwise', () => {
  const { control, responses, takeRequestId } = setUp(0);
  const start = (deleted: TopicId) =>
    control.assign({ shard: 0, host: [], remove: [], knownTopics: [deleted] }, (response) => responses.push(response));
  start('1'.repeat(32) as TopicId);
  expect([responses.splice(0), takeRequestId()]).toEqual([[[]], -1]);
  start(topicId);
  expect(responses).toEqual([]);
  control.done(takeRequestId());
  expect(responses).toEqual([[]]);
});
