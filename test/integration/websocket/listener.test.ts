import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { createConnection } from 'node:net';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { encodeClientMessage } from '@millrace/protocol/proto/messages';
import { afterEach, expect, test } from 'vitest';
import type { GatewaySettings } from '../../../ts/gateway/settings.js';
import { createConnectionLimiter } from '../../../ts/native/connection-limiter.js';
import { Client } from '../../support/gateway/client.js';
import { library } from '../../support/gateway/http-server.js';
import { frame, RawWebSocket } from '../../support/gateway/raw-websocket.js';
import { TestGateway } from '../../support/gateway/test-gateway.js';

// Tests the WebSocket and HTTP listener with clients that are slow, silent, too numerous or using the wrong protocol.

const closeFrame = 0x88;
const handshake = {
  upgrade: 'websocket',
  connection: 'Upgrade',
  'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
  'sec-websocket-version': '13',
  'sec-websocket-protocol': 'millrace.v1',
};

const cleanups: (() => void)[] = [];

afterEach(() => {
  for (const cleanup of cleanups.splice(0).reverse()) cleanup();
});

async function start(settings: Partial<GatewaySettings> = {}, limiter = createConnectionLimiter(100)): Promise<TestGateway> {
  const server = await new TestGateway(settings, limiter).start();
  cleanups.push(() => server.stop());
  return server;
}

/** Sends these bytes on a new connection and returns everything received. */
async function responseTo(port: number, bytes: string): Promise<string> {
  const socket = createConnection(port, '127.0.0.1');
  cleanups.push(() => socket.destroy());
  socket.write(bytes);
  let text = '';
  for await (const piece of socket) text += piece.toString('latin1');
  return text;
}

test('closes a reused HTTP connection on a WebSocket handshake, so that the client retries on a new one', async () => {
  const server = await start();
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  cleanups.push(() => agent.destroy());
  const attempt = (path: string, headers = {}) =>
    new Promise<string>((resolve) => {
      const sent = request({ agent, port: server.port, path, headers });
      sent.on('upgrade', (_response, socket) => {
        socket.destroy();
        resolve('a WebSocket');
      });
      sent.on('response', (response) => response.resume().on('end', () => resolve(`${response.statusCode}`)));
      // A proxy retries after this, which HTTP allows on a reused connection.
      sent.on('error', () => resolve(sent.reusedSocket ? 'closed without a response' : 'failed'));
      sent.end();
    });
  expect(await attempt('/healthz')).toBe('200');
  expect(await attempt('/v1', handshake)).toBe('closed without a response');
  expect(await attempt('/v1', handshake)).toBe('a WebSocket');
});

test('evicts a client that holds fragment memory for too long when another needs it', async () => {
  const server = await start({ messagesSizeMax: 1000 });
  const [slow, other] = [await RawWebSocket.open(server.port), await RawWebSocket.open(server.port)];
  cleanups.push(
    () => slow.destroy(),
    () => other.destroy(),
  );
  slow.send(frame(0x02, 'a'.repeat(900)), frame(0x89, ''));
  await slow.until(() => slow.frames.length === 1);
  server.clock.skip(4000);
  const hello = encodeClientMessage({ requestId: 1, hello: { version: 1, client: 'c'.repeat(300) } });
  other.send(frame(0x02, hello.subarray(0, 200)), frame(0x80, hello.subarray(200)));
  await other.until(() => other.frames.length > 0);
  expect(other.frames[0]?.head).toBe(0x82);
  await slow.until(() => slow.isEnded);
  expect([slow.frames[1]?.head, slow.frames[1]?.content.readUInt16BE(0)]).toEqual([closeFrame, 1013]);
  const metrics = await (await fetch(`${server.url}/metrics`)).text();
  expect(metrics).toContain('millrace_gateway_websocket_connections_closed_total{reason="memory"} 1\n');
  expect(server.logged).toContainEqual([
    { address: expect.stringContaining('127.0.0.1') },
    expect.stringContaining('not enough memory for fragmented messages'),
  ]);
});

