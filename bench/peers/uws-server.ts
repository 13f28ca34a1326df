// A bare uWebSockets.js server, as a baseline for what a socket, a thread and Node cost on their own.
// ```
// node dist/bench/peers/uws-server.js publish    sends each message to all clients that subscribed with a one-byte message
// node dist/bench/peers/uws-server.js sink DIR   verifies each batch and writes it to a file, one file per connection
// ```

import uWebSockets, { type WebSocket, type WebSocketBehavior } from 'uWebSockets.js';
import { closeSync, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';

interface Sink {
  readonly file: number;
}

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

/** Uses the same native checksum as the broker. */
async function sinkBehavior(directory: string): Promise<WebSocketBehavior<Sink>> {
  const { crc32c } = await import('#ts/native/codec');
  let count = 0;
  return {
    ...commonOptions,
    upgrade(response, request, context) {
      const [key, protocol, extensions] = ['sec-websocket-key', 'sec-websocket-protocol', 'sec-websocket-extensions'].map(
        (name) => request.getHeader(name),
      );
      const sink: Sink = { file: openSync(join(directory, `sink-${count++}`), 'w') };
      response.upgrade(sink, key ?? '', protocol ?? '', extensions ?? '', context);
    },
    message: (socket, message) => store(socket, new Uint8Array(message), crc32c),
    // Keep the file, as a topic would be kept. Deleting it would let the sink reuse its pages, which is cheaper than getting
    // new ones.
    close: (socket) => closeSync(socket.getUserData().file),
  };
}

function store(socket: WebSocket<Sink>, batch: Uint8Array, crc32c: (bytes: Uint8Array) => number): void {
  const view = new DataView(batch.buffer, batch.byteOffset, batch.byteLength);
  if (view.getUint32(17) !== crc32c(batch.subarray(21))) throw new Error('a batch does not match its checksum');
  writeSync(socket.getUserData().file, batch);
  socket.send(ack, true);
}

const [mode, directory = '.'] = process.argv.slice(2);
const app = uWebSockets.App();
if (mode === 'sink') app.ws('/*', await sinkBehavior(directory));
else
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
