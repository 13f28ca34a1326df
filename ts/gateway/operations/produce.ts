// Stores batches for all protocols, unless native code has handled the request by itself. An *entry* is one batch for one
// partition. Each entry passes through these steps, and most skip several of them:
//
// 1. Wait for the topic to be created, and for the partition to have a reachable leader.
// 2. Validate the size, and the topic's rules for records.
// 3. Check the schema IDs with the schema registry.
// 4. Recompress with the topic's codec.
// 5. Verify the transaction with its coordinator (verifier.ts).
// 6. Send it to the partition's *shard*, the thread that stores it, through a *ring* in shared memory or a link to another node.
//
// A step that waits keeps a copy of the batch and a cancel handle. A timeout can therefore tell a batch that was never sent,
// which is safe to retry, from one that may have been stored.
//
// An *import* is a write whose batches keep their offsets, such as that of a mirror or a restore. A *visitor* is the holder of a
// limited token, typically a web page.

import { failed, ok, type Result } from '@millrace/common/result';
import { runToEnd, type Stepwise } from '@millrace/common/stepwise';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import { auditTopic, isInternalTopic } from '@millrace/protocol/internal-topics';
import type { TopicCompression } from '@millrace/protocol/produce-rules';
import { attributeBits, isTransactionalBatch, layout } from '@millrace/protocol/records/header';
import type { Durability } from '../../model/config/topic-settings.js';
import type {
  AppendCondition,
  Appended,
  DebugLog,
  NodeView,
  RecordProcessor,
  StoredBatch,
  SystemClock,
  TopicRoute,
  TransactionContext,
} from '../../model/ports.js';
import type { VisitorCheck } from '../authorization/visitor-writes.js';
import type { CancelHandle } from '../partitions/call-queue.js';
import { leaderWaitMs } from '../partitions/leader-waits.js';
import { type Leaders, mustWait, remoteShard, waitKeyOf } from '../partitions/leaders.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { SequenceCheck } from '../partitions/sequence-guard.js';
import type { Deadline, Deadlines } from '../requests/deadlines.js';
import { inRequest } from '../requests/queue.js';
import type { MissingTopics } from './missing-topics.js';
import { Recompressor } from './recompressor.js';
import type { SchemaValidator } from './schema-validator.js';
import {
  checkImportable,
  checkWritable,
  ExpansionBudget,
  type ImportTerms,
  RecordErrorBudget,
  validateRecords,
} from './topic-record-rules.js';
import type { VerificationQueues } from './verification-queues.js';

export type Acks = 'all' | 'leader' | 'none';

export interface ProduceEntry {
  readonly topic: string;
  readonly partition: number;
  /** Valid only during the call. */
  readonly batch: Uint8Array;
  /**
   * Guards against producer sequence gaps. It rejects the batch if an earlier one of its idempotent producer must be sent again
   * first. Absent for clients that wait until a producer's first batch is stored before sending more.
   */
  readonly sequenceCheck?: SequenceCheck | undefined;
}

export interface ProduceRequest {
  readonly acks: Acks;
  readonly timeoutMs: number;
  readonly minDurability: Durability | undefined;
  /** Whether to auto-create a missing topic, if the node allows it. */
  readonly createsTopics: boolean;
  /**
   * Set for clients that do not connect to leaders themselves. Batches then go to the leader on any node, wait briefly if
   * there is none, and are stored with acks=all. `acks` only decides whether the response waits for that.
   */
  readonly forwards?: boolean;
  /**
   * The transaction of the request's transactional batches. They are verified first, and always stored with acks=all. Without
   * it, a request that has such a batch is rejected as a whole.
   */
  readonly transaction?: TransactionContext | undefined;
  /**
   * Identifies the connection, whose batches then keep their order while one of them is being verified. Otherwise only those
   * of one producer do.
   */
  readonly connection?: object;
  /** Set if the client is a visitor. */
  readonly visitorCheck?: VisitorCheck | undefined;
  /** Allows writing to the audit topic. Never set for a client's request. */
  readonly isFromNode?: boolean;
  /** Makes the only entry an import. Its `batch` then holds several batches, to which the topic's rules do not apply. */
  readonly asImport?: ImportTerms | undefined;
  /**
   * Makes the write conditional. The request must have one entry, which is stored only if its key is known to meet this
   * condition. Otherwise it fails with `offset-conflict`.
   */
  readonly keyCondition?: AppendCondition | undefined;
  /** How many invalid records the results may name in total, besides the first of each batch. The default is 0. */
  readonly furtherRecordsMax?: number;
  readonly entries: readonly ProduceEntry[];
}

