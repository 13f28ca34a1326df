import { codecLoaders } from '@millrace/client/internal/core/compression/loaders';
import type { Producer } from '@millrace/client/internal/core/producer/producer';
import { json, text } from '@millrace/client/internal/core/serde';
import { decodeClientMessage, decodeServerMessage } from '@millrace/protocol/proto/messages';
import { expect, test, vi } from 'vitest';
import { connectToModel, sleep, until } from './model-client.js';
import { ModelServer } from './model-server.js';

const numbers = (count: number) => Array.from({ length: count }, (_, index) => String(index));

test('send resolves with the partition, offset and durability', async () => {
  const { client } = await connectToModel(new ModelServer());
  const producer = client.producer();
  const delivery = await producer.send({ topic: 't', partition: 1, key: 'k', value: 'v', timestamp: 5, headers: { a: 'b' } });
  expect(delivery).toEqual({ topic: 't', partition: 1, offset: 0, timestamp: 5, durability: 'fsync', isDuplicate: false });
  const second = await producer.send({ topic: 't', partition: 1, value: null });
  expect(second.offset).toBe(1);
});

test('client.send batches its calls in order, is flushed by close, and is rejected afterwards', async () => {
  const server = new ModelServer();
  const { client, observed } = await connectToModel(server);
  const sends = numbers(500).map((value) => client.send({ topic: 't', partition: 0, value }));
  await client.close();
  expect((await Promise.all(sends)).map(({ offset }) => offset)).toEqual(numbers(500).map(Number));
  expect(server.values('t', 0)).toEqual(numbers(500));
  expect(observed.filter(([name]) => name === 'producer.batch').length).toBeLessThan(20);
  await expect(client.send({ topic: 't', value: 'late' })).rejects.toThrow('the client');
});

test('batches many records into few requests and keeps their order', async () => {
  const server = new ModelServer();
  const { client, observed } = await connectToModel(server);
  const producer = client.producer({ lingerMs: 1 });
  const deliveries = await Promise.all(numbers(2000).map((value) => producer.send({ topic: 't', partition: 0, value })));
  expect(server.values('t', 0)).toEqual(numbers(2000));
  expect(deliveries.map(({ offset }) => offset)).toEqual(numbers(2000).map(Number));
  expect(observed.filter(([name]) => name === 'producer.batch').length).toBeLessThan(20);
});

test("cuts its batches to the server's limit, and fails only the record that exceeds it", async () => {
  const { client, observed } = await connectToModel(new ModelServer());
  const producer = client.producer({ maxBatchSize: 1 << 20 });
  const sends = [100, 300, 100, 100].map((kib) => producer.send({ topic: 't', partition: 0, value: new Uint8Array(kib << 10) }));
  await expect(sends[1]).rejects.toMatchObject({ code: 'batch-too-large' });
  await producer.flush();
  const batches = observed.filter(([name]) => name === 'producer.batch').map(([, fields]) => fields);
  expect(batches).toMatchObject([{ records: 2 }, { records: 1 }]);
});

test('does not linger when nothing is in flight', async () => {
  const { client } = await connectToModel(new ModelServer());
  const producer = client.producer({ lingerMs: 60_000 });
  for (const value of numbers(20)) await producer.send({ topic: 't', partition: 0, value });
});

test('partitions by key, spreads keyless records batch by batch, and supports a custom partitioner', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer({ maxBatchSize: 1024 });
  for (const value of numbers(1000)) producer.write({ topic: 'sticky', value });
  await producer.flush();
  expect([0, 1, 2].map((partition) => server.values('sticky', partition).length).every((count) => count > 100)).toBe(true);
  const [one, two] = await Promise.all([
    producer.send({ topic: 't', key: 'a', value: null }),
    producer.send({ topic: 't', key: 'a', value: 'x' }),
  ]);
  expect(one.partition).toBe(two.partition);
  const custom = client.producer({ partitioner: (_record, count) => count - 1 });
  expect((await custom.send({ topic: 't', key: 'a', value: null })).partition).toBe(2);
});

