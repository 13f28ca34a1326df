// The driver for the Kafka protocol: administration and the consumer. kafka-writer.ts has the producer.

import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { describeConfigs } from '@millrace/protocol/kafka/schema/configs';
import { createTopics, deleteTopics } from '@millrace/protocol/kafka/schema/topics';
import { wholeBatchesOf } from '@millrace/protocol/records/batches';
import { hasValidCrc, recordsOf } from '@millrace/protocol/records/header';
import { RecordScan } from '@millrace/protocol/records/scan';
import type { ConnectionSettings, SourceConnection } from '../kafka-client/connection.js';
import { recycle } from '../kafka-client/frame-reader.js';
import { crc32c, decompressRecords } from '../native/codec.js';
import {
  type ClusterFacts,
  type Driver,
  type DriverEvents,
  deletedRecordsNote,
  deliveryTimeoutMs,
  type OnRecord,
  type Selection,
  type TopicSettings,
  type Topology,
  type Writer,
} from './driver.js';
import { durabilityConfigNames } from './durability.js';
import { BrokerError, isRetriable, KafkaSession, requestTimeoutMs } from './kafka-session.js';
import { KafkaWriter } from './kafka-writer.js';

const topicResource = 2;
const configurationKeys = [...durabilityConfigNames, 'cleanup.policy', 'retention.ms', 'retention.bytes'];
const logStartTimestamp = -2;
const logEndTimestamp = -1;
/** Shorter than the request timeout, so that the broker's own error arrives first. */
const adminTimeoutMs = requestTimeoutMs - 5_000;
const fetchLimits = { maxWaitMs: 250, minBytes: 1, maxBytes: 8 * 2 ** 20 };
const partitionMaxBytes = 2 ** 20;
const decompressedSizeMax = 64 * 2 ** 20;

interface AdminResult {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

export class KafkaDriver implements Driver {
  readonly #session: KafkaSession;

  constructor(settings: ConnectionSettings, events: DriverEvents) {
    this.#session = new KafkaSession(settings, events);
  }

  async describeCluster(): Promise<ClusterFacts> {
    const { clusterId, brokers } = await this.#session.cluster.metadata([]);
    return { clusterId, nodesCount: brokers.length };
  }

  async topology(names: readonly string[]): Promise<Topology> {
    const { brokers, nodeIds, topics } = await this.#session.cluster.metadata(names);
    const leaders = [...topics].flatMap(([name, topic]) =>
      Array.from(
        topic.leaders,
        ([partition, { broker }]) => [`${name}-${partition}`, nodeIds[brokers.indexOf(broker)] as number] as const,
      ),
    );
    return { nodeIds, leaders };
  }