test('closes, counts and logs a client that stalls mid-frame while others wait for memory', async () => {
  const server = await start();
  const nearlyWhole = frame(0x02, new Uint8Array(1 << 20)).subarray(0, -1);
  const hello = frame(0x82, encodeClientMessage({ requestId: 1, hello: { version: 1, client: 'slow' } }));
  const slow = await Promise.all(Array.from({ length: 24 }, () => RawWebSocket.open(server.port)));
  cleanups.push(...slow.map((one) => () => one.destroy()));
  for (const one of slow) one.send(hello, nearlyWhole);
  // These sockets have no timer in this fixture. They check timeouts only when a connection arrives.
  const connectTimer = setInterval(() => {
    const socket = createConnection(server.port, '127.0.0.1').on('error', () => undefined);
    socket.end();
  }, 200);
  cleanups.push(() => clearInterval(connectTimer));
  await Promise.race(slow.map((one) => one.until(() => one.isEnded)));
  for (const one of slow) one.destroy();
  const metrics = await (await fetch(`${server.url}/metrics`)).text();
  expect(metrics).toMatch(/millrace_gateway_websocket_connections_closed_total\{reason="memory"\} [1-9]/);
  expect(server.logged).toContainEqual([expect.anything(), expect.stringContaining('partially received frames')]);
});

test('WebSocket pings reset the idle timeout', async () => {
  const server = await start();
  const client = await Client.open(server.port);
  cleanups.push(() => client.close());
  const ping = async () => {
    const ponged = once(client.socket, 'pong');
    client.socket.ping();
    await ponged;
  };
  server.clock.skip(50_000);
  // The first ping only updates the sockets' clock.
  await ping();
  await ping();
  server.clock.skip(50_000);
  server.gateway.sweepIfDue();
  expect(await client.request({ ping: {} })).toMatchObject({ body: 'pong' });
  server.clock.skip(60_001);
  server.gateway.sweepIfDue();
  await client.until(() => client.closed !== undefined);
  expect(client.closed?.code).toBe(4005);
});

test('rejects HTTP connections over the limit with 503 and counts them', async () => {
  const limiter = createConnectionLimiter(100);
  const original = limiter.takeSockets.bind(limiter);
  let hasSockets = false;
  limiter.takeSockets = (count) => hasSockets && original(count);
  const server = await start({}, limiter);
  const rejected = await responseTo(server.port, 'GET /readyz HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n');
  expect(rejected).toMatch(/^HTTP\/1\.1 503 [\s\S]*\r\nretry-after: 1\r\n[\s\S]*too many HTTP connections/);
  hasSockets = true;
  const metrics = await (await fetch(`${server.url}/metrics`)).text();
  expect(metrics).toContain('millrace_gateway_websocket_connections_rejected_total{reason="too-many-connections"} 1\n');
});

test('unread responses use bounded memory and do not block health checks', async () => {
  const server = await start();
  const largeRequest = 'GET /large.js HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n';
  const nonReader = createConnection(server.port, '127.0.0.1');
  cleanups.push(() => nonReader.destroy());
  nonReader.write(largeRequest);
  await once(nonReader, 'readable');
  const get = async (path: string) => {
    const response = await fetch(`${server.url}${path}`);
    return [response.status, (await response.arrayBuffer()).byteLength < 100];
  };
  expect(await get('/large.js')).toEqual([503, true]);
  expect(await get('/healthz')).toEqual([200, true]);
  nonReader.destroy();
  await expect.poll(() => get('/large.js')).toEqual([200, false]);
});

test('a connection accepted before draining gets 503 with retry-after', async () => {
  const server = await start();
  const early = createConnection(server.port, '127.0.0.1');
  cleanups.push(() => early.destroy());
  await once(early, 'connect');
  // Connections are accepted in order, so a response on a later one proves that the early one was accepted.
  expect((await fetch(`${server.url}/healthz`)).status).toBe(200);
  const draining = server.gateway.drain('upgrade', { reconnectAfterMs: 1500, waitMs: 10_000 });
  early.write('GET /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n');
  const received = (await Promise.race([once(early, 'data'), once(early, 'close')])).join();
  expect(received).toMatch(/^HTTP\/1\.1 503 [\s\S]*retry-after: 2\r\n/);
  await draining;
});

test.each([
  ['an oversized request head', `GET / HTTP/1.1\r\nhost: 127.0.0.1\r\ncookie: ${'a'.repeat(9000)}\r\n\r\n`, '431'],
  ['data that is not HTTP', '\0\0\0\x12', '400'],
])('rejects %s with an HTTP status', async (_name, bytes, status) => {
  const server = await start();
  expect(await responseTo(server.port, bytes)).toMatch(new RegExp(`^HTTP/1\\.1 ${status} `));
});

if (library !== undefined) {
  // Runs in a child process, because the failure being tested for aborts the process.
  test('a worker that serves HTTP with uWebSockets.js shuts down without aborting the process', async () => {
    const script = fileURLToPath(new URL('./workers/closing.mjs', import.meta.url));
    const { stdout, stderr } = await promisify(execFile)(process.execPath, [script]);
    expect([stdout, stderr]).toEqual(['done\n', '']);
  });
}
