import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocketServer } from 'ws';
import { largeMessageSizeMin } from './masked-frame.js';
import { dial } from './websocket.js';

test('large messages of any length arrive intact, and in order with small ones', async () => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  onTestFinished(() => server.close());
  await once(server, 'listening');
  const messages = [0, -1, 1, 2, -1000, 3].map((extra) => randomBytes(largeMessageSizeMin + extra));
  const onOpen = () => {
    for (const message of messages) transport.send(message);
    transport.close(1000, '');
  };
  const ignore = () => undefined;
  const transport = dial(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`, {
    onOpen,
    onMessage: ignore,
    onClose: ignore,
  });
  const [socket] = await once(server, 'connection');
  const received: string[] = [];
  socket.on('message', (bytes: Buffer) => received.push(bytes.toString('base64')));
  await once(socket, 'close');
  expect(received).toEqual(messages.map((message) => message.toString('base64')));
});
