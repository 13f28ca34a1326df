// An idempotent producer for the Kafka protocol. These rules keep retries from duplicating or reordering records:
//
// 1. A batch keeps its sequence number for every attempt.
// 2. At most five batches of a partition are in flight, starting with the oldest unacknowledged one. A broker recognizes
//    retries of the last five.
// 3. Only the response for the oldest batch counts. After an error, the partition waits for all responses, finds its leader again
//    and resends from the oldest batch.
// 4. At the start and after an error, one batch is in flight until it is acknowledged. A broker that does not know the producer
//    accepts any sequence number, so a later batch could otherwise overtake a rejected one.

import { randomUUID } from 'node:crypto';
import { systemClock } from '@millrace/common/clock';
import { messageOf } from '@millrace/common/result';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { addPartitionsToTxn, endTxn, initProducerId } from '@millrace/protocol/kafka/schema/transactions';
import { BatchWriter, stampBatch } from '@millrace/protocol/records/batch-writer';
import type { BytesSpan, SourceConnection } from '../kafka-client/connection.js';
import { crc32c, recordWork } from '../native/codec.js';
import { type ClientKinds, deliveryTimeoutMs, type SentBatch, sendInTransactions, type Writer } from './driver.js';
import { BrokerError, Coordinator, codeOf, isRetriable, type KafkaSession, requestTimeoutMs } from './kafka-session.js';

const inFlightMax = 5;
/** A request takes no further batch once it has this size, which is the default `max.request.size` of Kafka's producer. */
const requestSizeMax = 2 ** 20;
const sequenceLimit = 2 ** 31;
/** The default `transaction.timeout.ms` of Kafka's producer. */
const transactionTimeoutMs = 60_000;
/** Kafka's codec IDs and default levels. */
const codecs = {
  gzip: { id: 1, level: 6 },
  snappy: { id: 2, level: 0 },
  lz4: { id: 3, level: 0 },
  zstd: { id: 4, level: 3 },
} as const;

/**
 * Batches in this range use recycled buffers. A new buffer for each would cost more in page faults and collections than the
 * copying.
 */
const recycledSizes = { min: 16 * 1024, max: 65 * 1024 };
const sparesMax = 128;
/** The buffers of acknowledged batches. They are shared by the thread's writers. */
const spares: ArrayBufferLike[] = [];

interface QueuedBatch extends BytesSpan {
  readonly onAcknowledged: (baseOffset?: number) => void;
}

interface Partition {
  readonly index: number;
  /** The unacknowledged batches, oldest first. */
  readonly batches: QueuedBatch[];
  /** The partition's leader. Undefined between an error and the next lookup. */
  leader: Broker | undefined;
  inFlightCount: number;
  /** The number of batches that may be in flight. */
  window: number;
  nextSequence: number;
  /** Errors since the last acknowledgement, and the time of the first of them. */
  failuresCount: number;
  failingSinceMs: number;
}

interface Broker {
  readonly address: string;
  connection: SourceConnection | undefined;
  requestsCount: number;
  /** The partitions that may have a batch to send. */
  readonly ready: Set<Partition>;
}

interface ProducerIdentity {
  readonly transactionalId: string | null;
  readonly producerId: number;
  readonly producerEpoch: number;
}

export class KafkaWriter implements Writer {
  readonly #session: KafkaSession;
  readonly #topic: string;
  readonly #identity: ProducerIdentity;
  readonly #compression: ClientKinds['compression'];
  readonly #partitions: Partition[] = [];
  readonly #brokers = new Map<string, Broker>();
  #isSendScheduled = false;

  private constructor(session: KafkaSession, topic: string, identity: ProducerIdentity, compression: ClientKinds['compression']) {
    this.#compression = compression;
    this.#session = session;
    this.#topic = topic;
    this.#identity = identity;
  }

