import { channel } from 'node:diagnostics_channel';
import { readdirSync, readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import * as node from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { listenAs } from './model-listener.js';
import { ModelServer } from './model-server.js';

const bundleFolder = new URL('../../../dist/sdk/browser/', import.meta.url);
const server = new ModelServer();
let listener: Awaited<ReturnType<typeof listenAs>>;

beforeAll(async () => {
  listener = await listenAs(server);
});
afterAll(() => listener.close());

type Sdk = Pick<typeof node, 'connect' | 'text'>;

async function roundTrip({ connect, text }: Sdk, topic: string, compression: node.CompressionName): Promise<void> {
  const client = await connect(listener.url);
  const producer = client.producer({ compression });
  const consumer = client.consumer({ topics: [topic], from: 'beginning', valueDeserializer: text.deserialize });
  const sent = Array.from({ length: 300 }, (_, index) => producer.send({ topic, partition: 0, value: `line ${index}` }));
  await Promise.all(sent);
  server.dropAllConnections();
  const values: (string | null)[] = [];
  for await (const { value } of consumer) if (values.push(value) === 300) break;
  expect(values).toEqual(Array.from({ length: 300 }, (_, index) => `line ${index}`));
  await client.close();
}

for (const compression of ['none', 'gzip', 'zstd'] as const) {
  test(`Node: round-trips over a real WebSocket, ${compression}`, () => roundTrip(node, `node-${compression}`, compression));
}

test('Node: publishes events to diagnostics channels', async () => {
  const events: unknown[] = [];
  const onBatch = (detail: unknown) => events.push(detail);
  channel('millrace:producer.batch').subscribe(onBatch);
  await roundTrip(node, 'told', 'none');
  channel('millrace:producer.batch').unsubscribe(onBatch);
  expect(events).toContainEqual(expect.objectContaining({ topic: 'told', partition: 0, records: expect.any(Number) }));
});

test('Node: reports ECONNREFUSED when nothing is listening', async () => {
  await expect(node.connect('127.0.0.1:1', { connectTimeoutMs: 50 })).rejects.toMatchObject({
    code: 'connection-failed',
    message: expect.stringContaining('ECONNREFUSED'),
  });
});

test('browser: the bundle is small, self-contained and imports no Node modules', () => {
  const source = readFileSync(new URL('sdk.js', bundleFolder));
  // The limit was set 5 % above the size, so that it stops a new library but not a bug fix.
  expect(gzipSync(source, { level: 9 }).length).toBeLessThanOrEqual(88_000);
  for (const file of readdirSync(bundleFolder).filter((name) => /^sdk.*\.js$/.test(name))) {
    const text = readFileSync(new URL(file, bundleFolder), 'utf8');
    expect(text.match(/(?:(?<!["`])from\s*["']|import\(\s*["'`])(?!\.\/sdk[-.])[^"'`]*["'`]/g) ?? []).toEqual([]);
    expect(text).not.toMatch(/["'`]node:/);
  }
});

test('browser: the bundle round-trips records and loads its codecs from sibling files', async () => {
  const before = Reflect.get(globalThis, 'WebSocket');
  // Unlike that of `ws`, a browser's socket does not throw an error that has no listener.
  class PageSocket extends WebSocket {
    constructor(url: string, protocols: string[]) {
      super(url, protocols);
      this.on('error', () => undefined);
    }
  }
  Reflect.set(globalThis, 'WebSocket', PageSocket);
  const listeners = new Map<string, () => void>();
  Reflect.set(globalThis, 'addEventListener', (name: string, callback: () => void) => listeners.set(name, callback));
  Reflect.set(globalThis, 'removeEventListener', (name: string) => listeners.delete(name));
  try {
    const sdk = (await import(/* @vite-ignore */ new URL('sdk.js', bundleFolder).href)) as Sdk;
    for (const compression of ['none', 'gzip', 'snappy', 'lz4'] as const) {
      await roundTrip(sdk, `browser-${compression}`, compression);
    }
    const client = await sdk.connect([listener.url, '127.0.0.1:1']);
    const reference = await node.connect(listener.url);
    expect(await client.admin.describeCluster()).toEqual(await reference.admin.describeCluster());
    await reference.close();
    expect([...listeners.keys()]).toEqual(['online']);
    listeners.get('online')?.();
    await client.close();
    expect(listeners.size).toBe(0);
  } finally {
    Reflect.set(globalThis, 'WebSocket', before);
    Reflect.deleteProperty(globalThis, 'addEventListener');
    Reflect.deleteProperty(globalThis, 'removeEventListener');
  }
});
