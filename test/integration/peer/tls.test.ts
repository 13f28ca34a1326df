import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls, createServer as createTlsServer } from 'node:tls';
import * as fc from 'fast-check';
import { afterEach, expect, test, vi } from 'vitest';
import { defaultPeerName as name } from '../../../ts/model/config/tls-config.js';
import { createTlsCredentials, startTlsSession, type TlsCredentials } from '../../../ts/native/tls.js';
import { dialPeer } from '../../../ts/rpc/peer/dial.js';
import { FrameStream } from '../../../ts/rpc/peer/frame-stream.js';
import { encodeHandshake, type Hello, peerVersions } from '../../../ts/rpc/peer/hello.js';
import { PeerListener } from '../../../ts/rpc/peer/listener.js';
import { attach, detach, type PeerSocket, type PeerTls } from '../../../ts/rpc/peer/transport.js';
import { type Identity, TestAuthority } from '../../support/certificates.js';
import { startWiretap } from '../../support/wiretap.js';

const host = '127.0.0.1';
const authority = new TestAuthority();
const identity = (nodeId: number) => ({ clusterId: 'the-cluster-id', nodeId, brokerEpoch: 1 });
const hello: Hello = { versions: peerVersions, from: identity(2), to: 1, plane: { kind: 'control' } };
const limits = { frameSizeMax: 8 << 20, unsentSizeMax: 16 << 20 };
const ignore = () => undefined;
const patience = { timeout: 20_000, interval: 5 };
const cleanUps: (() => void)[] = [];
/** Credentials are released with their last reference. */
const kept: TlsCredentials[] = [];

afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp();
});

function tlsOf({ cert, key }: Identity): PeerTls {
  const credentials = createTlsCredentials({ certificates: cert, key, authorities: authority.ca }, false);
  if (!credentials.ok) throw new Error(credentials.error);
  kept.push(credentials.value);
  return { credentialsId: credentials.value.id, name };
}

const nodeIdentity = authority.issue({ hosts: [name] });
const node = tlsOf(nodeIdentity);

async function listen(tls: PeerTls | undefined) {
  const seen = { greeted: [] as Hello[], accepted: [] as PeerSocket[], rejected: [] as string[] };
  const greet = (given: Hello) => {
    seen.greeted.push(given);
    return given.from.nodeId === 9 ? { rejected: 'wrong-cluster', message: 'not you' } : { from: identity(1) };
  };
  const listener = new PeerListener(
    { greet, accept: (socket) => seen.accepted.push(socket), onRejected: (_, reason) => seen.rejected.push(reason) },
    tls,
  );
  const bound = await listener.listen({ host, port: 0 });
  if (!bound.ok) throw new Error(bound.error);
  cleanUps.push(() => {
    listener.close();
    for (const socket of seen.accepted) socket.destroy();
  });
  return { port: bound.value, address: `${host}:${bound.value}`, ...seen };
}

/** Sends the bytes and returns all that comes back before the connection closes. */
function exchange(socket: Socket, bytes: Buffer): Promise<Buffer> {
  const chunks: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', ignore);
  socket.write(bytes);
  return new Promise((resolve) => socket.on('close', () => resolve(Buffer.concat(chunks))));
}

async function tappedPair() {
  const { port, accepted } = await listen(node);
  const tap = await startWiretap({ host, port });
  cleanUps.push(tap.close);
  const dialed = await dialPeer(tap.address, hello, node);
  if (!dialed.ok || accepted[0] === undefined) throw new Error('the handshake failed');
  return { tap, near: dialed.value.socket, far: accepted[0] };
}

const impostors: readonly (readonly [string, Identity, RegExp])[] = [
  ["a client's certificate from the same authority", authority.issue({ subject: 'alice' }), /does not list peer.millrace/],
  ["the nodes' name as its subject", authority.issue({ subject: name, hosts: [host] }), /does not list/],
  ['a wildcard that covers the name', authority.issue({ hosts: ['*.millrace.internal'] }), /does not list/],
  ['a longer name', authority.issue({ hosts: [`a.${name}`, `${name}.example`] }), /does not list/],
  ['the name, for client authentication only', authority.issue({ hosts: [name], usages: ['client'] }), /extended key usages/],
  ['the name, for server authentication only', authority.issue({ hosts: [name], usages: ['server'] }), /invalid peer cert/],
  ['an expired certificate', authority.issue({ hosts: [name], expiresAtMs: Date.now() - 60_000 }), /expired/i],
  ['another authority', new TestAuthority().issue({ hosts: [name] }), /invalid peer certificate/],
];

test.each<readonly [string, ConnectionOptions, RegExp]>([
  ...impostors,
  ['no certificate', {}, /no certificate/],
  ['TLS 1.2', { ...nodeIdentity, maxVersion: 'TLSv1.2' }, /incompatible/],
])('a dialer with %s gets no response, and its hello is not read', async (_, options, reason) => {
  const { port, greeted, rejected } = await listen(node);
  const response = await exchange(connectTls({ host, port, rejectUnauthorized: false, ...options }), encodeHandshake(hello));
  expect([response.length, greeted, rejected]).toEqual([0, [], [expect.stringMatching(reason)]]);
});

test("the same dialer with a node's certificate gets a response", async () => {
  const { port } = await listen(node);
  const socket = connectTls({ host, port, servername: name, ca: authority.ca, ...nodeIdentity });
  expect(String(await exchange(socket, encodeHandshake({ ...hello, from: identity(9) })))).toContain('not you');
});