/** The usual options of a write to an existing topic, on whichever node leads the partition. */
export const forwardedWrite = {
  acks: 'all',
  timeoutMs: 30_000,
  minDurability: undefined,
  createsTopics: false,
  forwards: true,
} as const;

/** A value of `undefined` means that the batch was accepted with acks=none, so nothing more is known. */
export type ProduceResult = Result<StoredBatch | undefined, Failure>;

export interface ProduceOptions {
  readonly leaders: Leaders;
  readonly verifications: VerificationQueues;
  readonly schemas: SchemaValidator;
  readonly missing: MissingTopics;
  readonly node: Pick<NodeView, 'produceRejection'>;
  readonly deadlines: Deadlines;
  readonly batchSizeMax: number;
  readonly clock: SystemClock;
  readonly recordWork: RecordProcessor;
  readonly count: ProduceCounts;
  readonly log: DebugLog;
}

type ProducePorts = ProduceOptions & { readonly recompressor: Recompressor };

export interface ProduceCounts {
  /** Records the latency of a request that stored something or timed out. */
  recordLatency(ms: number): void;
  /** Counts a batch that was not stored, or whose outcome is unknown. */
  rejected(error: ErrorName): void;
}

/**
 * The produce operation. Each entry is validated, sent to its shard and completed independently, and the request completes
 * when all of its entries have. Entries for the same partition reach the shard in arrival order.
 */
export class Produce {
  readonly batchSizeMax: number;
  readonly clock: SystemClock;
  readonly recordWork: RecordProcessor;
  readonly count: ProduceCounts;
  readonly #ports: ProducePorts;

  constructor(options: ProduceOptions) {
    this.batchSizeMax = options.batchSizeMax;
    this.clock = options.clock;
    this.recordWork = options.recordWork;
    this.count = options.count;
    this.#ports = { recompressor: new Recompressor(options.recordWork), ...options };
  }

  /** Starts a request. `done` may be called before this returns. */
  start(request: ProduceRequest, done: (results: readonly ProduceResult[]) => void): void {
    runToEnd(this.startStepwise(request, done));
  }

