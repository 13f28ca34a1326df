import { once } from 'node:events';
import { connect, createServer, Socket } from 'node:net';
import { expect, test } from 'vitest';
import { detachSocket } from './detach-socket.js';

test('a detached connection stays open, and its new owner reads what is sent from then on', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as { port: number }).port, '127.0.0.1');
  const [accepted] = (await once(server, 'connection')) as [Socket];
  const fd = detachSocket(accepted);
  await once(accepted, 'close');
  client.end('after');
  const adopted = new Socket({ fd, readable: true, writable: true });
  expect(String((await once(adopted, 'data'))[0])).toBe('after');
  expect(detachSocket(accepted)).toBeUndefined();
  adopted.destroy();
  server.close();
});
