import { randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { connectTo, KafkaSocket } from '../support/kafka/socket.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { createTopic, kcat, newNode, spawnKcat } from './kafka-clients.js';

// Input that violates the Kafka protocol closes its connection and logs the reason, without affecting other clients.

removeDirectoriesAfterwards();
afterAll(killAll);

let node: RunningNode;
let lines: AsyncIterator<string>;
let kcatErrors = '';

beforeAll(async () => {
  node = await newNode();
  await createTopic(node.gateway, 'healthy');
  const consumer = spawnKcat(node.kafka, ['-C', '-t', 'healthy', '-u', '-q']);
  consumer.stderr.on('data', (chunk) => {
    kcatErrors += chunk;
  });
  lines = createInterface({ input: consumer.stdout })[Symbol.asyncIterator]();
});

const int16 = (value: number) => Buffer.from([(value >> 8) & 0xff, value & 0xff]);
const int32 = (value: number) => Buffer.concat([int16(value >> 16), int16(value)]);

/** Builds a request frame with any API key and version and a null client id. */
function frame(key: number, version: number, ...body: readonly Buffer[]): Buffer {
  const bytes = Buffer.concat([int16(key), int16(version), int32(1), int16(-1), ...body]);
  return Buffer.concat([int32(bytes.length), bytes]);
}

const metadataRequest = Buffer.from(encodeRequest(metadata, 5, { correlationId: 1, clientId: null }, { topics: null }).bytes);

/** The empty tagged fields that end a flexible request header. */
const noTags = Buffer.of(0);

/** Random bytes could fail in many ways. Starting with a negative size makes the outcome deterministic. */
const random = Buffer.concat([int32(-2), randomBytes(4096)]);

test.each([
  ['closes the connection on random bytes', random, /negative request size/],
  ['HTTP', Buffer.from('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n'), /received HTTP/],
  ['TLS', Buffer.from('16030100f8010000f40303', 'hex'), /received a TLS handshake/],
  ['closes the connection on a frame above the maximum size', int32(0x7fff_fff0), /exceeds the maximum request size/],
  ['closes the connection on an empty frame', int32(0), /expected \d+ bytes, but only/],
  ['closes the connection on an unknown API key', frame(999, 0), /unsupported API key 999/],
  [
    'closes the connection on an unsupported API version',
    frame(metadata.key, 99, noTags),
    /unsupported Metadata version 99; supported versions are 0 to 13/,
  ],
  [
    'closes the connection on a negative API version',
    frame(metadata.key, -1),
    /unsupported Metadata version -1; supported versions are 0 to 13/,
  ],
  [
    'closes the connection on an array with more elements than bytes',
    frame(metadata.key, 1, int32(0x7fff_ffff)),
    /Metadata request v1/,
  ],
  ['closes the connection on a negative array length', frame(metadata.key, 1, int32(-7)), /Metadata request v1/],
  [
    'closes the connection on a string longer than its frame',
    frame(metadata.key, 1, int32(1), int16(0x7fff)),
    /Metadata request v1/,
  ],
  [
    'closes the connection on a client id with a negative length',
    Buffer.concat([int32(10), int16(3), int16(1), int32(1), int16(-9)]),
    /invalid client id length -9/,
  ],
])('%s', async (_, bytes, reason) => {
  const socket = await connectTo(node.kafka);
  const closed = new Promise<void>((resolve) => socket.on('close', () => resolve()));
  socket.resume().write(bytes);
  await closed;
  await expectCloseLogged(reason);
  await expectHealth();
});

test('logs a connection that ends in the middle of a frame', async () => {
  const socket = await connectTo(node.kafka);
  socket.end(metadataRequest.subarray(0, metadataRequest.length - 1));
  await expectCloseLogged(/disconnected in the middle of a request/);
  await expectHealth();
});

test('accepts a frame that arrives one byte at a time', async () => {
  const socket = await connectTo(node.kafka);
  const responded = new Promise<Buffer>((resolve) => socket.once('data', resolve));
  for (const byte of metadataRequest) {
    socket.write(Buffer.of(byte));
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect((await responded).readInt32BE(4)).toBe(1);
  socket.destroy();
  await expectHealth();
});

test('responds to an unsupported ApiVersions version with the supported versions in v0 format', async () => {
  const socket = await connectTo(node.kafka);
  const responded = new Promise<Buffer>((resolve) => socket.once('data', resolve));
  socket.write(frame(apiVersions.key, 99, noTags));
  const response = await responded;
  expect([response.readInt32BE(4), response.readInt16BE(8)]).toEqual([1, 35]);
  socket.destroy();
  const kafka = await KafkaSocket.open(node.kafka);
  expect(await kafka.request(apiVersions, 3, { clientSoftwareName: 'raw', clientSoftwareVersion: '1' })).toMatchObject({
    errorCode: 0,
  });
  kafka.close();
});

/** Waits for a new log line that gives this reason for closing a connection. */
async function expectCloseLogged(reason: RegExp): Promise<void> {
  const lines = () => node.log.slice(linesRead).filter((line) => line.includes('Kafka connection closed'));
  await expect.poll(lines, { timeout: 30_000 }).toContainEqual(expect.stringMatching(reason));
  linesRead = node.log.length;
}

let linesRead = 0;

let count = 0;

/** Checks that the consumer that has been connected throughout still receives records. */
async function expectHealth(): Promise<void> {
  count += 1;
  await kcat(node.kafka, ['-P', '-t', 'healthy', '-X', 'linger.ms=0'], `${count}\n`);
  expect((await lines.next()).value).toBe(String(count));
  expect(kcatErrors).toBe('');
}
