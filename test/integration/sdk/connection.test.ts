import { Connection } from '@millrace/client/internal/core/connection/connection';
import type { Transport, TransportEvents } from '@millrace/client/internal/core/connection/transport';
import { nodeRuntime } from '@millrace/client/internal/node/runtime';
import type { ServerMessage } from '@millrace/protocol/proto/generated/messages';
import { type Draft, decodeClientMessage, encodeServerMessage } from '@millrace/protocol/proto/messages';
import { expect, test } from 'vitest';
import { until } from './model-client.js';
import { wireError } from './model-session.js';

const settings = {
  urls: ['ws://x/v1'],
  client: 'test',
  requestTimeoutMs: 500,
  backoff: { initialMs: 1, maxMs: 2 },
  connectTimeoutMs: 500,
  pingTimeoutMs: 500,
};
const welcome = { version: 1, clusterId: 'c', limits: {} };

/** Creates a connection to a fake server whose responses come from `respond`. */
function scripted(respond: (body: string | undefined, requestId: number) => readonly Draft<ServerMessage>[] | 'close' | 'noise') {
  const dialed: TransportEvents[] = [];
  const received: (string | undefined)[] = [];
  const dial = (_url: string, events: TransportEvents): Transport => {
    dialed.push(events);
    setImmediate(() => events.onOpen());
    return {
      send: (bytes) => {
        const message = decodeClientMessage(bytes);
        if (!message.ok) throw new Error(message.error);
        received.push(message.value.body);
        const { body, requestId } = message.value;
        const responses = body === 'hello' ? [{ requestId, welcome }] : respond(body, requestId);
        setImmediate(() => {
          if (responses === 'close') events.onClose({ code: 1006, reason: '' });
          else if (responses === 'noise') events.onMessage(Uint8Array.of(255, 255, 255));
          else for (const one of responses) events.onMessage(encodeServerMessage(one));
        });
      },
      close: () => undefined,
    };
  };
  const connection = new Connection(settings, { ...nodeRuntime, dial });
  return { connection, dialed, received };
}

test('matches out-of-order responses to their requests', async () => {
  const held: Draft<ServerMessage>[] = [];
  const { connection } = scripted((_body, requestId) => {
    held.push({ requestId, pong: { nowMs: requestId } });
    return held.length === 3 ? [...held].reverse() : [];
  });
  await connection.opened(1000);
  const responses = await Promise.all([1, 2, 3].map(() => connection.request({ ping: {} }, 'pong')));
  expect(responses.map(({ nowMs }) => nowMs)).toEqual([...responses.map(({ nowMs }) => nowMs)].sort());
  connection.close();
});

test('throws typed errors for an error response and for a response of the wrong type', async () => {
  const { connection } = scripted((body, requestId) =>
    body === 'ping' ? [{ requestId, error: wireError('overloaded') }] : [{ requestId, pong: {} }],
  );
  await connection.opened(1000);
  await expect(connection.request({ ping: {} }, 'pong')).rejects.toMatchObject({
    name: 'LimitExceededError',
    code: 'overloaded',
  });
  await expect(connection.request({ metadata: {} }, 'metadata')).rejects.toMatchObject({ code: 'unexpected-reply' });
  connection.close();
});

test('times out a request and ignores its late response', async () => {
  const late: number[] = [];
  const { connection, dialed } = scripted((_body, requestId) => {
    late.push(requestId);
    return [];
  });
  await connection.opened(1000);
  await expect(connection.request({ ping: {} }, 'pong', 5)).rejects.toMatchObject({ name: 'TimeoutError', code: 'timed-out' });
  expect(connection.pendingRequestCount).toBe(1);
  dialed[0]?.onMessage(encodeServerMessage({ requestId: late[0] ?? 0, pong: {} }));
  expect([connection.pendingRequestCount, dialed.length]).toEqual([0, 1]);
  connection.close();
});

for (const [what, reply] of [
  ['noise', 'noise'],
  ['a response to an unknown request', [{ requestId: 4711, pong: {} }]],
] as const) {
  test(`reconnects after receiving ${what} from the server`, async () => {
    let count = 0;
    const { connection, dialed } = scripted((_body, requestId) => (count++ === 0 ? reply : [{ requestId, pong: {} }]));
    await connection.opened(1000);
    await expect(connection.request({ ping: {} }, 'pong')).rejects.toMatchObject({ code: 'connection-lost', retriable: true });
    await connection.call({ ping: {} }, 'pong');
    expect([dialed.length, connection.session]).toEqual([2, 2]);
    connection.close();
  });
}

test('a fatal error closes the connection and fails every call', async () => {
  const { connection, dialed } = scripted(() => [{ error: wireError('malformed') }]);
  const ends: unknown[] = [];
  connection.listen({ onEnd: (error) => ends.push(error) });
  await connection.opened(1000);
  await expect(connection.request({ ping: {} }, 'pong')).rejects.toMatchObject({ code: 'malformed' });
  await expect(connection.opened(10)).rejects.toMatchObject({ code: 'malformed' });
  expect([ends.length, dialed.length]).toEqual([1, 1]);
});

test('reconnects after a non-fatal connection error', async () => {
  let count = 0;
  const { connection, dialed } = scripted((_body, requestId) =>
    count++ === 0 ? [{ error: wireError('idle') }] : [{ requestId, pong: {} }],
  );
  await connection.opened(1000);
  const first = connection.request({ ping: {} }, 'pong').catch((error) => error.code);
  await until(() => connection.lastFailure.includes('idle for too long'));
  dialed[0]?.onClose({ code: 4005, reason: '' });
  expect(await first).toBe('connection-lost');
  await connection.call({ ping: {} }, 'pong');
  connection.close();
});

test('ignores unknown message types from a newer server', async () => {
  const { connection, dialed } = scripted((_body, requestId) => [{ requestId, pong: {} }]);
  await connection.opened(1000);
  dialed[0]?.onMessage(Uint8Array.of(0xfa, 0x3f, 0));
  await connection.request({ ping: {} }, 'pong');
  expect(dialed.length).toBe(1);
  connection.close();
});

test('reconnects when the server stops responding', async () => {
  const { connection, dialed, received } = scripted(() => []);
  await connection.opened(1000);
  connection.wake();
  await until(() => dialed.length > 1);
  expect(received).toContain('ping');
  connection.close();
});
