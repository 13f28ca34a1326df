// The handler of Kafka's Produce API. It authorizes each topic, passes the batches to the produce operation that all protocols
// share (../../operations/produce.ts), and converts the results to the error codes of the request's version.
//
// This is the *slow path*. Native code serves most Produce requests by itself, on the *fast path*. With security on, it does so
// only for topics on which this handler has given the connection a *grant*. ../fast-path.ts also uses this file to build the
// responses to requests that native code has rejected.
//
// When a batch of an idempotent producer is rejected with a retriable error, its sequence numbers have a *gap*. The connection's
// `sequenceGuard` then rejects the producer's later batches until the missing one is sent again.

import { failed, type Result } from '@millrace/common/result';
import { mapNested, mapStepwise, type Stepwise } from '@millrace/common/stepwise';
import { type Failure, prematureSequence } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { type Decoded, type Encodable, noTopicId } from '@millrace/protocol/kafka/field';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { compressionIdOf, compressions, layout, magic } from '@millrace/protocol/records/header';
import { actions } from '@millrace/protocol/security/actions';
import type { ClusterView, StoredBatch, TransactionVersion } from '../../../model/ports.js';
import { visitorCheckOf } from '../../authorization/visitor-writes.js';
import type { Acks, ProduceEntry, ProduceResult } from '../../operations/produce.js';
import type { ProducerSequenceGuard } from '../../partitions/sequence-guard.js';
import { runInSteps } from '../../requests/queue.js';
import type { Listener } from '../brokers.js';
import { firstOccurrenceTracker } from './distinct.js';
import { apiHandler, codeOf, messageOf, type RequestContext } from './handler.js';
import { isLedElsewhere, LeaderHints, leadershipCheck, notLeader, routeIn } from './leadership.js';
import { resolveTopicName } from './partitions.js';

const acksByNumber: ReadonlyMap<number, Acks> = new Map([
  [-1, 'all'],
  [0, 'none'],
  [1, 'leader'],
]);

/**
 * Lower bound for the timeout of a request that does not wait for followers. Kafka applies the timeout only to replication,
 * never to its own disk, so some clients send 0. Honoring that would make them retry and store every batch twice.
 */
export const produceTimeoutMsMin = 30_000;

/** Enough to name every record of a batch of librdkafka, whose default `batch.num.messages` is 10,000. */
const furtherRecordsMax = 10_000;

const recordErrorsFrom = 8;
const leaderHintsFrom = 10;
const abortableFrom = 11;
const newFlowFrom = 12;
const topicIdsFrom = 13;

type Request = Decoded<typeof produce.request.fields>;
type Response = Encodable<typeof produce.response.fields>;
type PartitionResponse = Response['responses'][number]['partitionResponses'][number];

export const produceHandler = apiHandler(produce, function* (context, request, respond, version) {
  const acks = acksByNumber.get(request.acks);
  function* finish(responseFor: ResponseFor): Stepwise {
    const response = yield* responseOf(request, responseFor);
    if (acks === 'none') closeOnError(context, response, () => respond(undefined));
    else respond(yield* withLeaderHints(response, version, context.operations.routing.view, context.listener));
  }
  if (acks === undefined) {
    yield* finish((_, index) => ({ index, errorCode: kafkaErrors.INVALID_REQUIRED_ACKS.code, baseOffset: -1 }));
    return;
  }
  const { transactionalId } = request;
  const transactionVersion: TransactionVersion = version >= newFlowFrom ? 2 : 0;
  const plan = yield* planOf(context, request, version);
  if (context.access.isEnforced && transactionalId === null) {
    const { routing } = context.operations;
    context.grants.offer(
      'write',
      [...plan.topics].flatMap((topic) => routing.topic(topic) ?? []),
    );
  }
  const produceRequest = {
    // acks=0 runs as acks=1, so that a rejection can still be reported by closing the connection.
    acks: acks === 'all' ? 'all' : 'leader',
    timeoutMs: timeoutMsOf(request, acks === 'all' && plan.isReplicated),
    minDurability: undefined,
    // Clients trigger auto-creation through Metadata. A produce must not recreate a deleted topic.
    createsTopics: false,
    transaction: transactionalId === null ? undefined : { transactionalId, transactionVersion },
    // Any object that identifies the connection will do here, and each connection has its own guard.
    connection: context.sequenceGuard,
    furtherRecordsMax: version >= recordErrorsFrom ? furtherRecordsMax : 0,
    entries: plan.entries,
    visitorCheck: visitorCheckOf(context.operations, context.access, context.grants),
  } as const;
  yield* context.operations.produce.startStepwise(produceRequest, (results) => runInSteps(finish(plan.mapResults(results))));
});

/** The fast path does the same in `native/src/fast_path/produce.rs`. */
function timeoutMsOf({ timeoutMs }: Request, waitsForFollowers: boolean): number {
  return waitsForFollowers && timeoutMs > 0 ? timeoutMs : Math.max(timeoutMs, produceTimeoutMsMin);
}

