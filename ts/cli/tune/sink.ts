import uws from 'uWebSockets.js';

// A standalone program that runs the gateway's WebSocket library with no broker behind it. It prints its port, responds to
// every message with 8 bytes, and exits when its stdin closes.

const response = new Uint8Array(8);

uws
  .App()
  .ws('/*', { maxPayloadLength: 2 ** 20, message: (socket) => void socket.send(response, true) })
  .listen('127.0.0.1', 0, (listening) => {
    if (listening !== false) process.stdout.write(`${uws.us_socket_local_port(listening)}\n`);
  });
process.stdin.resume().on('close', () => process.exit());
