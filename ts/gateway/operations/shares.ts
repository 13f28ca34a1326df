import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { shareLimits } from '@millrace/protocol/shares';
import type {
  Absence,
  DeliveredRange,
  FetchedShare,
  KeepAlive,
  PartitionAcknowledgements,
  ShareCall,
  SharedPartition,
  ShareFetchRequest,
  ShareHost,
  ShareMember,
} from '../../model/groups/share-records.js';
import type { TopicRoute } from '../../model/ports.js';
import { type Leaders, remoteShard } from '../partitions/leaders.js';
import { callRemote } from '../partitions/remote-calls.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { Deadlines } from '../requests/deadlines.js';
import { leaderCallsMax, mapBounded } from '../requests/map-bounded.js';
import { inRequest } from '../requests/queue.js';
import { acknowledgementsProblem } from './share-checks.js';
import { type HostedPartitions, ShareFetch, type ShareFetchPorts } from './share-fetch.js';

export interface SharesPorts {
  readonly leaders: Leaders;
  readonly deadlines: Deadlines;
  /** The share partitions of this node, indexed by shard. */
  readonly hosts: readonly ShareHost[];
}

type Done = (result: Result<unknown, Failure>) => void;

type HeldRecords = Result<readonly DeliveredRange[], Failure>;

const unknownTopicId: Failure = { error: 'stale-topic-id', message: 'there is no topic with this ID' };

/**
 * Acquires and acknowledges records for the members of share groups. Every callback may be called synchronously. Acquiring
 * needs an existing share group, but neither it nor acknowledging depends on the member's assignment. The caller checks
 * the IDs with `memberProblem`.
 */
export class Shares {
  readonly #ports: SharesPorts;
  readonly #fetchPorts: ShareFetchPorts;
  readonly #fetches = new Set<ShareFetch>();
  #fetchesCount = 0;

  /** With `followsLeaders`, calls reach partitions on any node. Otherwise those of other nodes fail with `not-leader`. */
  constructor(ports: SharesPorts, followsLeaders: boolean) {
    this.#ports = ports;
    const { leaders, deadlines } = ports;
    this.#fetchPorts = { clock: leaders.clock, deadlines, followsLeaders, hostsOf: (...args) => this.#hostsOf(...args) };
  }

