import { randomBytes } from 'node:crypto';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { createConnection, type Socket } from 'node:net';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { HttpHandler } from '../../../ts/gateway/http/http.js';
import { RelayedClients } from '../../../ts/gateway/http/relayed-clients.js';
import { HttpDispatcher } from '../../../ts/gateway/http/server.js';
import type { GatewaySettings } from '../../../ts/gateway/settings.js';
import { httpServerName, library } from '../../support/gateway/http-server.js';
import { defaultLimits, defaultSettings } from '../../support/gateway/settings.js';
import { large, TestGateway } from '../../support/gateway/test-gateway.js';

// Tests the limits and the shutdown of HTTP connections. Both HTTP servers must look the same to clients.

const running: TestGateway[] = [];

afterEach(() => {
  for (const server of running.splice(0)) server.stop();
});

async function start(settings: Partial<GatewaySettings> = {}): Promise<TestGateway> {
  const server = await new TestGateway(settings).start();
  running.push(server);
  return server;
}

function connectRaw(port: number) {
  return createConnection(port, '127.0.0.1').on('error', () => undefined);
}

const get = 'GET /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\n';
const closed = (socket: Socket) => new Promise((resolve) => socket.resume().once('close', resolve));

const postHead = (size: number) =>
  `POST /api/v1/topics/t/records HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-type: application/octet-stream\r\ncontent-length: ${size}\r\n\r\n`;

