// Handlers of the APIs that producers and coordinators use for transactions.

import { mapNested, mapStepwise, type Stepwise } from '@millrace/common/stepwise';
import { type Failure, retryOf } from '@millrace/protocol/errors';
import type { TopicPartition } from '@millrace/protocol/ids';
import { auditTopic, offsetsTopic, transactionsTopic } from '@millrace/protocol/internal-topics';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { type Decoded, type Encodable, mapLazily } from '@millrace/protocol/kafka/field';
import {
  addOffsetsToTxn,
  addPartitionsToTxn,
  endTxn,
  initProducerId,
  txnOffsetCommit,
  writeTxnMarkers,
} from '@millrace/protocol/kafka/schema/transactions';
import { actions } from '@millrace/protocol/security/actions';
import { allocateProducerFor, kafkaOwnerOf } from '../../authorization/visitor-writes.js';
import { commitOffsets } from '../../operations/commit-offsets.js';
import type { PartitionError } from '../../operations/partition-requests.js';
import { mapBounded } from '../../requests/map-bounded.js';
import { runInSteps } from '../../requests/queue.js';
import { AuthorizedItems, errorPerPartition, topicDenial } from './authorized.js';
import { distinctPartitions } from './distinct.js';
import { eachPartition } from './each-partition.js';
import { orUndefined, partitionCodes, partitionCommitOf, transactionCodeOf } from './group-codes.js';
import { apiHandler, codeOf, type RequestContext } from './handler.js';
import { findLed, routeIn } from './leadership.js';

const none = -1;
const initFencedFrom = 4;

export const initProducerIdHandler = apiHandler(initProducerId, ({ operations, access }, request, respond, version) => {
  const { transactionalId, transactionTimeoutMs: timeoutMs, producerId, producerEpoch } = request;
  const reject = (errorCode: number) => respond({ errorCode, producerId: none, producerEpoch: none });
  if ((producerId === none) !== (producerEpoch === none)) return reject(kafkaErrors.INVALID_REQUEST.code);
  if (transactionalId !== null) {
    const current = producerId === none ? {} : { current: { producerId, producerEpoch } };
    return operations.transactions.send('init', { transactionalId, timeoutMs, ...current }, (result) => {
      if (result.ok) respond({ errorCode: 0, ...result.value });
      else reject(transactionCodeOf(result.error, version >= initFencedFrom));
    });
  }
  // An idempotent producer that sends its previous id and epoch still gets a new id. The old one does not need to be fenced.
  return allocateProducerFor(operations, kafkaOwnerOf(access.requester.principal)).then((result) => {
    if (result.ok) respond({ errorCode: 0, ...result.value });
    else reject(errorCodeOf(result.error));
  });
});

/**
 * Maps transient failures to the only code that all producers retry. Older Java producers treat other codes as fatal
 * (KAFKA-14417).
 */
function errorCodeOf(failure: Failure): number {
  return retryOf(failure) === 'never' ? codeOf(failure) : kafkaErrors.COORDINATOR_LOAD_IN_PROGRESS.code;
}

const addPartitionsFencedFrom = 2;

/** Adds all of the partitions or none. */
export const addPartitionsToTxnHandler = apiHandler(
  addPartitionsToTxn,
  function* ({ operations, access }, request, respond, version) {
    const topics = yield* distinctPartitions(request.v3AndBelowTopics, (topic) => topic);
    const respondWith = (codeFor: (topic: string, partition: number) => number) =>
      respond({
        resultsByTopicV3AndBelow: mapLazily(topics, ({ name, partitions }) => ({
          name,
          resultsByPartition: mapLazily(partitions, (index) => ({
            partitionIndex: index,
            partitionErrorCode: codeFor(name, index),
          })),
        })),
      });
    const denied = new Set<string>();
    const rejectionOf = (topic: string, partition: number) => {
      if (denied.has(topic)) return kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code;
      if (topic === transactionsTopic || topic === auditTopic) return kafkaErrors.INVALID_TOPIC_EXCEPTION.code;
      return routeIn(operations.routing.view, topic, partition) === undefined
        ? kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code
        : undefined;
    };
    const partitions: { readonly topic: string; readonly partition: number }[] = [];
    yield* mapNested(topics, ({ name: topic, partitions: indexes }) => {
      if (access.check(actions.produceKeys(topic)) !== undefined) denied.add(topic);
      return mapStepwise(indexes, (partition) => partitions.push({ topic, partition }));
    });
    if (partitions.some(({ topic, partition }) => rejectionOf(topic, partition) !== undefined))
      return respondWith((topic, partition) => rejectionOf(topic, partition) ?? kafkaErrors.OPERATION_NOT_ATTEMPTED.code);
    const producer = {
      transactionalId: request.v3AndBelowTransactionalId,
      producerId: request.v3AndBelowProducerId,
      producerEpoch: request.v3AndBelowProducerEpoch,
    };
    operations.transactions.send('add', { ...producer, transactionVersion: 0, partitions }, (added) =>
      respondWith(() => (added.ok ? 0 : transactionCodeOf(added.error, version >= addPartitionsFencedFrom))),
    );
  },
);

const addOffsetsFencedFrom = 2;
/** The offsets topic is still being created. Clients do not expect an error about a topic here. */
const notReady = { errorCode: kafkaErrors.COORDINATOR_NOT_AVAILABLE.code };

