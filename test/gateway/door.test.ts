import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { createConnection } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import type { GatewaySettings } from '../../ts/gateway/settings.js';
import { createGuests } from '../../ts/native/guests.js';
import { encodeClientMessage } from '../../ts/wire/proto/messages.js';
import { Client } from './client.js';
import { frame, RawWebSocket } from './raw-websocket.js';
import { type Carrier, Running } from './running.js';

// Who comes to the door of WebSockets and HTTP, and is slow, silent, too many, or somebody else than it was made for.

const carriers: readonly Carrier[] = ['native', 'library'];
const closeFrame = 0x88;
const handshake = {
  upgrade: 'websocket',
  connection: 'Upgrade',
  'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
  'sec-websocket-version': '13',
  'sec-websocket-protocol': 'millrace.v1',
};

const ends: (() => void)[] = [];

afterEach(() => {
  for (const end of ends.splice(0).reverse()) end();
});

async function start(carrier: Carrier, settings: Partial<GatewaySettings> = {}, guests = createGuests(100)): Promise<Running> {
  const server = await new Running(settings, guests, carrier).start();
  ends.push(() => server.stop());
  return server;
}

/** All that a connection is told that begins with these bytes. */
async function answerTo(port: number, bytes: string): Promise<string> {
  const socket = createConnection(port, '127.0.0.1');
  ends.push(() => socket.destroy());
  socket.write(bytes);
  let text = '';
  for await (const piece of socket) text += piece.toString('latin1');
  return text;
}

test('a handshake on a connection that has carried HTTP makes its client try another one', async () => {
  const server = await start('native');
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  ends.push(() => agent.destroy());
  const attempt = (path: string, headers = {}) =>
    new Promise<string>((resolve) => {
      const sent = request({ agent, port: server.port, path, headers });
      sent.on('upgrade', (_response, socket) => {
        socket.destroy();
        resolve('a WebSocket');
      });
      sent.on('response', (response) => response.resume().on('end', () => resolve(`${response.statusCode}`)));
      // Upon this a proxy asks once more, as HTTP allows where a connection was used before.
      sent.on('error', () => resolve(sent.reusedSocket ? 'ended without an answer' : 'failed'));
      sent.end();
    });
  expect(await attempt('/healthz')).toBe('200');
  expect(await attempt('/v1', handshake)).toBe('ended without an answer');
  expect(await attempt('/v1', handshake)).toBe('a WebSocket');
});

