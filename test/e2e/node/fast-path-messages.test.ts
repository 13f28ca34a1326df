import { join } from 'node:path';
import { decodeServerMessage } from '@millrace/protocol/proto/messages';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { RawWebSocket } from '../../support/gateway/raw-websocket.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { onPath, type RequestPath } from '../../support/request-path.js';
import { batchOf } from '../../support/store.js';
import { exchange, type Message, next, produceMessage } from './raw-messages.js';

// Differential test of two nodes. One handles eligible WebSocket messages and live pushes on the native fast path, the other
// in TypeScript. Their output must be byte-identical (decision 0024).

removeDirectoriesAfterwards();

class Variant {
  readonly node: RunningNode;
  readonly writer: RawWebSocket;
  readonly reader: RawWebSocket;

  private constructor(node: RunningNode, writer: RawWebSocket, reader: RawWebSocket) {
    this.node = node;
    this.writer = writer;
    this.reader = reader;
  }

  static async open(path: RequestPath): Promise<Variant> {
    const node = await startNode(join(await newDirectory(), 'data'), ['--shards', '2'], onPath(path));
    const port = Number(new URL(node.url).port);
    const [writer, reader] = await Promise.all([RawWebSocket.open(port), RawWebSocket.open(port)]);
    const variant = new Variant(node, writer, reader);
    for (const socket of [writer, reader]) await exchange(socket, { requestId: 1, hello: { version: 1, client: 'both' } });
    for (const [name, configs] of Object.entries(topics)) {
      await exchange(writer, { requestId: 1, createTopic: { name, partitions: 2, configs } });
    }
    return variant;
  }
}

const topics: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  usual: {},
  buffered: { durability: 'buffered' },
  stamped: { 'message.timestamp.type': 'LogAppendTime' },
  small: { 'max.message.bytes': '200' },
  keyed: { 'cleanup.policy': 'compact' },
};

let variants: readonly [fastPath: Variant, slowPath: Variant];
beforeAll(async () => {
  variants = await Promise.all([Variant.open('fast'), Variant.open('slow')]);
});

afterAll(killAll);

let fastPathTotal = 0;

/** How many messages the first node has handled on the fast path since the last call. */
async function takeFastPathCount(): Promise<number> {
  const before = fastPathTotal;
  fastPathTotal = totalOf('millrace_gateway_websocket_fast_path_requests_total', await currentMetricsOf(variants[0].node.url));
  return fastPathTotal - before;
}

/**
 * Sends the messages to both nodes and asserts identical responses. Also returns how many messages the first node handled
 * on the fast path.
 */
async function expectSameResponses(
  ...messages: readonly Message[]
): Promise<{ readonly response: string; readonly fastPathCount: number }> {
  const responses = await Promise.all(variants.map(({ writer }) => exchange(writer, ...messages)));
  const [first, second] = responses.map((frames) =>
    frames
      .map((each) => each.toString('hex'))
      .sort()
      .join(' '),
  );
  expect(first).toBe(second);
  return { response: first ?? '', fastPathCount: await takeFastPathCount() };
}

function sequenced(sequence: number): Uint8Array {
  const batch = batchOf(['a', 'b', 'c']);
  const view = new DataView(batch.buffer, batch.byteOffset);
  view.setBigInt64(layout.producerId, 77n);
  view.setInt16(layout.producerEpoch, 0);
  view.setInt32(layout.baseSequence, sequence);
  view.setUint32(layout.crc, crc32c(batch.subarray(layout.attributes)));
  return batch;
}

function corruptBatch(): Uint8Array {
  const batch = batchOf(['a']);
  batch[batch.length - 1] = 1 ^ (batch[batch.length - 1] ?? 0);
  return batch;
}

test('valid batches take the fast path and get identical responses', async () => {
  for (let round = 0; round < 3; round++) {
    expect(await expectSameResponses(produceMessage([['usual', 0, batchOf(['a', 'b'])]]))).toMatchObject({ fastPathCount: 1 });
    expect(
      await expectSameResponses(produceMessage([['buffered', 1, batchOf(['c'])]], { acks: 1, timeoutMs: 5000 })),
    ).toMatchObject({
      fastPathCount: 1,
    });
  }
  const several = produceMessage([
    ['usual', 0, batchOf(['d'])],
    ['usual', 1, batchOf(['e'])],
    ['buffered', 0, batchOf(['f'])],
  ]);
  expect(await expectSameResponses(several)).toMatchObject({ fastPathCount: 1 });
  const pipelined = [1, 2, 3, 4, 5].map((requestId) => produceMessage([['usual', 0, batchOf([`${requestId}`])]], {}, requestId));
  expect(await expectSameResponses(...pipelined)).toMatchObject({ fastPathCount: 5 });
});