for (const compression of ['gzip', 'snappy', 'lz4', 'zstd'] as const) {
  test(`${compression} batches are sent in order`, async () => {
    const server = new ModelServer();
    const { client } = await connectToModel(server);
    const producer = client.producer({ compression, maxBatchSize: 512 });
    for (const value of numbers(500)) producer.write({ topic: 't', partition: 0, value });
    await producer.flush();
    const consumer = client.consumer({ topics: ['t'], from: 'beginning' });
    const values: string[] = [];
    for await (const { value } of consumer) {
      values.push(new TextDecoder().decode(value ?? undefined));
      if (values.length === 500) break;
    }
    expect(values).toEqual(numbers(500));
  });
}

test('serializers turn values into bytes', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer({ valueSerializer: json.serialize });
  await producer.send({ topic: 't', partition: 0, value: { a: [1] } });
  expect(server.values('t', 0)).toEqual(['{"a":[1]}']);
});

test('sends an undefined key and a null value as null', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer({ keySerializer: text.serialize, valueSerializer: text.serialize });
  await producer.send({ topic: 't', partition: 0, value: null });
  const consumer = client.consumer({ topics: ['t'], from: 'beginning' });
  expect((await consumer[Symbol.asyncIterator]().next()).value).toMatchObject({ key: null, value: null });
});

test('accepts a full buffer of records before the topic metadata is loaded', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer();
  await Promise.all(numbers(20_000).map((value) => producer.send({ topic: 't', partition: 0, value })));
  expect(server.values('t', 0)).toEqual(numbers(20_000));
});

test('a full buffer applies back-pressure and limits the waiting records', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer({ maxBufferedBytes: 4096, maxBatchSize: 512 });
  let peak = 0;
  for (const value of numbers(3000)) {
    const backpressure = producer.write({ topic: 't', partition: 0, value });
    peak = Math.max(peak, producer.bufferedBytes);
    if (backpressure !== undefined) await backpressure;
  }
  await producer.flush();
  expect(server.values('t', 0)).toEqual(numbers(3000));
  expect(peak).toBeLessThan(4096 + 600);
  server.isUp = false;
  server.dropAllConnections();
  const waits = numbers(10_500).map((value) => producer.send({ topic: 't', partition: 0, value }).catch((error) => error.code));
  await expect(Promise.any(waits.slice(-300))).resolves.toBe('buffer-full');
  server.isUp = true;
  await Promise.all(waits);
});

test('rejects records that cannot be sent, with a specific error code', async () => {
  const server = new ModelServer();
  server.isAutoCreating = false;
  server.create('t');
  const { client } = await connectToModel(server);
  const producer = client.producer({ deliveryTimeoutMs: 300 });
  await expect(producer.send({ topic: 'none', value: 'x' })).rejects.toMatchObject({ code: 'unknown-topic', retriable: true });
  await expect(producer.send({ topic: 't', partition: 9, value: 'x' })).rejects.toMatchObject({ code: 'invalid-argument' });
  await expect(producer.send({ topic: 't', value: 5 as never })).rejects.toMatchObject({ code: 'invalid-argument' });
  await expect(producer.send({ topic: 't', value: 'x'.repeat(300_000) })).rejects.toMatchObject({ code: 'batch-too-large' });
  await producer.close();
  await expect(producer.send({ topic: 't', value: 'x' })).rejects.toMatchObject({ code: 'closed' });
  expect(() => client.producer({ lingerMs: -1 })).toThrow('lingerMs must be between 0 and 60000, but is -1');
});

test('a missing topic is reported as unknown-topic, even if the delivery timeout cuts the last lookup short', async () => {
  const server = new ModelServer();
  server.isAutoCreating = false;
  const { client } = await connectToModel(server);
  const sent = client.producer({ deliveryTimeoutMs: 2000 }).send({ topic: 'none', value: 'x' });
  await until(() => server.requests.filter((type) => type === 'metadata').length >= 2);
  server.isMute = true;
  await expect(sent).rejects.toMatchObject({ code: 'unknown-topic' });
});

test('a permanent failure fails only its own batch', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const failures: unknown[] = [];
  const producer = client.producer({ maxBatchSize: 256, onError: ({ error }) => failures.push(error.code) });
  let entries = 0;
  server.fault = () => (++entries === 3 ? { error: 'invalid-timestamp', isStored: false } : undefined);
  for (const value of numbers(400)) producer.write({ topic: 't', partition: 0, value });
  await expect(producer.flush()).rejects.toMatchObject({ code: 'invalid-timestamp' });
  const stored = server.values('t', 0).map(Number);
  expect(failures).toEqual(['invalid-timestamp']);
  expect(stored).toEqual([...stored].sort((a, b) => a - b));
  expect(stored.length).toBeGreaterThan(300);
});

