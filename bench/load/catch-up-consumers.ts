// The consumers of the catch-up scenario. Each has one connection, on which it can follow the quiet topic and read the backlog.
// Except for the SDK, they only count what they receive: a client that allocates and decodes is slower than the node, and its
// garbage collections would decide the percentiles.

import assert from 'node:assert';
import { connect, type Socket } from 'node:net';
import * as sdk from '@millrace/client';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import { type Draft, decodeServerMessage, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { batchOf } from './batches.js';

export const topics = { quiet: 'quiet', backlog: 'backlog' } as const;
export const backlogCount = 1 << 18;
export const recordsPerBatch = 64;
export const backlogBatch = batchOf(recordsPerBatch, 1000);

/** Called with the next offset whenever records of the quiet topic arrive. */
type OnQuiet = (next: number) => void;

/** Reads the whole backlog once. */
export type ReadBacklog = () => Promise<void>;

/** Connects, and follows the quiet topic if `onQuiet` is given. */
type OpenConsumer = (address: string, onQuiet: OnQuiet | undefined) => Promise<ReadBacklog>;

/** The backlog records in a frame of this size. Everything else in a frame is smaller than one batch of the backlog. */
const recordsIn = (size: number) => Math.floor(size / backlogBatch.length) * recordsPerBatch;

/**
 * Receives into a reused buffer, and passes on the start and the size of each complete frame. `sizeOf` returns infinity until it
 * has the frame's header.
 */
function openFrames(address: string, sizeOf: (start: Buffer) => number, onFrame: (start: Buffer, size: number) => void): Socket {
  const [host = '', port] = address.split(':');
  const [buffer, start] = [Buffer.alloc(256 << 10), Buffer.alloc(backlogBatch.length)];
  let receivedSize = 0;
  const callback = (count: number) => {
    for (let at = 0; at < count;) {
      const keptSize = Math.min(receivedSize, start.length);
      const known = start.subarray(0, keptSize + buffer.copy(start, keptSize, at, count));
      const size = sizeOf(known);
      const takenSize = Math.min(count - at, size - receivedSize);
      at += takenSize;
      receivedSize = (receivedSize + takenSize) % size;
      if (receivedSize === 0) onFrame(known.subarray(0, size), size);
    }
    return true;
  };
  return connect({ host, port: Number(port), noDelay: true, onread: { buffer, callback } });
}

/** The position of the first partition's high watermark in a Fetch response of version 11. */
const highWatermarkAt = 34 + topics.quiet.length;

/** Fetches with the limits of Kafka's Java consumer. */
const kafka: OpenConsumer = async (address, onQuiet) => {
  let quietNext = 0;
  let read: { next: number; readonly resolve: () => void } | undefined;
  const topicOf = (topic: string, fetchOffset: number) => ({
    topic,
    partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1 << 20 }],
  });
  const fetch = () => {
    const wanted = [
      ...(onQuiet ? [topicOf(topics.quiet, quietNext)] : []),
      ...(read ? [topicOf(topics.backlog, read.next)] : []),
    ];
    const request = { maxWaitMs: 500, minBytes: 1, maxBytes: 50 << 20, topics: wanted, forgottenTopicsData: [], rackId: '' };
    if (wanted.length > 0) socket.write(encodeRequest(fetchApi, 11, { correlationId: 0, clientId: 'bench' }, request).bytes);
  };
  const sizeOf = (start: Buffer) => (start.length < 4 ? Number.POSITIVE_INFINITY : 4 + start.readInt32BE());
  const socket = openFrames(address, sizeOf, (start, size) => {
    quietNext = start.readUInt32BE(highWatermarkAt + 4);
    onQuiet?.(quietNext);
    if (read !== undefined) read.next += recordsIn(size);
    if (read?.next === backlogCount) {
      read.resolve();
      read = undefined;
    }
    fetch();
  });
  fetch();
  return () =>
    new Promise((resolve) => {
      read = { next: 0, resolve };
      if (onQuiet === undefined) fetch();
    });
};

const upgradeRequest = [
  'GET /v1 HTTP/1.1',
  'Host: 127.0.0.1',
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  `Sec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}`,
  'Sec-WebSocket-Protocol: millrace.v1',
  '\r\n',
].join('\r\n');

const binaryFrame = 0x82;

/** The size of a WebSocket frame, or of the HTTP response that precedes the first one. */
function webSocketSizeOf(start: Buffer): number {
  if (start.toString('latin1', 0, 1) === 'H') return start.length;
  if (start.length < 2 || start.length < headerSizeOf(start)) return Number.POSITIVE_INFINITY;
  const headerSize = headerSizeOf(start);
  return headerSize + (headerSize === 2 ? start.readUInt8(1) : headerSize === 4 ? start.readUInt16BE(2) : start.readUInt32BE(6));
}

const headerSizeOf = (start: Buffer) => (start[1] === 127 ? 10 : start[1] === 126 ? 4 : 2);

/** Grants credit as the SDK does by default. */
const webSocket: OpenConsumer = async (address, onQuiet) => {
  const credit = 4 << 20;
  let subscriptionId = 1;
  let onResponse: () => void = () => undefined;
  let onBacklog: (size: number) => void = () => undefined;
  const socket = openFrames(address, webSocketSizeOf, (start, size) => {
    if (size > backlogBatch.length) return onBacklog(size);
    if (start[0] !== binaryFrame) return onResponse();
    const message = decodeServerMessage(start.subarray(headerSizeOf(start)));
    assert(message.ok && message.value.body !== 'error');
    if (message.value.body === 'push') onQuiet?.(message.value.push.nextOffset);
    else onResponse();
  });
  const send = (message: Draft<ClientMessage>) => {
    const bytes = encodeClientMessage(message);
    socket.write(Uint8Array.of(binaryFrame, 0x80 | bytes.length, 0, 0, 0, 0, ...bytes));
  };
  const response = () => new Promise<void>((resolve) => (onResponse = resolve));
  const request = (message: Draft<ClientMessage>) => {
    send({ requestId: 1, ...message });
    return response();
  };
  socket.write(upgradeRequest);
  await response();
  await request({ hello: { version: 1 } });
  if (onQuiet) await request({ subscribe: { subscriptionId, topic: topics.quiet, credit: 64 << 20 } });
  return async () => {
    subscriptionId += 1;
    let [next, usedSize] = [0, 0];
    await new Promise<void>((resolve) => {
      onBacklog = (size) => {
        next += recordsIn(size);
        usedSize += size;
        if (next === backlogCount) return resolve();
        if (usedSize < credit / 4) return;
        send({ credit: { subscriptionId, size: usedSize } });
        usedSize = 0;
      };
      send({ requestId: 2, subscribe: { subscriptionId, topic: topics.backlog, start: { beginning: {} }, credit } });
    });
    await request({ unsubscribe: { subscriptionId } });
  };
};

const sdkConsumers: OpenConsumer = async (address, onQuiet) => {
  const client = await sdk.connect(address, { directConnections: false });
  const read = async (topic: string, isDone: (next: number) => unknown) => {
    const consumer = client.consumer({ topics: [topic], from: 'beginning' });
    for await (const { nextOffset } of consumer.batches()) if (isDone(nextOffset)) break;
    await consumer.close();
  };
  if (onQuiet) void read(topics.quiet, onQuiet);
  return () => read(topics.backlog, (next) => next === backlogCount);
};

export const consumers = { kafka, webSocket, sdk: sdkConsumers };