test('rejected batches, alone or next to valid ones, get identical responses', async () => {
  expect(
    await expectSameResponses(
      produceMessage([
        ['usual', 0, corruptBatch()],
        ['buffered', 1, batchOf(['stored beside it'])],
      ]),
    ),
  ).toMatchObject({ fastPathCount: 1 });
  for (const sequence of [0, 3, 0, 3, 99])
    expect(await expectSameResponses(produceMessage([['usual', 1, sequenced(sequence)]]))).toMatchObject({ fastPathCount: 1 });
});

test.each([{ acks: 2 }, { minDurability: 2 }])('a message with %j takes the fast path', async (options) => {
  const message = produceMessage(
    [0, 1].map((partition) => ['usual', partition, batchOf(['a'])]),
    options,
  );
  expect(await expectSameResponses(message)).toMatchObject({ fastPathCount: 1 });
});

test('messages that need a decision take the slow path and get identical responses', async () => {
  const messages: readonly Message[] = [
    produceMessage([]),
    produceMessage([['usual', 2, batchOf(['no such partition'])]]),
    produceMessage([
      ['usual', 0, batchOf(['a'])],
      ['usual', 0, batchOf(['again'])],
    ]),
    produceMessage([['usual', 0, new Uint8Array(20)]]),
    produceMessage([['small', 0, batchOf(['x'.repeat(500)])]]),
    produceMessage([['keyed', 0, batchOf(['without a key'])]]),
    produceMessage([['buffered', 0, batchOf(['a'])]], { minDurability: 2 }),
    produceMessage([['usual', 0, batchOf(['a'])]], { acks: 9 }),
    produceMessage([['__consumer_offsets', 0, batchOf(['a'])]]),
    { requestId: 8, unsubscribe: { subscriptionId: 3 } },
  ];
  for (const message of messages) expect(await expectSameResponses(message)).toMatchObject({ fastPathCount: 0 });
  expect(await expectSameResponses(produceMessage([['usual', 0, batchOf(['behind them'])]]))).toMatchObject({ fastPathCount: 1 });
});

test('pushes to live subscribers are identical on both paths', async () => {
  const subscribe: Message = {
    requestId: 2,
    subscribe: { subscriptionId: 1, topic: 'buffered', partitions: [{ partition: 0 }], credit: 1 << 20 },
  };
  const topicIds = await Promise.all(
    variants.map(async ({ reader }) => {
      const [response] = await exchange(reader, subscribe);
      const decoded = decodeServerMessage((response as Buffer).subarray(1));
      if (!decoded.ok || decoded.value.body !== 'subscribe') throw new Error('the subscription failed');
      return Buffer.from(decoded.value.subscribe.topicId).toString('hex');
    }),
  );
  for (let number = 0; number < 200; number++) {
    const message = produceMessage([['buffered', 0, batchOf([`${number}`.repeat(1 + (number % 90))])]]);
    const pushed = await Promise.all(
      variants.map(async ({ writer, reader }, index) => {
        await exchange(writer, message);
        const [push] = await next(reader);
        return push?.toString('hex').replace(topicIds[index] ?? '', '<topic>');
      }),
    );
    expect(pushed[0]).toContain('<topic>');
    expect(pushed[0]).toBe(pushed[1]);
  }
});

test('with many writers and readers, every reader gets every record once and in order', async () => {
  const [{ node }] = variants;
  const port = Number(new URL(node.url).port);
  const [writersCount, messagesCount] = [4, 400];
  const open = (count: number) => Promise.all(Array.from({ length: count }, () => Client.open(port)));
  const [writers, readers] = [await open(writersCount), await open(5)];
  const creditOf = (index: number) => [1 << 20, 20_000, 9000][index % 3] ?? 0;
  for (const [index, reader] of readers.entries()) {
    const partitions = index === 4 ? [] : [{ partition: 1 }];
    await reader.request({ subscribe: { subscriptionId: 1, topic: 'stamped', partitions, credit: creditOf(index) } });
    reader.socket.on('message', (bytes: Buffer) => {
      if (bytes.length > 60) reader.send({ credit: { subscriptionId: 1, size: bytes.length } });
    });
  }
  const sent = writers.map(async (writer, sender) => {
    for (let number = 0; number < messagesCount; number += 4) {
      const batches = [0, 1, 2, 3].map((more) => batchOf([`${sender}:${number + more}`]));
      for (const result of await Promise.all(batches.map((batch) => writer.produce('stamped', batch, 1)))) {
        expect(result?.error ?? undefined).toBeUndefined();
      }
    }
  });
  await Promise.all(sent);
  for (const reader of readers) {
    await reader.until(() => reader.records.length >= writersCount * messagesCount);
    expect(reader.records.map(({ offset }) => offset)).toEqual(
      Array.from({ length: writersCount * messagesCount }, (_, index) => index),
    );
    for (const sender of writers.keys()) {
      const numbers = reader.values.filter((value) => value.startsWith(`${sender}:`)).map((value) => Number(value.split(':')[1]));
      expect(numbers).toEqual(Array.from({ length: messagesCount }, (_, number) => number));
    }
  }
  for (const client of [...writers, ...readers]) client.close();
});