  /** Like `start`, but may pause. The caller must keep the batches valid, and start no later request meanwhile. */
  startStepwise(request: ProduceRequest, done: (results: readonly ProduceResult[]) => void): Stepwise {
    return new PendingProduce(this.#ports, request, inRequest(done)).start();
  }

  /** Applies the topic's rules to a batch without storing it. The partition need not have a leader. */
  async check(topic: TopicRoute, partition: number, batch: Uint8Array): Promise<Failure | undefined> {
    const route = topic.partitions[partition];
    if (route === undefined) return { error: 'invalid-request', message: `topic ${topic.name} has no partition ${partition}` };
    if (batch.length > topic.batchSizeMax) return tooLarge(batch, topic.name, topic.batchSizeMax);
    const errors = new RecordErrorBudget(0);
    const failure =
      checkWritable({ topic, route }) ?? validateRecords(batch, { topic, route }, this.#ports, new ExpansionBudget(), errors);
    if (failure !== undefined || topic.rules.schemaIds === undefined) return failure;
    return new Promise((resolve) => this.#ports.schemas.check(topic, partition, batch, errors, resolve));
  }
}

const notSent: Failure = {
  error: 'overloaded',
  message: 'timed out waiting for the shard to accept the batch; it was not stored',
};
const timedOut: Failure = { error: 'timed-out', message: 'the batch may or may not have been stored' };
const internalTopic: Failure = { error: 'invalid-topic', message: 'cannot append to an internal topic' };
/** Kafka responds with this error even if it has no authorizer. */
const noTransactionalId: Failure = {
  error: 'transactional-id-authorization-failed',
  message: 'a request with a transactional batch must have a transactional ID',
};
const noBytes = new Uint8Array(0);
const noBatch: Failure = { error: 'invalid-batch', message: 'the record batch is empty' };
const durabilityUnavailable: Failure = { error: 'durability-unavailable' };

/** One produce request in progress. Its entries are identified by index. */
class PendingProduce implements Deadline {
  readonly #ports: ProducePorts;
  readonly #request: ProduceRequest;
  readonly #done: (results: readonly ProduceResult[]) => void;
  readonly #results: (ProduceResult | undefined)[];
  /** Cancel handles for the entries that are waiting for a leader, the schema registry, a verification or ring space. */
  #cancelHandles: (CancelHandle | undefined)[] | undefined;
  #pendingCount: number;
  readonly #startedMs: number;
  /** Whether to record this request's latency. Requests rejected outright take no time and would skew the histogram. */
  #recordsLatency = false;
  #tick: number | undefined;
  readonly #expansion = new ExpansionBudget();
  readonly #recordErrors: RecordErrorBudget;
  /** Set while `start` is starting an entry. It collects the entry's recompression, which `start` then runs in steps. */
  #recompressions: Stepwise[] | undefined;

  constructor(ports: ProducePorts, request: ProduceRequest, done: (results: readonly ProduceResult[]) => void) {
    this.#ports = ports;
    this.#request = request;
    this.#done = done;
    this.#pendingCount = request.entries.length;
    this.#recordErrors = new RecordErrorBudget(request.furtherRecordsMax ?? 0);
    this.#startedMs = ports.clock.monotonicMs();
    this.#results = new Array(request.entries.length);
  }

  *start(): Stepwise {
    const { entries, transaction, asImport } = this.#request;
    if (entries.length === 0) {
      this.#done([]);
      return;
    }
    // The store would add the batch to its producer's open transaction, although no transactional ID has been authorized.
    if (transaction === undefined && asImport === undefined && entries.some(({ batch }) => isTransactionalBatch(batch))) {
      for (const index of entries.keys()) this.#complete(index, failed(noTransactionalId));
      return;
    }
    for (let index = 0; index < entries.length; index++) {
      // One entry can take milliseconds, if the topic's rules require its records to be read.
      if (index > 0) yield;
      const recompressions: Stepwise[] = [];
      this.#recompressions = recompressions;
      this.#startEntry(index, entries[index] as ProduceEntry);
      this.#recompressions = undefined;
      for (const steps of recompressions) yield* steps;
    }
    if (this.#pendingCount > 0) this.#tick = this.#ports.deadlines.add(this.#request.timeoutMs, this);
  }

  onDeadline(): void {
    this.#tick = undefined;
    this.#recordsLatency = true;
    for (let index = 0; index < this.#results.length; index++) {
      if (this.#results[index] !== undefined) continue;
      const neverSent = this.#cancelHandles?.[index]?.cancel() === true;
      this.#complete(index, failed(neverSent ? notSent : timedOut));
    }
  }

  #startEntry(index: number, entry: ProduceEntry): void {
    const { isFromNode, asImport } = this.#request;
    const isReserved =
      isInternalTopic(entry.topic) && asImport === undefined && !(entry.topic === auditTopic && isFromNode === true);
    const earlyRejection = entry.sequenceCheck?.rejection() ?? (isReserved ? internalTopic : undefined);
    if (earlyRejection !== undefined) this.#complete(index, failed(earlyRejection));
    else if (this.#request.createsTopics && this.#ports.missing.isMissing(entry.topic)) this.#awaitTopic(index, entry);
    else this.#append(index, entry);
  }

  #awaitTopic(index: number, entry: ProduceEntry): void {
    const { node, batchSizeMax } = this.#ports;
    const { batch } = entry;
    // Check the node first, to avoid creating a topic that could not accept writes.
    const blocked =
      node.produceRejection() ?? (batch.length > batchSizeMax ? tooLarge(batch, 'this node', batchSizeMax) : undefined);
    if (blocked !== undefined) {
      this.#complete(index, failed(blocked));
      return;
    }
    let held: ProduceEntry = { topic: entry.topic, partition: entry.partition, batch: noBytes };
    const ready = (failure: Failure | undefined) => {
      // The entry has already timed out, so it must not be stored.
      if (this.#results[index] !== undefined) return;
      if (failure !== undefined) this.#complete(index, failed(failure));
      else this.#append(index, held);
    };
    const rejection = this.#ports.missing.ensure(entry.topic, ready, batch.length);
    if (rejection !== undefined) this.#complete(index, failed(rejection));
    // `ready` is never called synchronously, so the batch can be copied after `ensure` succeeds.
    else held = { ...held, batch: batch.slice() };
  }

  #append(index: number, entry: ProduceEntry): void {
    const { leaders } = this.#ports;
    const { topic, partition, batch } = entry;
    if (this.#request.forwards !== true) {
      this.#appendTo(index, leaders.routing.find(topic, partition), batch);
      return;
    }
    const found = leaders.find(topic, partition);
    const mustQueue = !leaders.writes.isEmpty && leaders.writes.has(waitKeyOf(topic, partition));
    if (mustQueue || mustWait(found)) this.#waitForLeader(index, { topic, partition, batch: batch.slice() }, found);
    else this.#appendTo(index, found, batch);
  }

  /** The batch has not been sent anywhere. It waits behind the partition's earlier batches, so their order is kept. */
  #waitForLeader(index: number, { topic, partition, batch }: ProduceEntry, last: Result<unknown, Failure>): void {
    const { leaders } = this.#ports;
    const resume = () => {
      const found = leaders.find(topic, partition);
      if (mustWait(found)) return false;
      this.#setCancelHandle(index, undefined);
      this.#appendTo(index, found, batch);
      return true;
    };
    const onExpired = () => this.#complete(index, last.ok ? failed({ error: 'leader-not-available' }) : last);
    const limit = { waitMs: Math.min(leaderWaitMs, this.#request.timeoutMs), size: batch.length, onExpired };
    const handle = leaders.writes.add(waitKeyOf(topic, partition), { resume, limit });
    if (handle === undefined) onExpired();
    else this.#setCancelHandle(index, handle);
  }

  #setCancelHandle(index: number, handle: CancelHandle | undefined): void {
    this.#cancelHandles ??= [];
    this.#cancelHandles[index] = handle;
  }

  #appendTo(index: number, found: Result<RoutedPartition, Failure>, batch: Uint8Array): void {
    if (!found.ok) {
      this.#complete(index, found);
      return;
    }
    const valid = this.#validate(found.value, batch);
    if (!valid.ok) this.#complete(index, valid);
    else if (this.#needsSchemaCheck(found.value)) this.#checkSchemas(index, found.value, valid.value);
    else this.#store(index, found.value, valid.value);
  }

  /** A leader on another node checks for itself. */
  #needsSchemaCheck({ topic, route }: RoutedPartition): boolean {
    return (
      route.shard !== remoteShard && this.#request.asImport === undefined && this.#ports.schemas.appliesTo(topic, route.partition)
    );
  }

  #checkSchemas(index: number, routed: RoutedPartition, batch: Uint8Array): void {
    const { topic, route } = routed;
    const handle = this.#ports.schemas.check(topic, route.partition, batch, this.#recordErrors, (failure, checked) => {
      if (this.#endWait(index, failure)) this.#store(index, routed, checked);
    });
    if (handle !== undefined) this.#setCancelHandle(index, handle);
  }

  /** Completes the entry and returns false if it has failed the check that it waited for. */
  #endWait(index: number, failure: Failure | undefined): boolean {
    this.#setCancelHandle(index, undefined);
    // An earlier batch of the same producer may have been rejected meanwhile.
    const rejection = failure ?? this.#request.entries[index]?.sequenceCheck?.rejection();
    if (rejection !== undefined) this.#complete(index, failed(rejection));
    return rejection === undefined;
  }

