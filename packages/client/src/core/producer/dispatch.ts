// The producer's network side, like the Sender of Kafka's Java client. Each producer (producer.ts) has one dispatcher.
//
// Every partition has a `PartitionQueue`, whose *sender* (partition-sender.ts) owns the sequence numbers and decides which batch
// may go next. The dispatcher visits the partitions round-robin, packs their batches into produce requests, and gives each result
// back to its sender. A batch is *settled* once it is acknowledged or has failed for good. An *identity* is a producer ID with
// its epoch.

import { backoffMs, inMicrotask } from '@millrace/common/async';
import { acks, durabilities } from '@millrace/protocol/proto/enums';
import type { ProduceResponse, ProduceResult } from '@millrace/protocol/proto/generated/messages';
import type { Connection } from '../connection/connection.js';
import { type Context, retryDelayMs } from '../context.js';
import {
  AuthorizationError,
  errorForName,
  type MillraceError,
  ProtocolError,
  toMillraceError,
  UnknownTopicError,
} from '../errors.js';
import type { OpenBatch } from './open-batch.js';
import type { ProducerSettings } from './options.js';
import { type Outcome, outcomeOf, outcomeOfError } from './outcome.js';
import type { PartitionQueue } from './partition-queue.js';
import type { Entry, ProducerIdentity, Settled } from './partition-sender.js';

interface RequestBatch {
  readonly queue: PartitionQueue;
  readonly entry: Entry<OpenBatch>;
  readonly bytes: Uint8Array;
}

type OutcomeFor = (queue: PartitionQueue, index: number) => Outcome;

/** The producer's use of one connection, until that connection is lost. */
interface Destination {
  readonly connection: Connection;
  /** The partitions that have batches waiting to be sent on this connection, in round-robin order. */
  readonly waiting: Set<PartitionQueue>;
  bytesInFlight: number;
  /** Set on a connection loss and on close. Responses to earlier requests are then ignored. */
  isAbandoned: boolean;
  stopListening(): void;
}

/** The transaction that a producer's batches belong to. It changes only while none of them is unsettled. */
export interface TransactionScope {
  readonly transactionalId: string;
  /** A new object for every transaction. */
  identity(): ProducerIdentity;
}

/** Large enough to amortize per-request overhead, and small enough that requests do not delay each other. */
const requestSizeMax = 1024 * 1024;
const requestOverhead = 64;
const entryOverhead = 32;
/** Request slots of the connection that are left free for non-produce requests. */
const requestsReserved = 4;

/** Errors that the connection-loss handler already deals with for all batches. */
const connectionLossCodes: ReadonlySet<string> = new Set(['connection-lost', 'closed', 'cluster-changed', 'connection-failed']);

/**
 * Collects sendable batches from the partition senders, packs them into produce requests within the server's limits, and
 * routes the results back.
 */
export class ProduceDispatcher {
  readonly #context: Context;
  readonly #settings: ProducerSettings;
  readonly #onSettled: (queue: PartitionQueue, settled: readonly Settled<OpenBatch>[]) => void;
  readonly #onUnknownTopic: (topic: string) => void;
  readonly #transaction: TransactionScope | undefined;
  /**
   * Partitions that have unsettled batches. All of a partition's in-flight batches use one connection, which keeps their order.
   */
  readonly #active = new Map<PartitionQueue, Destination>();
  readonly #destinations = new Map<Connection, Destination>();
  #sharedIdentity: Promise<ProducerIdentity> | undefined;
  #isDrainScheduled = false;
  #cancelDrainTimer: () => void = () => undefined;

  constructor(
    context: Context,
    settings: ProducerSettings,
    onSettled: (queue: PartitionQueue, settled: readonly Settled<OpenBatch>[]) => void,
    onUnknownTopic: (topic: string) => void,
    transaction: TransactionScope | undefined,
  ) {
    this.#transaction = transaction;
    this.#context = context;
    this.#settings = settings;
    this.#onSettled = onSettled;
    this.#onUnknownTopic = onUnknownTopic;
  }