  /**
   * Waits for records, in one fetch per member at a time. The returned function ends the wait. `done` is called even then,
   * and the caller must release the records that it cannot deliver.
   */
  fetch(request: ShareFetchRequest, done: (fetched: readonly FetchedShare[]) => void): () => void {
    const respond = inRequest(done);
    const fetch: ShareFetch = new ShareFetch(this.#withinLimits(request), this.#fetchPorts, (fetched) => {
      this.#fetches.delete(fetch);
      respond(fetched);
    });
    this.#fetches.add(fetch);
    fetch.start();
    return () => fetch.stopWaiting();
  }

  /** Returns the failure of each partition, or `undefined` once its acknowledgements are durable. */
  acknowledge(
    { groupId, memberId }: ShareMember,
    partitions: readonly PartitionAcknowledgements[],
    done: (failures: readonly (Failure | undefined)[]) => void,
  ): void {
    mapBounded<PartitionAcknowledgements, Failure | undefined>(
      partitions,
      ({ topicId, partition, acknowledgements }, onDone) => {
        const message = acknowledgementsProblem(acknowledgements);
        if (message !== undefined) return onDone({ error: 'invalid-request', message });
        const request = { groupId, memberId, topicId, partition, acknowledgements };
        this.#send({ operation: 'acknowledge', request }, (result) => onDone(result.ok ? undefined : result.error));
      },
      done,
    );
  }

  /** Gives back all records that the member holds in these partitions. If that fails, their locks expire. */
  release({ groupId, memberId }: ShareMember, partitions: readonly SharedPartition[], done: () => void, absence?: Absence): void {
    mapBounded<SharedPartition, unknown>(
      partitions,
      ({ topicId, partition }, onDone) =>
        this.#send({ operation: 'release', request: { groupId, memberId, topicId, partition, absence } }, onDone),
      done,
    );
  }

  /** Tells the leaders that these members are alive, and returns the records that each still holds. */
  keepAlive(held: readonly KeepAlive[], done: (results: readonly HeldRecords[]) => void): void {
    mapBounded<KeepAlive, HeldRecords>(
      held,
      (request, onDone) => this.#send({ operation: 'keepAlive', request }, onDone as Done),
      done,
      leaderCallsMax,
    );
  }

  /** Resolves with undefined if the partition's leader does not respond. */
  countLocked(groupId: string, { topicId, partition }: SharedPartition): Promise<number | undefined> {
    const call = { operation: 'countLocked', request: { groupId, topicId, partition } } as const;
    return new Promise((resolve) => this.#send(call, (result) => resolve(result.ok ? (result.value as number) : undefined)));
  }

  /** Called at shutdown. Ends all waiting fetches. */
  drain(): void {
    for (const fetch of [...this.#fetches]) fetch.stopWaiting();
  }

  #withinLimits(request: ShareFetchRequest): ShareFetchRequest {
    const { groupId, memberId, partitions, isRecordsMaxStrict, sessionTimeoutMs } = request;
    // Each fetch starts at another partition, so that a busy one cannot starve the rest. Steps of the golden ratio spread the
    // starts evenly for every member, in whatever order the members fetch.
    const start = Math.floor(((++this.#fetchesCount * 0.618_033_988_75) % 1) * partitions.length);
    const rotated = [...partitions.slice(start), ...partitions.slice(0, start)].slice(0, shareLimits.partitionsMax);
    return {
      groupId,
      memberId,
      partitions: rotated.map(({ topicId, partition }) => ({ topicId, partition })),
      recordsMax: clamp(request.recordsMax, 1, shareLimits.recordsMax),
      isRecordsMaxStrict,
      sessionTimeoutMs,
      hasDeadLetterTopic: this.#ports.leaders.routing.view.groupConfigOf(groupId).deadLetterTopic !== undefined,
      sizeMax: clamp(request.sizeMax, 1, shareLimits.sizeMax),
      waitMs: this.#ports.leaders.isDraining ? 0 : clamp(request.waitMs, 0, shareLimits.waitMsMax),
    };
  }

  #hostsOf(...[partitions, onFailure]: Parameters<ShareFetchPorts['hostsOf']>): readonly HostedPartitions[] {
    const byShard = new Map<string, { readonly host: ShareHost; readonly partitions: SharedPartition[] }>();
    for (const partition of partitions) {
      const topic = this.#topicOf(partition);
      const found = topic === undefined ? failed(unknownTopicId) : this.#find(topic, partition.partition);
      if (!found.ok) {
        onFailure(partition, found.error);
        continue;
      }
      const { route, leaderShard = route.shard } = found.value;
      const key = `${route.leader}/${leaderShard}`;
      byShard.getOrInsertComputed(key, () => ({ host: this.hostOf(found.value), partitions: [] })).partitions.push(partition);
    }
    return [...byShard.values()];
  }

  #send(call: Exclude<ShareCall, { operation: 'acquire' | 'wait' }>, done: Done): void {
    const { partition } = call.request;
    const topic = this.#topicOf(call.request);
    let attemptsCount = 0;
    const attempt = (routed: RoutedPartition, onResult: Done) =>
      this.hostOf(routed).send(attemptsCount++ === 0 ? call : asResent(call), onResult);
    if (topic === undefined) done(failed(unknownTopicId));
    else if (this.#fetchPorts.followsLeaders) this.#ports.leaders.withLeader({ topic: topic.name, partition }, attempt, done);
    else {
      const found = this.#find(topic, partition);
      if (found.ok) attempt(found.value, done);
      else done(found);
    }
  }

  #topicOf({ topicId }: SharedPartition): TopicRoute | undefined {
    return this.#ports.leaders.routing.view.topicById(topicId);
  }

  #find(topic: TopicRoute, partition: number): Result<RoutedPartition, Failure> {
    const { leaders } = this.#ports;
    return (this.#fetchPorts.followsLeaders ? leaders : leaders.routing).findInTopic(topic, partition);
  }

  hostOf(routed: RoutedPartition): ShareHost {
    const { shard } = routed.route;
    if (shard !== remoteShard) return this.#ports.hosts[shard] as ShareHost;
    return { send: (call, done) => callRemote(routed, { method: 'share', call }, done) };
  }
}

function asResent(call: ShareCall): ShareCall {
  if (call.operation !== 'acknowledge') return call;
  const acknowledgements = call.request.acknowledgements.map((each) => ({ ...each, isResent: true }));
  return { ...call, request: { ...call.request, acknowledgements } };
}

function clamp(value: number, min: number, max: number): number {
  return Math.max(min, Math.min(Math.floor(value), max));
}
