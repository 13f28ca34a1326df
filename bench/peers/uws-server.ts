// A bare uWebSockets.js server, as a baseline for what a socket, a thread and Node cost on their own.
// It sends each message to all clients that subscribed with a one-byte message.

import uWebSockets, { type WebSocketBehavior } from 'uWebSockets.js';

// The gateway's settings, where they affect the cost of a message. Messages are never dropped.
const commonOptions = {
  maxPayloadLength: 16 << 20,
  maxBackpressure: 1 << 30,
  idleTimeout: 0,
  sendPingsAutomatically: false,
} as const;
const topic = 'bench';
const ack = new Uint8Array(1);

function publishBehavior(publish: (message: ArrayBuffer) => void): WebSocketBehavior<unknown> {
  return {
    ...commonOptions,
    message(socket, message) {
      if (message.byteLength > 1) return publish(message);
      socket.subscribe(topic);
      socket.send(ack, true);
    },
  };
}

const app = uWebSockets.App();
app.ws(
  '/*',
  publishBehavior((message) => app.publish(topic, message, true)),
);
app.get('/', (response) => {
  response.end('ready');
});
app.listen('127.0.0.1', 0, (token) => {
  if (token === false) throw new Error('failed to listen');
  console.log(JSON.stringify({ ready: true, port: uWebSockets.us_socket_local_port(token) }));
});
