// The operations that are counted, and the idle things beside which they run. All use node 1, as a user that ACLs restrict. The
// idle things are as close to the operations as they can be: on the same threads, topics, partition, coordinator and user.

import { on, once } from 'node:events';
import { type Client, connect, partitionForKey } from '@millrace/client';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { initProducerId } from '@millrace/protocol/kafka/schema/transactions';
import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import { type Draft, decodeServerMessage, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { type BatchOptions, BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { WebSocket } from 'ws';
import { ofNode } from '../../harness/cluster.js';
import { KafkaConnection } from '../../load/kafka/connection.js';
import { Groups, retryUntilReady } from '../../load/kafka/groups.js';
import type { SecuredCluster } from '../../soak/cluster.js';

export const idleCount = 2000;

/**
 * The idle clients send nothing, so their timeouts are long. One coordinator has all groups. A checkpoint or a scrub would fall
 * into a different measurement from run to run. A busy machine must not move the leaders.
 */
export const nodeOptions = [
  ...['--shards=2', '--log-level=warn', '--idle-seconds-max=3600', '--connections-per-address-max=5000'],
  ...['--offsets-topic-num-partitions=1', '--group-initial-rebalance-delay-ms=0'],
  ...['--checkpoint-interval-ms=3600000', '--log-scrub-interval-ms=0'],
  ...['--disk-stall-timeout-ms=60000', '--broker-session-timeout-ms=60000'],
];

const [username, timeoutMs, value] = ['writer', 60_000, new Uint8Array(100)] as const;
/** Every shard of every node leads one, so that all replication links exist before the idle partitions do. */
const busyPartitionsCount = 6;
const stateConfigs = { 'cleanup.policy': 'compact', 'key.partitioner': 'murmur2', 'key.index': 'on' };
const range = (length: number) => Array.from({ length }, (_, index) => index);

/** Runs `work` for each index below `count`, 50 at a time. */
async function forEachIndex(count: number, work: (index: number) => Promise<unknown>): Promise<void> {
  const indexes = range(count).values();
  await Promise.all(
    range(50).map(async () => {
      for (const index of indexes) await work(index);
    }),
  );
}

export class Workloads {
  readonly #cluster: SecuredCluster;
  readonly #admin: Client;
  readonly #client: Client;
  readonly #kafka: KafkaConnection;
  /** The partition of the topic `busy-log` that node 1 leads. */
  #partition = 0;

  private constructor(cluster: SecuredCluster, admin: Client, client: Client, kafka: KafkaConnection) {
    this.#cluster = cluster;
    this.#admin = admin;
    this.#client = client;
    this.#kafka = kafka;
  }

  static async start(cluster: SecuredCluster): Promise<Workloads> {
    const client = await cluster.connect('admin');
    await client.admin.createUser(username, cluster.password);
    const grant = { principal: `User:${username}`, operation: 'all', patternType: 'prefixed' } as const;
    await client.admin.createAcls([
      { ...grant, resourceType: 'topic', resourceName: 'busy-' },
      { ...grant, resourceType: 'topic', resourceName: 'idle-' },
      { ...grant, resourceType: 'group', resourceName: 'group-' },
    ]);
    for (const topic of ['busy-log', 'busy-pushes', 'busy-state', 'busy-table'])
      await client.admin.createTopic(topic, {
        partitions: busyPartitionsCount,
        configs: /state|table/.test(topic) ? stateConfigs : {},
      });
    const address = cluster.gateways(0).slice(0, 1);
    const user = await connect(address, { ...loginOf(cluster), directConnections: false, requestTimeoutMs: timeoutMs });
    return new Workloads(cluster, client, user, await openKafka(cluster));
  }

  /** Prepares the operations. Each function then runs one, and waits for its result. */
  async operations(): Promise<Readonly<Record<string, () => Promise<unknown>>>> {
    const [client, producer] = [this.#client, this.#client.producer({ lingerMs: 0 })];
    this.#partition = await this.#partitionLedBy(1, 'busy-log');
    const [remote, pushed] = [await this.#partitionLedBy(2, 'busy-log'), await this.#partitionLedBy(1, 'busy-pushes')];
    const [stateKey, tableKey] = [await this.#keyLedBy(2, 'busy-state'), await this.#keyLedBy(2, 'busy-table')];
    await producer.send({ topic: 'busy-state', key: stateKey, value });
    const producerId = await this.#newProducerId();
    let [baseSequence, lastOffset] = [0, 0];
    const consumer = client.consumer({ topics: ['busy-pushes'], from: 'beginning' })[Symbol.asyncIterator]();
    const table = client.table('busy-table', { filter: { keys: [tableKey] } });
    let onChange = (): void => undefined;
    table.on('change', () => onChange());
    await table.ready();
    const group = await this.#joinGroups(['group-busy'], 'busy-pushes', 1);
    return {
      'write, Kafka': async () => {
        lastOffset = await this.#write({ producerId, producerEpoch: 0, baseSequence: baseSequence++ });
      },
      'write through a follower': () => producer.send({ topic: 'busy-log', partition: remote, value }),
      fetch: async () => {
        const { records } = await fetchFrom(this.#kafka, 'busy-log', this.#partition, lastOffset);
        if (!records?.length) throw new Error(`a fetch at offset ${lastOffset} returned nothing`);
      },
      'push to a consumer': () =>
        Promise.all([producer.send({ topic: 'busy-pushes', partition: pushed, value }), consumer.next()]),
      'push to a table': () => {
        const changed = Promise.withResolvers<void>();
        onChange = changed.resolve;
        return Promise.all([producer.send({ topic: 'busy-table', key: tableKey, value }), changed.promise]);
      },
      get: () => client.get('busy-state', stateKey),
      'offset commit': () => group.commit(1),
    };
  }

  /** Each function adds `idleCount` things of one kind. */
  readonly idleThings: Readonly<Record<string, () => Promise<unknown>>> = {
    partitions: async () => {
      await this.#admin.admin.createTopic('idle-partitions', { partitions: idleCount });
      const producer = this.#admin.producer();
      await Promise.all(range(idleCount).map((partition) => producer.send({ topic: 'idle-partitions', partition, value })));
    },
    topics: () =>
      forEachIndex(idleCount, (index) =>
        this.#admin.admin.createTopic(`idle-${index}`, { partitions: 1, replicationFactor: 1, configs: stateConfigs }),
      ),
    producers: () =>
      forEachIndex(idleCount, async () =>
        this.#write({ producerId: await this.#newProducerId(), producerEpoch: 0, baseSequence: 0 }),
      ),
    groups: async () => {
      const groups = await this.#joinGroups(
        range(idleCount).map((index) => `group-${index}`),
        'idle-0',
        20,
      );
      await groups.commit(idleCount);
      groups.close();
    },
    ACLs: () =>
      forEachIndex(idleCount / 100, (batch) =>
        this.#admin.admin.createAcls(
          range(100).map((index) => ({
            principal: index % 2 === 0 ? `User:${username}` : `User:idle-${batch}-${index}`,
            operation: 'all',
            resourceType: index % 5 === 0 ? 'group' : 'topic',
            resourceName: index % 4 === 1 ? 'busy-state' : `other-${batch}-${index}`,
            patternType: index % 3 === 0 ? 'prefixed' : 'literal',
          })),
        ),
      ),
    // Each waits for records of an idle partition.
    connections: async () => {
      const { partitions } = await this.#admin.admin.describeTopic('idle-partitions');
      const led = range(idleCount).filter((index) => partitions[index]?.leaderId === 1);
      await forEachIndex(idleCount / 2, async (index) => {
        const subscribe = {
          subscriptionId: 1,
          topic: 'idle-partitions',
          credit: 1 << 20,
          partitions: [{ partition: index, start: { end: {} } }],
        };
        await this.#openWebSocket([{ subscribe }]);
        const connection = await openKafka(this.#cluster);
        const fetchAt = (offset: number) => fetchFrom(connection, 'idle-partitions', led[index % led.length] ?? 0, offset);
        await fetchAt(0);
        connection.removeTimeout();
        fetchAt(1).catch(() => undefined);
      });
    },
    tables: () =>
      forEachIndex(idleCount / 100, (batch) =>
        this.#openWebSocket(
          range(100).map((index) => {
            const keys = { keys: [Buffer.from(`idle-${batch}-${index}`)] };
            return { openTable: { subscriptionId: index + 1, topic: 'busy-table', keys, credit: 1 << 20 } };
          }),
        ),
      ),
    'topics with tables': () =>
      forEachIndex(idleCount / 100, (batch) =>
        this.#openWebSocket(
          range(100).map((index) => ({
            openTable: { subscriptionId: index + 1, topic: `idle-${100 * batch + index}`, credit: 1 << 20 },
          })),
        ),
      ),
  };

  async #partitionLedBy(nodeId: number, topic: string): Promise<number> {
    const index = (await this.#admin.admin.describeTopic(topic)).partitions.findIndex(({ leaderId }) => leaderId === nodeId);
    if (index === -1) throw new Error(`node ${nodeId} leads no partition of ${topic}`);
    return index;
  }

  async #keyLedBy(nodeId: number, topic: string): Promise<string> {
    const partition = await this.#partitionLedBy(nodeId, topic);
    return `${range(100).find((key) => partitionForKey(Buffer.from(`${key}`), busyPartitionsCount) === partition)}`;
  }

  async #newProducerId(): Promise<bigint> {
    const { producerId, errorCode } = await this.#kafka.request(initProducerId, 1, {
      transactionalId: null,
      transactionTimeoutMs: timeoutMs,
    });
    if (errorCode !== 0) throw new Error(`a producer id was refused with error code ${errorCode}`);
    return BigInt(producerId);
  }

  /** Writes one record to the partition that node 1 leads, and returns its offset. */
  async #write(options: BatchOptions): Promise<number> {
    const plan = new BatchPlan([{ timestamp: Date.now(), key: null, value }]);
    const records = new Uint8Array(plan.size);
    plan.write(records, crc32c, options);
    const topicData = [{ name: 'busy-log', partitionData: [{ index: this.#partition, records }] }];
    const { responses } = await this.#kafka.request(produce, 9, { acks: -1, timeoutMs, topicData });
    const result = responses[0]?.partitionResponses[0];
    if (result?.errorCode !== 0) throw new Error(`a write was rejected with error code ${result?.errorCode}`);
    return Number(result.baseOffset);
  }

  async #joinGroups(names: readonly string[], topic: string, connectionsCount: number): Promise<Groups> {
    const connection = await openKafka(this.#cluster);
    const { port } = await retryUntilReady(() => connection.request(findCoordinator, 3, { key: names[0] ?? '', keyType: 0 }));
    connection.close();
    const groups = await Groups.open(`127.0.0.1:${port}`, topic, connectionsCount, loginOf(this.#cluster));
    await groups.join(names);
    return groups;
  }

  /** Opens a connection that sends these requests and then nothing. The SDK would send pings. */
  async #openWebSocket(requests: readonly Draft<ClientMessage>[]): Promise<void> {
    const { ssl, auth } = loginOf(this.#cluster);
    const socket = new WebSocket(`${this.#cluster.gateways(0)[0]}/v1`, 'millrace.v1', ssl);
    const responses = on(socket, 'message');
    await once(socket, 'open');
    for (const [index, request] of [{ hello: { version: 1, credentials: { password: auth } } }, ...requests].entries()) {
      socket.send(encodeClientMessage({ ...request, requestId: index + 1 }));
      for (let isAnswered = false; !isAnswered;) {
        const message = decodeServerMessage((await responses.next()).value?.[0]);
        if (!message.ok || message.value.body === 'error') throw new Error(`a request failed: ${JSON.stringify(message)}`);
        isAnswered = message.value.requestId === index + 1;
      }
    }
    await responses.return?.();
  }
}

const loginOf = ({ ca, password }: SecuredCluster) => ({ ssl: { ca }, auth: { username, password } });

function openKafka(cluster: SecuredCluster): Promise<KafkaConnection> {
  return KafkaConnection.open(ofNode(cluster.processes.kafkaAddresses, 1), undefined, loginOf(cluster));
}

async function fetchFrom(connection: KafkaConnection, topic: string, partition: number, fetchOffset: number) {
  const topics = [{ topic, partitions: [{ partition, fetchOffset, partitionMaxBytes: 1 }] }];
  const request = { maxWaitMs: 3_600_000, minBytes: 1, maxBytes: 1 << 20, topics, forgottenTopicsData: [], rackId: '' };
  const result = (await connection.request(fetchApi, 12, request)).responses[0]?.partitions[0];
  if (result?.errorCode !== 0) throw new Error(`a fetch from ${topic} failed with error code ${result?.errorCode}`);
  return result;
}