describe(httpServerName, () => {
  /** Sends one HTTP request through the agent and returns the status, the relevant headers and the body. */
  function send(agent: Agent, port: number, path: string, body?: string) {
    return new Promise<{ status: number; connection: string; retryAfter: string; body: string }>((resolve, reject) => {
      const method = body === undefined ? 'GET' : 'POST';
      const sent = request({ agent, port, path, method, headers: { 'content-type': 'application/octet-stream' } }, (response) => {
        let text = '';
        response.setEncoding('utf8').on('data', (piece: string) => {
          text += piece;
        });
        const { connection = '', 'retry-after': retryAfter = '' } = response.headers;
        response.on('end', () => resolve({ status: response.statusCode ?? 0, connection, retryAfter, body: text }));
      });
      sent.on('error', reject);
      sent.end(body);
    });
  }

  test('drain waits for in-flight HTTP requests and rejects new ones', async () => {
    const server = await start();
    server.cluster.add('t', 1);
    const agents = [new Agent({ keepAlive: true, maxSockets: 1 }), new Agent({ keepAlive: true, maxSockets: 1 })] as const;
    for (const agent of agents) expect(await send(agent, server.port, '/healthz')).toMatchObject({ status: 200 });
    server.isShardResponding = false;
    const inFlight = send(agents[0], server.port, '/api/v1/topics/t/records', 'one');
    while (server.shard.pending.length === 0) await new Promise((resolve) => setTimeout(resolve, 1));
    const draining = server.gateway.drain('upgrade', { reconnectAfterMs: 1500, waitMs: 10_000 });
    const rejected = { status: 503, connection: 'close', retryAfter: '2', body: expect.stringContaining('shutting down') };
    expect(await send(agents[1], server.port, '/healthz')).toMatchObject(rejected);
    server.resumeShard();
    expect(await inFlight).toMatchObject({ status: 200, connection: 'close' });
    expect(await draining).toBe(true);
    server.gateway.close();
    for (const agent of agents) agent.destroy();
  });

  test('drain respects its timeout and does not wait for disconnected clients', async () => {
    const server = await start();
    server.cluster.add('t', 1);
    server.isShardResponding = false;
    const agent = new Agent();
    const lost = send(agent, server.port, '/api/v1/topics/t/records', 'one');
    while (server.shard.pending.length === 0) await new Promise((resolve) => setTimeout(resolve, 1));
    expect(await server.gateway.drain('upgrade', { reconnectAfterMs: 0, waitMs: 20 })).toBe(false);
    agent.destroy();
    await expect(lost).rejects.toThrow();
    expect(await server.gateway.drain('upgrade', { reconnectAfterMs: 0, waitMs: 10_000 })).toBe(true);
    server.gateway.close();
  });

  test('drain lets a slow client read its whole response', async () => {
    const server = await start();
    const socket = createConnection(server.port, '127.0.0.1').pause();
    socket.write('GET /large.js HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n');
    await once(socket, 'readable');
    const draining = server.gateway.drain('upgrade', { reconnectAfterMs: 0, waitMs: 10_000 }).then((isDone) => {
      server.gateway.close();
      return isDone;
    });
    let size = 0;
    for await (const piece of socket) size += (piece as Buffer).length;
    expect(await draining).toBe(true);
    expect(size).toBeGreaterThan(large.length);
  });

  test('closes an idle HTTP connection', async () => {
    const server = await start({ limits: { ...defaultLimits, idleMsMax: 100 } });
    const socket = createConnection({ port: server.port, host: '127.0.0.1', allowHalfOpen: true });
    socket.on('error', () => undefined).resume();
    socket.write('GET /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n');
    await new Promise((resolve) => socket.once('end', resolve).once('close', resolve));
    socket.destroy();
  });

  test('rejects a body while others fill the memory budget, and accepts it once their clients disconnect', async () => {
    const server = await start({ bodySizeMax: 1000, bodiesSizeMax: 1500 });
    server.cluster.add('t', 1);
    const stalled = connectRaw(server.port);
    stalled.write(`${postHead(1000)}${'x'.repeat(900)}`);
    const post = async () => (await send(new Agent(), server.port, '/api/v1/topics/t/records', 'y'.repeat(900))).status;
    await expect.poll(post, { timeout: 30_000 }).toBe(503);
    stalled.destroy();
    await expect.poll(post, { timeout: 30_000 }).toBe(200);
  });

  test('closes a connection that pipelines a request behind one in flight', async () => {
    const server = await start();
    server.cluster.add('t', 1);
    server.isShardResponding = false;
    const socket = connectRaw(server.port).resume();
    socket.write(`${postHead(1)}x`.repeat(100));
    await new Promise((resolve) => socket.once('close', resolve));
    expect(server.shard.pending.length).toBeLessThanOrEqual(1);
    expect(await server.gateway.drain('upgrade', { reconnectAfterMs: 0, waitMs: 10_000 })).toBe(true);
  });

  test('closes a connection that pipelines requests which are answered at once', async () => {
    const socket = connectRaw((await start()).port);
    const dispatched = vi.spyOn(HttpDispatcher.prototype, 'dispatch');
    onTestFinished(() => dispatched.mockRestore());
    socket.write(`${get}\r\n`);
    await once(socket, 'data');
    socket.write('HEAD / HTTP/1.1\r\nhost: evil.example\r\n\r\n'.repeat(1000));
    await closed(socket);
    expect(dispatched).toHaveBeenCalledTimes(2);
  });

  test.each([
    ['a second Host header', 'host: 127.0.0.1\r\nhost: evil.example\r\n', /^HTTP\/1.1 40[03] /],
    ['an unknown Expect header and an unknown host', 'host: evil.example\r\nexpect: x\r\n', /^HTTP\/1.1 403 /],
  ])('rejects a request with %s', async (_, headers, expected) => {
    const socket = connectRaw((await start()).port);
    socket.write(`GET /healthz HTTP/1.1\r\n${headers}\r\n`);
    expect(String((await once(socket, 'data'))[0])).toMatch(expected);
    socket.destroy();
  });

  // A proxy that finds the end of such a body elsewhere would pass on a request that it has never seen.
  test.each([
    'content-length: 5\r\ncontent-length: 50',
    'content-length: 50\r\ncontent-length: 5',
    'content-length:\r\ncontent-length: 5',
    'content-length: 5, 50',
    'content-length:',
    ': a\r\ncontent-length: 50',
    ': a\r\ntransfer-encoding: chunked',
    'content-length: 5\r\ntransfer-encoding: chunked',
    'transfer-encoding: chunked\r\ncontent-length: 5',
    'content-length: 5\r\ntransfer-encoding:\r\ntransfer-encoding: chunked',
    'transfer-encoding: identity',
    'transfer-encoding: chunked\r\ntransfer-encoding: identity',
  ])('refuses a request whose length is ambiguous, and closes its connection: %j', async (headers) => {
    const { port } = await start();
    const served = vi.spyOn(HttpHandler.prototype, 'serve');
    onTestFinished(() => served.mockRestore());
    // The native listener also parses a connection's first request, so each case is sent as a second one too.
    const [fresh, used] = [connectRaw(port), connectRaw(port)];
    used.write(`${get}\r\n`);
    await once(used, 'data');
    // The body is complete whether it has 5 bytes, 50 bytes or chunks.
    for (const socket of [fresh, used])
      socket.write(`POST /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\n${headers}\r\n\r\n${'0\r\n\r\n'.padEnd(50, 'x')}`);
    await Promise.all([fresh, used].map(closed));
    expect(served.mock.calls.map(([{ method }]) => method)).toEqual(['GET']);
  });

  test('takes no request from the body of a GET, however its bytes are split', async () => {
    const socket = connectRaw((await start()).port).setNoDelay();
    const served = vi.spyOn(HttpHandler.prototype, 'serve');
    onTestFinished(() => served.mockRestore());
    const body = 'DELETE /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n';
    const request = `${get}content-length: ${body.length}\r\n\r\n${body}`;
    for (const pieces of [[request], [...request], [request]]) {
      const response = once(socket, 'data');
      for (const piece of pieces) await new Promise((resolve) => socket.write(piece, () => setImmediate(resolve)));
      await response;
    }
    expect(served.mock.calls.map(([{ method }]) => method)).toEqual(['GET', 'GET', 'GET']);
    socket.destroy();
  });

  test('takes no request after a response that closes the connection', async () => {
    const socket = connectRaw((await start()).port);
    const served = vi.spyOn(HttpHandler.prototype, 'serve');
    served.mockResolvedValue({ status: 403, headers: {}, body: 'no', closesConnection: true });
    onTestFinished(() => served.mockRestore());
    socket.write(`${get}\r\n`);
    await once(socket, 'data');
    socket.write(`${get}\r\n`);
    await closed(socket);
    expect(served).toHaveBeenCalledOnce();
  });

  // Java's HttpClient throws on an absurd length, and nginx answers 502.
  test.each([204, 304])('announces no body in a response with the status %i', async (status) => {
    const served = vi.spyOn(HttpHandler.prototype, 'serve').mockResolvedValue({ status, headers: {}, body: '' });
    onTestFinished(() => served.mockRestore());
    expect((await fetch(`${(await start()).url}/healthz`)).headers.get('content-length')).toBeOneOf([null, '0']);
  });

  test('receives large bodies intact, one after another on one connection', async () => {
    const server = await start();
    server.cluster.add('t', 1);
    const headers = { 'content-type': 'application/octet-stream' };
    for (const offset of [0, 1, 2]) {
      const body = randomBytes(250_000).toString('hex');
      expect((await fetch(`${server.url}/api/v1/topics/t/records`, { method: 'POST', headers, body })).status).toBe(200);
      const read = await fetch(`${server.url}/api/v1/topics/t/partitions/0/records?from=${offset}`);
      expect((await read.text()).includes(body)).toBe(true);
    }
  });

  test('closes a connection that keeps sending the head of its second request', async () => {
    const { port } = await start();
    const dripAfter = async (first: string) => {
      const socket = connectRaw(port);
      socket.write(`${first}\r\n`);
      await once(socket, 'data');
      socket.write(`${get}x: `);
      const dripping = setInterval(() => socket.write('x'), 1000);
      onTestFinished(() => clearInterval(dripping));
      await closed(socket);
    };
    await Promise.all([get, get.replace('GET', 'HEAD')].map(dripAfter));
  });
});