test('reports failures before batching to onError, and the promise from write can be ignored', async () => {
  const server = new ModelServer();
  server.isAutoCreating = false;
  server.create('t');
  const { client } = await connectToModel(server);
  const failures: unknown[] = [];
  const producer = client.producer({
    deliveryTimeoutMs: 500,
    onError: ({ topic, partition, count, error }) => failures.push([topic, partition, count, error.code]),
  });
  // The promise is ignored on purpose. An unhandled rejection would terminate the process.
  producer.write({ topic: 'none', value: 'x' });
  await expect(producer.flush()).rejects.toMatchObject({ code: 'unknown-topic' });
  producer.write({ topic: 't', partition: 9, value: 'x' });
  await expect(producer.flush()).rejects.toMatchObject({ code: 'invalid-argument' });
  expect(failures).toEqual([
    ['none', undefined, 1, 'unknown-topic'],
    ['t', 9, 1, 'invalid-argument'],
  ]);
  expect(() => producer.write({ topic: 'none', value: 5 as never })).toThrow('strings or bytes');
  await expect(producer.write({ topic: 'none', value: 'x' })).rejects.toMatchObject({ code: 'unknown-topic' });
});

test('a callback that throws does not affect other batches', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const originalListeners = process.listeners('uncaughtException');
  const thrown: unknown[] = [];
  process.removeAllListeners('uncaughtException').on('uncaughtException', (error) => thrown.push(error));
  const fail = () => {
    throw new Error('of the application');
  };
  const producer = client.producer({ onDelivery: fail, onError: fail });
  server.fault = (_topic, partition) => (partition === 0 ? { error: 'invalid-timestamp', isStored: false } : undefined);
  for (const partition of [0, 1, 2]) producer.write({ topic: 't', partition, value: 'x' });
  await expect(producer.flush()).rejects.toMatchObject({ code: 'invalid-timestamp' });
  await producer.close();
  process.removeAllListeners('uncaughtException');
  for (const listener of originalListeners) process.on('uncaughtException', listener);
  expect(thrown.map(String)).toEqual(Array.from({ length: 3 }, () => 'Error: of the application'));
});

test('survives disconnects, rejections and lost responses without loss, duplicates or reordering', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  let seed = 7;
  const random = () => {
    seed = (Math.imul(seed, 1_103_515_245) + 12_345) >>> 0;
    return seed / 2 ** 32;
  };
  server.breaksBefore = () => random() < 0.02;
  server.breaksAfter = () => random() < 0.02;
  server.fault = () => {
    const roll = random();
    if (roll < 0.05) return { error: 'overloaded', isStored: false };
    return roll < 0.1 ? { error: 'timed-out', isStored: roll < 0.075 } : undefined;
  };
  const producer = client.producer({ maxBatchSize: 300, lingerMs: 0 });
  const sent = numbers(3000).map(async (value, index) => {
    const delivery = await producer.send({ topic: 't', partition: index % 3, value });
    return [value, delivery.partition, delivery.offset] as const;
  });
  const deliveries = await Promise.all(sent);
  for (const partition of [0, 1, 2]) {
    const stored = server.values('t', partition);
    expect(stored).toEqual(numbers(3000).filter((_, index) => index % 3 === partition));
    for (const [value, where, offset] of deliveries) if (where === partition) expect(stored[offset ?? -1]).toBe(value);
  }
});

test('buffers records while disconnected and fails them at the delivery timeout', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer({ deliveryTimeoutMs: 200 });
  await producer.send({ topic: 't', partition: 0, value: '0' });
  server.isUp = false;
  server.dropAllConnections();
  await until(() => !client.isConnected);
  await expect(producer.send({ topic: 't', partition: 0, value: '1' })).rejects.toMatchObject({ code: 'timed-out' });
  server.isUp = true;
  const { offset } = await producer.send({ topic: 't', partition: 0, value: '2' });
  expect([offset, server.values('t', 0)]).toEqual([1, ['0', '2']]);
});

