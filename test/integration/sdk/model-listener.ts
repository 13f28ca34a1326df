import type { AddressInfo } from 'node:net';
import type { TransportEvents } from '@millrace/client/internal/core/connection/transport';
import { helloIn, subprotocol } from '@millrace/protocol/websocket';
import { WebSocketServer } from 'ws';
import type { ModelServer } from './model-server.js';

/** Serves a model server on a real WebSocket. */
export async function listenAs(server: ModelServer): Promise<{ readonly url: string; close(): Promise<void> }> {
  const handleProtocols = (offered: Set<string>) => (offered.has(subprotocol) ? subprotocol : false);
  const listener = new WebSocketServer({ port: 0, host: '127.0.0.1', path: '/v1', handleProtocols });
  listener.on('connection', (socket, { headers }) => {
    const events: TransportEvents = {
      onOpen: () => undefined,
      onMessage: (bytes) => socket.send(bytes),
      onClose: ({ code }) => (code === 1006 ? socket.terminate() : socket.close(code)),
    };
    const wire = server.dial('', events);
    const hello = helloIn(headers['sec-websocket-protocol'] ?? '');
    if (hello !== undefined) wire.send(Buffer.from(hello, 'base64url'));
    socket.on('message', (bytes: Buffer) => wire.send(bytes));
    socket.on('close', () => wire.close(1000, ''));
  });
  await new Promise((resolve) => listener.once('listening', resolve));
  return {
    url: `ws://127.0.0.1:${(listener.address() as AddressInfo).port}`,
    close: () =>
      new Promise((resolve) => {
        for (const socket of listener.clients) socket.terminate();
        listener.close(() => resolve());
      }),
  };
}
