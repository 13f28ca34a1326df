// The handler of Kafka's Fetch API, for the requests that native code does not serve by itself. A request takes four steps:
//
// 1. Its fetch session (KIP-227) expands it to the full list of partitions.
// 2. `planOf` authorizes each topic, and decides for each partition whether to read it here, redirect the consumer to another
//    replica (KIP-392), or report an error.
// 3. The fetch operation that all protocols share (../../operations/fetch.ts) reads the partitions, and waits for data.
// 4. Permissions and leadership are checked again, because they may have changed during the wait, and the response is built.
//
// With security on, the handler also gives the connection a *grant* on each readable topic, which lets native code serve its
// later fetches.

import { failed, ok, type Result } from '@millrace/common/result';
import { mapNested, mapStepwise, type Stepwise } from '@millrace/common/stepwise';
import type { Failure } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { noTopicId } from '@millrace/protocol/kafka/field';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import { actions } from '@millrace/protocol/security/actions';
import { effectiveConfig } from '@millrace/protocol/topic-config';
import type { ClusterView } from '../../../model/ports.js';
import type { Access } from '../../authorization/access.js';
import type { FetchEntry, FetchResult } from '../../operations/fetch-types.js';
import { type FollowerReads, isAtFollower } from '../../partitions/follower-reads.js';
import type { Leaders } from '../../partitions/leaders.js';
import type { RoutedPartition, Routing } from '../../partitions/routing.js';
import { runInSteps } from '../../requests/queue.js';
import { Brokers } from '../brokers.js';
import type { PartitionRequest, PartitionResponse, TopicRequest, TopicResponse } from '../fetch-session.js';
import { firstOccurrenceTracker } from './distinct.js';
import { apiHandler, codeOf, consumerCodeOf, isolationOf, type RequestContext } from './handler.js';
import { confirmLeadership, findLed, LeaderHints, mayHaveSuccessor, notLeader, routeIn } from './leadership.js';
import { resolveTopicName } from './partitions.js';

/** Cap on the fetch wait time. A client that wants to wait longer fetches again. */
const waitMsMax = 300_000;
/**
 * How long a follower holds a response that only sends the client back to the leader. The leader may not know yet that this
 * follower cannot serve, and clients follow a redirect without a pause.
 */
const redirectDelayMs = 100;
const topicIdsFrom = 13;
const leaderHintsFrom = 16;

export const fetchHandler = apiHandler(fetchApi, (context, request, respond, version) => {
  let isCancelled = false;
  let cancel: () => void = () => {
    isCancelled = true;
  };
  function* start(): Stepwise {
    const { access, grants, throttle } = context;
    const { clock, fetch, leaders } = context.operations;
    const quotaSizeMax = throttle?.fetchSizeMax ?? Number.POSITIVE_INFINITY;
    const isIncremental = request.sessionEpoch > 0;
    const fetchContext = context.fetchSession.resolve({ ...request, topics: yield* withoutRepeats(request.topics) }, version);
    if (!fetchContext.ok) {
      respond({ errorCode: fetchContext.error, sessionId: 0, responses: [] });
      return;
    }
    // The client is over its quota, so it gets an empty response.
    if (quotaSizeMax === 0) {
      respond({ sessionId: isIncremental ? request.sessionId : 0, responses: [] });
      return;
    }
    const { topics, buildResponse } = fetchContext.value;
    const plan = yield* planOf(context, topics, version, request.rackId);
    const isolation = isolationOf(request.isolationLevel);
    const isImmediate = plan.isImmediate || plan.entries.length === 0;
    const fetchRequest = {
      entries: plan.entries,
      isolation,
      sizeMax: Math.max(Math.min(request.maxBytes, quotaSizeMax), 1),
      sizeMin: isImmediate ? 0 : request.minBytes,
      waitMs: isImmediate ? 0 : Math.min(request.maxWaitMs, waitMsMax),
    };
    if (access.isEnforced)
      grants.offer(
        'read',
        plan.entries.map(({ routed }) => routed.topic),
      );
    const stopWatching = access.watch(
      () => plan.entries.map(({ routed }) => actions.consume(routed.topic.name)),
      () => stop({ needsResults: true }),
    );
    function* finish({ results, release }: FetchResult): Stepwise {
      stopWatching();
      countUnread(context, plan.entries, results);
      if (throttle?.quota.meter !== undefined) throttle.quota.charge('consumer_byte_rate', sizeOf(results));
      const { responses, nodeEndpoints } = yield* withLeaderHints(context, yield* plan.mapResults(results, isolation), version);
      // A client that may read nothing gets no session, which would displace others and make small requests expensive.
      const isSessionless = access.isEnforced && request.sessionEpoch === 0 && plan.entries.length === 0;
      const response = isSessionless ? { responses } : buildResponse(responses);
      const send = () => respond({ ...response, nodeEndpoints }, release);
      if (plan.replicas.hasSentBack && sizeOf(results) === 0) clock.after(redirectDelayMs, send);
      else send();
    }
    const stop = fetch.start(fetchRequest, (result) =>
      confirmOutOfRange(leaders, plan.entries, result.results, (results) => runInSteps(finish({ ...result, results }))),
    );
    cancel = stop;
    if (isCancelled) stop();
  }
  context.runInOrder(() => {
    runInSteps(start());
    return () => cancel();
  });
});