export const addOffsetsToTxnHandler = apiHandler(
  addOffsetsToTxn,
  ({ operations }, { groupId, ...producer }, respond, version) => {
    const { groups, transactions } = operations;
    groups.prepare(() => {
      const route = groups.routeOf(groupId);
      if (route === undefined) return respond(notReady);
      const partitions = [{ topic: offsetsTopic, partition: route.partition }];
      transactions.send('add', { ...producer, transactionVersion: 0, partitions }, (added) => {
        if (added.ok) respond({ errorCode: 0 });
        else if (added.error.error === 'unknown-partition') respond(notReady);
        else respond({ errorCode: transactionCodeOf(added.error, version >= addOffsetsFencedFrom) });
      });
    });
  },
);

const endFencedFrom = 2;
const endNewFlowFrom = 5;

/** Waits for the connection's earlier requests, so that the markers cannot overtake a write that is still being verified. */
export const endTxnHandler = apiHandler(endTxn, ({ operations, runInOrder }, { committed, ...producer }, respond, version) => {
  const request = { ...producer, isCommit: committed, transactionVersion: version >= endNewFlowFrom ? 2 : 0 } as const;
  runInOrder(() => {
    operations.transactions.send('end', request, (ended) =>
      respond(
        ended.ok ? { errorCode: 0, ...ended.value } : { errorCode: transactionCodeOf(ended.error, version >= endFencedFrom) },
      ),
    );
    return () => undefined;
  });
});

type Marker = Decoded<typeof writeTxnMarkers.request.fields>['markers'][number];
type MarkerResponse = Encodable<typeof writeTxnMarkers.response.fields>['markers'][number];
type PartitionResponse = MarkerResponse['topics'][number]['partitions'][number];

/**
 * Serves only the abort that `kafka-transactions.sh abort` sends. Unlike in Kafka, coordinators do not use this API: their
 * markers take the nodes' own protocol.
 */
export const writeTxnMarkersHandler = apiHandler(writeTxnMarkers, (context, { markers }, respond) => {
  mapBounded<Marker, MarkerResponse>(
    markers,
    (marker, done) => runInSteps(abortAll(context, marker, done)),
    (responses) => respond({ markers: responses }),
  );
});

function* abortAll(context: RequestContext, marker: Marker, done: (response: MarkerResponse) => void): Stepwise {
  const requested = yield* distinctPartitions(marker.topics, ({ name, partitionIndexes: partitions }) => ({ name, partitions }));
  yield* eachPartition(
    requested,
    ({ name: topic }, partition, report: (response: PartitionResponse) => void) =>
      abort(context, marker, { topic, partition }, (errorCode) => report({ partitionIndex: partition, errorCode })),
    (responses) => {
      const topics = requested.map(({ name }, index) => ({ name, partitions: responses[index] ?? [] }));
      done({ producerId: marker.producerId, topics });
    },
  );
}

function abort(
  { operations: { routing, transactions }, access }: RequestContext,
  marker: Marker,
  target: TopicPartition,
  done: (code: number) => void,
): void {
  const found = findLed(routing, target.topic, target.partition);
  // A true `transactionResult` asks for a commit marker, which no client may write.
  if (marker.transactionResult) done(kafkaErrors.CLUSTER_AUTHORIZATION_FAILED.code);
  else if (!found.ok) done(found.error);
  else {
    transactions.producersOf(target, (producers) => {
      if (!producers.ok) return done(codeOf(producers.error));
      const producer = producers.value.find(({ producerId }) => producerId === marker.producerId);
      if (producer === undefined) return done(0);
      if (marker.producerEpoch !== producer.producerEpoch) return done(kafkaErrors.INVALID_PRODUCER_EPOCH.code);
      if (marker.coordinatorEpoch < producer.coordinatorEpoch) return done(kafkaErrors.TRANSACTION_COORDINATOR_FENCED.code);
      if (producer.transactionStart === undefined) return done(0);
      transactions.abortOpen(target, producer, (aborted) => {
        const details = { ...target, producerId: producer.producerId };
        access.recordChange('abort-transaction', details, aborted.ok ? undefined : aborted.error.error);
        done(aborted.ok ? 0 : codeOf(aborted.error));
      });
    });
  }
}

const loadingFrom = 2;
const abortableFrom = 4;
const commitNewFlowFrom = 5;

export const txnOffsetCommitHandler = apiHandler(txnOffsetCommit, function* (context, request, respond, version) {
  const { groupId, memberId, generationIdOrMemberEpoch: generationId, transactionalId, producerId, producerEpoch } = request;
  const topics = yield* mapStepwise(request.topics, ({ name, partitions }) => ({
    name,
    topicId: undefined,
    partitions: partitions.map(partitionCommitOf),
  }));
  const authorized = yield* AuthorizedItems.check(topics, (topic) => topicDenial(context, actions.consume, topic));
  const commit = {
    groupId,
    memberId,
    instanceId: orUndefined(request.groupInstanceId),
    generationId,
    supportsGroupIdNotFound: false,
    transaction: { transactionalId, producerId, producerEpoch, transactionVersion: version >= commitNewFlowFrom ? 2 : 0 },
    topics: authorized.allowed,
  } as const;
  yield* commitOffsets(context.operations, commit, (ofAllowed) => {
    const outcomes = authorized.merge(ofAllowed, errorPerPartition);
    const errorsAt = (at: number) => outcomes[at]?.map((error) => forVersion(error, version));
    respond({
      topics: mapLazily(topics, ({ name, partitions }, at) => ({ name, partitions: partitionCodes(partitions, errorsAt(at)) })),
    });
  });
});

/** Replaces the errors that the client's version does not know. */
function forVersion(error: PartitionError, version: number): PartitionError {
  if (error === 'coordinator-load-in-progress' && version < loadingFrom) return 'coordinator-not-available';
  return error === 'transaction-abortable' && version < abortableFrom ? 'no-transaction' : error;
}