  async createTopic(name: string, { partitions, replicationFactor, configs }: TopicSettings): Promise<boolean> {
    const entries = Object.entries(configs).map(([name, value]) => ({ name, value }));
    const topics = [{ name, numPartitions: partitions, replicationFactor, assignments: [], configs: entries }];
    const send = async (connection: SourceConnection) =>
      (await connection.request(createTopics, [2, 7], () => ({ topics, timeoutMs: adminTimeoutMs }))).topics;
    return (await this.#administer(createTopics.name, send, kafkaErrors.TOPIC_ALREADY_EXISTS.code)).errorCode === 0;
  }

  async topicConfigs(resourceName: string): Promise<ReadonlyMap<string, string>> {
    const resources = [{ resourceType: topicResource, resourceName, configurationKeys }];
    const send = async (connection: SourceConnection) =>
      (await connection.request(describeConfigs, [1, 4], () => ({ resources }))).results;
    const { configs } = await this.#administer(describeConfigs.name, send);
    return new Map(configs.map(({ name, value }) => [name, value ?? '']));
  }

  offsetAt(topic: string, position: 'beginning' | 'end', partition = 0): Promise<number> {
    return listOffset(this.#session, topic, partition, position === 'end' ? logEndTimestamp : logStartTimestamp);
  }

  async fetch(topic: string, partition: number, fetchOffset: number, onRecord: OnRecord): Promise<number | undefined> {
    const position = { partition, fetchOffset, partitionMaxBytes };
    const request = { ...fetchLimits, topics: [{ topic, partitions: [position] }] };
    const fetched = await askLeader(this.#session, topic, partition, async (connection) => {
      const { errorCode, responses } = await connection.request(fetch, [4, 12], () => request);
      const result = responses[0]?.partitions[0];
      if (result?.errorCode === kafkaErrors.OFFSET_OUT_OF_RANGE.code) return undefined;
      if (result?.errorCode !== 0) throw new BrokerError(fetch.name, result?.errorCode ?? errorCode);
      return result;
    });
    if (fetched?.records?.length) {
      deliver(position, fetched.records, onRecord);
      recycle(fetched.records.buffer);
    }
    return fetched && position.fetchOffset;
  }

  async deleteTopic(name: string): Promise<void> {
    const send = async (connection: SourceConnection) =>
      (await connection.request(deleteTopics, [1, 5], () => ({ topicNames: [name], timeoutMs: adminTimeoutMs }))).responses;
    await this.#administer(deleteTopics.name, send, kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code);
  }

  /** This driver's consumers join no group. */
  async deleteGroup(): Promise<void> {
    return undefined;
  }

  openWriter(topic: string, partitionsCount: number): Promise<Writer> {
    return KafkaWriter.open(this.#session, topic, partitionsCount);
  }

  async openReader({ topic, partitions }: Selection, onRecord: OnRecord): Promise<void> {
    const reader = new KafkaReader(this.#session, topic, onRecord);
    await Promise.all(
      partitions.map((partition) => reader.follow({ partition, fetchOffset: 0, currentLeaderEpoch: -1, failuresCount: 0 })),
    );
  }

  async close(): Promise<void> {
    this.#session.close();
  }

  /**
   * Sends a request about one topic, and returns its result if the error code is 0 or `acceptedCode`. Retries go to each broker in
   * turn, because some clusters serve these requests only on their controller.
   */
  #administer<Result extends AdminResult>(
    request: string,
    send: (connection: SourceConnection) => Promise<readonly Result[]>,
    acceptedCode = 0,
  ): Promise<Result> {
    const { cluster } = this.#session;
    let attemptsCount = 0;
    return this.#session.retrying(async () => {
      const { sender, brokers } = await cluster.metadata([]);
      const candidates = [sender, ...brokers];
      const [result] = await send(cluster.connection(candidates[attemptsCount++ % candidates.length] ?? sender));
      if (result === undefined) throw new Error(`the response to ${request} omits the topic`);
      if (result.errorCode === 0 || result.errorCode === acceptedCode) return result;
      throw new BrokerError(request, result.errorCode, result.errorMessage);
    });
  }
}

/** Repeats a request to a partition's leader through leader changes. */
function askLeader<T>(
  session: KafkaSession,
  topic: string,
  partition: number,
  ask: (connection: SourceConnection) => Promise<T>,
): Promise<T> {
  let failuresCount = 0;
  return session.retrying(async () => {
    const { broker } = await session.leader(topic, partition, failuresCount++);
    return ask(session.cluster.connection(broker));
  }, deliveryTimeoutMs);
}

function listOffset(session: KafkaSession, name: string, partitionIndex: number, timestamp: number): Promise<number> {
  const topics = [{ name, partitions: [{ partitionIndex, timestamp }] }];
  return askLeader(session, name, partitionIndex, async (connection) => {
    const response = await connection.request(listOffsets, [1, 7], () => ({ replicaId: -1, topics }));
    const { errorCode = kafkaErrors.UNKNOWN_SERVER_ERROR.code, offset = 0 } = response.topics[0]?.partitions[0] ?? {};
    if (errorCode !== 0) throw new BrokerError(listOffsets.name, errorCode);
    return offset;
  });
}

interface Position {
  readonly partition: number;
  fetchOffset: number;
  currentLeaderEpoch: number;
  /** Errors since the last successful fetch. */
  failuresCount: number;
}

/** A consumer of fixed partitions, with one connection and one fetch in flight for each leader. */
class KafkaReader {
  readonly #session: KafkaSession;
  readonly #topic: string;
  readonly #onRecord: OnRecord;
  /** The partitions that are being fetched, by their leader's address. */
  readonly #fetched = new Map<string, Set<Position>>();

  constructor(session: KafkaSession, topic: string, onRecord: OnRecord) {
    this.#session = session;
    this.#topic = topic;
    this.#onRecord = onRecord;
  }