  /** Gets a producer ID, and connects to the leaders. */
  static async open(session: KafkaSession, topic: string, partitionsCount: number, kinds: ClientKinds): Promise<Writer> {
    const { broker } = await session.leader(topic, 0);
    const transactionalId = kinds.isTransactional ? `${topic}-${randomUUID()}` : null;
    const coordinator = transactionalId === null ? undefined : new Coordinator(session, 'transaction', transactionalId);
    const request = { transactionalId, transactionTimeoutMs };
    const askBroker = async () => {
      const response = await session.cluster.connection(broker).request(initProducerId, [0, 4], () => request);
      if (response.errorCode !== 0) throw new BrokerError(initProducerId.name, response.errorCode);
      return response;
    };
    const initializing = coordinator?.request(initProducerId, [0, 4], request, codeOf) ?? session.retrying(askBroker);
    const { producerId, producerEpoch } = await initializing;
    const writer = new KafkaWriter(session, topic, { transactionalId, producerId, producerEpoch }, kinds.compression);
    for (let index = 0; index < partitionsCount; index++) {
      const leader = writer.#broker((await session.leader(topic, index)).broker);
      writer.#partitions.push({
        index,
        batches: [],
        leader,
        inFlightCount: 0,
        window: 1,
        nextSequence: 0,
        failuresCount: 0,
        failingSinceMs: 0,
      });
    }
    // The handshakes are not part of the measurement. A connection that fails here is opened again for the first batch.
    await Promise.allSettled(
      [...writer.#brokers.values()].map((each) => writer.#connection(each).request(apiVersions, [0, 0], () => ({}))),
    );
    if (coordinator === undefined) return writer;
    const onFailure = (error: unknown) => session.fail(`a transaction on ${topic}`, error);
    return {
      newBatch: writer.newBatch,
      send: sendInTransactions((batches) => writer.#transact(coordinator, batches), onFailure),
    };
  }

  /** The producer adds its partitions itself, as before KIP-890, because every broker supports that. */
  async #transact(coordinator: Coordinator, batches: readonly SentBatch[]): Promise<void> {
    const identity = { ...this.#identity, transactionalId: this.#identity.transactionalId ?? '' };
    const adding = {
      v3AndBelowTransactionalId: identity.transactionalId,
      v3AndBelowProducerId: identity.producerId,
      v3AndBelowProducerEpoch: identity.producerEpoch,
      v3AndBelowTopics: [{ name: this.#topic, partitions: [...new Set(batches.map(({ partition }) => partition))] }],
    };
    await coordinator.request(addPartitionsToTxn, [0, 3], adding, ({ resultsByTopicV3AndBelow: [topic] }) => {
      const codes = topic?.resultsByPartition.map(({ partitionErrorCode }) => partitionErrorCode);
      return codes?.find((code) => code !== 0 && code !== kafkaErrors.OPERATION_NOT_ATTEMPTED.code) ?? 0;
    });
    await Promise.all(batches.map(({ partition, batch }) => new Promise((resolve) => this.send(partition, batch, resolve))));
    await coordinator.request(endTxn, [0, 3], { ...identity, committed: true }, codeOf);
  }

  newBatch(size: number): BatchWriter {
    if (size < recycledSizes.min || size > recycledSizes.max) return new BatchWriter(Buffer.allocUnsafe(size));
    return new BatchWriter(new Uint8Array(spares.pop() ?? new ArrayBuffer(recycledSizes.max)));
  }

  send(index: number, batch: BatchWriter, onAcknowledged: (baseOffset?: number) => void): void {
    const partition = this.#partitions[index] as Partition;
    let bytes = batch.finish();
    const { transactionalId, producerId, producerEpoch } = this.#identity;
    stampBatch(bytes, crc32c, { producerId, producerEpoch, baseSequence: partition.nextSequence }, transactionalId !== null);
    if (this.#compression !== undefined) {
      const compressed = recordWork.recompress(bytes, codecs[this.#compression]);
      if (compressed.ok) bytes = compressed.value;
      else this.#abandon(partition, compressed.error.message);
    }
    partition.nextSequence = (partition.nextSequence + batch.count) % sequenceLimit;
    partition.batches.push({ bytes, size: bytes.length, onAcknowledged });
    this.#schedule(partition);
  }

  #broker(address: string): Broker {
    return this.#brokers.getOrInsert(address, { address, connection: undefined, requestsCount: 0, ready: new Set() });
  }

  #connection(broker: Broker): SourceConnection {
    if (broker.connection?.isClosed !== false) broker.connection = this.#session.connect(broker.address);
    return broker.connection;
  }

  /** Sends after the current task, so that the batches of several partitions share a request. */
  #schedule(partition: Partition): void {
    partition.leader?.ready.add(partition);
    if (this.#isSendScheduled) return;
    this.#isSendScheduled = true;
    queueMicrotask(() => {
      this.#isSendScheduled = false;
      for (const broker of this.#brokers.values()) {
        while (!this.#session.isClosed && broker.requestsCount < inFlightMax && broker.ready.size > 0) this.#sendRequest(broker);
      }
    });
  }

  /** Sends the next batch of each ready partition. */
  #sendRequest(broker: Broker): void {
    const sent = new Map<Partition, QueuedBatch>();
    let size = 0;
    for (const partition of broker.ready) {
      if (size >= requestSizeMax) break;
      broker.ready.delete(partition);
      const batch = partition.batches[partition.inFlightCount];
      if (batch === undefined || partition.leader !== broker || partition.inFlightCount >= partition.window) continue;
      partition.inFlightCount++;
      sent.set(partition, batch);
      size += batch.size;
    }
    if (sent.size === 0) return;
    for (const partition of sent.keys()) if (partition.batches.length > partition.inFlightCount) broker.ready.add(partition);
    const partitionData = Array.from(sent, ([{ index }, records]) => ({ index, records }));
    const { transactionalId } = this.#identity;
    const request = { transactionalId, acks: -1, timeoutMs: requestTimeoutMs, topicData: [{ name: this.#topic, partitionData }] };
    broker.requestsCount++;
    void this.#connection(broker)
      .request(produce, [3, 9], () => request, { isPipelined: true })
      .then(
        ({ responses, throttleTimeMs }) => {
          broker.requestsCount--;
          if (throttleTimeMs > 0) this.#session.note('A quota throttled a producer, so the figures understate the cluster.');
          const results = new Map(responses[0]?.partitionResponses.map((result) => [result.index, result]));
          for (const [partition, batch] of sent) {
            const result = results.get(partition.index);
            this.#settle(partition, batch, errorOf(result), result?.baseOffset);
          }
        },
        (error: Error) => {
          broker.requestsCount--;
          for (const [partition, batch] of sent) this.#settle(partition, batch, error);
        },
      );
  }

  #settle(partition: Partition, batch: QueuedBatch, error: Error | undefined, baseOffset?: number): void {
    partition.inFlightCount--;
    if (partition.leader !== undefined && error === undefined) {
      partition.batches.shift();
      partition.window = inFlightMax;
      partition.failuresCount = 0;
      if (batch.bytes.buffer.byteLength === recycledSizes.max && spares.length < sparesMax) spares.push(batch.bytes.buffer);
      batch.onAcknowledged(baseOffset);
    } else if (partition.leader !== undefined) {
      partition.leader = undefined;
      partition.window = 1;
      const nowMs = systemClock.monotonicMs();
      if (partition.failuresCount++ === 0) partition.failingSinceMs = nowMs;
      if (isRetriable(error) && nowMs - partition.failingSinceMs < deliveryTimeoutMs)
        this.#session.note(`A producer retried: ${messageOf(error)}`);
      else this.#abandon(partition, error);
    }
    if (partition.leader === undefined && partition.inFlightCount === 0 && partition.window > 0) this.#findLeader(partition);
    this.#schedule(partition);
  }

  #findLeader(partition: Partition): void {
    this.#session.leader(this.#topic, partition.index, partition.failuresCount).then(
      ({ broker }) => {
        partition.leader = this.#broker(broker);
        this.#schedule(partition);
      },
      (error: unknown) => this.#abandon(partition, error),
    );
  }

  #abandon(partition: Partition, error: unknown): void {
    partition.window = 0;
    this.#session.fail(`writing to ${this.#topic}-${partition.index}`, error);
  }
}

function errorOf(result: { readonly errorCode: number; readonly errorMessage: string | null } | undefined): Error | undefined {
  if (result === undefined) return new Error('the response to Produce omits the partition');
  const isStored = result.errorCode === 0 || result.errorCode === kafkaErrors.DUPLICATE_SEQUENCE_NUMBER.code;
  return isStored ? undefined : new BrokerError(produce.name, result.errorCode, result.errorMessage);
}
