import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import * as fc from 'fast-check';
import { afterEach, expect, test } from 'vitest';
import { dialPeer } from './dial.js';
import { FrameStream } from './frame-stream.js';
import { decodeHandshake, encodeHandshake, type Hello, isHello, peerVersions } from './hello.js';
import { PeerListener } from './listener.js';
import type { PeerSocket } from './transport.js';

const identity = (nodeId: number) => ({ clusterId: 'c', nodeId, brokerEpoch: 1 });
const hello: Omit<Hello, 'versions'> = { from: identity(2), to: 1, plane: { kind: 'control' } };
const limits = { frameSizeMax: 1 << 20, unsentSizeMax: 4 << 20 };
const cleanUps: (() => void)[] = [];

afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp();
});

/** A listener that welcomes every node except node 9, and collects what it accepts and rejects. */
async function listen() {
  const accepted: PeerSocket[] = [];
  const rejected: string[] = [];
  const listener = new PeerListener({
    greet: ({ from }) => (from.nodeId === 9 ? { rejected: 'wrong-cluster', message: 'not you' } : { from: identity(1) }),
    accept: (socket) => accepted.push(socket),
    onRejected: (_, reason) => rejected.push(reason),
  });
  const bound = await listener.listen({ host: '127.0.0.1', port: 0 });
  if (!bound.ok) throw new Error(bound.error);
  cleanUps.push(() => {
    listener.close();
    for (const socket of accepted) socket.destroy();
  });
  return { port: bound.value, address: `127.0.0.1:${bound.value}`, accepted, rejected };
}

/** Sends the bytes and returns all that comes back before the connection closes. */
async function exchange(port: number, bytes: Buffer): Promise<Buffer> {
  const chunks: Buffer[] = [];
  const socket = connect(port, '127.0.0.1').on('data', (chunk: Buffer) => chunks.push(chunk));
  socket.write(bytes);
  await once(socket, 'close');
  return Buffer.concat(chunks);
}

async function connectedPair(): Promise<readonly [PeerSocket, PeerSocket]> {
  const { address, accepted } = await listen();
  const dialed = await dialPeer(address, hello);
  if (!dialed.ok || accepted[0] === undefined) throw new Error('the handshake failed');
  return [dialed.value.socket, accepted[0]];
}

test('a dial returns the welcome, or the rejection with its code', async () => {
  const { address } = await listen();
  expect(await dialPeer(address, hello)).toMatchObject({
    ok: true,
    value: { welcome: { from: identity(1), version: peerVersions.max } },
  });
  expect(await dialPeer(address, { ...hello, from: identity(9) })).toEqual({
    ok: false,
    error: { code: 'wrong-cluster', message: 'not you' },
  });
});