  /** Adds the partition to the fetches from its leader. */
  async follow(position: Position): Promise<void> {
    const { broker, leaderEpoch } = await this.#session.leader(this.#topic, position.partition, position.failuresCount);
    position.currentLeaderEpoch = leaderEpoch;
    if (this.#fetched.get(broker)?.add(position)) return;
    const positions = new Set([position]);
    this.#fetched.set(broker, positions);
    this.#fetchFrom(broker, positions).catch((error: unknown) => this.#session.fail(`reading ${this.#topic}`, error));
  }

  async #fetchFrom(broker: string, positions: Set<Position>): Promise<void> {
    const connection = this.#session.connect(broker);
    while (positions.size > 0 && !this.#session.isClosed) {
      const asked = new Map<number, Position>();
      // The request is built only after the handshake, by which time the other partitions have been added.
      const request = () => {
        for (const position of positions) asked.set(position.partition, position);
        const partitions = Array.from(positions, (position) => ({ ...position, partitionMaxBytes }));
        return { ...fetchLimits, topics: [{ topic: this.#topic, partitions }] };
      };
      const response = await connection.request(fetch, [4, 12], request).catch((error: Error) => error);
      if (response instanceof Error || response.errorCode !== 0) {
        const error = response instanceof Error ? response : new BrokerError(fetch.name, response.errorCode);
        for (const position of [...positions]) this.#retry(positions, position, error);
        break;
      }
      if (response.throttleTimeMs > 0) this.#session.note('A quota throttled a consumer, so the figures understate the cluster.');
      let frame: ArrayBufferLike | undefined;
      for (const { partitionIndex, errorCode, records } of response.responses[0]?.partitions ?? []) {
        const position = asked.get(partitionIndex);
        if (position === undefined)
          throw new Error(`the response to Fetch has partition ${partitionIndex}, which was not requested`);
        if (errorCode !== 0) this.#retry(positions, position, new BrokerError(fetch.name, errorCode));
        else position.failuresCount = 0;
        if (errorCode !== 0 || records === null || records.length === 0) continue;
        deliver(position, records, this.#onRecord);
        frame = records.buffer;
        // A broker fills a response in the order of the request, so a partition that has been served goes last.
        positions.delete(position);
        positions.add(position);
      }
      if (frame !== undefined) recycle(frame);
    }
    this.#fetched.delete(broker);
    connection.close();
  }

  #retry(positions: Set<Position>, position: Position, error: Error): void {
    const fail = (cause: unknown) =>
      this.#session.fail(`reading ${this.#topic}-${position.partition} at offset ${position.fetchOffset}`, cause);
    positions.delete(position);
    position.failuresCount++;
    if (this.#session.isClosed) return;
    if (error instanceof BrokerError && error.code === kafkaErrors.OFFSET_OUT_OF_RANGE.code)
      this.#skipDeleted(position).catch(fail);
    else if (isRetriable(error)) {
      this.#session.note(`A consumer retried: ${error.message}`);
      this.follow(position).catch(fail);
    } else fail(error);
  }

  /** Continues at the start of the log. The check of the records counts the deleted ones as lost. */
  async #skipDeleted(position: Position): Promise<void> {
    const { partition, fetchOffset } = position;
    position.fetchOffset = await listOffset(this.#session, this.#topic, partition, logStartTimestamp);
    if (position.fetchOffset <= fetchOffset)
      throw new Error('the log ends before this offset, so records that were read have been truncated');
    this.#session.note(deletedRecordsNote);
    await this.follow(position);
  }
}

/** Hands over the records from the position on, and advances it. */
function deliver(position: Pick<Position, 'partition' | 'fetchOffset'>, batches: Uint8Array, onRecord: OnRecord): void {
  const { partition } = position;
  for (const { header, bytes } of wholeBatchesOf(batches)) {
    const damaged = (reason: string) =>
      new Error(`the batch at offset ${header.baseOffset} of partition ${partition} is damaged: ${reason}`);
    if (!hasValidCrc(bytes, header, crc32c)) throw damaged('its CRC is wrong');
    if (!header.isControl && header.recordsCount > 0) {
      const decompressed = header.compression === 'none' ? undefined : decompressRecords(bytes, decompressedSizeMax);
      if (decompressed?.ok === false) throw damaged('it cannot be decompressed');
      const scan = new RecordScan(header, decompressed?.value ?? recordsOf(bytes, header));
      while (scan.next()) {
        if (scan.offset >= position.fetchOffset) onRecord(scan.bytes, scan.valueFrom, scan.valueEnd, partition, scan.offset);
      }
      if (scan.problem !== undefined) throw damaged(scan.problem);
    }
    position.fetchOffset = Math.max(position.fetchOffset, header.lastOffset + 1);
  }
}
