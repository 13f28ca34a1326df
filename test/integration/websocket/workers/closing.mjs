// Starts workers that serve HTTP, and closes them with no clients, and in the middle of large responses
// to clients that are not reading. A server left open when its worker exits aborts the process, so the test passes only if
// this script runs to the end.

import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';

const dist = new URL('../../../../dist/gateway/', import.meta.url).href;

const socketPath = `${tmpdir()}/millrace-closing-${process.pid}.sock`;

if (isMainThread) {
  for (const clients of [0, 1, 20]) {
    const worker = new Worker(new URL(import.meta.url));
    const [relayHeader] = await once(worker, 'message');
    const sockets = Array.from({ length: clients }, () => connect(socketPath));
    for (const socket of sockets) {
      socket.on('error', () => socket.destroy());
      socket.write(Buffer.concat([relayHeader, Buffer.from('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n')]));
      await once(socket, 'data');
      socket.pause();
    }
    const exited = once(worker, 'exit');
    worker.postMessage('end');
    const [code] = await exited;
    if (code !== 0) throw new Error(`a worker exited with code ${code}`);
    for (const socket of sockets) socket.destroy();
    rmSync(socketPath, { force: true });
  }
  console.log('done');
} else {
  /** @type {typeof import('../../../../ts/gateway/http/uws-server.js')} */
  const { UwsHttpServer } = await import(new URL('http/uws-server.js', dist).href);
  /** @type {typeof import('../../../../ts/gateway/http/relayed-clients.js')} */
  const { RelayedClients } = await import(new URL('http/relayed-clients.js', dist).href);
  /** @type {typeof import('../../../../ts/gateway/http/server.js')} */
  const { HttpDispatcher } = await import(new URL('http/server.js', dist).href);
  const body = new Uint8Array(20 << 20);
  /** @type {ConstructorParameters<typeof HttpDispatcher>[0]} */
  const ports = {
    bodySizeMax: 1000,
    bodiesSizeMax: 2 ** 32,
    elementQuotaOf: () => ({ charge: () => undefined, debtMs: 0 }),
    admit: () => ({ isAdmitted: true }),
    addresses: {
      clientOf: (transport) => transport,
      enterForwarded: () => true,
      leaveForwarded: () => undefined,
      limiterOf: () => {
        throw new Error('only the relay needs a limiter');
      },
    },
    serve: () => ({ status: 200, headers: {}, body }),
    rejected: () => undefined,
    onException: (error) => {
      throw error;
    },
    onFault: (error) => {
      throw error;
    },
  };
  /** @type {typeof import('../../../../ts/native/server-library.js')} */
  const { loadServerLibrary } = await import(new URL('../native/server-library.js', dist).href);
  const library = loadServerLibrary();
  if (!library.ok) throw new Error(library.error);
  const clients = new RelayedClients();
  const server = new UwsHttpServer(new HttpDispatcher(ports), socketPath, clients, library.value);
  await server.listen();
  parentPort?.once('message', () => {
    server.close();
    server.close();
    parentPort?.unref();
  });
  const transport = { host: '127.0.0.1', isTls: false, certificate: undefined };
  // All connections share this client, so each request must see another size, or it would count as pipelined.
  let size = 0;
  parentPort?.postMessage(clients.add({ transport, stopReading: () => undefined, responsesSize: () => size++ }));
}