  #store(index: number, routed: RoutedPartition, batch: Uint8Array): void {
    const { compression } = routed.topic.rules;
    if (compression === undefined || this.#request.asImport !== undefined) this.#verifyOrSend(index, routed, batch);
    else if (this.#recompressions !== undefined) this.#recompressions.push(this.#recompress(index, routed, batch, compression));
    // The entry has waited, for example for a leader, so `start` is no longer holding later batches back. The recompression
    // must run without a pause, or they would overtake it.
    else runToEnd(this.#recompress(index, routed, batch, compression));
  }

  *#recompress(index: number, routed: RoutedPartition, batch: Uint8Array, compression: TopicCompression): Stepwise {
    const stored = yield* this.#ports.recompressor.recompress(batch, compression);
    // Recompression can make the batch larger.
    const failure = stored.ok ? this.#checkSize(routed, stored.value) : stored.error;
    if (this.#endWait(index, failure) && stored.ok) this.#verifyOrSend(index, routed, stored.value);
  }

  #verifyOrSend(index: number, routed: RoutedPartition, batch: Uint8Array): void {
    if (this.#mustQueue(routed)) this.#verify(index, routed, batch);
    else this.#send(index, routed, batch);
  }

  /**
   * Whether the batch goes through the verification queue. A transactional one does, unless its leader is on another node and
   * verifies for itself. Any other does only to stay behind an earlier batch of its connection that waits there.
   */
  #mustQueue(routed: RoutedPartition): boolean {
    const { transaction, connection } = this.#request;
    return transaction === undefined ? this.#ports.verifications.has(connection, routed) : routed.route.shard !== remoteShard;
  }

  #verify(index: number, routed: RoutedPartition, batch: Uint8Array): void {
    const { transaction, connection } = this.#request;
    const { producer, baseSequence } = transactionalFieldsOf(batch);
    const release = (failure: Failure | undefined, copy: Uint8Array) => {
      if (this.#endWait(index, failure)) this.#send(index, routed, copy);
    };
    const claim = transaction && producer && { ...transaction, ...producer };
    const source = connection ?? producer?.producerId ?? this;
    const handle = this.#ports.verifications.add(source, { routed, claim, baseSequence, batch, release });
    if (handle === undefined) this.#complete(index, failed({ error: 'overloaded' }));
    else this.#setCancelHandle(index, handle);
  }

  #checkSize({ topic }: RoutedPartition, batch: Uint8Array): Failure | undefined {
    if (batch.length > this.#ports.batchSizeMax) return tooLarge(batch, 'this node', this.#ports.batchSizeMax);
    if (this.#request.asImport !== undefined) return undefined;
    return batch.length > topic.batchSizeMax ? tooLarge(batch, topic.name, topic.batchSizeMax) : undefined;
  }

  /** Returns the batch to store. */
  #validate(routed: RoutedPartition, batch: Uint8Array): Result<Uint8Array, Failure> {
    const { asImport, visitorCheck } = this.#request;
    const rejection = this.#checkPartition(routed, batch);
    if (rejection !== undefined) return failed(rejection);
    const stored = visitorCheck?.(batch, routed.topic, routed.route.partition) ?? ok(batch);
    if (!stored.ok || asImport !== undefined) return stored;
    // The size is checked again, because `visitorCheck` adds headers that name the author to a visitor's records.
    const invalid =
      this.#checkSize(routed, stored.value) ??
      validateRecords(stored.value, routed, this.#ports, this.#expansion, this.#recordErrors);
    return invalid === undefined ? stored : failed(invalid);
  }

  /** Returns an error unless the partition takes a batch of this size now. */
  #checkPartition(routed: RoutedPartition, batch: Uint8Array): Failure | undefined {
    const { topic, route } = routed;
    const { asImport } = this.#request;
    const modeError = asImport === undefined ? checkWritable(routed) : checkImportable(routed, asImport);
    if (modeError !== undefined) return modeError;
    const sizeError = this.#checkSize(routed, batch);
    if (sizeError !== undefined) return sizeError;
    if (batch.length === 0) return noBatch;
    // Only the leader's disk matters, and a remote leader checks its own.
    const blocked = route.shard === remoteShard ? undefined : (this.#ports.node.produceRejection() ?? route.produceRejection);
    if (blocked !== undefined || asImport !== undefined) return blocked;
    return this.#request.minDurability === 'fsync' && topic.durability !== 'fsync' ? durabilityUnavailable : undefined;
  }

  #send(index: number, { topic, route, calls }: RoutedPartition, batch: Uint8Array): void {
    const { acks, minDurability, entries, forwards, transaction, asImport, keyCondition, visitorCheck } = this.#request;
    const context = asImport ? ({ kind: 'import', offset: asImport.expectedEnd } as const) : (keyCondition ?? transaction);
    const hasNodeTime = topic.isLogAppendTime || visitorCheck !== undefined;
    const done = (result: Result<Appended, Failure>) => {
      if (acks === 'none') this.#onAcksNoneResult(index, result);
      else this.#complete(index, resultOf(minDurability === 'fsync' ? requireSynced(result) : result, hasNodeTime));
    };
    const storeAcks = acks === 'all' || forwards === true || transaction !== undefined ? 'all' : 'leader';
    const submitted = calls.append(route.handle, batch, done, entries[index]?.sequenceCheck, storeAcks, context);
    if (submitted === 'overloaded') this.#complete(index, failed({ error: 'overloaded' }));
    else if (submitted === 'closed') this.#complete(index, failed({ error: 'shutting-down' }));
    else if (typeof submitted === 'object') this.#setCancelHandle(index, submitted);
    // With acks=none, the entry completes once it is in the ring (`started`), which fixes its order. If it is `unordered`, it
    // completes only when it is stored. Native code could otherwise store the client's next batch first.
    else if (submitted === 'started' && acks === 'none') this.#complete(index, ok(undefined));
  }

  /** Handles the append result of an acks=none entry, which may already be complete. Failures are only counted. */
  #onAcksNoneResult(index: number, result: Result<unknown, Failure>): void {
    if (!result.ok && this.#results[index]?.ok !== false) this.#ports.count.rejected(result.error.error);
    this.#complete(index, ok(undefined));
  }

  /** Records a rejection immediately, because later batches may start before the rest of this request completes. */
  #onRejected(index: number, failure: Failure): void {
    // Importers and conditional writers that compete expect conflicts.
    if (failure.error !== 'offset-conflict') this.#ports.count.rejected(failure.error);
    this.#request.entries[index]?.sequenceCheck?.onRejected(failure);
  }

