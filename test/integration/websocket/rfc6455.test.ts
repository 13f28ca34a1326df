import { decodeServerMessage, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { afterEach, expect, test } from 'vitest';
import { frame, RawWebSocket } from '../../support/gateway/raw-websocket.js';
import { TestGateway } from '../../support/gateway/test-gateway.js';

// RFC 6455 conformance, grouped like the Autobahn suite: framing, pings, reserved bits, opcodes, fragmentation, closing,
// limits and the handshake.

const text = 0x81;
const binary = 0x82;
const close = 0x88;
const ping = 0x89;
const pong = 0x8a;
const first = 0x02;
const middle = 0x00;
const last = 0x80;

const hello = encodeClientMessage({ requestId: 1, hello: { version: 1 } });
const closing = (code: number, reason: string | Uint8Array = '') =>
  frame(close, Buffer.concat([Buffer.of(code >> 8, code & 0xff), Buffer.from(reason)]));

let server: TestGateway | undefined;
let raw: RawWebSocket | undefined;

afterEach(() => {
  raw?.destroy();
  server?.stop();
});

async function connected(): Promise<RawWebSocket> {
  server = await new TestGateway().start();
  raw = await RawWebSocket.open(server.port);
  expect(raw.response).toMatch(/^HTTP\/1\.1 101 /);
  // The example key and its accept value are from section 1.3.
  expect(raw.response.toLowerCase()).toContain('sec-websocket-accept: s3pplmbitxaq9kygzzhzrbk+xoo=');
  return raw;
}

const acceptedCases: readonly (readonly [string, readonly Uint8Array[]])[] = [
  ['in one frame', [frame(binary, hello)]],
  [
    'in a frame with a 16-bit length',
    [frame(binary, encodeClientMessage({ requestId: 1, hello: { version: 1, client: 'c'.repeat(300) } }))],
  ],
  [
    'in a frame with a 64-bit length',
    [frame(binary, encodeClientMessage({ requestId: 1, hello: { version: 1, client: 'c'.repeat(70_000) } }))],
  ],
  ['in two fragments', [frame(first, hello.subarray(0, 3)), frame(last, hello.subarray(3))]],
  [
    'in one-byte fragments',
    [...hello].map((byte, at) => frame((at === 0 ? 2 : 0) | (at === hello.length - 1 ? 0x80 : 0), [byte] as never)),
  ],
  ['with empty fragments', [frame(first, ''), frame(middle, hello), frame(last, '')]],
  ['with a ping between its fragments', [frame(first, hello.subarray(0, 3)), frame(ping, 'x'), frame(last, hello.subarray(3))]],
  ['after an unsolicited pong', [frame(pong, 'x'), frame(binary, hello)]],
  ['after an empty ping', [frame(ping, ''), frame(binary, hello)]],
];

const pings: readonly (readonly [string, string])[] = [
  ['nothing', ''],
  ['text', 'hello'],
  ['the maximum payload', 'a'.repeat(125)],
];

/** Each case has the frames to send and the expected close code. */
const closingCases: readonly (readonly [string, readonly Uint8Array[], number])[] = [
  ['a text message', [frame(text, 'hi')], 4001],
  ['an unmasked frame', [frame(binary, hello, { isMasked: false })], 1002],
  ['the first reserved bit', [frame(0xc2, hello)], 1002],
  ['the second reserved bit', [frame(0xa2, hello)], 1002],
  ['the third reserved bit', [frame(0x92, hello)], 1002],
  ['opcode 3', [frame(0x83, '')], 1002],
  ['opcode 7', [frame(0x87, 'x')], 1002],
  ['opcode 11', [frame(0x8b, '')], 1002],
  ['opcode 15', [frame(0x8f, 'x')], 1002],
  ['a ping of 126 bytes', [frame(ping, 'a'.repeat(126))], 1002],
  ['a fragmented ping', [frame(0x09, 'a'), frame(last, 'b')], 1002],
  ['a final fragment without a first one', [frame(last, hello)], 1002],
  ['a middle fragment without a first one', [frame(middle, hello)], 1002],
  ['a message inside a fragmented message', [frame(first, 'a'), frame(binary, hello)], 1002],
  ['an empty Close', [frame(close, '')], 1000],
  ['a Close with a code', [closing(1000)], 1000],
  ['a Close with an application code', [closing(4999, 'bye')], 4999],
  ['a Close with the longest reason', [closing(1001, 'r'.repeat(123))], 1001],
  ['a Close with half a code', [frame(close, 'x')], 1002],
  ['a Close that is too long', [closing(1000, 'r'.repeat(124))], 1002],
  ['a Close whose reason is not UTF-8', [closing(1000, Uint8Array.of(0xce, 0xba, 0xe1, 0xbd))], 1007],
  ...[0, 999, 1004, 1005, 1006, 1015, 2999, 5000].map((code) => [`a Close with ${code}`, [closing(code)], 1002] as const),
  ['a header that announces an oversized message', [frame(binary, new Uint8Array(0), { wide: 8 }).fill(1, 6, 7)], 1009],
];

/** Each case has the header overrides, then the expected status. */
const handshakeCases: readonly (readonly [string, Record<string, string | undefined>, number])[] = [
  ['no key', { 'sec-websocket-key': undefined }, 400],
  ['an invalid key', { 'sec-websocket-key': 'short' }, 400],
  ['an unsupported version', { 'sec-websocket-version': '8' }, 426],
  ['no Upgrade header', { upgrade: undefined }, 426],
  ['an unsupported subprotocol', { 'sec-websocket-protocol': 'chat' }, 400],
  ['an origin that is not allowed', { origin: 'https://elsewhere.example' }, 403],
];

test.each(acceptedCases)('accepts a message %s', async (_name, frames) => {
  const client = await connected();
  client.send(...frames);
  await client.until(() => client.frames.some(({ head }) => head === binary) || client.isEnded);
  const response = client.frames.find(({ head }) => head === binary);
  expect(decodeServerMessage(response?.content ?? new Uint8Array(0))).toMatchObject({ ok: true, value: { body: 'welcome' } });
});

test.each(pings)('echoes a ping with %s', async (_name, content) => {
  const client = await connected();
  client.send(frame(ping, content));
  await client.until(() => client.frames.length > 0);
  expect(client.frames).toEqual([{ head: pong, content: Buffer.from(content) }]);
});

test('responds to a ping from a blocked client once it resumes reading', async () => {
  const client = await connected();
  const { cluster, shard } = server as TestGateway;
  cluster.add('t', 1);
  shard.store(0, 1, new Uint8Array(1 << 20));
  client.pause();
  // Request more than the socket buffers at both ends can hold.
  const fetches = Array.from({ length: 16 }, (_, index) => ({ requestId: index + 2, fetch: { topic: 't' } }));
  client.send(frame(binary, hello), ...fetches.map((fetch) => frame(binary, encodeClientMessage(fetch))));
  let reads = 0;
  const run = shard.runAll.bind(shard);
  const areRead = new Promise<void>((resolve) => {
    shard.runAll = () => {
      reads += shard.pending.length;
      run();
      if (reads >= fetches.length) resolve();
    };
  });
  await areRead;
  client.send(frame(ping, 'first'), frame(ping, 'last'));
  client.resume();
  await client.until(() => client.frames.some(({ head, content }) => head === pong && String(content) === 'last'));
});

test.each(closingCases)('%s closes the connection', async (_name, frames, code) => {
  const client = await connected();
  client.send(...frames, frame(binary, hello));
  await client.until(() => client.isEnded);
  const lastFrame = client.frames.at(-1);
  expect([lastFrame?.head, lastFrame?.content.readUInt16BE(0)]).toEqual([close, code]);
  // Messages after the close get no response.
  expect(
    client.frames.filter(({ head, content }) => head === binary && decodeServerMessage(content).ok && isWelcome(content)),
  ).toEqual([]);
});

test.each(handshakeCases)('returns the expected status for a handshake with %s', async (_name, headers, expected) => {
  server = await new TestGateway().start();
  raw = await RawWebSocket.open(server.port, headers);
  const status = Number(raw.response.split(' ')[1] ?? 0);
  expect(status).toBe(expected);
});

test('parses header names and values case-insensitively and as lists', async () => {
  server = await new TestGateway().start();
  const headers = { connection: undefined, Connection: 'keep-alive, Upgrade', upgrade: 'WebSocket' };
  raw = await RawWebSocket.open(server.port, headers);
  expect(raw.response).toMatch(/^HTTP\/1\.1 101 /);
});

function isWelcome(content: Uint8Array): boolean {
  const decoded = decodeServerMessage(content);
  return decoded.ok && decoded.value.body === 'welcome';
}