if (library !== undefined)
  test('uWebSockets.js refuses a chunked body with 411, and takes no later request from its connection', async () => {
    const socket = connectRaw((await start()).port);
    const served = vi.spyOn(HttpHandler.prototype, 'serve');
    onTestFinished(() => served.mockRestore());
    const response = once(socket, 'data');
    // The library would read the size "1;e" as more than 1, and take the next request for a part of this body.
    socket.write(
      `POST /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\ntransfer-encoding: chunked\r\n\r\n1;e\r\nx\r\n0\r\n\r\n${get}\r\n`,
    );
    expect(String(await response)).toMatch(/^HTTP\/1.1 411 /);
    await closed(socket);
    expect(served).not.toHaveBeenCalled();
  });

if (library === undefined) {
  test.each([
    ['plain requests', 'GET / HTTP/1.1\r\nhost:\r\n\r\n'],
    ['requests without a Host header', 'GET / HTTP/1.1\r\n\r\n'],
    ['requests with an unknown Expect header', 'GET / HTTP/1.1\r\nhost:\r\nexpect:x\r\n\r\n'],
  ])('node:http stops parsing a flood of pipelined %s', async (_, pipelined) => {
    const socket = connectRaw((await start()).port);
    socket.write(`${get}\r\n`);
    await once(socket, 'data');
    const onParsed = vi.fn();
    subscribe('http.server.request.start', onParsed);
    onTestFinished(() => void unsubscribe('http.server.request.start', onParsed));
    socket.write(pipelined.repeat(2000));
    await closed(socket);
    expect(onParsed.mock.calls.length).toBeGreaterThan(1);
    expect(onParsed.mock.calls.length).toBeLessThan(150);
  });
}