  #complete(index: number, result: ProduceResult): void {
    if (this.#results[index] !== undefined) return;
    this.#results[index] = result;
    if (result.ok) this.#recordsLatency = true;
    else this.#onRejected(index, result.error);
    this.#pendingCount -= 1;
    if (this.#pendingCount > 0) return;
    if (this.#tick !== undefined) this.#ports.deadlines.remove(this.#tick, this);
    if (this.#recordsLatency) this.#ports.count.recordLatency(this.#ports.clock.monotonicMs() - this.#startedMs);
    this.#done(this.#results as readonly ProduceResult[]);
  }
}

/**
 * `producer` is `undefined` if there is nothing to verify, because the store rejects the batch or it is not transactional. This
 * does not use `BatchHeader.parse`, which rejects some batches that the store accepts. Those would skip their verification.
 */
function transactionalFieldsOf(batch: Uint8Array) {
  const view = new DataView(batch.buffer, batch.byteOffset, batch.byteLength);
  if (!isTransactionalBatch(batch) || (view.getInt16(layout.attributes) & attributeBits.control) !== 0)
    return { producer: undefined, baseSequence: -1 };
  const producerId = Number(view.getBigInt64(layout.producerId));
  const producerEpoch = view.getInt16(layout.producerEpoch);
  const baseSequence = view.getInt32(layout.baseSequence);
  const isValid = Number.isSafeInteger(producerId) && producerId >= 0 && producerEpoch >= 0 && baseSequence >= 0;
  return { producer: isValid ? { producerId, producerEpoch } : undefined, baseSequence };
}

function tooLarge(batch: Uint8Array, limitOwner: string, sizeMax: number): Failure {
  return {
    error: 'batch-too-large',
    message: `a batch of ${batch.length} bytes is larger than the maximum for ${limitOwner}, ${sizeMax} bytes`,
  };
}

/** Checks durability again, because the topic's may have been lowered between routing and the append. */
export function requireSynced<T extends Appended>(result: Result<T, Failure>): Result<T, Failure> {
  if (!result.ok || result.value.durability === 'fsync') return result;
  const message = 'the batch was stored, but the topic’s durability has since been lowered below the requested minimum';
  return failed({ ...durabilityUnavailable, message });
}

function resultOf(result: Result<Appended, Failure>, isLogAppendTime: boolean): ProduceResult {
  if (!result.ok) return result;
  const { base, next, leaderEpoch, logStart, timestampMs, durability, isDuplicate } = result.value;
  return ok({ base, next, leaderEpoch, logStart, timestampMs, durability, isDuplicate, isLogAppendTime });
}
