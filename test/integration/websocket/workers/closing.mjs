// Starts workers that serve sockets, and closes them with no clients, with connected clients, and in the middle of a publish
// to clients that are not reading. A server left open when its worker exits aborts the process, so the test passes only if
// this script runs to the end.
import { once } from 'node:events';
import { connect } from 'node:net';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';

const dist = new URL('../../../../dist/gateway/', import.meta.url).href;

/** @type {import('../../../../ts/gateway/websocket/connection.js').Socket[]} */
const sockets = [];

if (isMainThread) {
  for (const clients of [0, 1, 20]) {
    const worker = new Worker(new URL(import.meta.url));
    const [port] = await once(worker, 'message');
    const sockets = Array.from({ length: clients }, () => connect(port, '127.0.0.1'));
    const key =
      'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: millrace.v1\r\n';
    for (const socket of sockets) {
      socket.on('error', () => socket.destroy());
      socket.write(`GET /v1 HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n${key}\r\n`);
      await once(socket, 'data');
      socket.pause();
    }
    const exited = once(worker, 'exit');
    worker.postMessage('end');
    const [code] = await exited;
    if (code !== 0) throw new Error(`a worker exited with code ${code}`);
    for (const socket of sockets) socket.destroy();
  }
  console.log('done');
} else {
  /** @type {typeof import('../../../../ts/gateway/websocket/server.js')} */
  const { UwsServer } = await import(new URL('websocket/server.js', dist).href);
  /** @type {typeof import('../../../../ts/gateway/frame.js')} */
  const { frameOf } = await import(new URL('frame.js', dist).href);
  /** @type {import('../../../../ts/gateway/websocket/listener.js').WebSocketListenerPorts} */
  const ports = {
    listeners: [{ protocol: 'http', host: '127.0.0.1', port: 0, clientAuth: undefined }],
    messageSizeMax: 1 << 20,
    bodySizeMax: 1000,
    bodiesSizeMax: 1000,
    idleMsMax: 60_000,
    elementQuotaOf: () => ({ charge: () => undefined, debtMs: 0 }),
    admit: () => ({ isAdmitted: true }),
    open: (socket) => {
      sockets.push(socket);
      const noop = () => undefined;
      return {
        onMessage: noop,
        afterMessages: noop,
        readInTurn: noop,
        onActivity: noop,
        onDrain: noop,
        onFull: noop,
        onClosed: noop,
      };
    },
    enter: () => undefined,
    addresses: {
      clientOf: (transport) => transport,
      enterForwarded: () => true,
      leaveForwarded: () => undefined,
      limiterOf: () => {
        throw new Error('only the relay needs a limiter');
      },
    },
    serve: () => ({ status: 200, headers: {}, body: '' }),
    rejected: () => undefined,
    countRejection: () => undefined,
    onException: (error) => {
      throw error;
    },
    onFault: (error) => {
      throw error;
    },
  };
  const { default: library } = await import('uWebSockets.js');
  const server = new UwsServer(ports, {
    library,
    servesWebSockets: true,
    copy: (target, at, source) => target.set(source, at),
    frameSizeMax: 1 << 20,
  });
  const port = await server.listen();
  parentPort?.once('message', () => {
    for (let index = 0; index < 200; index++) for (const socket of sockets) socket.send(frameOf(new Uint8Array(100_000)));
    for (let index = 0; index < 10; index++) for (const socket of sockets) socket.send(frameOf(new Uint8Array(100)));
    server.close();
    server.close();
    parentPort?.unref();
  });
  parentPort?.postMessage(port.ok && port.value[0]);
}
