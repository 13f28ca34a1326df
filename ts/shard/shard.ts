// A shard is the set of partitions that one thread of a node stores. Their logs are in the store, a storage engine in Rust, and
// this file is the TypeScript around it. Each thread also has a gateway, which serves client connections. Every gateway sends
// requests to every shard through rings, which are queues in shared memory (ts/rpc/ring/link/layout.ts). A request names its
// partition by a handle, the store's own number for it.
//
// A tick is one round of work. It starts the requests that have arrived, runs the store, whose results come back through the
// `LogEvents` methods, and sends the replies. The other files of this folder do the work for each request.

import { assert } from '@millrace/common/assert';
import type { Clock } from '@millrace/common/clock';
import type { MetricsBuffer } from '@millrace/common/metrics/buffer';
import type { Result } from '@millrace/common/result';
import type { ReplicaUsage } from '@millrace/protocol/admin/node-usage';
import { type Failure, withFailover } from '@millrace/protocol/errors';
import type { PartitionName } from '@millrace/protocol/ids';
import type { LogMarker } from '../model/groups/group-ports.js';
import type { IsrProposal } from '../model/replication.js';
import type {
  Ack,
  FileRead,
  FileRegion,
  LogEvents,
  LogStore,
  Rejection,
  RejectionReason,
  StoreFailure,
  TimestampMatch,
} from '../native/log.js';
import type { LargeAppend } from '../rpc/ring/link/large-batches.js';
import {
  appendedFlag,
  descriptionFlag,
  descriptionWordsMax,
  gatewayOf,
  isInternal,
  replyForms,
  requestKind,
  rereadFlag,
} from '../rpc/ring/link/layout.js';
import type { ShardEnd } from '../rpc/ring/link/shard-end.js';
import type { RingSlot } from '../rpc/ring/reader.js';
import { AssignmentHandler } from './assignment-handler.js';
import { Cleaning } from './cleaning.js';
import { failureOfRejection } from './failures.js';
import { Handovers } from './handovers.js';
import { InternalLogs } from './internal-logs.js';
import { KeyIndexes } from './key-indexes.js';
import { LogStarts } from './log-starts.js';
import { MetricsSampler } from './metrics-sampler.js';
import { Operations } from './operations.js';
import type { Partition } from './partition.js';
import { Reads } from './reads.js';
import { Removals } from './removals.js';
import { ShardRepair, type Suspect } from './repair.js';
import { RequestIds } from './request-ids.js';
import { Roles } from './roles.js';
import { Tails } from './tails.js';
import { ShardLocalLogs } from './tiering/local-logs.js';
import { RemoteCalls } from './tiering/remote-calls.js';

/** Maximum requests served per gateway and tick, so that no gateway starves the others. */
const requestsPerTick = 256;
/** Interval between retention checks. */
const retentionIntervalMs = 10_000;
const noSpaceIntervalMs = 1000;
/** The requests that an in-sync follower serves too. */
const consumerRequests: ReadonlySet<number> = new Set([
  requestKind.read,
  requestKind.largeRead,
  requestKind.epochEnd,
  requestKind.watch,
  requestKind.keyIndex,
]);

/** Indexes into the `followers` list of `store.extent`, which alternates each follower's node ID and its durable end offset. */
const followerNodeIndex = (follower: number) => 2 * follower;
const followerEndIndex = (follower: number) => 2 * follower + 1;

export interface ShardPorts {
  readonly store: LogStore;
  readonly clock: Clock;
  /** Indexed by gateway number. */
  readonly gateways: readonly ShardEnd[];
  /** The buffer from which /metrics reads the shard's metrics. */
  readonly metricsBuffer: MetricsBuffer;
  /** The data areas of the store's rings, indexed by ring number. */
  readonly rings: readonly Uint8Array[];
  /** Called when the log directory goes offline. No more appends are acknowledged, but reads continue. */
  readonly onOffline: (reason: string) => void;
  /** Called when an append finds the disk full, at most once per second. */
  readonly onNoSpace: () => void;
  readonly onIsrProposals: (proposals: readonly IsrProposal[]) => void;
  readonly onRoleRejected: (name: PartitionName, reason: string) => void;
  /** Called when reads or recovery have met damage. */
  readonly onSuspects?: ((suspects: readonly Suspect[]) => void) | undefined;
  /** Schedules a tick for work that does not arrive through a ring, and so wakes nothing by itself. */
  readonly wake: () => void;
}