// Tells the operator when records were deleted before a consumer had read them. Visitors, the holders of limited tokens, are
// not trusted to cause that report.
function countUnread({ operations, access }: RequestContext, entries: readonly FetchEntry[], results: FetchResult['results']) {
  for (const [index, { routed, offset }] of entries.entries()) {
    const result = results[index];
    if (result?.ok !== false || result.error.error !== 'offset-out-of-range' || access.requester.principal.visitor) continue;
    const source = { topic: routed.topic.name, partition: routed.route.partition, client: access.requester.principal.name };
    routed.calls.describe(
      routed.route.handle,
      (log) => log.ok && operations.queueEvents.onUnread(source, offset, log.value.logStart),
    );
  }
}

/**
 * Checks that this node still leads each partition whose result is OFFSET_OUT_OF_RANGE. If that cannot be confirmed, the result
 * becomes NOT_LEADER_OR_FOLLOWER, so that the consumer looks for the new leader instead of resetting its offset.
 */
function confirmOutOfRange(
  leaders: Leaders,
  entries: readonly FetchEntry[],
  results: FetchResult['results'],
  done: (results: FetchResult['results']) => void,
): void {
  const doubtful = entries.map(({ routed }, index) => {
    const result = results[index];
    return result?.ok === false && result.error.error === 'offset-out-of-range' && mayHaveSuccessor(routed) ? routed : undefined;
  });
  if (doubtful.every((routed) => routed === undefined)) {
    done(results);
    return;
  }
  confirmLeadership(leaders, (isConfirmed) =>
    done(
      results.map((result, index) =>
        doubtful[index] === undefined || isConfirmed(doubtful[index]) ? result : failed(notLeader),
      ),
    ),
  );
}

/** As in Kafka, a partition is read and answered once, however often the request names it. */
function withoutRepeats(topics: readonly TopicRequest[]): Stepwise<readonly TopicRequest[]> {
  const isFirst = firstOccurrenceTracker();
  return mapStepwise(topics, ({ topic, topicId, partitions }) => ({
    topic,
    topicId,
    partitions: partitions.filter(({ partition }) => isFirst(topic || topicId, partition)),
  }));
}

function sizeOf(results: FetchResult['results']): number {
  return results.reduce((sum, result) => sum + (result?.ok ? (result.value.batches?.size ?? 0) : 0), 0);
}

/** Adds the current leader to each partition whose error is about leadership. */
function* withLeaderHints({ operations, listener }: RequestContext, topics: readonly TopicResponse[], version: number) {
  if (version < leaderHintsFrom || topics.every(({ partitions }) => partitions.every(({ errorCode }) => errorCode === 0)))
    return { responses: topics, nodeEndpoints: undefined };
  const { view } = operations.routing;
  const hints = new LeaderHints(view, listener);
  const responses = yield* mapNested(topics, function* (topic) {
    const routes = view.topicById(topic.topicId ?? noTopicId)?.partitions;
    const withHint = (each: PartitionResponse) => ({
      ...each,
      currentLeader: hints.hintFor(each.errorCode, routes?.[each.partitionIndex]),
    });
    return { ...topic, partitions: yield* mapStepwise(topic.partitions, withHint) };
  });
  return { responses, nodeEndpoints: hints.nodeEndpoints };
}

/**
 * The first Fetch version that supports zstd. As in Kafka, only the topic's compression.type is checked, not individual
 * batches.
 */
const zstdSince = 10;
const zstdUnsupported = kafkaErrors.UNSUPPORTED_COMPRESSION_TYPE.code;

function isZstd(view: ClusterView, name: string): boolean {
  return effectiveConfig(view.configsOf(name) ?? {}, 'compression.type', view.topicDefaults) === 'zstd';
}

/** The source of a partition's response: the index of a fetch entry, or an error code or a redirect determined before reading. */
type ResponseSource =
  | { readonly entry: number; readonly preferredReplica: number | undefined }
  | { readonly code: number; readonly preferredReplica?: number | undefined };