test('fails an in-flight batch as delivery-uncertain when the server never responds', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer({ deliveryTimeoutMs: 500, requestTimeoutMs: 2 ** 29 });
  await producer.send({ topic: 't', partition: 0, value: '0' });
  server.isMute = true;
  const sent = producer.send({ topic: 't', partition: 0, value: '1' });
  await expect(sent).rejects.toMatchObject({ code: 'delivery-uncertain' });
});

test('loses no records on an announced restart, and reconnects afterwards', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer({ idempotent: false });
  const sent = numbers(50).map((value) => producer.send({ topic: 't', partition: 0, value }));
  await sleep(1);
  server.goodbye(5);
  await Promise.all(sent);
  await until(() => !client.isConnected || server.values('t', 0).length === 50);
  await producer.send({ topic: 't', partition: 0, value: 'last' });
  expect(server.values('t', 0)).toEqual([...numbers(50), 'last']);
});

test('acks none returns no offset and is incompatible with idempotence', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer({ acks: 'none' });
  const delivery = await producer.send({ topic: 't', partition: 0, value: 'x' });
  expect(delivery.offset).toBeUndefined();
  expect(() => client.producer({ acks: 'none', idempotent: true })).toThrow("acks is 'none'");
});

test('abandon fails pending records immediately', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer();
  await producer.send({ topic: 't', partition: 0, value: '0' });
  server.isUp = false;
  server.dropAllConnections();
  await until(() => !client.isConnected);
  const send = (value: string) => producer.send({ topic: 't', partition: 0, value }).catch((error) => error.code);
  const first = send('1');
  await sleep(10);
  // This record lingers while the first batch is pending.
  const second = send('2');
  await client.destroy();
  expect([await first, await second]).toEqual(['closed', 'closed']);
});

test('ignores responses that arrive after the producer was abandoned', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer();
  await producer.send({ topic: 't', partition: 0, value: '0' });
  server.fault = () => void producer.destroy();
  await expect(producer.send({ topic: 't', partition: 0, value: '1' })).rejects.toMatchObject({ code: 'delivery-uncertain' });
  server.fault = () => undefined;
  // All three batches share one request, and the first delivery callback abandons the producer.
  const abandoning: Producer = client.producer({ onDelivery: () => abandoning.destroy(), lingerMs: 5 });
  const sent = [0, 1, 2].map((partition) => abandoning.send({ topic: 't', partition, value: 'x' }).catch((error) => error.code));
  expect((await Promise.all(sent)).filter((each) => each === 'delivery-uncertain')).toHaveLength(2);
  expect((await client.producer().send({ topic: 't', partition: 1, value: 'y' })).partition).toBe(1);
});

test('closing the client flushes one producer even if another has failed', async () => {
  const server = new ModelServer();
  server.create('refused');
  const { client } = await connectToModel(server);
  server.fault = (topic) => (topic === 'refused' ? { error: 'invalid-timestamp', isStored: false } : undefined);
  const failing = client.producer();
  await expect(failing.send({ topic: 'refused', value: 'x' })).rejects.toThrow();
  failing.write({ topic: 'refused', value: 'x' });
  await until(() => failing.bufferedBytes === 0);
  const producer = client.producer({ maxBatchSize: 256 });
  await producer.send({ topic: 't', partition: 0, value: '0' });
  for (const value of numbers(500).slice(1)) producer.write({ topic: 't', partition: 0, value });
  await expect(client.close()).rejects.toMatchObject({ code: 'invalid-timestamp' });
  expect(server.values('t', 0)).toEqual(numbers(500));
});

test('close waits closeTimeoutMs for a connection, then fails the remaining records', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server, { closeTimeoutMs: 20 });
  const producer = client.producer();
  await producer.send({ topic: 't', value: 'there' });
  server.isUp = false;
  server.dropAllConnections();
  await until(() => !client.isConnected);
  const left = producer.send({ topic: 't', value: 'left' }).catch((error: unknown) => error);
  await expect(client.close()).rejects.toMatchObject({ code: 'connection-failed', hint: expect.stringContaining('resend') });
  expect(await left).toMatchObject({ code: 'connection-failed' });
});