/** Adds the current leader to each partition that was rejected because this node does not lead it. */
export function* withLeaderHints(response: Response, version: number, view: ClusterView, listener: Listener): Stepwise<Response> {
  if (version < leaderHintsFrom || !response.responses.some(hasRejection)) return response;
  const hints = new LeaderHints(view, listener);
  const responses = yield* mapNested(response.responses, function* ({ name = '', topicId = noTopicId, partitionResponses }) {
    const topic = version < topicIdsFrom ? view.topic(name) : view.topicById(topicId);
    const withHint = (each: PartitionResponse) => ({
      ...each,
      currentLeader: hints.hintFor(each.errorCode, topic?.partitions[each.index]),
    });
    return { name, topicId, partitionResponses: yield* mapStepwise(partitionResponses, withHint) };
  });
  return { responses, nodeEndpoints: hints.nodeEndpoints };
}

/**
 * Reports a rejected acks=0 produce by closing the connection, because the client would mistake a response for that of its
 * next request. Calls `done` if nothing was rejected.
 */
export function closeOnError(
  { clientId, close }: Pick<RequestContext, 'clientId' | 'close'>,
  { responses }: Response,
  done: () => void,
): void {
  const rejected = responses.find(hasRejection)?.partitionResponses.find(isRejected);
  if (rejected === undefined) {
    done();
    return;
  }
  const client = clientId === null ? 'a producer' : `producer ${clientId.slice(0, clientIdLengthMax)}`;
  const { index, errorCode, errorMessage } = rejected;
  close(
    `${client} uses acks=0 and its batch for partition ${index} was rejected (error code ${errorCode}): ${errorMessage ?? ''}`,
  );
}

function hasRejection({ partitionResponses }: Response['responses'][number]): boolean {
  return partitionResponses.some(isRejected);
}

/** A timed-out batch may have been stored, so it does not count as rejected. */
function isRejected({ errorCode }: PartitionResponse): boolean {
  return errorCode !== 0 && errorCode !== kafkaErrors.REQUEST_TIMED_OUT.code;
}

const clientIdLengthMax = 100;

const duplicatePartition: Failure = { error: 'invalid-request', message: 'Duplicate partition in the produce request.' };

/** The first Produce version that allows zstd. An older producer's consumers may be just as old and unable to decompress it. */
const zstdSince = 7;
const zstdUnsupported: Failure = {
  error: 'unsupported-compression',
  message: 'zstd compression requires Produce version 7 or later. Upgrade the client.',
};

function isZstd(batch: Uint8Array | null): boolean {
  return batch?.[layout.magic] === magic && compressions[compressionIdOf(batch)] === 'zstd';
}

/** Builds the entries for the produce operation, and a function that maps its results back to the request's partitions. */
function* planOf(
  { operations, sequenceGuard, access }: RequestContext,
  { topicData, transactionalId }: Request,
  version: number,
) {
  const entries: ProduceEntry[] = [];
  /** The topics of the entries. */
  const topics = new Set<string>();
  const { view } = operations.routing;
  let isReplicated = false;
  const isFirst = firstOccurrenceTracker();
  const reject = (failure: Failure) => {
    operations.produce.count.rejected(failure.error);
    return failure;
  };
  const transactionDenial = transactionalId === null ? undefined : access.check(actions.transact(transactionalId));
  const slots = yield* mapNested(topicData, ({ name, topicId, partitionData }): Stepwise<(Failure | number)[]> => {
    const isById = version >= topicIdsFrom;
    const topic = resolveTopicName(operations.routing, { name, topicId, isById });
    const denial =
      transactionDenial ??
      (topic.ok ? access.check({ ...actions.produceKeys(topic.value), isNamedByClient: !isById }) : undefined);
    if (denial !== undefined) return mapStepwise(partitionData, () => reject(denial));
    const sequenceCheck = (index: number, batch: Uint8Array, leaderEpoch?: number, isStillLeader?: () => boolean) =>
      sequenceGuard.checkFor(guardKey({ name, topicId }, index), batch, leaderEpoch, isStillLeader);
    if (!topic.ok) {
      return mapStepwise(partitionData, ({ index, records }) => {
        sequenceCheck(index, records ?? none)?.onRejected(topic.error);
        return reject(topic.error);
      });
    }
    return mapStepwise(partitionData, ({ index, records }) => {
      if (!isFirst(topic.value, index)) return reject(duplicatePartition);
      if (version < zstdSince && isZstd(records)) return reject(zstdUnsupported);
      // Null records become an empty batch, which the produce operation rejects.
      const batch = records ?? none;
      const route = routeIn(view, topic.value, index);
      const check = sequenceCheck(index, batch, route?.leaderEpoch, leadershipCheck(operations.routing, topic.value, index));
      if (isLedElsewhere(view, route)) {
        // `rejection` is called for its side effect: it closes an earlier gap that this batch fills, or that has expired.
        check?.rejection();
        check?.onRejected(notLeader);
        return reject(notLeader);
      }
      isReplicated ||= route !== undefined && route.replicas.length > 1;
      topics.add(topic.value);
      return entries.push({ topic: topic.value, partition: index, batch, sequenceCheck: check }) - 1;
    });
  });
  const mapResults = (results: readonly ProduceResult[]) => (topic: number, index: number, at: number) => {
    const slot = slots[topic]?.[at];
    if (typeof slot !== 'number') return failure(index, slot);
    return partitionResponse(index, guarded(sequenceGuard, topicData[topic], index, forVersion(results[slot], version)));
  };
  return { entries, topics, isReplicated, mapResults };
}

