// A transactor (../support/transactions/transactors.mjs) that speaks the Kafka protocol as clients did before KIP-890: it adds
// each partition to the transaction itself, and keeps its epoch from one transaction to the next. It reads with the SDK.

import { retry } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import type { Api } from '@millrace/protocol/kafka/api';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import {
  addOffsetsToTxn,
  addPartitionsToTxn,
  endTxn,
  initProducerId,
  txnOffsetCommit,
} from '@millrace/protocol/kafka/schema/transactions';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { attributeBits } from '@millrace/protocol/records/header';
import { leaderOf, SourceCluster } from '../../ts/kafka-client/cluster.js';
import type { ConnectionSettings } from '../../ts/kafka-client/connection.js';
import { BrokerError, isRetriable } from '../../ts/load/kafka-session.js';
import { connectSdkTransactor } from '../support/transactions/sdk-commands.mjs';
import type { Write } from '../support/transactions/transactors.mjs';
import { ledger } from '../support/transactions/workload.mjs';

/** A short timeout makes the client repeat requests that are still on their way. */
const profile = { clientId: 'classic', brokerName: 'broker', requestTimeoutMs: 4000 };
const patienceMs = 20_000;
/** A record that belongs to no transaction, so the history checker objects if a reader ever gets it. */
const stray: Write = { topic: ledger.topic, partition: 0, key: null, value: 'stray/0' };

/** The broker that serves a request: a partition's leader, or the coordinator of a group (0) or of a transactional ID (1). */
type Route = { readonly topic: string; readonly partition: number } | { readonly key: string; readonly keyType: 0 | 1 };

interface Position {
  readonly group: string;
  readonly topic: string;
  readonly offset: number;
}

/** One epoch of a transactional ID. */
class ClassicProducer {
  /**
   * Whether the producer has given up on a request of this epoch. As in Kafka's clients, the next transaction then needs a new
   * epoch. A request that it has repeated with success needs none, although the first copy may still be on its way.
   */
  hasLooseRequest = false;
  readonly transactionalId: string;
  readonly timeoutMs: number;
  readonly #cluster: SourceCluster;
  readonly #coordinator: Route;
  readonly #brokers = new Map<string, string>();
  readonly #sequences = new Map<string, number>();
  #identity = { producerId: -1, producerEpoch: -1 };