test.each(impostors)('a listener with %s is sent no hello', async (_, impostor) => {
  const received: Buffer[] = [];
  const server = createTlsServer(impostor, (socket) =>
    socket.on('error', ignore).on('data', (chunk: Buffer) => received.push(chunk)),
  );
  await once(server.listen(0, host), 'listening');
  const dialed = await dialPeer(`${host}:${(server.address() as AddressInfo).port}`, hello, node);
  await once(server.close(), 'close');
  expect([dialed, received]).toMatchObject([{ error: { code: 'tls' } }, []]);
});

test('a node with TLS and one without reject each other, and say why', async () => {
  const [secured, plain] = [await listen(node), await listen(undefined)];
  expect(await dialPeer(secured.address, hello)).toMatchObject({ error: { message: expect.stringContaining('it uses TLS') } });
  expect((await dialPeer(plain.address, hello, node)).ok).toBe(false);
  expect([secured, plain]).toMatchObject([
    { greeted: [], rejected: [expect.stringContaining('not using TLS')] },
    { greeted: [], rejected: [expect.stringContaining('it uses TLS')] },
  ]);
  const alertSize = 7;
  expect(await exchange(connect(secured.port, host), encodeHandshake(hello))).toHaveLength(alertSize);
});

test('a handshake of more than 32 KiB is closed', async () => {
  const { port, rejected } = await listen(node);
  const record = (content: Buffer) => Buffer.concat([Buffer.of(0x16, 3, 1, content.length >> 8, content.length & 0xff), content]);
  const filler = record(Buffer.alloc(4096));
  await exchange(connect(port, host), Buffer.concat([record(Buffer.of(1, 0, 0xff, 0)), ...Array(10).fill(filler)]));
  expect(rejected).toEqual([expect.stringContaining('exceeds 32 KiB')]);
});

test('a flood of idle connections is bounded, and does not displace the handshake of another host', async () => {
  const { port, accepted } = await listen(node);
  const slow = connect(port, host);
  await once(slow, 'connect');
  const flood = Array.from({ length: 300 }, () =>
    connect({ host, port, localAddress: '127.0.0.2' }).on('error', ignore).resume(),
  );
  cleanUps.push(() => [slow, ...flood].map((socket) => socket.destroy()));
  await vi.waitUntil(() => flood.filter(({ closed }) => !closed).length < 256, patience);
  const socket = connectTls({ socket: slow, servername: name, ca: authority.ca, ...nodeIdentity });
  socket.write(encodeHandshake(hello));
  await once(socket, 'data');
  expect(accepted).toHaveLength(1);
});

test('no damaged client hello yields plaintext or a certificate', async () => {
  const client = startTlsSession(node.credentialsId, name);
  const valid = Buffer.alloc(client.recordsSize());
  client.takeRecords(valid);
  const edits = fc.array(fc.tuple(fc.nat(valid.length - 1), fc.nat(255)), { maxLength: 4 });
  await fc.assert(
    fc.property(edits, fc.uint8Array(), (changes, tail) => {
      const [bytes, server] = [Buffer.concat([valid, tail]), startTlsSession(node.credentialsId, undefined)];
      for (const [position, byte] of changes) bytes[position] = byte;
      server.receive(bytes);
      expect([server.plaintextSize(), server.peerCertificate() ?? undefined]).toEqual([0, undefined]);
      server.close();
    }),
  );
});

test('frames arrive whole after both ends have changed owners, and the network sees no plaintext', async () => {
  const { tap, near, far } = await tappedPair();
  const moved = (socket: PeerSocket) => attach(detach(socket) ?? expect.unreachable());
  const sent = [0, 1, 70_000, 3 << 20].map((size) => randomBytes(size)).concat(Buffer.from('a secret'));
  const echoed: Buffer[] = [];
  const echo: FrameStream = new FrameStream(moved(far), limits, { onFrame: (frame) => echo.send(frame), onClose: ignore });
  const sender = new FrameStream(moved(near), limits, { onFrame: (frame) => echoed.push(frame), onClose: ignore });
  for (const frame of sent) sender.send(frame);
  await vi.waitUntil(() => echoed.length === sent.length, patience);
  expect(echoed.map((frame, index) => sent[index]?.equals(frame))).toEqual(sent.map(() => true));
  expect(['MRPP', 'the-cluster-id', 'a secret'].filter((text) => tap.seen().includes(text))).toEqual([]);
});

test('a byte that is altered in transit closes the connection', async () => {
  const { tap, near, far } = await tappedPair();
  tap.alter = (chunk) => Buffer.concat([chunk.subarray(0, -1), Buffer.of(~chunk.readUInt8(chunk.length - 1) & 0xff)]);
  new FrameStream(near, limits, { onFrame: ignore, onClose: ignore }).send(Buffer.of(1));
  const outcome = await new Promise((resolve) => new FrameStream(far, limits, { onFrame: resolve, onClose: resolve }));
  expect(outcome).toEqual(expect.stringMatching(/TLS failed: cannot decrypt/));
});

test('a node that does not read is disconnected instead of filling memory', async () => {
  const { address } = await listen(node);
  const dialed = await dialPeer(address, hello, node);
  if (!dialed.ok) throw new Error(dialed.error.message);
  const reasons: string[] = [];
  const events = { onFrame: ignore, onClose: (reason: string) => reasons.push(reason) };
  const stream = new FrameStream(dialed.value.socket, { ...limits, unsentSizeMax: 2 << 20 }, events);
  for (let count = 0; count < 64 && reasons.length === 0; count++) {
    stream.send(Buffer.alloc(1 << 20));
    await new Promise(setImmediate);
  }
  expect(reasons).toEqual([expect.stringMatching(/has not read/)]);
});
