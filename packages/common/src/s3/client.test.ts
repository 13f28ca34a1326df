import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { S3Client } from './client.js';
import type { S3Error } from './errors.js';
import { s3SettingsOf } from './settings.js';

const halfResponse = 'HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nhalf';

test.each<[string, (socket: Socket) => unknown, (client: S3Client) => Promise<unknown>]>([
  ['never responds', (socket) => socket.resume(), (client) => client.get('key')],
  ['stops in the middle of a response', (socket) => socket.resume().write(halfResponse), (client) => client.get('key')],
  ['does not read an upload', () => undefined, (client) => client.put('key', Buffer.alloc(8 << 20))],
])('a server that %s is reported as stalled again and again, before any attempt fails', async (_, serve, send) => {
  const server = createServer({ pauseOnConnect: true }, (socket) => serve(socket.on('error', () => undefined))).unref();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const events: (S3Error | undefined)[] = [];
  const stalledTwice = Promise.withResolvers<void>();
  const credentials = { accessKeyId: 'key', secretAccessKey: 'secret' };
  const client = new S3Client(s3SettingsOf({ url: 's3://bucket', endpoint }, {}, { credentials }), {
    stallMs: 50,
    attemptsMax: 1,
    onStall: (error) => events.push(error) === 2 && stalledTwice.resolve(),
    onAttempt: (_method, error) => events.push(error),
  });
  onTestFinished(() => void server.close());
  const request = send(client);
  await stalledTwice.promise;
  expect(events).toMatchObject([{ kind: 'stalled' }, { kind: 'stalled' }]);
  client.close();
  await expect(request).rejects.toMatchObject({ kind: 'unreachable' });
});