test('only a port without a listener counts as refused, because that is evidence of a dead process', async () => {
  const server = createServer((socket) => socket.resetAndDestroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = `127.0.0.1:${(server.address() as { port: number }).port}`;
  expect(await dialPeer(address, hello)).toMatchObject({ error: { code: 'unreachable' } });
  await once(server.close(), 'close');
  expect(await dialPeer(address, hello)).toMatchObject({ error: { code: 'refused' } });
});

test('a node of a development build is refused, and told what to do', async () => {
  const { port, accepted } = await listen();
  expect(decodeHandshake(await exchange(port, encodeHandshake({ ...hello, versions: { min: 2, max: 4 } })))).toMatchObject({
    value: { rejected: 'unsupported-version', message: expect.stringContaining('runs an earlier development build') },
  });
  expect(accepted).toEqual([]);
});

test('a later release is accepted if it still speaks this version, and told to upgrade the older node if not', async () => {
  const { port, accepted } = await listen();
  const newer = { min: peerVersions.max + 1, max: peerVersions.max + 2 };
  expect(decodeHandshake(await exchange(port, encodeHandshake({ ...hello, versions: newer })))).toMatchObject({
    value: { rejected: 'unsupported-version', message: expect.stringContaining('upgrade the older') },
  });
  const socket = connect(port, '127.0.0.1');
  socket.write(encodeHandshake({ ...hello, versions: { ...newer, min: 1 }, details: { addedLater: true } }));
  const [response] = await once(socket, 'data');
  socket.destroy();
  expect([decodeHandshake(response), accepted.length]).toMatchObject([{ value: { version: peerVersions.max } }, 1]);
});

test.each([
  ['another protocol', Buffer.from('GET / HTTP/1.1\r\n\r\n'), /does not speak/],
  ['an oversize handshake', Buffer.from('MRPP\xff\xff\xff\xff', 'latin1'), /at most 4096/],
  ['broken JSON', Buffer.from('MRPP\0\0\0\x01{', 'latin1'), /not a JSON object/],
  ['missing fields', Buffer.from('MRPP\0\0\0\x02{}', 'latin1'), /malformed/],
])('%s closes that connection and no other', async (_, bytes, reason) => {
  const { port, address, rejected } = await listen();
  await exchange(port, bytes);
  expect(rejected).toEqual([expect.stringMatching(reason)]);
  expect((await dialPeer(address, hello)).ok).toBe(true);
});

test('connections that never send a handshake cannot lock a node out', async () => {
  const { port, address } = await listen();
  const idle = Array.from({ length: 300 }, () => connect(port, '127.0.0.1').on('error', () => undefined));
  cleanUps.push(() => idle.map((socket) => socket.destroy()));
  await Promise.any(idle.map((socket) => once(socket.resume(), 'close')));
  expect((await dialPeer(address, hello)).ok).toBe(true);
});

test('no input makes the handshake decoder throw', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), fc.uint8Array(), (json, bytes) => {
      const decoded = decodeHandshake(encodeHandshake(json as never));
      expect(decoded.ok && isHello(decoded.value)).toBe(false);
      decodeHandshake(Buffer.concat([Buffer.from('MRPP'), bytes]));
    }),
  );
});

test('frames of any size arrive whole and in order', async () => {
  const [near, far] = await connectedPair();
  const sent = [0, 1, 70_000, 3, 1 << 20, 5].map((size, index) => Buffer.alloc(size, index));
  const received: Buffer[] = [];
  const sender = new FrameStream(near, limits, { onFrame: () => undefined, onClose: () => undefined });
  await new Promise<void>((resolve) => {
    new FrameStream(far, limits, {
      onFrame: (frame) => received.push(frame) === sent.length && resolve(),
      onClose: () => undefined,
    });
    for (const frame of sent) sender.send(frame.subarray(0, 2), frame.subarray(2));
  });
  expect(received.map((frame, index) => frame.equals(sent[index] ?? Buffer.of(9)))).toEqual(sent.map(() => true));
});

test('a frame that arrives together with the welcome is not lost', async () => {
  const welcome = encodeHandshake({ version: 1, from: identity(1) });
  const server = createServer((socket) => socket.resume().end(Buffer.concat([welcome, Buffer.of(0, 0, 0, 1, 7)])));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanUps.push(() => server.close());
  const dialed = await dialPeer(`127.0.0.1:${(server.address() as { port: number }).port}`, hello);
  if (!dialed.ok) throw new Error(dialed.error.message);
  const frame = await new Promise((onFrame) => new FrameStream(dialed.value.socket, limits, { onFrame, onClose: onFrame }));
  expect(frame).toEqual(Buffer.of(7));
});

test('an oversize frame closes the stream before it is buffered', async () => {
  const [near, far] = await connectedPair();
  near.write(Buffer.from([0xff, 0, 0, 0]));
  const reason = await new Promise((onClose) => new FrameStream(far, limits, { onFrame: () => undefined, onClose }));
  near.destroy();
  expect(reason).toMatch(/at most 1048576 are allowed/);
});

test('a node that does not read is disconnected instead of filling memory', async () => {
  const [near] = await connectedPair();
  const reason = await new Promise((onClose) => {
    const stream = new FrameStream(near, limits, { onFrame: () => undefined, onClose });
    for (let count = 0; count < 8; count++) stream.send(Buffer.alloc(1 << 20));
  });
  expect(reason).toMatch(/has not read/);
});