  constructor(cluster: SourceCluster, transactionalId: string, timeoutMs: number) {
    [this.#cluster, this.transactionalId, this.timeoutMs] = [cluster, transactionalId, timeoutMs];
    this.#coordinator = { key: transactionalId, keyType: 1 };
  }

  async init(): Promise<void> {
    const request = { transactionalId: this.transactionalId, transactionTimeoutMs: this.timeoutMs };
    const { producerId, producerEpoch } = await this.#request(this.#coordinator, initProducerId, 4, request, codeOf);
    this.#identity = { producerId, producerEpoch };
    this.hasLooseRequest = false;
  }

  async send(writes: readonly Write[]): Promise<void> {
    for (const write of writes) {
      const request = {
        v3AndBelowTransactionalId: this.transactionalId,
        v3AndBelowProducerId: this.#identity.producerId,
        v3AndBelowProducerEpoch: this.#identity.producerEpoch,
        v3AndBelowTopics: [{ name: write.topic, partitions: [write.partition] }],
      };
      await this.#request(this.#coordinator, addPartitionsToTxn, 3, request, ({ resultsByTopicV3AndBelow: [topic] }) => {
        return topic?.resultsByPartition[0]?.partitionErrorCode;
      });
      await this.write(write);
    }
  }

  /** Produces a record without adding its partition. */
  async write({ topic, partition, key, value }: Write): Promise<void> {
    const baseSequence = this.#sequences.get(`${topic}-${partition}`) ?? 0;
    this.#sequences.set(`${topic}-${partition}`, baseSequence + 1);
    const encode = (text: string | null) => (text === null ? null : Buffer.from(text));
    const plan = new BatchPlan([{ timestamp: Date.now(), key: encode(key), value: encode(value) }]);
    const [records, { producerId, producerEpoch }] = [new Uint8Array(plan.size), this.#identity];
    const attributes = attributeBits.transactional;
    plan.write(records, crc32c, { attributes, producerId: BigInt(producerId), producerEpoch, baseSequence });
    const topicData = [{ name: topic, partitionData: [{ index: partition, records }] }];
    const request = { transactionalId: this.transactionalId, acks: -1, timeoutMs: 3000, topicData };
    await this.#request({ topic, partition }, produce, 9, request, ({ responses }) =>
      codeOf(responses[0]?.partitionResponses[0]),
    );
  }

  async sendOffset({ group, topic, offset }: Position): Promise<void> {
    const request = { transactionalId: this.transactionalId, ...this.#identity, groupId: group };
    await this.#request(this.#coordinator, addOffsetsToTxn, 3, request, codeOf);
    const topics = [{ name: topic, partitions: [{ partitionIndex: 0, committedOffset: offset, committedMetadata: null }] }];
    await this.#request({ key: group, keyType: 0 }, txnOffsetCommit, 3, { ...request, topics }, (response) =>
      codeOf(response.topics[0]?.partitions[0]),
    );
  }

  async end(committed: boolean): Promise<void> {
    await this.#request(
      this.#coordinator,
      endTxn,
      3,
      { transactionalId: this.transactionalId, ...this.#identity, committed },
      codeOf,
    );
  }

  async committed({ group, topic }: Position): Promise<number | undefined> {
    const request = { groupId: group, topics: [{ name: topic, partitionIndexes: [0] }], requireStable: true };
    const { topics } = await this.#request({ key: group, keyType: 0 }, offsetFetch, 7, request, (response) => {
      return response.errorCode || codeOf(response.topics[0]?.partitions[0]);
    });
    return topics[0]?.partitions[0]?.committedOffset;
  }

  /** Repeats a request for as long as `codeIn` finds a retriable error in its response. */
  #request<Request extends Fields, Response extends Fields>(
    route: Route,
    api: Api<number, Request, Response>,
    version: number,
    request: Encodable<Request>,
    codeIn: (response: Decoded<Response>) => number | undefined,
  ): Promise<Decoded<Response>> {
    const [name, endMs] = [Object.values(route).join(), performance.now() + patienceMs];
    const attempt = async () => {
      const broker = this.#brokers.get(name) ?? (await this.#find(route));
      this.#brokers.delete(name);
      const response = await this.#cluster.connection(broker).request(api, [version, version], () => request);
      const code = codeIn(response) ?? -1;
      if (code !== 0) throw new BrokerError(api.name, code);
      this.#brokers.set(name, broker);
      return response;
    };
    return retry(systemClock, attempt, (error) => {
      const isRepeated = isRetriable(error) && performance.now() < endMs;
      this.hasLooseRequest ||= !isRepeated;
      return isRepeated ? 100 : undefined;
    });
  }

  async #find(route: Route): Promise<string> {
    if ('topic' in route) return leaderOf(await this.#cluster.metadata([route.topic]), route).broker;
    const { sender } = await this.#cluster.metadata([]);
    const { errorCode, host, port } = await this.#cluster.connection(sender).request(findCoordinator, [3, 3], () => route);
    if (errorCode !== 0) throw new BrokerError(findCoordinator.name, errorCode);
    return `${host}:${port}`;
  }
}

const codeOf = (result: { readonly errorCode: number } | undefined) => result?.errorCode;

export async function connectClassicTransactor(
  gateways: readonly string[],
  login: object,
  kafka: ConnectionSettings,
): ReturnType<typeof connectSdkTransactor> {
  const cluster = new SourceCluster({ ...kafka, profile }, systemClock);
  let producer = new ClassicProducer(cluster, '', 0);
  const init = async (id: string, timeoutMs: number) => {
    const [zombie, next] = [producer, new ClassicProducer(cluster, id, timeoutMs)];
    await next.init();
    producer = next;
    // The fenced producer carries on, and must achieve nothing.
    if (zombie.transactionalId === id) void Promise.allSettled([zombie.write(stray), zombie.end(true)]);
  };
  return {
    ...(await connectSdkTransactor(gateways, login)),
    init: ({ id, timeoutMs }) => init(id, timeoutMs),
    begin: () => producer.hasLooseRequest && init(producer.transactionalId, producer.timeoutMs),
    send: ({ writes }) => producer.send(writes),
    sendOffset: (position) => producer.sendOffset(position),
    commit: () => producer.end(true),
    async abort() {
      await producer.end(false);
      if (Math.random() < 0.5) return;
      // A write that arrives around the abort's marker must not open a transaction that the coordinator does not know.
      producer.hasLooseRequest = true;
      await producer.write(stray).catch(() => undefined);
    },
    committed: (position) => producer.committed(position),
  };
}