test('rejects HTTP connections over the share of one address with 503', async () => {
  const own = await start();
  const port = Number(new URL(own.url).port);
  const connectAndGet = async () => {
    const socket = createConnection({ port, host: '127.0.0.1' });
    socket.write('GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n');
    const [response] = await once(socket, 'data');
    return { socket, status: /^HTTP\/1.1 (\d+)/.exec(String(response))?.[1] };
  };
  const accepted = await Promise.all(Array.from({ length: 768 }, connectAndGet));
  expect(new Set(accepted.map(({ status }) => status))).toEqual(new Set(['200']));
  const rejected = await connectAndGet();
  expect(rejected.status).toBe('503');
  for (const { socket } of [...accepted, rejected]) socket.destroy();
  await expect.poll(async () => (await fetch(`${own.url}/healthz`)).status).toBe(200);
});

describe('an address whose rejected bodies have used up its element quota', () => {
  /** The quota allows a first 1,200 elements. */
  const settings = { requests: { ...defaultSettings.requests, elementRate: 30 } };
  const chunkedHead = 'POST /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\ntransfer-encoding: chunked\r\n\r\n';
  const statusOf = (port: number, text: string, localAddress = '127.0.0.1') =>
    new Promise<string | undefined>((resolve) => {
      const socket = createConnection({ port, host: '127.0.0.1', localAddress }).on('error', () => undefined);
      socket.once('close', () => resolve('closed')).write(text);
      socket.once('data', (response) => {
        resolve(String(response).split(' ')[1]);
        socket.destroy();
      });
    });

  if (library === undefined)
    test('cannot send chunks, while its other requests and other addresses are served', async () => {
      const { port } = await start(settings);
      // node:http merges the chunks that it parses in one call, so each is padded with an extension.
      const flood = `${chunkedHead}${`1;${'e'.repeat(2048)}\r\nx\r\n`.repeat(1100)}0\r\n\r\n`;
      expect([await statusOf(port, flood), await statusOf(port, flood)]).toEqual(['closed', 'closed']);
      const small = `${chunkedHead}1\r\nx\r\n0\r\n\r\n`;
      expect([await statusOf(port, small), await statusOf(port, small, '127.0.0.2')]).toEqual(['429', '405']);
      expect(await statusOf(port, 'GET /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n')).toBe('200');
    });

  test('is told that a body is too large, and the rest of that body is not read', async () => {
    const { port } = await start(settings);
    const stopped = vi.fn();
    const { add } = RelayedClients.prototype;
    const adding = vi.spyOn(RelayedClients.prototype, 'add').mockImplementation(function (this: RelayedClients, client) {
      return add.call(this, { ...client, stopReading: () => stopped(client.stopReading()) });
    });
    expect(await statusOf(port, postHead(10 << 20))).toBe('413');
    expect(stopped).not.toHaveBeenCalled();
    expect(await statusOf(port, postHead(64 << 20))).toBe('413');
    expect(stopped).toHaveBeenCalled();
    adding.mockRestore();
  });
});
