import type { AddressInfo } from 'node:net';
import { WebSocketServer } from 'ws';
import { loadServerLibrary } from '../../native/server-library.js';

// A standalone WebSocket server with no broker behind it. It prints its port, responds to every message with 8 bytes, and
// exits when its stdin closes. It uses uWebSockets.js where that loads. Elsewhere it uses the slower `ws` package, which
// makes the measured client speed an underestimate.

const response = new Uint8Array(8);
const messageSizeMax = 2 ** 20;
const library = await loadServerLibrary();

if (library.ok) {
  const uws = library.value;
  uws
    .App()
    .ws('/*', { maxPayloadLength: messageSizeMax, message: (socket) => void socket.send(response, true) })
    .listen('127.0.0.1', 0, (listening) => {
      if (listening !== false) process.stdout.write(`${uws.us_socket_local_port(listening)}\n`);
    });
} else {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0, maxPayload: messageSizeMax });
  server.on('connection', (socket) => socket.on('message', () => socket.send(response)));
  server.on('listening', () => process.stdout.write(`${(server.address() as AddressInfo).port}\n`));
}
process.stdin.resume().on('close', () => process.exit());
