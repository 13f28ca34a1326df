import { describe, expect, it } from 'vitest';
import { createConnectionLimiter } from '../../../ts/native/connection-limiter.js';
import { loadAddon } from '../../../ts/native/load.js';
import { Net } from '../../../ts/native/net.js';
import { closeCodes, rejectCodes } from '../../../ts/native/net-abi.js';
import { disconnectClients } from '../../../ts/native/process.js';
import { Client, framed, pattern, TestServer, until } from './server.js';

it('has the same close and rejection codes as the native side', () => {
  expect(JSON.parse(loadAddon().describeNetCodes())).toEqual({ close: closeCodes, reject: rejectCodes });
});

describe.each(['epoll', 'uring'] as const)('Kafka listener sockets with %s', (sockets) => {
  it('reassembles fragmented pipelined frames and sends their responses in order', async () => {
    const server = new TestServer({ sockets });
    expect(server.net.sockets).toBe(sockets);
    const client = await Client.connect(server.port);
    const sent = Buffer.concat(Array.from({ length: 60 }, (_, index) => framed(pattern((index * index * 29) % 70_000, index))));
    for (let at = 0; at < sent.length; at += 33_333) {
      client.socket.write(sent.subarray(at, at + 33_333));
      await new Promise((resolve) => setImmediate(resolve));
    }
    await until(() => client.size === sent.length);
    expect(client.received.equals(sent)).toBe(true);
    const counters = server.net.counters();
    expect(counters.frames).toBe(60);
    expect(counters.receivedSize).toBe(sent.length);
    expect(server.net.peer(server.accepted[0] ?? 0)).toBe(`127.0.0.1:${client.socket.localPort}`);
    client.socket.end();
    await until(() => server.closed.size === 1);
    expect([...server.closed.values()]).toEqual([{ code: 'peer-closed', first: undefined }]);
    expect(server.net.counters().poolUsed).toBe(0);
    await until(() => client.hasEnded);
  });

  it('closes the connections that were passed to a blocked thread, and passes it no more until it runs', async () => {
    const limiter = createConnectionLimiter(1000);
    const [working, blocked] = [new TestServer({ sockets, limiter }), new TestServer({ sockets, limiter })];
    const listener = working.net.listen('127.0.0.1', 0, { sharesPort: true });
    const port = listener.ok ? listener.value.port : 0;
    expect(blocked.net.listen('127.0.0.1', port, { sharesPort: true }).ok).toBe(true);

    blocked.isBlocked = true;
    const clients = await Promise.all(Array.from({ length: 150 }, () => Client.connect(port)));
    await until(() => working.accepted.length >= 20);
    disconnectClients([port], false);
    await until(() => clients.filter(({ hasEnded }) => hasEnded).length + working.accepted.length === clients.length);

    // The kernel gives about every second connection to the working thread, which must now keep it.
    const servedCount = working.accepted.length;
    for (let attempt = 0; attempt < 50; attempt++) {
      await Client.connect(port);
      working.tick();
      disconnectClients([port], false);
    }
    expect(working.accepted.length).toBeGreaterThan(servedCount);

    blocked.isBlocked = false;
    blocked.tick();
    for (let count = 1; count <= 20; count++) {
      await Client.connect(port);
      await until(() => blocked.accepted.length === count);
    }
  });

  it('receives a frame larger than the pool into an oversize buffer', async () => {
    const server = new TestServer({ sockets });
    const client = await Client.connect(server.port);
    const body = pattern(6 << 20, 1);
    const sent = framed(body);
    server.onFrame = ({ connection, recvBuffer, bytes }) => {
      expect(bytes.equals(body)).toBe(true);
      expect(server.oversizeSize).toBe(sent.length);
      server.net.send(connection, framed(Buffer.from('taken')));
      server.net.release(recvBuffer);
      server.net.responded(connection);
    };
    client.socket.write(sent);
    await until(() => client.size > 0);
    await until(() => server.oversizeSize === 0);
    // Only the bytes that arrived before the size was known were copied.
    expect(server.net.counters().movedSize).toBeLessThanOrEqual(16 << 10);
    server.onOversizeBufferNeeded = () => undefined;
    client.socket.write(sent.subarray(0, 1 << 20));
    await until(() => server.closed.size === 1);
    expect([...server.closed.values()]).toMatchObject([{ code: 'out-of-memory', partial: { size: sent.length } }]);
  });

  it('resumes sending to a slow reader without losing or repeating bytes', async () => {
    const server = new TestServer({ sockets });
    const spans = Array.from({ length: 400 }, (_, index) => pattern(50_000 + index, index));
    let next = 0;
    let offset = 0;
    const push = (connection: number) => {
      for (let index = next; index < spans.length; index++) {
        // Look the data up again from where the last flush ended. It is only borrowed, so it must not be read after the flush.
        const copy = Buffer.from(spans[index]?.subarray(index === next ? offset : 0) ?? []);
        server.net.sendSpan(connection, copy);
        borrowed.push(copy);
      }
      const known = server.unfinished.length;
      server.flush();
      for (const copy of borrowed.splice(0)) copy.fill(0);
      const result = server.unfinished[known];
      if (result === undefined) {
        next = spans.length;
        return;
      }
      offset = result.partSizeTaken + (result.partsTaken === 0 ? offset : 0);
      next += result.partsTaken;
    };
    const borrowed: Buffer[] = [];
    server.onFrame = ({ connection, recvBuffer }) => {
      push(connection);
      server.net.release(recvBuffer);
      server.net.responded(connection);
    };
    server.onWritable = push;
    const client = await Client.connect(server.port);
    client.socket.pause();
    client.socket.write(framed(Buffer.from('all of it')));
    await until(() => server.unfinished.length > 0);
    expect(next).toBeLessThan(spans.length);
    // Only the remainder of the partially sent span is buffered.
    expect(server.net.unsentSize).toBeGreaterThan(0);
    expect(server.net.unsentSize).toBeLessThanOrEqual(56 << 10);
    client.socket.resume();
    const expected = Buffer.concat(spans);
    await until(() => client.size === expected.length);
    expect(client.received.equals(expected)).toBe(true);
    expect(server.writable.length).toBeGreaterThan(0);
    // The last remainder may be sent without an event, and `unsentSize` is only updated by a tick or a flush.
    server.tick();
    await until(() => server.net.unsentSize === 0);
  });

  it('reports how much of a frame had arrived when its connection was reset', async () => {
    const server = new TestServer({ sockets });
    const sent = framed(pattern(1000, 1));
    for (const [index, size] of [2, 300].entries()) {
      const client = await Client.connect(server.port);
      const received = server.net.counters().receivedSize;
      client.socket.on('error', () => undefined).write(sent.subarray(0, size));
      await until(() => server.net.counters().receivedSize === received + size);
      client.socket.resetAndDestroy();
      await until(() => server.closed.size === index + 1);
    }
    expect([...server.closed.values()]).toEqual([
      { code: 'peer-reset', first: undefined, partial: { receivedSize: 2, size: undefined } },
      { code: 'peer-reset', first: undefined, partial: { receivedSize: 300, size: 1004 } },
    ]);
  });

  it('closes HTTP and TLS connections and keeps serving Kafka clients', async () => {
    const server = new TestServer({ sockets });
    const good = await Client.connect(server.port);
    await until(() => server.accepted.length === 1);
    const browser = await Client.connect(server.port);
    browser.socket.write('GET /metrics HTTP/1.1\r\n\r\n');
    await until(() => server.closed.size === 1);
    expect([...server.closed.values()]).toEqual([{ code: 'http', first: String.raw`GET /metrics HTTP/1.1\r\n\r\n` }]);
    const tls = await Client.connect(server.port);
    tls.socket.write(Buffer.from([0x16, 3, 1, 2, 0, 1, 0]));
    await until(() => server.closed.size === 2);
    expect([...server.closed.values()][1]?.code).toBe('tls');
    await until(() => browser.hasEnded && tls.hasEnded);
    const sent = framed(Buffer.from('still served'));
    good.socket.write(sent);
    await until(() => good.size === sent.length);
  });

  it('leaks no memory for closed connections', async () => {
    const server = new TestServer({ sockets });
    const round = async (count: number) => {
      const sent = framed(pattern(100, 1));
      const clients = await Promise.all(Array.from({ length: count }, () => Client.connect(server.port)));
      for (const client of clients) client.socket.write(sent);
      await until(() => clients.every((client) => client.size === sent.length));
      for (const client of clients) client.socket.destroy();
      await until(() => server.net.connectionsCount === 0);
    };
    for (let index = 0; index < 5; index++) await round(100);
    const before = process.memoryUsage().rss;
    for (let index = 0; index < 20; index++) await round(100);
    expect(server.net.counters()).toMatchObject({ accepted: 2500, closed: 2500, poolUsed: 0, waiting: 0 });
    expect(new Set(server.accepted).size).toBe(2500);
    // Leaking one chunk for each of the 2,000 connections would add 32 MiB.
    expect(process.memoryUsage().rss - before).toBeLessThan(24 << 20);
  });

  it('does not tick while idle, and closes idle connections', async () => {
    const server = new TestServer({ sockets, idleMs: 60_000 });
    const client = await Client.connect(server.port);
    await until(() => server.accepted.length === 1);
    await new Promise((resolve) => setTimeout(resolve, 20));
    const { ticks } = server.net.counters();
    for (let index = 0; index < 1000; index++) await new Promise((resolve) => setImmediate(resolve));
    expect(server.net.counters().ticks).toBe(ticks);
    server.clockOffsetMs = 61_000;
    server.tick();
    await until(() => client.hasEnded);
    expect([...server.closed.values()]).toEqual([{ code: 'idle', first: undefined }]);
  });

  it('drain responds to in-flight requests and starts no new ones', async () => {
    const server = new TestServer({ sockets });
    const held: (() => void)[] = [];
    server.onFrame = (frame) => void held.push(() => server.echo(frame));
    const [busy, idle] = [await Client.connect(server.port), await Client.connect(server.port)];
    const sent = framed(Buffer.from('in flight'));
    busy.socket.write(sent);
    await until(() => held.length === 1);
    server.net.drain();
    server.tick();
    await until(() => idle.hasEnded);
    expect(busy.hasEnded).toBe(false);
    idle.socket.end();
    held[0]?.();
    server.flush();
    server.tick();
    await until(() => busy.hasEnded);
    busy.socket.end();
    expect(busy.received.equals(sent)).toBe(true);
    await until(() => server.net.connectionsCount === 0);
    expect([...server.closed.values()].map(({ code }) => code)).toEqual(['drained', 'drained']);
    const late = await Client.connect(server.port).then(
      () => 'connected',
      () => 'refused',
    );
    expect(late).toBe('refused');
  });

  it('reports an address that is already in use', () => {
    const server = new TestServer({ sockets });
    const other = Net.open({ pool: new Uint8Array(1 << 20), limiter: createConnectionLimiter(1), sockets });
    if (!other.ok) expect.fail(other.error.message);
    const result = other.value.listen('127.0.0.1', server.port);
    expect(result).toEqual({
      ok: false,
      error: { code: 'in-use', message: `127.0.0.1:${server.port} is in use by another listener` },
    });
    expect(other.value.listen('localhost', 0)).toMatchObject({ ok: false, error: { code: 'wrong-setting' } });
    other.value.shut();
  });
});

it('rejects invalid settings', () => {
  const [pool, limiter] = [new Uint8Array(1 << 20), createConnectionLimiter(1)];
  expect(Net.open({ pool, limiter, frameSizeMax: 1 << 30 })).toMatchObject({ ok: false, error: { code: 'wrong-setting' } });
  expect(Net.open({ pool, limiter, chunkSize: 1 << 18 })).toMatchObject({ ok: false, error: { code: 'wrong-setting' } });
  expect(Net.open({ pool, limiter, inFlightMax: 0 })).toMatchObject({ ok: false, error: { code: 'wrong-setting' } });
});
