// The routes that a record can take between the SDK and a cluster. Each has a topic of its own.
import type { Client, ConnectOptions, ProducerOptions } from '@millrace/client';

export interface RouteContext {
  readonly topic: string;
  readonly admin: Client['admin'];
  /** Connects to the route's entry node only. The caller closes the client. */
  connect(options?: ConnectOptions): Promise<Client>;
}

export interface Traffic {
  send(index: number): Promise<unknown>;
  /** Resolves once the route's subscriber has the record. */
  untilReceived?(index: number): Promise<void>;
}

export interface Route {
  readonly name: string;
  readonly entry?: 'follower' | 'node without a replica';
  readonly isCompacted?: true;
  /** By default the topic is `buffered` and has one partition. */
  readonly isSynced?: true;
  readonly partitions?: number;
  readonly needsSecurity?: true;
  start(context: RouteContext): Promise<Traffic>;
}

const key = 'ann/1';

function numbered(index: number, size: number): Uint8Array {
  const value = Buffer.alloc(size);
  value.writeUInt32BE(index);
  return value;
}

interface Variation {
  readonly size?: number;
  readonly producer?: Pick<ProducerOptions<unknown, unknown>, 'acks' | 'compression' | 'minDurability'>;
  readonly isFiltered?: boolean;
  readonly intervalMs?: number;
}

async function produce({ topic, connect }: RouteContext, { size = 100, producer: options }: Variation = {}): Promise<Traffic> {
  const producer = (await connect()).producer({ lingerMs: 0, ...options });
  return { send: (index) => producer.send({ topic, key, value: numbered(index, size) }) };
}

async function withKeyLimit(context: RouteContext): Promise<RouteContext> {
  const topics = [{ topic: context.topic, keyPrefixes: ['ann/'] }];
  const { token } = await context.admin.issueToken({
    subject: 'ann',
    limits: { producerByteRate: 1 << 30, producerRecordRate: 100_000, consumerByteRate: 1 << 30 },
    readTopics: topics,
    writeTopics: topics,
  });
  return { ...context, connect: () => context.connect({ auth: { token } }) };
}

async function withQuota(context: RouteContext): Promise<RouteContext> {
  await context.admin.setQuotas({ clientId: 'limited' }, { consumer_byte_rate: 2e6, producer_byte_rate: 2e6 });
  return { ...context, connect: () => context.connect({ clientId: 'limited' }) };
}

const produceWithKeyLimit = (context: RouteContext) => withKeyLimit(context).then(produce);

/** Adds a subscriber to a producer. `subscribe` resolves once it is live. */
async function push(
  context: RouteContext,
  variation: Variation,
  subscribe: (onValue: (value: unknown) => void) => Promise<unknown>,
) {
  let [latest, onChange] = [-1, (): void => undefined];
  await subscribe((value) => {
    const { buffer, byteOffset } = value as Uint8Array;
    latest = new DataView(buffer, byteOffset).getUint32(0);
    onChange();
  });
  const untilReceived = async (index: number) => {
    while (latest < index)
      await new Promise<void>((resolve) => {
        onChange = resolve;
      });
  };
  return { ...(await produce(context, variation)), untilReceived };
}

function pushToConsumer(context: RouteContext, variation: Variation = {}): Promise<Traffic> {
  return push(context, variation, async (onValue) => {
    const filter = variation.isFiltered ? { keys: [key] } : undefined;
    const consumer = (await context.connect()).consumer({ topics: [context.topic], from: 'end', filter });
    void (async () => {
      for await (const { records } of consumer.batches()) for (const { value } of records) onValue(value);
    })();
    await consumer.ready();
  });
}

function pushToTable(context: RouteContext, { intervalMs }: Variation = {}): Promise<Traffic> {
  return push(context, {}, async (onValue) => {
    const table = (await context.connect()).table(context.topic, { intervalMs });
    table.on('change', ({ value }) => onValue(value));
    await table.ready();
  });
}

async function pushOnOneConnection(context: RouteContext): Promise<Traffic> {
  const client = await context.connect();
  const shared = { ...context, connect: async () => client };
  await pushToConsumer(shared);
  await pushToTable(shared);
  return pushToConsumer(shared);
}

async function requestAndReply({ topic, admin, connect }: RouteContext): Promise<Traffic> {
  await admin.createTopic(`${topic}.replies`, { partitions: 1, configs: { durability: 'buffered' } });
  await (await connect()).serve({ topic, group: topic }, ({ value }) => value).ready();
  const caller = await connect();
  return { send: (index) => caller.request({ topic, value: numbered(index, 100) }) };
}

/** The quota comes last, because it stays set. */
export const routes: readonly Route[] = [
  { name: 'produce', start: produce },
  { name: 'produce, compacted', isCompacted: true, start: produce },
  { name: 'produce, key-limited token', needsSecurity: true, start: produceWithKeyLimit },
  { name: 'produce through a follower', entry: 'follower', start: produce },
  { name: 'produce through another node', entry: 'node without a replica', start: produce },
  {
    name: 'produce through a follower, compacted, key-limited token',
    entry: 'follower',
    isCompacted: true,
    needsSecurity: true,
    start: produceWithKeyLimit,
  },
  { name: 'push', start: pushToConsumer },
  { name: 'push, 4 KiB', start: (context) => pushToConsumer(context, { size: 4096 }) },
  { name: 'push, filter', start: (context) => pushToConsumer(context, { isFiltered: true }) },
  { name: 'push, table', isCompacted: true, start: pushToTable },
  { name: 'push through a follower', entry: 'follower', start: pushToConsumer },
  { name: 'push through another node', entry: 'node without a replica', start: pushToConsumer },
  { name: 'push, two consumers and a table on one connection', isCompacted: true, start: pushOnOneConnection },
  {
    name: 'push through another node, filter, gzip, 8 partitions, synced',
    entry: 'node without a replica',
    partitions: 8,
    isSynced: true,
    start: (context) => pushToConsumer(context, { isFiltered: true, producer: { compression: 'gzip', minDurability: 'fsync' } }),
  },
  {
    name: 'push through a follower, filter, 16 KiB, acks=none',
    entry: 'follower',
    start: (context) => pushToConsumer(context, { isFiltered: true, size: 16 << 10, producer: { acks: 'none' } }),
  },
  {
    name: 'push through a follower, table with an interval, key-limited token',
    entry: 'follower',
    isCompacted: true,
    needsSecurity: true,
    start: async (context) => pushToTable(await withKeyLimit(context), { intervalMs: 100 }),
  },
  { name: 'request and reply through a follower', entry: 'follower', start: requestAndReply },
  { name: 'request and reply', start: requestAndReply },
  { name: 'push, quota', start: (context) => withQuota(context).then(pushToConsumer) },
];