function* planOf(context: RequestContext, topics: readonly TopicRequest[], version: number, rack: string) {
  const { access } = context;
  const { routing, followerReads } = context.operations;
  const replicas = new ReadReplicas(context, rack);
  const entries: FetchEntry[] = [];
  /** For each requested topic, its name if the client may read it. */
  const allowedNames: (string | undefined)[] = [];
  const add = (name: string, partitionRequest: PartitionRequest): ResponseSource => {
    const { partition, fetchOffset, partitionMaxBytes, currentLeaderEpoch, lastFetchedEpoch } = partitionRequest;
    const found = replicas.plan(name, partition, currentLeaderEpoch);
    if (!found.ok) return { code: found.error };
    const { routed, preferredReplica } = found.value;
    if (routed === undefined) return { code: 0, preferredReplica };
    if (version < zstdSince && isZstd(routing.view, name)) return { code: zstdUnsupported };
    if (fetchOffset < 0) return { code: kafkaErrors.OFFSET_OUT_OF_RANGE.code };
    // If the consumer will be redirected to a follower, the read only checks that its offset is valid, so 1 byte is enough.
    const sizeMax = preferredReplica === undefined ? Math.max(partitionMaxBytes, 1) : 1;
    entries.push({ routed, offset: fetchOffset as Offset, sizeMax, lastEpoch: lastFetchedEpoch });
    return { entry: entries.length - 1, preferredReplica };
  };
  /** Whether there is an error or a redirect to report. */
  let isImmediate = false;
  const sources = yield* mapNested(topics, ({ topic: name, topicId, partitions }) => {
    const topic = readable(access, resolveTopicName(routing, { name, topicId, isById: version >= topicIdsFrom }));
    allowedNames.push(topic.ok ? topic.value : undefined);
    return mapStepwise(partitions, (partition): ResponseSource => {
      const source = topic.ok ? add(topic.value, partition) : { code: codeOf(topic.error) };
      isImmediate ||= 'code' in source || source.preferredReplica !== undefined;
      return source;
    });
  });
  const mapResults = (results: FetchResult['results'], isolation: Isolation): Stepwise<readonly TopicResponse[]> =>
    mapNested(topics, function* ({ topic, topicId, partitions }, at) {
      // The ACLs may have changed while the fetch waited.
      const name = allowedNames[at];
      const denial = name === undefined ? undefined : access.check(actions.consume(name));
      const sourceOf = (index: number) => (denial === undefined ? sources[at]?.[index] : { code: codeOf(denial) });
      const outcome = { routing, followerReads, replicas, entries, results, isolation };
      return {
        topic,
        topicId,
        partitions: yield* mapStepwise(partitions, (partition, index) => partitionResponse(outcome, partition, sourceOf(index))),
      };
    });
  return { entries, isImmediate, replicas, mapResults };
}

function readable(access: Access, topic: Result<string, Failure>): Result<string, Failure> {
  const denial = topic.ok ? access.check(actions.consume(topic.value)) : undefined;
  return denial === undefined ? topic : failed(denial);
}

interface Outcome {
  readonly routing: Routing;
  readonly followerReads: FollowerReads;
  readonly replicas: ReadReplicas;
  readonly entries: readonly FetchEntry[];
  readonly results: FetchResult['results'];
  readonly isolation: Isolation;
}

function partitionResponse(
  outcome: Outcome,
  { partition: partitionIndex, currentLeaderEpoch }: PartitionRequest,
  source: ResponseSource | undefined,
): PartitionResponse {
  const { routing, followerReads, entries, results, isolation } = outcome;
  if (source === undefined) return empty(partitionIndex, -1);
  if ('code' in source)
    return source.code === 0 ? sendBack(outcome, partitionIndex, source.preferredReplica) : empty(partitionIndex, source.code);
  const routed = entries[source.entry]?.routed;
  const movedCode = routed === undefined ? 0 : codeIfLeaderChanged(routing, routed, currentLeaderEpoch);
  if (movedCode !== 0) return empty(partitionIndex, movedCode);
  const result = results[source.entry];
  if (result === undefined) return empty(partitionIndex, -1);
  if (routed !== undefined && isAtFollower(routed)) {
    // A follower that is stopping has left the ISR, and this is its last chance to redirect the consumer.
    const hasLeftIsr = routeIn(routing.view, routed.topic.name, partitionIndex)?.isr.includes(routing.view.nodeId) !== true;
    if (hasLeftIsr || needsLeader(result))
      return sendBack(outcome, partitionIndex, outcome.replicas.leaderOf(routed.topic.name, partitionIndex));
    if (result.ok) followerReads.count.fetched(result.value.batches?.size ?? 0);
  }
  if (!result.ok) return empty(partitionIndex, consumerCodeOf(result.error));
  const { logStart, highWatermark, lastStable, batches, aborted = [], divergence } = result.value;
  const preferredReadReplica = divergence === undefined ? source.preferredReplica : undefined;
  if (preferredReadReplica !== undefined) {
    followerReads.count.redirected('follower');
    const offsets = { highWatermark, lastStableOffset: lastStable, logStartOffset: logStart };
    return { ...empty(partitionIndex, 0), ...offsets, preferredReadReplica };
  }
  return {
    partitionIndex,
    errorCode: 0,
    highWatermark,
    lastStableOffset: lastStable,
    logStartOffset: logStart,
    divergingEpoch: divergence && { epoch: divergence.leaderEpoch, endOffset: divergence.end },
    abortedTransactions: isolation === 'read_committed' ? aborted : null,
    records: batches ?? none,
  };
}