/**
 * The data plane of one thread: passes the gateways' requests to the log and sends the results back.
 *
 * Runs on the shard's thread, and `tick` does a bounded amount of work. Batches do not pass through this class: they reach
 * the log directly through the rings, and the log validates them (native/src/storage/append.rs).
 */
export class Shard implements LogEvents {
  readonly assignments: AssignmentHandler;
  readonly handovers: Handovers;
  readonly roles: Roles;
  readonly internalLogs: InternalLogs;
  readonly cleaning: Cleaning;
  readonly repair: ShardRepair;
  readonly localLogs: ShardLocalLogs;
  readonly remoteCalls: RemoteCalls;
  readonly metricsSampler: MetricsSampler;
  readonly #ports: ShardPorts;
  readonly #partitions = new Map<number, Partition>();
  readonly #keyIndexes: KeyIndexes;
  readonly #reads: Reads;
  readonly #tails: Tails;
  readonly #removals: Removals;
  readonly #operations: Operations;
  readonly #logStarts: LogStarts;
  #retentionDueMs: number;
  #noSpaceDueMs = 0;
  /** Why the log directory is offline. The store reports this before the resulting rejections. */
  #offlineReason: string | undefined;

  constructor(ports: ShardPorts) {
    this.#ports = ports;
    this.#retentionDueMs = ports.clock.monotonicMs() + retentionIntervalMs;
    const requestIds = new RequestIds();
    this.#keyIndexes = new KeyIndexes(ports.store.keyIndexes, ports.clock);
    this.metricsSampler = new MetricsSampler(ports.store, ports.metricsBuffer, this.#keyIndexes);
    this.#removals = new Removals(ports.store, requestIds, ports.clock, (count) => this.metricsSampler.setUnremovedCount(count));
    this.#operations = new Operations(ports.store, requestIds, ports.clock);
    this.remoteCalls = new RemoteCalls(ports.store, ports.clock, ports.wake);
    this.#logStarts = new LogStarts(ports.store, this.#operations, ports.clock, this.remoteCalls);
    this.roles = new Roles({
      store: ports.store,
      partitions: this.#partitions,
      onRoleRejected: ports.onRoleRejected,
      onLeading: (partition) => this.#tails.markAdvanced(partition),
    });
    this.assignments = new AssignmentHandler({
      store: ports.store,
      partitions: this.#partitions,
      requestIds,
      operations: this.#operations,
      removals: this.#removals,
      keyIndexes: this.#keyIndexes,
      roles: this.roles,
    });
    this.handovers = new Handovers({ ...ports, requestIds, assignments: this.assignments });
    this.internalLogs = new InternalLogs({ ...ports, partitions: this.#partitions, requestIds });
    this.cleaning = new Cleaning(ports.store.cleaning, this.#partitions, ports.wake);
    const { onSuspects = () => undefined } = ports;
    this.repair = new ShardRepair({ ...ports, partitions: this.#partitions, roles: this.roles, requestIds, onSuspects });
    this.repair.takeNotices();
    this.#reads = new Reads(ports.store, ports.rings, requestIds, this.remoteCalls);
    this.localLogs = new ShardLocalLogs({
      ...ports,
      partitions: this.#partitions,
      roles: this.roles,
      reads: this.#reads,
      operations: this.#operations,
    });
    this.#tails = new Tails(ports.store, ports.rings);
    for (const gateway of ports.gateways) {
      gateway.onLargeAppend((append) => this.#appendLarge(gateway, append));
    }
  }

  /** Runs one tick. Returns true if more work is ready immediately. */
  tick(): boolean {
    let isBusy = false;
    for (const gateway of this.#ports.gateways) isBusy = this.#serve(gateway) || isBusy;
    this.internalLogs.flush();
    // Start these before the log's tick, which is what advances them.
    this.#removals.tick();
    this.#operations.tick();
    this.#logStarts.tick();
    isBusy = this.#ports.store.tick(this) || isBusy;
    this.handovers.tick();
    this.internalLogs.deliverMarkers();
    this.#applyRetentionIfDue();
    this.#keyIndexes.surveyIfDue();
    isBusy = this.#reads.recall() || isBusy;
    isBusy = this.#reads.startSearches() || isBusy;
    this.#tails.notify();
    for (const gateway of this.#ports.gateways) gateway.flush();
    return isBusy;
  }

  #applyRetentionIfDue(): void {
    const now = this.#ports.clock.monotonicMs();
    if (now < this.#retentionDueMs) return;
    this.#retentionDueMs = now + retentionIntervalMs;
    this.#ports.store.binding.applyRetention();
  }

  /** When the next tick is due even without a wake-up. */
  deadlineMs(): number {
    const storeDeadlineMs = this.#ports.store.deadlineMs ?? Number.POSITIVE_INFINITY;
    return Math.min(
      storeDeadlineMs,
      this.#retentionDueMs,
      this.handovers.deadlineMs(),
      this.#removals.deadlineMs(),
      this.#operations.deadlineMs(),
      this.#logStarts.deadlineMs(),
      this.#keyIndexes.deadlineMs(),
    );
  }

  #serve(gateway: ShardEnd): boolean {
    let served = 0;
    while (served < requestsPerTick) {
      const slot = gateway.next();
      if (slot === undefined) break;
      this.#request(gateway, slot);
      served += 1;
    }
    gateway.freeRequests();
    return served === requestsPerTick;
  }

  #request(gateway: ShardEnd, slot: RingSlot): void {
    const { target: handle, flags: kind, requestId } = slot;
    if (kind === requestKind.releaseLease) {
      this.#reads.releaseLease(gateway.word(slot, 0));
      return;
    }
    if (kind === requestKind.releaseBuffer) {
      gateway.releaseBuffer(gateway.word(slot, 0));
      return;
    }
    if (kind === requestKind.openTransactions) {
      gateway.respond(handle, requestId, this.#ports.store.transactions.open(gateway.word(slot, 0)));
      return;
    }
    const partition = this.#partitions.get(handle);
    if (partition === undefined) {
      if (kind !== requestKind.unwatch) gateway.failed(handle, requestId, this.#missingPartition());
      return;
    }
    if (!partition.isLeader && !this.#isServedByFollower(handle, kind)) {
      gateway.failed(handle, requestId, { error: 'not-leader' });
      return;
    }
    const first = gateway.word(slot, 0);
    switch (kind) {
      case requestKind.read:
      case requestKind.largeRead: {
        this.#read(gateway, partition, slot);
        return;
      }
      case requestKind.keyIndex:
        gateway.respond(handle, requestId, [this.#keyIndexes.update(partition)]);
        return;
      case requestKind.find:
        this.#reads.find(gateway, partition, requestId, first, gateway.word(slot, 1) === 1);
        return;
      case requestKind.epochEnd:
        this.#reads.epochEnd(gateway, partition, requestId, first);
        return;
      case requestKind.describe:
        this.#describe(gateway, partition, requestId);
        return;
      case requestKind.raiseLogStart:
        this.#logStarts.raise(gateway, partition, requestId, first);
        return;
      case requestKind.producers:
        gateway.respond(handle, requestId, this.#ports.store.producers(handle, first));
        return;
      case requestKind.beginVerification:
      case requestKind.confirmVerification:
        this.#verify(gateway, slot);
        return;
      case requestKind.watch:
        this.#watch(gateway, partition, requestId);
        return;
      case requestKind.unwatch:
        partition.unwatch(gateway);
        return;
      default:
        assert(false, `unknown request kind ${kind}`);
    }
  }

  #isServedByFollower(handle: number, kind: number): boolean {
    if (kind === requestKind.describe || kind === requestKind.unwatch) return true;
    return consumerRequests.has(kind) && this.#ports.store.binding.servesConsumers(handle);
  }

  #read(gateway: ShardEnd, partition: Partition, slot: RingSlot): void {
    const from = gateway.word(slot, 0);
    const sizeMax = gateway.word(slot, 1);
    const isLarge = slot.flags === requestKind.largeRead;
    const forms = gateway.word(slot, 2);
    const allowPooledBuffer = (forms & replyForms.inReplyBuffer) !== 0;
    const allowFileRegion = (forms & replyForms.inFiles) !== 0;
    this.#reads.read(gateway, partition, slot.requestId, {
      from,
      sizeMax,
      reservedSize: isLarge ? 0 : sizeMax,
      allowPooledBuffer,
      allowFileRegion,
      isCommitted: gateway.word(slot, 3) === 1,
      generation: (forms & rereadFlag) === 0 ? undefined : gateway.word(slot, 4),
    });
  }

  /**
   * The two steps around asking the coordinator whether a producer's transaction includes this partition (KIP-890). The first
   * returns a guard, a number that identifies the check. The second fails if the transaction has ended since.
   */
  #verify(gateway: ShardEnd, slot: RingSlot): void {
    const { target: handle, requestId } = slot;
    const { transactions } = this.#ports.store;
    const producer = { producerId: gateway.word(slot, 0), producerEpoch: gateway.word(slot, 1) };
    if (slot.flags === requestKind.confirmVerification) {
      const isConfirmed = transactions.confirmVerification(handle, producer, gateway.word(slot, 2), gateway.word(slot, 3));
      gateway.respond(handle, requestId, [isConfirmed ? 1 : 0]);
      return;
    }
    const guard = transactions.beginVerification(handle, producer, gateway.word(slot, 2));
    if (guard.ok) gateway.respond(handle, requestId, [guard.value]);
    else gateway.failed(handle, requestId, this.failureOf(guard.error));
  }

  #describe(gateway: ShardEnd, partition: Partition, requestId: number): void {
    const extent = this.#ports.store.extent(partition.handle);
    if (extent === undefined) {
      gateway.failed(partition.handle, requestId, { error: 'unknown-partition' });
      return;
    }
    const { logStart, highWatermark, lastStable, segmentsCount, logEnd, followers } = extent;
    const indexSize = this.#keyIndexes.sizeOf(partition);
    const [size, indexed] = indexSize === undefined ? [extent.size, 0] : [extent.size + indexSize, descriptionFlag.keyIndexed];
    partition.logStart = logStart;
    const known = extent.isHighWatermarkKnown ? descriptionFlag.highWatermarkKnown : 0;
    const { compaction } = partition;
    const cleaning = (compaction ? descriptionFlag.compacted : 0) | (compaction?.isUncleanable ? descriptionFlag.uncleanable : 0);
    const tier = partition.tier?.describe(partition.leaderEpoch);
    const tiering = (tier ? descriptionFlag.tiered : 0) | (tier?.isLogStartKnown ? descriptionFlag.logStartKnown : 0);
    const flags = known | cleaning | tiering | indexed | (followers === undefined ? 0 : descriptionFlag.replicated);
    const words = [logStart, highWatermark, lastStable, partition.leaderEpoch, size, segmentsCount, logEnd, flags];
    if (compaction !== undefined) words.push(compaction.cleanedOffset, compaction.dirtySize);
    if (tier !== undefined) words.push(...tier.words);
    if (indexSize !== undefined) words.push(indexSize);
    if (followers !== undefined) words.push(...followers.slice(0, descriptionWordsMax - words.length));
    gateway.respond(partition.handle, requestId, words);
  }

  #watch(gateway: ShardEnd, partition: Partition, requestId: number): void {
    const { logStart = 0, highWatermark = 0, lastStable = 0 } = this.#ports.store.extent(partition.handle) ?? {};
    partition.logStart = logStart;
    partition.watch(gateway, { highWatermark, lastStable });
    gateway.respond(partition.handle, requestId, [logStart, highWatermark, lastStable]);
  }

  #appendLarge(gateway: ShardEnd, { handle, requestId, batch, acks, condition }: LargeAppend): void {
    const failure = this.#ports.store.appendLarge(handle, requestId, batch, acks, condition);
    if (failure !== undefined) gateway.failed(handle, requestId, { error: 'internal', message: failure.message });
  }

  appended({ partition: handle, requestId, base, next, timestamp, isBuffered, isDuplicate, leaderEpoch }: Ack): void {
    if (isInternal(requestId)) {
      this.internalLogs.appended(requestId, base);
      return;
    }
    const flags = (isBuffered ? appendedFlag.buffered : 0) | (isDuplicate ? appendedFlag.duplicate : 0);
    const logStart = this.#partitions.get(handle)?.logStart ?? 0;
    this.#gatewayOf(requestId).appended({ requestId, base, next, timestampMs: timestamp, leaderEpoch, logStart, flags });
  }

  advanced(handle: number): void {
    const partition = this.#partitions.get(handle);
    if (partition === undefined) return;
    this.#tails.markAdvanced(partition);
    partition.changed();
  }

  markerAppended(handle: number, marker: LogMarker): void {
    this.internalLogs.markerAppended(handle, marker);
  }

  abortedFound(requestId: number, failure: StoreFailure | undefined): void {
    this.#reads.onAbortedFound(requestId, failure);
  }

  repairNoticed(): void {
    this.repair.takeNotices();
  }

  isrProposed(): void {
    const proposals = this.roles.takeIsrProposals();
    if (proposals.length > 0) this.#ports.onIsrProposals(proposals);
  }

  /** The size of each replica, and for those that lead, how far their followers are behind. */
  replicaUsages(): readonly ReplicaUsage[] {
    return [...this.#partitions.values()].flatMap((replica) => {
      const { handle, topicId, index: partition, isLeader } = replica;
      const extent = this.#ports.store.extent(handle);
      if (extent === undefined) return [];
      const { logEnd, followers = [] } = extent;
      const size = extent.size + (this.#keyIndexes.sizeOf(replica) ?? 0);
      if (!isLeader) return { topicId, partition, size };
      const lags = Array.from({ length: followers.length / 2 }, (_, at) => {
        return [followers[followerNodeIndex(at)] ?? 0, Math.max(0, logEnd - (followers[followerEndIndex(at)] ?? 0))] as const;
      });
      return { topicId, partition, size, lags };
    });
  }

  /** Maps a rejection to the failure that the client sees, for either protocol. */
  failureOf(reason: RejectionReason): Failure {
    if (reason.code === 'no-space') this.#reportNoSpace();
    if (reason.code === 'unknown-partition') return this.#missingPartition();
    const failure = failureOfRejection(reason, this.#offlineReason);
    return this.roles.hasOtherNodes ? withFailover(failure) : failure;
  }

  /**
   * In a cluster, a replica that is gone may have moved to another node, so the error is `not-leader`. That makes the client
   * refresh its metadata, which also tells it if the topic was deleted instead.
   */
  #missingPartition(): Failure {
    return { error: this.roles.hasOtherNodes ? 'not-leader' : 'unknown-partition' };
  }

  rejected(rejection: Rejection): void {
    const failure = this.failureOf(rejection);
    if (isInternal(rejection.requestId)) this.internalLogs.appendFailed(rejection.requestId, failure);
    else this.#gatewayOf(rejection.requestId).failed(rejection.partition, rejection.requestId, failure);
  }

  #reportNoSpace(): void {
    const now = this.#ports.clock.monotonicMs();
    if (now < this.#noSpaceDueMs) return;
    this.#noSpaceDueMs = now + noSpaceIntervalMs;
    this.#ports.onNoSpace();
  }

  #gatewayOf(requestId: number): ShardEnd {
    const gateway = this.#ports.gateways[gatewayOf(requestId)];
    assert(gateway !== undefined, () => `request id ${requestId} belongs to no gateway`);
    return gateway;
  }

  done(_partition: number, requestId: number): void {
    if (!this.handovers.ended(requestId)) this.assignments.done(requestId);
  }

  operationFailed(partition: number, requestId: number, failure: StoreFailure): void {
    if (!this.handovers.ended(requestId, failure)) this.assignments.failed(partition, requestId, failure);
  }

  read(partition: number, requestId: number, result: Result<FileRead, StoreFailure>): void {
    if (!this.internalLogs.read(requestId, result)) this.#reads.onRead(partition, requestId, result);
  }

  fileRegion(_partition: number, requestId: number, slice: FileRegion): void {
    this.#reads.onFileRegion(requestId, slice);
  }

  found(partition: number, requestId: number, result: Result<TimestampMatch | undefined, StoreFailure>): void {
    this.#reads.onFound(partition, requestId, result);
  }

  recalled(partition: number, lease: number): void {
    this.#reads.recalled(partition, lease);
  }

  offline(by: string, reason: string): void {
    this.#offlineReason = `the ${by} failed: ${reason}`;
    this.metricsSampler.setOffline();
    this.#ports.onOffline(this.#offlineReason);
  }
}
