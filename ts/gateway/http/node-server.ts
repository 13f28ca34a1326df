import { createServer, type IncomingMessage, type Server, type ServerOptions, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { failed, ok, type Result } from '@millrace/common/result';
import type { HttpServer } from './message.js';
import { type RelayedClient, type RelayedClients, relayHeaderSize, tokenIn } from './relayed-clients.js';
import { type HttpDispatcher, type HttpExchange, headSizeMax, socketErrorMessage } from './server.js';

/** How long a client may pause between requests, or while it sends or reads one. uWebSockets.js has the same fixed timeout. */
const idleMsMax = 10_000;
/** Larger than the relay's connection limit, because connecting to a Unix socket with a full backlog fails at once. */
const backlog = 2048;
/** The most bytes passed to the HTTP parser in one call. A call cannot be interrupted, and 2 KiB holds about 100 requests. */
const sliceSize = 2048;

const serverOptions: ServerOptions = {
  maxHeaderSize: headSizeMax,
  keepAliveTimeout: idleMsMax,
  // These timeouts also end a request that arrives byte by byte, and so is never idle.
  headersTimeout: idleMsMax,
  requestTimeout: 60_000,
  // Node checks those two with a timer that wakes every data thread, even without a connection. So each may be 10 s late.
  connectionsCheckingInterval: idleMsMax,
  // The dispatcher rejects a request without a Host header.
  requireHostHeader: false,
};

/**
 * The default HTTP server, on node:http. It listens on a Unix socket, to which the native listener relays HTTP connections
 * (../websocket/native/relay.ts).
 */
export class NodeHttpServer implements HttpServer {
  readonly #socketPath: string;

  readonly #server: Server;
  readonly #clients = new WeakMap<Socket, RelayedClient>();

  constructor(dispatcher: HttpDispatcher, socketPath: string, clients: RelayedClients) {
    this.#socketPath = socketPath;

    const onRequest = (request: IncomingMessage, response: ServerResponse) => {
      const client = this.#clients.get(request.socket);
      // A response has no socket while an earlier one on its connection is in flight. Node would queue such pipelined
      // requests without limit, so the connection is closed instead.
      if (response.socket === null || client === undefined) request.socket.destroy();
      else dispatcher.dispatch(exchangeOf(request, response, client));
    };
    // Without a `checkExpectation` listener, Node answers an unknown Expect header with 417 and bypasses the dispatcher's limits.
    this.#server = createServer(serverOptions, onRequest).on('checkExpectation', onRequest);
    this.#server.timeout = idleMsMax;
    this.#readRelayHeaders(clients);
  }

  /**
   * The relay starts each connection with a header of its own, which identifies the real client. This takes it off before
   * node:http starts to parse.
   */
  #readRelayHeaders(clients: RelayedClients): void {
    const httpListeners = this.#server.listeners('connection');
    this.#server.removeAllListeners('connection').on('connection', (socket) => {
      socket.on('error', () => socket.destroy());
      // The relay writes the header at once, so it arrives whole.
      socket.once('readable', () => {
        const header = socket.read(relayHeaderSize) as Buffer | null;
        const client = header === null ? undefined : clients.find(tokenIn(header));
        if (client === undefined) return void socket.destroy();
        this.#clients.set(socket, client);
        for (const listener of httpListeners) listener.call(this.#server, socket);
        parseInSlices(socket);
      });
    });
  }

  listen(): Promise<Result<void, string>> {
    return new Promise((resolve) => {
      // The listener stays registered, so that a later failure to accept a connection does not stop the node.
      this.#server.on('error', () => resolve(failed(socketErrorMessage)));
      this.#server.listen({ path: this.#socketPath, backlog }, () => resolve(ok(undefined)));
    });
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}

/**
 * Passes a connection's input to node:http in slices, until the connection is closed. Node would otherwise parse the whole of a
 * 64 KiB read, and spend over 100 ms on its thousands of pipelined requests.
 */
function parseInSlices(socket: Socket): void {
  const parsers = socket.listeners('data');
  socket.removeAllListeners('data').on('data', (chunk: Buffer<ArrayBuffer>) => {
    for (let start = 0; start < chunk.length && !socket.destroyed; start += sliceSize) {
      // node:http asserts that it gets no data while it has paused the socket.
      if (socket.isPaused()) return socket.unshift(chunk.subarray(start));
      for (const parse of parsers) parse(chunk.subarray(start, start + sliceSize));
    }
  });
}

function exchangeOf(
  request: IncomingMessage,
  response: ServerResponse,
  { transport, stopReading, onSender }: RelayedClient,
): HttpExchange {
  const { method = '', url = '', socket } = request;
  const [path = ''] = url.split('?', 1);
  // `request.headers` keeps only the first Host header. Joining all of them makes the dispatcher reject a request with several.
  const header = (name: string) => String((name === 'host' ? request.headersDistinct : request.headers)[name] ?? '');
  return {
    head: { method, path, query: new URLSearchParams(url.slice(path.length + 1)), header, transport },
    stopReading,
    onSender,
    onFinished: (callback) => void response.once('close', callback),
    onBody: (callback) => {
      request.on('data', (chunk: Buffer) => callback(chunk, false));
      request.once('end', () => {
        // The client is now waiting for the node, which does not count as being idle.
        if (!response.headersSent) socket.setTimeout(0);
        callback(new Uint8Array(0), true);
      });
    },
    send: ({ status, headers, body, contentLength, closesConnection }) => {
      socket.setTimeout(idleMsMax);
      if (contentLength !== undefined) response.setHeader('content-length', contentLength);
      if (closesConnection) response.setHeader('connection', 'close');
      response.writeHead(status, headers).end(body.length > 0 ? body : undefined);
    },
    abort: () => void socket.destroy(),
  };
}