/** Only the leader may tell a consumer that its position is not in the log, and it may be able to read what a follower cannot. */
function needsLeader(result: FetchResult['results'][number]): boolean {
  return result.ok ? result.value.divergence !== undefined : result.error.error !== 'overloaded';
}

function sendBack({ followerReads, replicas }: Outcome, partitionIndex: number, leader: number | undefined): PartitionResponse {
  if (leader === undefined) return empty(partitionIndex, kafkaErrors.NOT_LEADER_OR_FOLLOWER.code);
  followerReads.count.redirected('leader');
  replicas.hasSentBack = true;
  return { ...empty(partitionIndex, 0), preferredReadReplica: leader };
}

/** Returns the error that a new fetch would get if the leader epoch changed while this one waited, and otherwise 0. */
function codeIfLeaderChanged(routing: Routing, { topic, route }: RoutedPartition, clientEpoch: number): number {
  const current = routing.view.topicById(topic.topicId)?.partitions[route.partition];
  if (current === undefined || current.leaderEpoch === route.leaderEpoch) return 0;
  const found = findLed(routing, topic.name, route.partition, clientEpoch);
  return found.ok ? 0 : found.error;
}

function empty(partitionIndex: number, errorCode: number): PartitionResponse {
  return { partitionIndex, errorCode, highWatermark: -1, abortedTransactions: null, records: none };
}

const none = new Uint8Array(0);

/** Where one partition of a fetch is read. */
interface ReadPlan {
  /** Absent if this node cannot serve the partition. */
  readonly routed?: RoutedPartition;
  /** The node that the client should fetch from instead. A leader names it only if the fetch offset turns out to be valid. */
  readonly preferredReplica?: number | undefined;
}

/**
 * Chooses the replica for each partition of one Fetch request (KIP-392). A leader sends the consumer to an in-sync follower in
 * its rack, and a follower sends it back whenever it cannot serve the fetch.
 *
 * A follower does so by naming the leader as the preferred replica, never with an error. Older librdkafka stays with a follower
 * for five minutes after NOT_LEADER_OR_FOLLOWER, and OFFSET_OUT_OF_RANGE could make a consumer reset a valid position.
 */
class ReadReplicas {
  /** Whether the response sends the client back to a leader. */
  hasSentBack = false;
  readonly #context: Pick<RequestContext, 'operations' | 'listener'>;
  readonly #rack: string;
  readonly #isOwnRack: boolean;
  #brokers: Brokers | undefined;

  constructor(context: Pick<RequestContext, 'operations' | 'listener'>, rack: string) {
    this.#context = context;
    this.#rack = rack;
    this.#isOwnRack = context.operations.followerReads.isOwnRack(rack);
  }

  /** Fails with a Kafka error code. `leaderEpoch` is the one that the client knows. */
  plan(name: string, partition: number, leaderEpoch: number): Result<ReadPlan, number> {
    const { routing, followerReads } = this.#context.operations;
    const led = findLed(routing, name, partition, leaderEpoch);
    if (led.ok) {
      const preferredReplica = followerReads.preferredReplica(led.value.route, this.#rack, this.#isReachable);
      return ok({ routed: led.value, preferredReplica });
    }
    const topic = routing.topic(name);
    if (topic === undefined || !this.#isOwnRack || led.error !== kafkaErrors.NOT_LEADER_OR_FOLLOWER.code) return led;
    const routed = followerReads.findLocal(topic, partition);
    if (routed !== undefined) return ok({ routed });
    const preferredReplica = this.leaderOf(name, partition);
    return preferredReplica === undefined ? failed(led.error) : ok({ preferredReplica });
  }

  /** The partition's leader, if that is another node and the client can reach it. */
  leaderOf(name: string, partition: number): number | undefined {
    const { view } = this.#context.operations.routing;
    const leader = routeIn(view, name, partition)?.leader;
    return leader !== undefined && leader !== view.nodeId && this.#isReachable(leader) ? leader : undefined;
  }

  readonly #isReachable = (nodeId: number): boolean => {
    this.#brokers ??= new Brokers(this.#context.operations.routing.view, this.#context.listener);
    return this.#brokers.findLive(nodeId) !== undefined;
  };
}
