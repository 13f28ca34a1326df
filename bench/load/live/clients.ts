// Writers and subscribers for the live data scenarios, built on each system's official JavaScript client. Every subscriber has
// a connection of its own, as a browser tab does.

import * as sdk from '@millrace/client';
import { DeliverPolicy, jetstream, jetstreamManager } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { connect as connectToNats, deferred } from '@nats-io/transport-node';
import { Centrifuge } from 'centrifuge/build/protobuf';
import { WebSocket } from 'ws';

export const topic = 'live';

interface Writer {
  /** Resolves when the update is acknowledged. All clients send the updates of one task together. */
  write(key: string, value: Uint8Array): Promise<unknown>;
}

export interface Subscription {
  /** A table holds the keys with this prefix, or all keys. A consumer reads exactly this key. */
  readonly selection: string | undefined;
  /** A consumer starts at the beginning, and has subscribed once it has received this many records. */
  readonly historyCount?: number | undefined;
  /** Only Millrace's tables have an interval and a status. */
  readonly intervalMs?: number | undefined;
  onStatus?(table: object, status: string, nodeId: number | undefined): void;
  onValue(key: string, value: Uint8Array): void;
}

export interface Subscriber {
  /** Resolves when a table has loaded, or when a consumer will receive all later records. */
  subscribe(subscription: Subscription): Promise<unknown>;
  close(): unknown;
}

interface LiveClient {
  /** Also creates a peer's bucket or stream. */
  connectWriter(address: string): Promise<Writer>;
  connectSubscriber(address: string): Promise<Subscriber>;
}

/** A saturated server or client must make a run slow, and not make it fail. */
const timeout = 120_000;

const connectToMillrace = (address: string) => sdk.connect(address, { directConnections: false });

async function connectMillraceWriter(address: string): Promise<Writer> {
  const producer = (await sdk.connect(address)).producer({ lingerMs: 0 });
  return { write: (key, value) => producer.send({ topic, key, value }) };
}

const table: LiveClient = {
  connectWriter: connectMillraceWriter,
  async connectSubscriber(address) {
    const client = await connectToMillrace(address);
    const subscribe = ({ selection, intervalMs, onValue, onStatus }: Subscription) => {
      const rows = client.table(topic, {
        filter: selection === undefined ? undefined : { keyPrefixes: [selection] },
        intervalMs,
      });
      rows.on('change', ({ key, value }) => onValue(key, value ?? new Uint8Array()));
      rows.on('status', (status) => onStatus?.(rows, status, client.nodeId));
      return rows.ready();
    };
    return { subscribe, close: () => client.destroy() };
  },
};

const consumer: LiveClient = {
  connectWriter: connectMillraceWriter,
  async connectSubscriber(address) {
    const client = await connectToMillrace(address);
    const subscribe = ({ selection = '', historyCount, onValue }: Subscription) => {
      const filter = { keys: [selection] };
      const reader = client.consumer({
        topics: [topic],
        from: historyCount ? 'beginning' : 'end',
        filter,
        keyDeserializer: sdk.text.deserialize,
      });
      void (async () => {
        for await (const { key, value } of reader) onValue(key ?? '', value ?? new Uint8Array());
      })();
      return reader.ready();
    };
    return { subscribe, close: () => client.destroy() };
  },
};

/**
 * Reads with an ordered push consumer, which needs no acknowledgements. That is also what `watch()` of the key-value client
 * creates, but it stores the consumer's state in a file, which takes about half of the server's CPU time. This one is in memory.
 */
async function connectNatsSubscriber(servers: string, stream: string, prefix: string, isWatch: boolean): Promise<Subscriber> {
  const connection = await connectToNats({ servers });
  const subscribe = async ({ selection = '', historyCount, onValue }: Subscription) => {
    const options = {
      filter_subjects: `${prefix}${selection}${isWatch ? '>' : ''}`,
      deliver_policy: isWatch ? DeliverPolicy.LastPerSubject : historyCount ? DeliverPolicy.All : DeliverPolicy.New,
      mem_storage: true,
    };
    const reader = await jetstream(connection, { timeout }).consumers.getPushConsumer(stream, options);
    let isLoading = isWatch;
    const loaded = deferred<void>();
    await reader.consume({
      callback: (message) => {
        onValue(message.subject.slice(prefix.length), message.data);
        if (!isLoading || message.info.pending > 0) return;
        isLoading = false;
        loaded.resolve();
      },
    });
    await (isWatch ? loaded : connection.flush());
  };
  return { subscribe, close: () => connection.close() };
}

/** The bucket has the default settings: it is stored in files and keeps one value per key. */
const watch: LiveClient = {
  async connectWriter(servers) {
    const bucket = await new Kvm(jetstream(await connectToNats({ servers }), { timeout })).create(topic, { timeout });
    return { write: (key, value) => bucket.put(key, value) };
  },
  connectSubscriber: (servers) => connectNatsSubscriber(servers, `KV_${topic}`, `$KV.${topic}.`, true),
};

const filteredConsumer: LiveClient = {
  async connectWriter(servers) {
    const manager = await jetstreamManager(await connectToNats({ servers }), { timeout });
    await manager.streams.add({ name: topic, subjects: [`${topic}.>`], max_consumers: 10_000 });
    const stream = manager.jetstream();
    return { write: (key, value) => stream.publish(`${topic}.${key}`, value) };
  },
  connectSubscriber: (servers) => connectNatsSubscriber(servers, topic, `${topic}.`, false),
};

async function connectToCentrifugo(address: string): Promise<Centrifuge> {
  const client = new Centrifuge(`ws://${address}/connection/websocket`, { websocket: WebSocket, timeout });
  client.connect();
  await client.ready(timeout);
  return client;
}

const channel: LiveClient = {
  async connectWriter(address) {
    const client = await connectToCentrifugo(address);
    const write = (key: string, value: Uint8Array) => {
      client.startBatching();
      setImmediate(() => client.stopBatching());
      return client.publish(`history:${key}`, value);
    };
    return { write };
  },
  async connectSubscriber(address) {
    const client = await connectToCentrifugo(address);
    const subscribe = ({ selection = '', onValue }: Subscription) => {
      const subscription = client.newSubscription(`history:${selection}`);
      subscription.on('publication', ({ data, offset }) => {
        if (offset === undefined) throw new Error('the Centrifugo channel has no history');
        onValue(selection, data);
      });
      subscription.subscribe();
      return subscription.ready(timeout);
    };
    return { subscribe, close: () => client.disconnect() };
  },
};

export const clients = { table, consumer, watch, filteredConsumer, channel } as const;
export type ClientName = keyof typeof clients;