type NamedTopic = Pick<Request['topicData'][number], 'name' | 'topicId'>;

/** A request has either the topic's name or its ID, and the default value for the other. */
function guardKey({ name, topicId }: NamedTopic, index: number): string {
  return `${name || topicId} ${index}`;
}

function guarded(guard: ProducerSequenceGuard | undefined, topic: NamedTopic | undefined, index: number, result?: AppendResult) {
  if (result?.ok !== false || guard === undefined || topic === undefined) return result;
  return failed(guard.reported(guardKey(topic, index), result.error));
}

/**
 * Verifying a transactional batch with its coordinator (KIP-890) can give errors that older versions do not know. This replaces
 * them.
 */
function forVersion(result: ProduceResult | undefined, version: number): ProduceResult | undefined {
  if (result?.ok !== false) return result;
  const { error } = result.error;
  if (error === 'transaction-abortable' && version < abortableFrom) return failed({ ...result.error, error: 'no-transaction' });
  if (error !== 'concurrent-transactions' || version >= newFlowFrom) return result;
  return failed({ error: 'not-enough-replicas', message: messageOf(result.error) });
}

const none = new Uint8Array(0);

type ResponseFor = (topic: number, partition: number, at: number) => PartitionResponse;

function* responseOf({ topicData }: Request, responseFor: ResponseFor): Stepwise<Response> {
  const responses = yield* mapNested(topicData, function* ({ name, topicId, partitionData }, topic) {
    const partitionResponses = yield* mapStepwise(partitionData, ({ index }, at) => responseFor(topic, index, at));
    return { name, topicId, partitionResponses };
  });
  return { responses };
}

/** The fields of a stored batch that a Produce response reports. */
type AppendInfo = Pick<StoredBatch, 'base' | 'logStart' | 'timestampMs' | 'isLogAppendTime'>;
export type AppendResult = Result<AppendInfo | undefined, Failure>;

/**
 * Builds the response to a request whose batches were all submitted to the log. `results` are in the order of the request's
 * partitions.
 */
export function producedResponse(
  request: Request,
  results: readonly AppendResult[],
  guard?: ProducerSequenceGuard,
): Stepwise<Response> {
  let next = 0;
  return responseOf(request, (topic, index) =>
    partitionResponse(index, guarded(guard, request.topicData[topic], index, results[next++])),
  );
}

function partitionResponse(index: number, result: AppendResult | undefined): PartitionResponse {
  if (result === undefined || !result.ok) return failure(index, result?.error);
  const stored = result.value;
  if (stored === undefined) return { index, errorCode: 0, baseOffset: -1 };
  return {
    index,
    errorCode: 0,
    baseOffset: stored.base,
    logAppendTimeMs: stored.isLogAppendTime ? stored.timestampMs : -1,
    logStartOffset: stored.logStart,
  };
}

/** Maps transient failures, where nothing was stored, to error codes that every client retries. */
const transientErrorCodes: Readonly<Partial<Record<Failure['error'], number>>> = {
  overloaded: kafkaErrors.NOT_ENOUGH_REPLICAS.code,
  'coordinator-not-available': kafkaErrors.NOT_ENOUGH_REPLICAS.code,
  'shutting-down': kafkaErrors.NOT_LEADER_OR_FOLLOWER.code,
};

function produceCodeOf(failure: Failure): number {
  if (failure.error === prematureSequence.error && failure.retry === prematureSequence.retry)
    return kafkaErrors.NOT_ENOUGH_REPLICAS.code;
  // Kafka's producers do not expect INVALID_PARTITIONS.
  if (failure.error === 'invalid-partitions') return kafkaErrors.INVALID_RECORD.code;
  return transientErrorCodes[failure.error] ?? codeOf(failure);
}

function failure(index: number, error: Failure = { error: 'internal' }): PartitionResponse {
  const message = messageOf(error);
  const { recordIndex, furtherRecords = [] } = error;
  const named = recordIndex === undefined ? [] : [{ index: recordIndex, message }, ...furtherRecords];
  const recordErrors = named.map((record) => ({ batchIndex: record.index, batchIndexErrorMessage: record.message }));
  const errorMessage = named.length > 1 ? `at least ${named.length} records are invalid; the first: ${message}` : message;
  return { index, errorCode: produceCodeOf(error), baseOffset: -1, recordErrors, errorMessage };
}
