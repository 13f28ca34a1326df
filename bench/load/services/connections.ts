// One interface to the JavaScript clients of Millrace and NATS, for the service scenarios.

import { createRequire } from 'node:module';
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import { DeliverPolicy, JetStreamApiError, jetstream } from '@nats-io/jetstream';
import { type KV, Kvm } from '@nats-io/kv';
import { connect as connectToNats } from '@nats-io/transport-node';
import { benchFolder } from '../../harness/bench-folder.js';
import { installedNpmPackages } from '../../peers/installed.js';
import { connectToNatsWebSocket, type Login } from '../../peers/nats.js';

export interface Endpoint {
  /** JetStream is reached over WebSocket, and NATS core over its own protocol. */
  readonly system: 'ours' | 'jetstream' | 'nats';
  readonly address: string;
  readonly topic: string;
  readonly login?: Login | undefined;
  /** Whether the SDK may also connect to partition leaders. */
  readonly directConnections: boolean;
}

export interface Connection {
  /** Only Millrace takes a condition, and returns an offset. */
  send(key: string | undefined, value: Uint8Array, ifOffset?: number): Promise<object>;
  /** Resolves when all later records will be delivered. */
  subscribe(keyPrefix: string | undefined, onValue: (value: Uint8Array) => void): Promise<unknown>;
  request(value: Uint8Array): Promise<Uint8Array | null>;
  /** Replies to every request with its own value. */
  serve(): Promise<unknown>;
  get(key: string): Promise<Uint8Array | null | undefined>;
  /** Changes the key's value, and tries again if another caller has changed it meanwhile. */
  update(key: string, change: (old: Uint8Array | null | undefined) => Uint8Array): Promise<unknown>;
  close(): Promise<unknown>;
}

const timeout = 60_000;
/** JetStream uses the second code while another write to the key is in flight. */
const wrongRevisionCodes: readonly number[] = [10071, 10164];

export const connect = (endpoint: Endpoint) => (endpoint.system === 'ours' ? millrace(endpoint) : nats(endpoint));

async function millrace({ address, topic, login, directConnections }: Endpoint): Promise<Connection> {
  const client = await sdk.connect(`${login ? 'wss' : 'ws'}://${address}`, { ...login, directConnections });
  const producer = client.producer({ lingerMs: 0 });
  return {
    send: (key, value, ifOffset) =>
      producer.send({ topic, key: key ?? null, value, ...(ifOffset !== undefined && { ifOffset }) }),
    subscribe(keyPrefix, onValue) {
      const filter = keyPrefix === undefined ? undefined : { keyPrefixes: [keyPrefix] };
      const consumer = client.consumer({ topics: [topic], from: 'end', filter });
      void (async () => {
        for await (const { records } of consumer.batches()) for (const { value } of records) onValue(value as Uint8Array);
      })();
      return consumer.ready();
    },
    request: async (value) => (await client.request({ topic, value })).value,
    serve: () => client.serve({ topic, group: topic }, ({ value }) => value).ready(),
    get: async (key) => (await client.get(topic, key))?.value,
    update: (key, change) => client.update(topic, key, change),
    close: () => client.close(),
  };
}

async function nats({ system, address, topic, login }: Endpoint): Promise<Connection> {
  const client = await (system === 'nats'
    ? connectToNats({ servers: address, noAsyncTraces: true })
    : connectToNatsWebSocket(address, login));
  const stream = jetstream(client, { timeout });
  // The bucket exists. Unlike `open`, `create` reads its settings, and so uses direct gets, which any replica answers.
  let opening: Promise<KV> | undefined;
  const bucket = () => (opening ??= new Kvm(stream).create(topic));
  return {
    send: (key, value) => stream.publish(key === undefined ? topic : `${topic}.${key}`, value),
    // An ordered push consumer needs no acknowledgements. It runs on a server of JetStream's choice.
    async subscribe(keyPrefix, onValue) {
      const filter = keyPrefix === undefined ? {} : { filter_subjects: `${topic}.${keyPrefix}>` };
      const consumer = await stream.consumers.getPushConsumer(topic, { deliver_policy: DeliverPolicy.New, ...filter });
      await consumer.consume({ callback: ({ data }) => onValue(data) });
      await client.flush();
    },
    request: async (value) => (await client.request(topic, value, { timeout })).data,
    serve() {
      client.subscribe(topic, { queue: topic, callback: (_, message) => void message.respond(message.data) });
      return client.flush();
    },
    get: async (key) => (await (await bucket()).get(key))?.value,
    async update(key, change) {
      for (const store = await bucket(); ;) {
        const old = await store.get(key);
        try {
          return await (old ? store.update(key, change(old.value), old.revision) : store.create(key, change(undefined)));
        } catch (error) {
          if (!(error instanceof JetStreamApiError && wrongRevisionCodes.includes(error.code))) throw error;
        }
      }
    },
    close: () => client.close(),
  };
}

export interface JobQueue {
  add(): Promise<unknown>;
  /** Calls `onJob` for every job, with this many at once. */
  work(concurrency: number, onJob: () => void): Promise<unknown>;
  /** The jobs whose end the server has not stored. */
  countUnfinished(): Promise<number>;
  close(): Promise<unknown>;
}

export async function millraceQueue(address: string): Promise<JobQueue> {
  const client = await sdk.connect(address);
  const [producer, topic] = [client.producer(), sdk.defineTopic<object>('jobs', { kind: 'jobs' })];
  await client.admin.ensureTopic(topic);
  return {
    add: () => producer.send({ topic, value: {} }),
    work(concurrency, eachMessage) {
      const queue = client.queue({ group: 'workers', topics: [topic] });
      void queue.run({ concurrency, eachMessage });
      return queue.ready();
    },
    countUnfinished: async () =>
      (await client.admin.describeGroup('workers')).partitions.reduce((sum, { lag = 1 }) => sum + lag, 0),
    close: () => client.close(),
  };
}

export async function bullQueue(address: string): Promise<JobQueue> {
  const { Queue, Worker } = createRequire(`${await installedNpmPackages(join(benchFolder, 'peers/bullmq'))}/`)('bullmq');
  const [host, port] = address.split(':');
  const connection = { host, port: Number(port) };
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } });
  const open = [queue];
  return {
    add: () => queue.add('job', {}),
    work(concurrency, onJob) {
      open.unshift(new Worker('jobs', async () => onJob(), { connection, concurrency }));
      return open[0].waitUntilReady();
    },
    countUnfinished: () => queue.getJobCountByTypes('waiting', 'active'),
    close: () => Promise.all(open.map((each) => each.close())),
  };
}