test('who keeps the memory for messages in parts for too long gives way to others', async () => {
  const server = await start('native', { messagesSizeMax: 1000 });
  const [slow, other] = [await RawWebSocket.open(server.port), await RawWebSocket.open(server.port)];
  ends.push(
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
  expect(metrics).toContain('millrace_gateway_connections_closed_total{reason="memory"} 1\n');
  expect(server.logged).toContainEqual([
    { address: expect.stringContaining('127.0.0.1') },
    expect.stringContaining('not enough memory for messages in parts'),
  ]);
});

test('who stands within a frame while others wait for its memory is ended, counted and logged', async () => {
  const server = await start('native');
  const nearlyWhole = frame(0x02, new Uint8Array(1 << 20)).subarray(0, -1);
  const hello = frame(0x82, encodeClientMessage({ requestId: 1, hello: { version: 1, client: 'slow' } }));
  const slow = await Promise.all(Array.from({ length: 24 }, () => RawWebSocket.open(server.port)));
  ends.push(...slow.map((one) => () => one.destroy()));
  for (const one of slow) one.send(hello, nearlyWhole);
  // These sockets have no timer: they look at the time when somebody comes.
  const knocking = setInterval(() => {
    const socket = createConnection(server.port, '127.0.0.1').on('error', () => undefined);
    socket.end();
  }, 200);
  ends.push(() => clearInterval(knocking));
  await Promise.race(slow.map((one) => one.until(() => one.isEnded)));
  for (const one of slow) one.destroy();
  const metrics = await (await fetch(`${server.url}/metrics`)).text();
  expect(metrics).toMatch(/millrace_gateway_connections_closed_total\{reason="memory"\} [1-9]/);
  expect(server.logged).toContainEqual([expect.anything(), expect.stringContaining('frames that are not whole')]);
});

test.each(carriers)('pings of RFC 6455 show that somebody is there, by sockets: %s', async (carrier) => {
  const server = await start(carrier);
  const client = await Client.open(server.port);
  ends.push(() => client.close());
  const ping = async () => {
    const answered = once(client.socket, 'pong');
    client.socket.ping();
    await answered;
  };
  server.clock.skip(50_000);
  // With the first the sockets learn what time it is.
  await ping();
  await ping();
  server.clock.skip(50_000);
  server.gateway.onTime();
  expect(await client.ask({ ping: {} })).toMatchObject({ body: 'pong' });
  server.clock.skip(60_001);
  server.gateway.onTime();
  await client.until(() => client.closed !== undefined);
  expect(client.closed?.code).toBe(4005);
});

test('HTTP connections beyond the limit are told so, and so is the operator', async () => {
  const guests = createGuests(100);
  const known = guests.takeSockets.bind(guests);
  let hasSockets = false;
  guests.takeSockets = (count) => hasSockets && known(count);
  const server = await start('native', {}, guests);
  const refused = await answerTo(server.port, 'GET /readyz HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n');
  expect(refused).toMatch(/^HTTP\/1\.1 503 [\s\S]*\r\nretry-after: 1\r\n[\s\S]*no more HTTP connections/);
  hasSockets = true;
  const metrics = await (await fetch(`${server.url}/metrics`)).text();
  expect(metrics).toContain('millrace_gateway_connections_refused_total{reason="too-many-connections"} 1\n');
});

test.each(carriers)(
  'answers that nobody reads have bounded memory, and keep no probe from its own, by sockets: %s',
  async (carrier) => {
    const server = await start(carrier);
    const asking = 'GET /large.js HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n';
    const deaf = createConnection(server.port, '127.0.0.1');
    ends.push(() => deaf.destroy());
    deaf.write(asking);
    await once(deaf, 'readable');
    const ask = async (path: string) => {
      const answer = await fetch(`${server.url}${path}`);
      return [answer.status, (await answer.arrayBuffer()).byteLength < 100];
    };
    expect(await ask('/large.js')).toEqual([503, true]);
    expect(await ask('/healthz')).toEqual([200, true]);
    deaf.destroy();
    await expect.poll(() => ask('/large.js')).toEqual([200, false]);
  },
);

test.each(carriers)('who has come in before the node drains is told goodbye, by sockets: %s', async (carrier) => {
  const server = await start(carrier);
  const early = createConnection(server.port, '127.0.0.1');
  ends.push(() => early.destroy());
  await once(early, 'connect');
  // They come in one after the other: when a later one is answered, the early one has.
  expect((await fetch(`${server.url}/healthz`)).status).toBe(200);
  const draining = server.gateway.drain('upgrade', { reconnectAfterMs: 1500, waitMs: 10_000 });
  early.write('GET /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n');
  const told = (await Promise.race([once(early, 'data'), once(early, 'close')])).join();
  expect(told).toMatch(/^HTTP\/1\.1 503 [\s\S]*retry-after: 2\r\n/);
  await draining;
});

test.each([
  ['a head that is too large', `GET / HTTP/1.1\r\nhost: 127.0.0.1\r\ncookie: ${'a'.repeat(9000)}\r\n\r\n`, '431'],
  ['no HTTP at all', '\0\0\0\x12', '400'],
])('%s is refused with a status', async (_name, bytes, status) => {
  const server = await start('native');
  expect(await answerTo(server.port, bytes)).toMatch(new RegExp(`^HTTP/1\\.1 ${status} `));
});
