import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { offset } from '@millrace/protocol/offset';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Operations } from '../../../ts/gateway/operations/operations.js';
import { SerialTasks } from '../../../ts/gateway/requests/serial-tasks.js';
import type { CommitGroupOffsets, GroupOffset } from '../../../ts/model/groups/group-calls.js';
import type { TransactionalProducer } from '../../../ts/model/transactions.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Broker } from '../../support/groups/broker.mjs';

// The operations on a group's offsets for WebSocket and REST clients, on one node with two shards.

removeDirectoriesAfterwards();

let broker: Broker;
let operations: Operations;
beforeAll(async () => {
  const options = { 'offsets.topic.num.partitions': '2', 'transaction.state.log.num.partitions': '2' };
  broker = await Broker.start(await newDirectory(), { shards: 2, options });
  operations = broker.operations();
  for (const name of ['orders', 'other'])
    await broker.controlPlane.commands.createTopic({ name, partitions: 2, configs: {} }, false);
});
afterAll(() => broker.close());

/** Resolves to the value, or to the name of the error. */
function outcomeOf<T>(start: (done: (result: Result<T, Failure>) => void) => void): Promise<T | string> {
  return new Promise((resolve) => start((result) => resolve(result.ok ? result.value : result.error.error)));
}

const at = (value: number, topic = 'orders', partition = 0): GroupOffset => ({ topic, partition, offset: offset(value) });
const commit = (request: CommitGroupOffsets) => outcomeOf<undefined>((done) => operations.groupOffsets.commit(request, done));
const fetch = (groupId: string, topics?: readonly string[]) =>
  outcomeOf<readonly GroupOffset[]>((done) =>
    operations.groupOffsets.fetch({ groupId, topics: topics?.map((topic) => ({ topic })) }, done),
  );

async function init(transactionalId: string): Promise<TransactionalProducer> {
  const identity = await outcomeOf((done) =>
    operations.transactions.forward('init', { transactionalId, timeoutMs: 600_000 }, done),
  );
  return { transactionalId, ...(identity as ProducerIdentity) };
}

const end = (producer: TransactionalProducer, isCommit: boolean) =>
  outcomeOf((done) => operations.transactions.forward('end', { ...producer, isCommit, transactionVersion: 2 }, done));

test.each([
  ['a', true, 2],
  ['b', false, 1],
])('a fetch for group %s waits for the transaction that holds its offset (commit: %s)', async (groupId, isCommit, expected) => {
  expect(await commit({ groupId, offsets: [at(1), at(9, 'other')] })).toBeUndefined();
  const producer = await init(groupId);
  expect(await commit({ groupId, offsets: [at(2)], producer })).toBeUndefined();
  const waiting = fetch(groupId);
  expect(await fetch(groupId, ['other'])).toMatchObject([at(9, 'other')]);
  await end(producer, isCommit);
  expect(await waiting).toMatchObject([at(expected), at(9, 'other')]);
  expect(await commit({ groupId, offsets: [at(3)], producer })).toBe('producer-fenced');
});

test('of concurrent commits in one transaction, the last one takes effect', async () => {
  const producer = await init('c');
  await Promise.all([1, 2, 3].map((value) => commit({ groupId: 'c', offsets: [at(value)], producer })));
  await end(producer, true);
  expect(await fetch('c')).toMatchObject([at(3)]);
});

test('an invalid commit fails with a clear error, and stores nothing', async () => {
  const producer = await init('d');
  const requests: readonly Partial<CommitGroupOffsets>[] = [
    { offsets: [at(1, 'missing')] },
    { offsets: [at(1, 'orders', 2)] },
    { offsets: [{ ...at(1), metadata: 'x'.repeat(5000) }] },
    { offsets: [{ ...at(1), metadata: 'x'.repeat(2 << 20) }] },
    { groupId: '' },
    { producer: { ...producer, producerId: producer.producerId + 1000 } },
  ];
  const errors = [];
  for (const request of requests) errors.push(await commit({ groupId: 'd', offsets: [at(1)], producer, ...request }));
  expect(errors).toEqual([
    'unknown-topic',
    'unknown-partition',
    'invalid-request',
    'limit-exceeded',
    'invalid-request',
    'invalid-producer-id-mapping',
  ]);
  expect([await fetch('d'), broker.problems]).toEqual([[], []]);
});

test('tasks with one key run in turn and are limited, while other keys go ahead', () => {
  const tasks = new SerialTasks(2);
  const running = new Map<string, () => void>();
  const add = (key: string, name: string) => tasks.add(key, (next) => running.set(name, next));
  expect([add('a', 'first'), add('a', 'second'), add('a', 'third'), add('b', 'other')]).toEqual([true, true, false, true]);
  expect([...running.keys()]).toEqual(['first', 'other']);
  running.get('first')?.();
  expect([...running.keys()]).toEqual(['first', 'other', 'second']);
});