test('close while disconnected does not advise resending records that may be stored', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server, { closeTimeoutMs: 20 });
  const producer = client.producer();
  await producer.send({ topic: 't', partition: 0, value: 'there' });
  server.isMute = true;
  const inFlight = producer.send({ topic: 't', partition: 0, value: 'in flight' }).catch((error: unknown) => error);
  await until(() => server.values('t', 0).length === 2);
  server.isUp = false;
  server.dropAllConnections();
  await until(() => !client.isConnected);
  producer.write({ topic: 't', partition: 1, value: 'surely not stored' });
  const uncertain = { code: 'delivery-uncertain', retriable: false, message: expect.not.stringMatching(/anew|repeat/) };
  await expect(client.close()).rejects.toMatchObject(uncertain);
  expect(await inFlight).toMatchObject(uncertain);
});

test('close while disconnected finishes even if records are waiting for buffer space', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server, { closeTimeoutMs: 20 });
  const producer = client.producer({ maxBufferedBytes: 2_000, maxBatchSize: 500 });
  await producer.send({ topic: 't', partition: 0, value: 'there' });
  server.isUp = false;
  server.dropAllConnections();
  await until(() => !client.isConnected);
  const left = numbers(300).map((value) => producer.send({ topic: 't', partition: 0, value }).catch((error) => error.code));
  await expect(producer.close()).rejects.toMatchObject({ code: 'connection-failed' });
  expect(new Set(await Promise.all(left))).toEqual(new Set(['connection-failed']));
});

test('close during a brief disconnect sends the remaining records', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer();
  await producer.send({ topic: 't', partition: 0, value: 'there' });
  server.isUp = false;
  server.dropAllConnections();
  await until(() => !client.isConnected);
  producer.write({ topic: 't', partition: 0, value: 'left' });
  const closing = client.close();
  server.isUp = true;
  await closing;
  expect(server.values('t', 0)).toEqual(['there', 'left']);
});

test('rejects timeouts outside the range of timers', async () => {
  const { client } = await connectToModel(new ModelServer());
  for (const options of [{ deliveryTimeoutMs: 2 ** 31 }, { requestTimeoutMs: 2 ** 30 }, { lingerMs: -1 }]) {
    expect(() => client.producer(options)).toThrow('must be between');
  }
  await expect(connectToModel(new ModelServer(), { requestTimeoutMs: 2 ** 31 })).rejects.toThrow('must be between');
});

test('refreshes metadata when a record names a newly added partition', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer();
  await producer.send({ topic: 't', partition: 0, value: 'x' });
  server.grow('t', 7);
  expect((await producer.send({ topic: 't', partition: 6, value: 'y' })).partition).toBe(6);
});

test('finds a newly added partition while other batches are being acknowledged', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  const producer = client.producer();
  await producer.send({ topic: 't', partition: 0, value: 'x' });
  const before = producer.send({ topic: 't', partition: 0, value: 'y' });
  server.grow('t', 7);
  // Let the first produce request go out before the metadata request.
  await Promise.resolve();
  const added = producer.send({ topic: 't', partition: 6, value: 'z' });
  expect([(await before).partition, (await added).partition]).toEqual([0, 6]);
});

test('uses the new partition count of a topic recreated with fewer partitions', async () => {
  const server = new ModelServer();
  server.create('anew', 6);
  const { client } = await connectToModel(server);
  const producer = client.producer({ deliveryTimeoutMs: 1_000 });
  await producer.send({ topic: 'anew', partition: 5, value: 'x' });
  server.replace('anew', 2);
  await expect(producer.send({ topic: 'anew', partition: 5, value: 'lost' })).rejects.toThrow();
  const sent = await Promise.all(numbers(50).map((key) => producer.send({ topic: 'anew', key, value: key })));
  expect(new Set(sent.map(({ partition }) => partition))).toEqual(new Set([0, 1]));
});

test('flush waits only for earlier records, and a closing producer rejects new ones', async () => {
  const server = new ModelServer();
  const { client } = await connectToModel(server);
  let isOver = false;
  const write = () => producer.write({ topic: 't', partition: 0, value: 'more' });
  const producer: Producer = client.producer({
    onDelivery: () => {
      if (!isOver) write();
    },
  });
  write();
  await producer.flush();
  isOver = true;
  const closing = producer.close();
  expect(write).toThrow('closed');
  await closing;
});

