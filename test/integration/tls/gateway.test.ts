import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import { type Draft, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { HttpHandler } from '../../../ts/gateway/http/http.js';
import { Connection } from '../../../ts/gateway/websocket/connection.js';
import { createTlsCredentials } from '../../../ts/native/tls.js';
import { TestAuthority } from '../../support/certificates.js';
import { Client } from '../../support/gateway/client.js';
import { httpServerName } from '../../support/gateway/http-server.js';
import { frame, RawWebSocket } from '../../support/gateway/raw-websocket.js';
import { batchOf, large, TestGateway } from '../../support/gateway/test-gateway.js';
import { connectWithTls } from '../../support/tls-clients.js';

// A gateway with an http and an https listener, for each HTTP server.

const authority = new TestAuthority();
const { ca } = authority;
const { cert, key } = authority.issue();
const credentials = createTlsCredentials({ certificates: cert, key, authorities: ca }, true);
const expiresAtMs = Date.UTC(2049, 0, 1);
const alice = { ca, ...authority.issue({ subject: 'alice', expiresAtMs }), localAddress: '127.0.0.7' };
const aliceTransport = { host: '127.0.0.7', isTls: true, certificate: { subject: 'CN=alice', expiresAtMs } };

const served = vi.spyOn(HttpHandler.prototype, 'serve');
const messages = vi.spyOn(Connection.prototype, 'onMessage');
const transportsServed = () => served.mock.calls.map(([request]) => request.transport);
beforeEach(() => void vi.clearAllMocks());
afterAll(() => void vi.restoreAllMocks());

const get = (path: string, headers = '') => `GET ${path} HTTP/1.1\r\nhost: localhost\r\n${headers}\r\n`;

async function exchange(socket: Socket, request: string | Uint8Array): Promise<string> {
  socket.write(request);
  const closed = new Promise((resolve) => socket.once('close', () => resolve([''])));
  return String(await Promise.race([once(socket, 'data').catch(() => ''), closed]));
}

describe(httpServerName, () => {
  let gateway: TestGateway;
  const secured = (options = {}) => connectWithTls(`127.0.0.1:${gateway.ports[1]}`, { ca, ...options });

  beforeAll(async () => {
    if (!credentials.ok) throw new Error(credentials.error);
    const listeners = [
      { protocol: 'http', host: '127.0.0.1', port: 0, clientAuth: undefined },
      { protocol: 'https', host: '127.0.0.1', port: 0, clientAuth: 'requested' },
    ] as const;
    const webSockets = {
      tls: { credentialsId: credentials.value.id, handshakeMs: 10_000 },
      poolSize: 16 << 20,
      sharesPort: false,
      socketBuffers: { receive: undefined, send: undefined },
    };
    gateway = await new TestGateway({ listeners, webSockets }).start();
  });
  afterAll(() => gateway.stop());

  test('every request of a connection has the address and certificate of its own client', async () => {
    const plain = connect({ host: '127.0.0.1', port: gateway.port, localAddress: '127.0.0.9' });
    const sockets = [await secured(alice), await secured(), plain];
    for (const socket of [...sockets, ...sockets]) expect(await exchange(socket, get('/healthz'))).toContain('200 OK');
    const expected = [
      aliceTransport,
      { host: '127.0.0.1', isTls: true, certificate: undefined },
      { host: '127.0.0.9', isTls: false, certificate: undefined },
    ];
    expect(transportsServed()).toEqual([...expected, ...expected]);
    for (const socket of sockets) socket.destroy();
  });

  test.each([
    ['IPv4', '2111000c 0a000001 0a000002 00010002'],
    ['IPv6', `21210024 ${'00'.repeat(36)}`],
  ])('a client that sends its own PROXY header for %s does not change its identity', async (_, addresses) => {
    const header = Buffer.from(`0d0a0d0a000d0a515549540a${addresses.replaceAll(' ', '')}`, 'hex');
    const forged = Buffer.concat([header, Buffer.from(get('/healthz'))]);
    const [fresh, used] = [await secured(), await secured()];
    await exchange(used, get('/healthz'));
    const [real] = transportsServed();
    for (const socket of [fresh, used]) await exchange(socket, forged);
    expect(transportsServed()).toEqual([real]);
    for (const socket of [fresh, used]) socket.destroy();
  });

  test('a large request body arrives intact', async () => {
    const [socket, body] = [await secured(), Buffer.from(Array.from({ length: 500_000 }, (_, at) => at % 251))];
    const head = get('/healthz', `content-length: ${body.length}\r\n`).replace('GET', 'POST');
    expect(await exchange(socket, Buffer.concat([Buffer.from(head), body]))).toContain('405');
    expect(body.equals(served.mock.calls[0]?.[0].body ?? new Uint8Array())).toBe(true);
    socket.destroy();
  });

  test('a response that the socket cannot take at once arrives whole', async () => {
    const socket = await secured();
    socket.write(get('/large.js'));
    let size = 0;
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      size += chunk.length - (size === 0 ? chunk.indexOf('\r\n\r\n') + 4 : 0);
      if (size >= large.length) break;
    }
    expect(size).toBe(large.length);
  });

  test('the connection ends cleanly after a response that closes it', async () => {
    const socket = await secured();
    socket.write(get('/healthz', 'connection: close\r\n'));
    expect(await text(socket)).toContain('200 OK');
  });

  test('a WebSocket knows its client, and gets what a client of the plain listener produces', async () => {
    const reader = await Client.open(gateway.ports[1] ?? 0, { tls: alice });
    expect((messages.mock.contexts[0] as Connection).transport).toEqual(aliceTransport);
    const readers = [reader, ...(await Promise.all([1, 2].map(() => Client.open(gateway.ports[1] ?? 0, { tls: { ca } }))))];
    const writer = await Client.open(gateway.port);
    await writer.request({ createTopic: { name: 't', partitions: 1 } });
    for (const each of readers)
      await each.request({ subscribe: { subscriptionId: 1, topic: 't', credit: 1 << 20, start: { beginning: {} } } });
    const value = 'x'.repeat(100_000);
    await writer.produce('t', batchOf([value]));
    await reader.produce('t', batchOf([value]));
    for (const each of readers) await expect.poll(() => each.records.map((record) => record.value)).toEqual([value, value]);
    for (const each of [writer, ...readers]) each.close();
  });

  test('a flood of small messages is handled in turns, and to its end although a Close frame follows', async () => {
    const socket = await RawWebSocket.open(gateway.port);
    const message = (body: Draft<ClientMessage>) => frame(0x82, encodeClientMessage(body));
    socket.send(message({ requestId: 1, hello: { version: 1, client: 'flood' } }));
    await socket.until(() => socket.frames.length > 0);
    const flood = Array<Buffer>(10_000).fill(message({ credit: { subscriptionId: 1, size: 1 } }));
    socket.send(...flood, message({ requestId: 2, createTopic: { name: 'last', partitions: 1 } }), frame(0x88, ''));
    let inOneTurnMax = 0;
    while (!gateway.cluster.topics.has('last')) {
      await setImmediate();
      inOneTurnMax = Math.max(inOneTurnMax, messages.mock.calls.length);
      messages.mockClear();
    }
    expect(inOneTurnMax).toBeLessThan(2500);
    socket.destroy();
  });

  test('plain HTTP on the https port gets no response, and is logged', async () => {
    const socket = connect({ host: '127.0.0.1', port: gateway.ports[1] ?? 0 });
    socket.write(get('/healthz'));
    expect(String(await buffer(socket))).not.toContain('HTTP');
    await expect.poll(() => gateway.logged.flat()).toContainEqual({ address: '127.0.0.1', reason: 'the peer is not using TLS' });
  });
});
