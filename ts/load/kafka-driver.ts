// The driver for the Kafka protocol: administration and the consumer. kafka-writer.ts has the producer.

import { unlessAborted } from '@millrace/common/async';
import { messageOf } from '@millrace/common/result';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { describeConfigs } from '@millrace/protocol/kafka/schema/configs';
import { deleteGroups } from '@millrace/protocol/kafka/schema/group-admin';
import { createTopics, deleteTopics } from '@millrace/protocol/kafka/schema/topics';
import { emptyAborted } from '@millrace/protocol/records/aborted';
import { wholeBatchesOf } from '@millrace/protocol/records/batches';
import { hasValidCrc, recordsOf } from '@millrace/protocol/records/header';
import { RecordScan } from '@millrace/protocol/records/scan';
import type { ConnectionSettings, SourceConnection } from '../kafka-client/connection.js';
import { recycle } from '../kafka-client/frame-reader.js';
import { crc32c, decompressRecords } from '../native/codec.js';
import {
  type ClientKinds,
  type ClusterFacts,
  closeTimeoutMs,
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
import { GroupMember, type Reading, type ReadPosition } from './kafka-group.js';
import { BrokerError, Coordinator, firstError, isRetriable, KafkaSession, requestTimeoutMs } from './kafka-session.js';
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

type FetchSettings = typeof fetchLimits & { readonly isolationLevel: number };

interface AdminResult {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

export class KafkaDriver implements Driver {
  readonly refusingIds = new Set<number>();
  readonly #session: KafkaSession;
  readonly #kinds: ClientKinds;
  readonly #fetchSettings: FetchSettings;
  /** The address of every node that the metadata has listed. */
  readonly #brokers = new Map<number, string>();
  readonly #members: GroupMember[] = [];

  constructor(settings: ConnectionSettings, events: DriverEvents, kinds: ClientKinds = {}) {
    this.#kinds = kinds;
    this.#fetchSettings = { ...fetchLimits, isolationLevel: kinds.isTransactional ? 1 : 0 };
    this.#session = new KafkaSession(settings, events);
  }

  async describeCluster(): Promise<ClusterFacts> {
    const { clusterId, brokers } = await this.#session.cluster.metadata([]);
    return { clusterId, nodesCount: brokers.length };
  }

  async topology(names: readonly string[]): Promise<Topology> {
    const { brokers, nodeIds, topics } = await this.#session.cluster.metadata(names).finally(() => this.#ping());
    for (const [index, id] of nodeIds.entries()) this.#brokers.set(id, brokers[index] as string);
    const leaders = [...topics].flatMap(([name, topic]) =>
      Array.from(
        topic.leaders,
        ([partition, { broker }]) => [`${name}-${partition}`, nodeIds[brokers.indexOf(broker)] as number] as const,
      ),
    );
    return { nodeIds, leaders };
  }

  /**
   * Finds the brokers that refuse connections, by sending each an ApiVersions request. The metadata is not enough: a dead broker
   * stays in it until its session expires, or for as long as the cluster has no quorum.
   */
  #ping(): void {
    for (const [id, broker] of this.#brokers) {
      const ping = this.#session.cluster.connection(broker).request(apiVersions, [0, 0], () => ({}));
      ping.then(
        () => this.refusingIds.delete(id),
        (error) => messageOf(error).includes('ECONNREFUSED') && this.refusingIds.add(id),
      );
    }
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
    const request = { ...this.#fetchSettings, topics: [{ topic, partitions: [position] }] };
    const fetched = await askLeader(this.#session, topic, partition, async (connection) => {
      const { errorCode, responses } = await connection.request(fetch, [4, 12], () => request);
      const result = responses[0]?.partitions[0];
      if (result?.errorCode === kafkaErrors.OFFSET_OUT_OF_RANGE.code) return undefined;
      if (result?.errorCode !== 0) throw new BrokerError(fetch.name, result?.errorCode ?? errorCode);
      return result;
    });
    if (fetched?.records?.length) {
      deliver(position, withoutAborted(fetched.records, fetched.abortedTransactions), onRecord);
      recycle(fetched.records.buffer);
    }
    return fetched && position.fetchOffset;
  }

  async deleteTopic(name: string): Promise<void> {
    const send = async (connection: SourceConnection) =>
      (await connection.request(deleteTopics, [1, 5], () => ({ topicNames: [name], timeoutMs: adminTimeoutMs }))).responses;
    await this.#administer(deleteTopics.name, send, kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code);
  }

  async deleteGroup(name: string): Promise<void> {
    const coordinator = new Coordinator(this.#session, 'group', name);
    const isPresent = ({ errorCode }: { errorCode: number }) => errorCode !== kafkaErrors.GROUP_ID_NOT_FOUND.code;
    await coordinator.request(
      deleteGroups,
      [0, 2],
      { groupsNames: [name] },
      ({ results }) => firstError(results.filter(isPresent)),
      requestTimeoutMs,
    );
    coordinator.close();
  }

  openWriter(topic: string, partitionsCount: number): Promise<Writer> {
    return KafkaWriter.open(this.#session, topic, partitionsCount, this.#kinds);
  }

  async openReader({ topic, partitions, group }: Selection, onRecord: OnRecord): Promise<void> {
    const read = (from: readonly ReadPosition[]) =>
      new KafkaReader(this.#session, topic, this.#fetchSettings, onRecord).start(from);
    if (group === undefined) return void (await read(partitions.map((partition) => ({ partition, fetchOffset: 0 }))));
    const member = new GroupMember(this.#session, group, topic, partitions);
    this.#members.push(member);
    await new Promise<void>((resolve, reject) => {
      member
        .run((from) => read(from).finally(resolve))
        .catch((error: unknown) => {
          reject(error);
          this.#session.fail(`reading in the group ${group}`, error);
        });
    });
  }

  async close(): Promise<void> {
    const leaving = this.#members.splice(0).map((member) => member.leave());
    if (leaving.length > 0)
      await unlessAborted(Promise.allSettled(leaving), AbortSignal.timeout(closeTimeoutMs)).catch(() => undefined);
    this.#session.close();
  }

  /**
   * Sends a request about one topic, and returns its result if the error code is 0 or `acceptedCode`. Retries go to each broker
   * in turn, because some clusters serve these requests only on their controller.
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

interface Position extends ReadPosition {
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
  readonly #fetchSettings: FetchSettings;
  #isStopped = false;

  constructor(session: KafkaSession, topic: string, fetchSettings: FetchSettings, onRecord: OnRecord) {
    this.#fetchSettings = fetchSettings;
    this.#session = session;
    this.#topic = topic;
    this.#onRecord = onRecord;
  }

  async start(from: readonly ReadPosition[]): Promise<Reading> {
    const positions = from.map((position) => ({ ...position, currentLeaderEpoch: -1, failuresCount: 0 }));
    await Promise.all(positions.map((position) => this.#follow(position)));
    const stop = () => {
      this.#isStopped = true;
    };
    return { positions, stop };
  }

  /** Adds the partition to the fetches from its leader. */
  async #follow(position: Position): Promise<void> {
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
        return { ...this.#fetchSettings, topics: [{ topic: this.#topic, partitions }] };
      };
      const response = await connection.request(fetch, [4, 12], request).catch((error: Error) => error);
      if (this.#isStopped) break;
      if (response instanceof Error || response.errorCode !== 0) {
        const error = response instanceof Error ? response : new BrokerError(fetch.name, response.errorCode);
        for (const position of [...positions]) this.#retry(positions, position, error);
        break;
      }
      if (response.throttleTimeMs > 0) this.#session.note('A quota throttled a consumer, so the figures understate the cluster.');
      let frame: ArrayBufferLike | undefined;
      for (const { partitionIndex, errorCode, records, abortedTransactions } of response.responses[0]?.partitions ?? []) {
        const position = asked.get(partitionIndex);
        if (position === undefined)
          throw new Error(`the response to Fetch has partition ${partitionIndex}, which was not requested`);
        if (errorCode !== 0) this.#retry(positions, position, new BrokerError(fetch.name, errorCode));
        else position.failuresCount = 0;
        if (errorCode !== 0 || records === null || records.length === 0) continue;
        deliver(position, withoutAborted(records, abortedTransactions), this.#onRecord);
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
      this.#follow(position).catch(fail);
    } else fail(error);
  }

  /** Continues at the start of the log. Whether the deleted records count as lost is decided after the run (read-back.ts). */
  async #skipDeleted(position: Position): Promise<void> {
    const { partition, fetchOffset } = position;
    position.fetchOffset = await listOffset(this.#session, this.#topic, partition, logStartTimestamp);
    if (position.fetchOffset <= fetchOffset)
      throw new Error('the log ends before this offset, so records that were read have been truncated');
    this.#session.note(deletedRecordsNote);
    await this.#follow(position);
  }
}

function withoutAborted(records: Uint8Array, aborted: Parameters<typeof emptyAborted>[1] | null): Uint8Array {
  if (!aborted?.length) return records;
  const whole = records.subarray(
    0,
    [...wholeBatchesOf(records)].reduce((size, { bytes }) => size + bytes.length, 0),
  );
  const ordered = aborted.toSorted((one, other) => one.firstOffset - other.firstOffset);
  return whole.subarray(0, emptyAborted(whole, ordered));
}

/** Hands over the records from the position on, and advances it. */
function deliver(position: ReadPosition, batches: Uint8Array, onRecord: OnRecord): void {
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