test('serves many partitions fairly and in order', async () => {
  const server = new ModelServer();
  server.create('many', 500);
  const { client } = await connectToModel(server);
  const producer = client.producer({ maxBatchSize: 256 });
  for (let round = 0; round < 20; round++) {
    for (let partition = 0; partition < 500; partition++) await producer.write({ topic: 'many', partition, value: `${round}` });
  }
  await producer.flush();
  for (const partition of [0, 250, 499]) expect(server.values('many', partition)).toEqual(numbers(20));
});

test("keeps requests within the server's message size limit", async () => {
  const server = new ModelServer();
  server.create('t', 8);
  const { client } = await connectToModel(server);
  let largest = 0;
  server.onMessage = (size) => {
    largest = Math.max(largest, size);
  };
  const producer = client.producer({ maxBatchSize: 200 * 1024 });
  const value = 'x'.repeat(150_000);
  await Promise.all(numbers(64).map((number) => producer.send({ topic: 't', partition: Number(number) % 8, value })));
  expect(largest).toBeGreaterThan(300_000);
  expect(largest).toBeLessThanOrEqual(1 << 20);
});

test("keeps in-flight bytes within the server's limit", async () => {
  const server = new ModelServer();
  server.partitionsDefault = 40;
  const inFlight = new Map<number, number>();
  let peak = 0;
  const watched = Object.assign(Object.create(server) as ModelServer, {
    dial: (...[url, events]: Parameters<ModelServer['dial']>) => {
      const onMessage = (bytes: Uint8Array) => {
        const decoded = decodeServerMessage(bytes);
        if (decoded.ok) inFlight.delete(decoded.value.requestId);
        events.onMessage(bytes);
      };
      const transport = server.dial(url, Object.assign(Object.create(events) as typeof events, { onMessage }));
      const send = (bytes: Uint8Array) => {
        const decoded = decodeClientMessage(bytes);
        if (decoded.ok && decoded.value.body === 'produce') inFlight.set(decoded.value.requestId, bytes.length);
        peak = Math.max(
          peak,
          [...inFlight.values()].reduce((sum, size) => sum + size, 0),
        );
        return transport.send(bytes);
      };
      return Object.assign(Object.create(transport) as typeof transport, { send });
    },
  });
  const { client } = await connectToModel(watched);
  const producer = client.producer();
  const value = 'x'.repeat(250_000);
  await Promise.all(Array.from({ length: 80 }, (_, index) => producer.send({ topic: 't', partition: index % 40, value })));
  expect(peak).toBeGreaterThan(2 << 20);
  expect(peak).toBeLessThanOrEqual(4 << 20);
});

test('a codec that fails to load fails the send with the reason, and the next send loads it again', async () => {
  const zstd = vi.fn(codecLoaders.zstd).mockRejectedValueOnce(new Error('HTTP 404'));
  const { client } = await connectToModel(new ModelServer(), {}, undefined, { ...codecLoaders, zstd });
  const producer = client.producer({ compression: 'zstd' });
  await expect(producer.send({ topic: 't', value: 'lost' })).rejects.toMatchObject({
    code: 'codec-unavailable',
    reason: 'the zstd codec failed: HTTP 404',
  });
  await producer.send({ topic: 't', value: 'stored' });
});

test('a codec that hangs fails the send at the delivery timeout, once, and does not hold up later batches', async () => {
  const server = new ModelServer();
  const codec = await codecLoaders.lz4();
  const hang = Promise.withResolvers<Uint8Array>();
  const lz4 = { ...codec, compress: vi.fn(codec.compress).mockReturnValueOnce(hang.promise) };
  const { client } = await connectToModel(server, {}, undefined, { ...codecLoaders, lz4: async () => lz4 });
  const onError = vi.fn();
  const producer = client.producer({ compression: 'lz4', deliveryTimeoutMs: 1000, onError });
  await expect(producer.send({ topic: 't', partition: 0, value: 'lost' })).rejects.toMatchObject({
    code: 'codec-unavailable',
    reason: 'the lz4 codec failed: it was not ready within deliveryTimeoutMs',
  });
  expect(await producer.send({ topic: 't', partition: 0, value: 'stored' })).toMatchObject({ offset: 0 });
  hang.resolve(Promise.reject(new Error('too late')));
  await sleep(0);
  expect(onError).toHaveBeenCalledOnce();
});