  /** Schedules a send pass. Calls within the same event loop tick are coalesced into one microtask. */
  scheduleSend(queue?: PartitionQueue): void {
    if (queue !== undefined) this.#updateMembership(queue);
    if (this.#isDrainScheduled) return;
    this.#isDrainScheduled = true;
    inMicrotask(() => {
      this.#isDrainScheduled = false;
      this.#drain();
    });
  }

  expire(now: number): void {
    for (const queue of [...this.#active.keys()]) {
      this.#onSettled(queue, queue.sender.expire(now));
      this.#updateMembership(queue);
    }
    this.scheduleSend();
  }

  /** Whether any unacknowledged batch may have been stored. */
  get isUncertain(): boolean {
    return [...this.#active.keys()].some(({ sender }) => sender.isUncertain);
  }

  failAll(error: MillraceError): void {
    for (const destination of this.#destinations.values()) this.#abandon(destination);
    this.#cancelDrainTimer();
    for (const queue of [...this.#active.keys()]) this.#onSettled(queue, queue.sender.failAll(error));
    this.#active.clear();
  }

  #handleConnectionLost(destination: Destination): void {
    this.#abandon(destination);
    for (const [queue, used] of [...this.#active]) {
      if (used !== destination) continue;
      queue.isRequestingIdentity = false;
      this.#onSettled(queue, queue.sender.handleConnectionLost());
      this.scheduleSend(queue);
    }
  }

  #abandon(destination: Destination): void {
    destination.isAbandoned = true;
    destination.stopListening();
    this.#destinations.delete(destination.connection);
  }

  #drain(): void {
    const now = this.#context.clock.monotonicMs();
    let retryAt = Number.POSITIVE_INFINITY;
    for (const destination of this.#destinations.values()) {
      while (canSend(destination)) {
        const { sent, size, notBefore } = this.#collectBatches(destination, now);
        if (sent.length === 0) {
          retryAt = Math.min(retryAt, notBefore);
          break;
        }
        this.#send(destination, sent, size);
      }
    }
    if (retryAt < Number.POSITIVE_INFINITY) this.#drainAfter(retryAt - now);
  }

  /** Takes the batches for one request. `notBefore` is the earliest end of a backoff among the partitions that were visited. */
  #collectBatches({ connection: { limits }, waiting, bytesInFlight }: Destination, now: number) {
    const inFlightMax = limits?.produceSizeInFlightMax || Number.POSITIVE_INFINITY;
    const maxRequestSize = Math.min(requestSizeMax, limits?.messageSizeMax || requestSizeMax, inFlightMax - bytesInFlight);
    // A single batch may exceed the request size limit, but not the remaining in-flight budget while other requests are in
    // flight.
    const maxSingleBatchSize = bytesInFlight === 0 ? Number.POSITIVE_INFINITY : inFlightMax - bytesInFlight;
    const sent: RequestBatch[] = [];
    let size = requestOverhead;
    let notBefore = Number.POSITIVE_INFINITY;
    for (const queue of waiting) {
      const { sender } = queue;
      if (this.#transaction !== undefined) queue.joinTransaction(this.#transaction.identity());
      else if (sender.needsIdentity) this.#requestIdentity(queue);
      if (sender.notBefore > now) notBefore = Math.min(notBefore, sender.notBefore);
      const next = sender.next(now)?.bytes;
      if (next === undefined) continue;
      // A UTF-16 code unit of the topic name takes at most 3 bytes in UTF-8.
      const added = next.length + entryOverhead + queue.topic.length * 3;
      if (size + added > (sent.length > 0 ? maxRequestSize : maxSingleBatchSize)) break;
      const entry = sender.take(now);
      if (entry === undefined) continue;
      const bytes = queue.stampedBytes(entry);
      size += added;
      sent.push({ queue, entry, bytes });
    }
    // Move the partitions that were served to the back of the queue, so that none starves.
    for (const { queue } of sent) {
      waiting.delete(queue);
      this.#updateMembership(queue);
    }
    return { sent, size, notBefore };
  }

  /**
   * Assigns a partition to the connection that it should use. If that is another than before, the partition sends nothing until
   * its in-flight batches have responses, so that they stay in order.
   */
  #updateMembership(queue: PartitionQueue): void {
    const { isEmpty, waitingCount, inFlightCount } = queue.sender;
    const current = this.#active.get(queue);
    const wanted = isEmpty ? undefined : this.#destinationOf(queue);
    if (wanted !== current || waitingCount === 0) current?.waiting.delete(queue);
    if (wanted === undefined) this.#active.delete(queue);
    else if (wanted === current || inFlightCount === 0) {
      this.#active.set(queue, wanted);
      if (waitingCount > 0) wanted.waiting.add(queue);
    }
  }

  #destinationOf({ topic, partition }: PartitionQueue): Destination {
    const { connection: own } = this.#context;
    // Without acknowledgements, a batch on a new connection could overtake one that a node is still forwarding.
    const connection = this.#settings.acks === 'none' ? own : own.connectionFor(topic, partition);
    const known = this.#destinations.get(connection);
    if (known !== undefined) return known;
    const stopListening = connection.listen({ onLost: () => this.#handleConnectionLost(destination) });
    const destination: Destination = { connection, waiting: new Set(), bytesInFlight: 0, isAbandoned: false, stopListening };
    this.#destinations.set(connection, destination);
    return destination;
  }

  #drainAfter(delayMs: number): void {
    this.#cancelDrainTimer();
    this.#cancelDrainTimer = this.#context.clock.after(delayMs, () => this.#drain());
  }

  #send(destination: Destination, sent: readonly RequestBatch[], size: number): void {
    destination.bytesInFlight += size;
    const produce = {
      acks: acks[this.#settings.acks],
      timeoutMs: this.#settings.requestTimeoutMs,
      minDurability: durabilities[this.#settings.minDurability],
      transactionalId: this.#transaction?.transactionalId,
      entries: sent.map(({ queue: { topic, partition }, bytes }) => ({ topic, partition, batch: bytes })),
    };
    const onResponse = (handle: () => void) => {
      // Batches in flight on a lost connection were already returned to their senders.
      if (destination.isAbandoned) return;
      destination.bytesInFlight -= size;
      handle();
      this.scheduleSend();
    };
    destination.connection.request({ produce }, 'produce', this.#settings.requestTimeoutMs * 2).then(
      (reply) => onResponse(() => this.#handleResponse(destination, sent, reply)),
      (error: unknown) => onResponse(() => this.#handleFailure(destination, sent, toMillraceError(error))),
    );
  }

  #handleResponse(destination: Destination, sent: readonly RequestBatch[], { results }: ProduceResponse): void {
    if (results.length !== sent.length) {
      destination.connection.reset(`the produce response has ${results.length} results for ${sent.length} batches`);
      return;
    }
    this.#applyOutcomes(destination, sent, (queue, index) => outcomeOf(results[index] as ProduceResult, queue));
  }

  #handleFailure(destination: Destination, sent: readonly RequestBatch[], error: MillraceError): void {
    if (connectionLossCodes.has(error.code)) return;
    if (error instanceof ProtocolError || error.code === 'timed-out') {
      // Reconnect. Resending on the new connection determines whether the batches were stored.
      destination.connection.reset(error.message);
      return;
    }
    const outcome = outcomeOfError(error);
    this.#applyOutcomes(destination, sent, () => outcome);
  }

  /**
   * Applies each batch's outcome. A delivery callback may close the producer, after which the remaining outcomes are
   * skipped.
   */
  #applyOutcomes(destination: Destination, sent: readonly RequestBatch[], outcomeFor: OutcomeFor): void {
    for (const [index, batch] of sent.entries())
      if (!destination.isAbandoned) this.#applyOutcome(batch, outcomeFor(batch.queue, index));
  }

  #applyOutcome({ queue, entry }: RequestBatch, outcome: Outcome): void {
    const { clock, observe, connection } = this.#context;
    let retryAt = 0;
    if (outcome.kind === 'stored') {
      queue.attempts = 0;
      connection.noteLeaderEpoch(queue.topic, queue.partition, outcome.result?.leaderEpoch ?? 0);
    } else {
      const delay = retryDelayMs(this.#context, outcome.error, queue.attempts++);
      retryAt = outcome.kind === 'retry' ? clock.monotonicMs() + delay : 0;
      observe('producer.retry', { topic: queue.topic, partition: queue.partition, reason: outcome.error.code });
      if (outcome.error instanceof UnknownTopicError) this.#onUnknownTopic(queue.topic);
    }
    // After a sequence error that a retry cannot fix, the sender asks for a new identity. A transaction cannot continue under
    // another one, so its remaining batches fail instead.
    const settled = queue.sender.handleResponse(entry, outcome, retryAt);
    const isStuck = this.#transaction !== undefined && queue.sender.needsIdentity;
    const failed = isStuck ? queue.sender.failAll(errorForName('out-of-order-sequence', 'an earlier batch failed')) : [];
    this.#onSettled(queue, [...settled, ...failed]);
    this.#updateMembership(queue);
  }

  #requestIdentity(queue: PartitionQueue): void {
    if (queue.isRequestingIdentity) return;
    queue.isRequestingIdentity = true;
    this.#identityFor(queue)
      .then((identity) => {
        queue.isRequestingIdentity = false;
        if (!queue.sender.needsIdentity) return;
        queue.hasHadIdentity = true;
        queue.sender.setIdentity(identity);
        this.scheduleSend(queue);
      })
      .catch((error: unknown) => {
        queue.isRequestingIdentity = false;
        if (error instanceof AuthorizationError) {
          this.#onSettled(queue, queue.sender.failAll(error));
          this.#updateMembership(queue);
        } else this.#drainAfter(backoffMs(this.#context.retryBackoff, 3, this.#context.random));
      });
  }

  /**
   * Returns an identity for a partition. At first all partitions share one, because sequences are per partition. A partition
   * whose sender has given that up after a sequence error gets a new one. It is requested on the connection that the partition
   * writes to, because a node can tie a producer id to the login token of the connection that requested it.
   */
  #identityFor(queue: PartitionQueue): Promise<ProducerIdentity> {
    if (queue.hasHadIdentity) return this.#allocate(this.#active.get(queue));
    this.#sharedIdentity ??= this.#allocate().catch((error: unknown) => {
      this.#sharedIdentity = undefined;
      throw error;
    });
    return this.#sharedIdentity;
  }

  async #allocate({ connection }: Pick<Destination, 'connection'> = this.#context): Promise<ProducerIdentity> {
    const reply = await connection.request({ allocateProducer: {} }, 'allocateProducer', this.#settings.requestTimeoutMs);
    // Copy the fields explicitly: a decoded message inherits zero values from its prototype, and a cluster's first producer
    // id is 0.
    return { producerId: reply.producerId, producerEpoch: reply.producerEpoch };
  }
}

/** Whether the connection is open and within the server's limits on requests and bytes in flight. */
function canSend({ connection, bytesInFlight }: Destination): boolean {
  const { welcome, limits, pendingRequestCount } = connection;
  const requestsMax = Math.max(1, (limits?.requestsMax || 64) - requestsReserved);
  const sizeMax = limits?.produceSizeInFlightMax || Number.POSITIVE_INFINITY;
  return welcome !== undefined && pendingRequestCount < requestsMax && bytesInFlight < sizeMax;
}
