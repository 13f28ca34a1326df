import { failed, ok } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { expect, test } from 'vitest';
import { produceHandler } from '../../../ts/gateway/kafka/apis/00-produce.js';
import type { RequestContext } from '../../../ts/gateway/kafka/apis/handler.js';
import { topicPolicyOf } from '../../../ts/gateway/kafka/fast-path-policy.js';
import type { MissingTopics } from '../../../ts/gateway/operations/missing-topics.js';
import type { Routing } from '../../../ts/gateway/partitions/routing.js';
import { ProducerSequenceGuard } from '../../../ts/gateway/partitions/sequence-guard.js';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import { Deadlines } from '../../../ts/gateway/requests/deadlines.js';
import { watchRequest } from '../../../ts/gateway/requests/queue.js';
import { failureOfRejection } from '../../../ts/shard/failures.js';
import { MemoryShard } from '../../support/gateway/memory-shard.js';
import { newProduce } from '../../support/gateway/produce-operation.js';
import { routedTopic } from '../websocket/routed-topic.js';

// Tests the Produce response when the shard does not accept or does not store a batch.

type Append = ShardCalls['append'];

const clock = { monotonicMs: () => 0, wallMs: () => 0, rawWallMs: () => 0, after: () => () => undefined };
const { topic, route } = routedTopic(0);

function produceResponses(append: Append, rejection?: Failure, partitionRoute = route) {
  const view = { nodeId: partitionRoute.leader, topic: () => ({ ...topic, partitions: [partitionRoute] }) };
  const routing = { view, find: () => ok({ topic, route: partitionRoute, calls: { append } }) } as unknown as Routing;
  const missing = { isMissing: () => false } as unknown as MissingTopics;
  const node = { produceRejection: () => rejection };
  const deadlines = new Deadlines(clock);
  const produce = newProduce({ routing, missing, node, deadlines, clock });
  const sequenceGuard = new ProducerSequenceGuard(clock, () => undefined);
  const access = { isEnforced: false, check: () => undefined, requester: { principal: {} } };
  const context = { operations: { produce, routing }, sequenceGuard, access } as unknown as RequestContext;
  const partitionData = [{ index: 0, records: new Uint8Array(61) }];
  const request = {
    transactionalId: null,
    acks: -1,
    timeoutMs: 1000,
    topicData: [{ name: 't', topicId: topic.topicId, partitionData }],
  };
  const responses: unknown[] = [];
  watchRequest(produceHandler.handle(context, request, (response) => responses.push(response), 9));
  return responses;
}

const failingWith =
  (failure: Failure): Append =>
  (_handle, _batch, done) => {
    done(failed(failure));
    return 'started';
  };

const errorResponse = (name: keyof typeof kafkaErrors, errorMessage: unknown = expect.any(String)) => [
  { responses: [{ partitionResponses: [{ errorCode: kafkaErrors[name].code, baseOffset: -1, errorMessage }] }] },
];

test('returns a retriable error when the queue is full', () => {
  expect(produceResponses(() => 'overloaded')).toMatchObject(errorResponse('NOT_ENOUGH_REPLICAS'));
});

test('returns NOT_LEADER_OR_FOLLOWER when the node is shutting down', () => {
  expect(produceResponses(() => 'closed')).toMatchObject(errorResponse('NOT_LEADER_OR_FOLLOWER'));
});

test.each<readonly [Failure['error'], keyof typeof kafkaErrors]>([
  ['storage-failed', 'KAFKA_STORAGE_ERROR'],
  ['unconfirmed', 'KAFKA_STORAGE_ERROR'],
  ['disk-full', 'KAFKA_STORAGE_ERROR'],
  ['timed-out', 'REQUEST_TIMED_OUT'],
  ['not-leader', 'NOT_LEADER_OR_FOLLOWER'],
  ['duplicate-sequence', 'DUPLICATE_SEQUENCE_NUMBER'],
])('maps the shard error %s to %s', (error, name) => {
  expect(produceResponses(failingWith({ error, message: 'why' }))).toMatchObject(errorResponse(name, 'why'));
});

test('a batch behind a temporarily rejected one gets a retriable error instead of a sequence error', () => {
  const premature = failureOfRejection({ code: 'premature-sequence', details: [1, 2, 0] }, undefined);
  expect(produceResponses(failingWith(premature))).toMatchObject(errorResponse('NOT_ENOUGH_REPLICAS'));
});

const mustNotBeCalled = () => {
  throw new Error('asked');
};

test('rejects writes to a read-only partition without calling its shard, and disables fast-path produce', () => {
  const readOnly = { ...route, produceRejection: { error: 'disk-full', message: 'why' } } as const;
  expect(produceResponses(mustNotBeCalled, undefined, readOnly)).toMatchObject(errorResponse('KAFKA_STORAGE_ERROR', 'why'));
  const policy = topicPolicyOf({ ...topic, partitions: [readOnly] }, 1000);
  expect([policy?.partitions, policy?.produce]).toEqual([[0, 0, 1], undefined]);
  expect(topicPolicyOf(topic, 1000)?.produce).toBeDefined();
});

test('rejects writes without calling a shard when the disk has failed or is full', () => {
  const offline = { error: 'storage-failed', message: 'the journal could not be synced' } as const;
  expect(produceResponses(mustNotBeCalled, offline)).toMatchObject(errorResponse('KAFKA_STORAGE_ERROR', offline.message));
});

function batchOf(baseSequence: number, size: number): Uint8Array {
  const plan = new BatchPlan([{ timestamp: 0, key: null, value: new Uint8Array(size) }]);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c, { producerId: 7n, producerEpoch: 0, baseSequence });
  return batch;
}

// A log accepts any first sequence number from an unknown producer, and clients keep several batches in flight.
test('does not store a batch before an earlier one that was rejected as overloaded', () => {
  const shard = new MemoryShard();
  const calls = new ShardCalls(shard, { sizeMax: 300, countMax: 10 });
  const routing = { find: () => ok({ topic, route, calls }) } as unknown as Routing;
  const missing = { isMissing: () => false } as unknown as MissingTopics;
  const deadlines = new Deadlines(clock);
  const produce = newProduce({ routing, missing, node: { produceRejection: () => undefined }, deadlines, clock });
  const sequenceGuard = new ProducerSequenceGuard(clock, () => undefined);
  const outcomes: string[] = [];
  const send = (first: number, size: number) => {
    const batch = batchOf(first, size);
    const entries = [{ topic: 't', partition: 0, batch, sequenceCheck: sequenceGuard.checkFor('t 0', batch) }];
    const request = { acks: 'all', timeoutMs: 1000, minDurability: undefined, createsTopics: false, entries } as const;
    produce.start(request, ([result]) => outcomes.push(`${first} ${result?.ok === true ? 'stored' : result?.error.error}`));
  };
  shard.isFull = true;
  send(0, 400);
  send(1, 10);
  shard.free();
  shard.runAll();
  expect(outcomes).toEqual(['0 overloaded', '1 out-of-order-sequence']);
  send(0, 400);
  send(1, 10);
  shard.runAll();
  expect(outcomes.slice(2)).toEqual(['0 stored', '1 stored']);
});
