// The routes that a record can take between the SDK and a cluster. Each has a topic of its own, with one partition.
import type { Client, ConnectOptions } from '@millrace/client';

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
  /** False while the route is known to run JavaScript for its records. Its count is then reported, but not checked. */
  readonly isNative: boolean;
  readonly entry?: 'follower' | 'node without a replica';
  readonly isCompacted?: true;
  readonly needsSecurity?: true;
  start(context: RouteContext): Promise<Traffic>;
}

const key = 'ann/1';

function numbered(index: number, size: number): Uint8Array {
  const value = Buffer.alloc(size);
  value.writeUInt32BE(index);
  return value;
}

async function produce({ topic, connect }: RouteContext, options?: ConnectOptions, size = 100): Promise<Traffic> {
  const producer = (await connect(options)).producer({ lingerMs: 0 });
  return { send: (index) => producer.send({ topic, key, value: numbered(index, size) }) };
}

async function produceWithKeyLimit(context: RouteContext): Promise<Traffic> {
  const writeTopics = [{ topic: context.topic, keyPrefixes: ['ann/'] }];
  const { token } = await context.admin.issueToken({ subject: 'ann', writeTopics });
  return produce(context, { auth: { token } });
}

/** Adds a subscriber to a producer. `subscribe` resolves once it is live. */
async function push(context: RouteContext, size: number, subscribe: (onValue: (value: unknown) => void) => Promise<unknown>) {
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
  return { ...(await produce(context, {}, size)), untilReceived };
}

function pushToConsumer(
  context: RouteContext,
  { size = 100, isFiltered = false, clientId = 'subscriber' } = {},
): Promise<Traffic> {
  return push(context, size, async (onValue) => {
    const client = await context.connect({ clientId });
    const consumer = client.consumer({ topics: [context.topic], from: 'end', ...(isFiltered && { filter: { keys: [key] } }) });
    void (async () => {
      for await (const { records } of consumer.batches()) for (const { value } of records) onValue(value);
    })();
    await consumer.ready();
  });
}

function pushToTable(context: RouteContext): Promise<Traffic> {
  return push(context, 100, async (onValue) => {
    const table = (await context.connect()).table(context.topic);
    table.on('change', ({ value }) => onValue(value));
    await table.ready();
  });
}

async function pushWithQuota(context: RouteContext): Promise<Traffic> {
  await context.admin.setQuotas({ clientId: 'limited' }, { consumer_byte_rate: 100e6 });
  return pushToConsumer(context, { clientId: 'limited' });
}

async function requestAndReply({ topic, admin, connect }: RouteContext): Promise<Traffic> {
  await admin.createTopic(`${topic}.replies`, { partitions: 1, configs: { durability: 'buffered' } });
  await (await connect()).serve({ topic, group: topic }, ({ value }) => value).ready();
  const caller = await connect();
  return { send: (index) => caller.request({ topic, value: numbered(index, 100) }) };
}

/** The quota comes last, because it stays set. */
export const routes: readonly Route[] = [
  { name: 'produce', isNative: true, start: produce },
  { name: 'produce, compacted', isNative: true, isCompacted: true, start: produce },
  { name: 'produce, key-limited token', isNative: true, needsSecurity: true, start: produceWithKeyLimit },
  { name: 'produce through a follower', isNative: true, entry: 'follower', start: produce },
  { name: 'produce through another node', isNative: true, entry: 'node without a replica', start: produce },
  {
    name: 'produce through a follower, compacted, key-limited token',
    isNative: true,
    entry: 'follower',
    isCompacted: true,
    needsSecurity: true,
    start: produceWithKeyLimit,
  },
  { name: 'push', isNative: true, start: pushToConsumer },
  { name: 'push, 4 KiB', isNative: true, start: (context) => pushToConsumer(context, { size: 4096 }) },
  { name: 'push, filter', isNative: true, start: (context) => pushToConsumer(context, { isFiltered: true }) },
  { name: 'push, table', isNative: true, isCompacted: true, start: pushToTable },
  { name: 'push through a follower', isNative: true, entry: 'follower', start: pushToConsumer },
  { name: 'push through another node', isNative: true, entry: 'node without a replica', start: pushToConsumer },
  { name: 'request and reply', isNative: false, start: requestAndReply },
  { name: 'push, quota', isNative: true, start: pushWithQuota },
];
