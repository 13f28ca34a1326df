import type { ClientTransport, ListenerKind } from '../../model/config/listeners.js';
import type { TokenBucket } from '../quotas/token-bucket.js';
import { type ClientAddresses, tooManyFromAddress } from '../sockets/client-addresses.js';
import type { AdmissionResult, Rejection } from './admission.js';
import { type ClientPool, type Holder, type PoolOf, poolsByListener } from './client-pool.js';
import type { HttpRequest, HttpResponse } from './message.js';
import { isHandshake } from './message.js';
import type { RelayedClient } from './relayed-clients.js';
import { failure, forbidden, text } from './responses.js';

// The rules and limits of the HTTP server. The two implementations, uWebSockets.js (uws-server.ts) and node:http
// (node-server.ts), only move bytes: each wraps a request in an `HttpExchange` and passes it to the `HttpDispatcher`.

/** One request and its response. */
export interface HttpExchange {
  readonly head: Omit<HttpRequest, 'body'>;
  /** Leaves all further input of the connection unread. */
  stopReading(): void;
  readonly onSender?: RelayedClient['onSender'];
  /** Registers the callback that runs once, when the response has been fully sent or the connection has closed. */
  onFinished(callback: () => void): void;
  /** Receives the body. A chunk is valid only during the call. */
  onBody(callback: (chunk: Uint8Array, isLast: boolean) => void): void;
  /** Sends the response. Called at most once, and never after the exchange has finished. */
  send(response: EncodedResponse): void;
  /** Closes the connection without a response. */
  abort(): void;
}

export interface EncodedResponse extends Omit<HttpResponse, 'body'> {
  /** Empty for a HEAD request. */
  readonly body: Uint8Array;
  /** `undefined` for a status that never has a body. */
  readonly contentLength: number | undefined;
  readonly closesConnection: boolean;
}

/** The settings and callbacks that an HTTP server needs from the gateway. */
export interface HttpServerPorts {
  readonly bodySizeMax: number;
  /** Memory budget for all HTTP request bodies being received. Responses being sent have a separate budget of the same size. */
  readonly bodiesSizeMax: number;
  /**
   * If set, a client counts as *untrusted* until its credentials show a user. Untrusted clients have their own two budgets, and
   * are evicted to make room for each other. Anonymous clients and *visitors*, the holders of limited tokens, stay untrusted.
   */
  readonly isSecured?: boolean;
  admit(host: string, origin: string, listener: ListenerKind): AdmissionResult;
  readonly addresses: Pick<ClientAddresses, 'clientOf' | 'enterForwarded' | 'leaveForwarded' | 'limiterOf'>;
  serve(request: HttpRequest): HttpResponse | Promise<HttpResponse>;
  /** Called when a body has become large. Resolves with the response if the request will be rejected whatever its body is. */
  screen?(head: Omit<HttpRequest, 'body'>): Promise<HttpResponse | undefined>;
  /** The client's `quota.request.element.rate`, by its address. Rejected HTTP bodies are charged to it. */
  elementQuotaOf(client: ClientTransport): Pick<TokenBucket, 'charge' | 'debtMs'>;
  rejected(rejection: Rejection): void;
  /** Called on an exception in a handshake or an HTTP request. The caller closes the connection. */
  onException(error: unknown, address: string | undefined): void;
  /** Called on an internal error in any other callback. The process must not continue. */
  onFault(error: unknown): void;
}

/** The limit that the native listener applies to the head of a connection's first request. */
export const headSizeMax = 8192;

export const socketErrorMessage = 'cannot create the Unix socket for the HTTP server in /dev/shm or in the data directory';

const tooLarge = text(413, 'the request body is too large\n');
const tooManyChunks = 'the request body has too many chunks; send larger ones';
const tooManyRejected = 'too many request bodies from this address were rejected; retry later, or send a content-length';
const tooManyBodies = text(503, 'too many request bodies are being received; retry later\n');
const tooManyUnread = text(503, 'too many responses are waiting to be read; retry later\n');
const tooManyRequests = text(503, `${tooManyFromAddress.reason}\n`);
const evicted = 'anonymous clients and visitors hold too much memory in HTTP bodies, so this one was closed to make room';
const empty = new Uint8Array(0);

/**
 * Responses up to this size bypass the budget, because sockets usually accept them at once. Health checks therefore work
 * even when other clients are not reading.
 */
const smallSize = 128 * 1024;

/** Beyond this size, a client must have valid credentials to keep its share of the memory for bodies. */
const unscreenedSizeMax = 32 * 1024;

/**
 * Chunks bypass the scheduler that shares the thread among clients, and each costs a callback. So a body may have only this
 * many, plus one for every `chunkSizeMin` bytes.
 */
const smallChunksMax = 1024;
const chunkSizeMin = 256;

/**
 * Against `quota.request.element.rate`, a rejected body counts as one element for each chunk, and one for every this many bytes
 * that it has announced.
 */
const rejectedSizePerElement = 16 * 1024;

interface InFlightRequest extends Holder {
  readonly exchange: HttpExchange;
  /** The request head. If the request came through a trusted proxy, it has the client's address instead of the proxy's. */
  readonly head: HttpExchange['head'];
  /** False if the request came through a proxy, and its client has reached connections-per-address-max. */
  readonly isWithinLimit: boolean;
  /** Also set if the connection closed first. */
  hasResponded: boolean;
  /** Holds the `receivedSize` bytes of the body received so far. Its whole capacity counts against `bodiesSizeMax`. */
  buffer: Uint8Array;
  receivedSize: number;
  /** Whether the request has `Transfer-Encoding`, with which the client chooses the size of each chunk. */
  readonly isChunked: boolean;
  chunksCount: number;
  /** The response, if the request was rejected before the end of its body. */
  rejection?: HttpResponse;
  isUser: boolean;
}

/** Admits requests, receives their bodies and sends their responses, within the memory limits. */
export class HttpDispatcher {
  readonly ports: HttpServerPorts;
  /** Memory budget for responses that sockets do not accept at once. */
  readonly #responseBudget: PoolOf;
  readonly #bodyBudget: PoolOf;
  #requestsInFlight = 0;
  /** The response to all new requests while the server is draining. */
  #shutdownResponse: HttpResponse | undefined;

  constructor(ports: HttpServerPorts) {
    this.ports = ports;
    const limits = { usersSizeMax: () => ports.bodiesSizeMax, untrustedSizeMax: () => ports.bodiesSizeMax };
    this.#responseBudget = poolsByListener(() => limits);
    this.#bodyBudget = poolsByListener(() => limits);
  }

  get hasRequests(): boolean {
    return this.#requestsInFlight > 0;
  }

  /** Rejects new requests. In-flight requests continue. */
  drain(reconnectAfterMs: number): void {
    const response = text(503, 'the node is shutting down; retry later\n');
    const retryAfter = String(Math.max(1, Math.ceil(reconnectAfterMs / 1000)));
    this.#shutdownResponse = { ...response, headers: { ...response.headers, 'retry-after': retryAfter } };
  }

  dispatch(exchange: HttpExchange): void {
    const request = this.#track(exchange);
    try {
      this.#admit(request);
    } catch (error) {
      this.#fail(request, error);
    }
  }

  #fail(request: InFlightRequest, error: unknown): void {
    this.ports.onException(error, request.head.transport.host);
    this.#respond(request, { ...failure({ error: 'internal' }), closesConnection: true });
  }

  #admit(request: InFlightRequest): void {
    const { exchange } = request;
    const { method, path, header, transport } = request.head;
    const admission = this.ports.admit(header('host'), header('origin'), transport);
    if (!admission.isAdmitted) {
      this.ports.rejected({ by: admission.by, reason: admission.reason, address: transport.host });
      this.#respond(request, forbidden(admission));
    } else if (this.#shutdownResponse !== undefined) {
      this.#respond(request, this.#shutdownResponse);
    } else if (!request.isWithinLimit) {
      this.ports.rejected({ ...tooManyFromAddress, address: transport.host });
      this.#respond(request, tooManyRequests);
    } else if (isHandshake(method, path, header('upgrade'))) {
      // Only a connection's first request can upgrade it to a WebSocket. If a proxy reuses a connection for an upgrade,
      // closing it makes the proxy retry on another.
      exchange.abort();
    } else if (announcedSizeOf(request) > this.ports.bodySizeMax) {
      this.#rejectUnread(request, tooLarge);
    } else if (request.isChunked && this.ports.elementQuotaOf(transport).debtMs > 0) {
      this.#rejectUnread(request, text(429, `${tooManyRejected}\n`));
    } else {
      exchange.onBody((chunk, isLast) => this.#receive(request, chunk, isLast));
    }
  }

  #track(exchange: HttpExchange): InFlightRequest {
    const { addresses, isSecured } = this.ports;
    const transport = addresses.clientOf(exchange.head.transport, exchange.head.header);
    const isWithinLimit = addresses.enterForwarded(transport);
    const head = { ...exchange.head, transport, onUser: () => this.#onUser(request) };
    if (isSecured) exchange.onSender?.(transport, false);
    const request: InFlightRequest = {
      exchange,
      head,
      isWithinLimit,
      hasResponded: false,
      buffer: empty,
      receivedSize: 0,
      isChunked: head.header('transfer-encoding') !== '',
      chunksCount: 0,
      isUser: !isSecured,
      evict: () => {
        this.ports.rejected({ by: 'evicted', reason: evicted, address: transport.host });
        request.hasResponded = true;
        exchange.abort();
      },
    };
    this.#requestsInFlight += 1;
    exchange.onFinished(() => {
      request.hasResponded = true;
      this.#releaseBody(request);
      this.#responseBudget(transport).release(request);
      if (isWithinLimit) addresses.leaveForwarded(transport);
      this.#requestsInFlight -= 1;
    });
    return request;
  }

  #onUser(request: InFlightRequest): void {
    if (request.isUser || request.hasResponded) return;
    const { transport } = request.head;
    request.isUser = true;
    request.exchange.onSender?.(transport, true);
    if (request.buffer.length > 0) reserve(this.#bodyBudget(transport), request, request.buffer.length);
  }

  #receive(request: InFlightRequest, chunk: Uint8Array, isLast: boolean): void {
    if (request.hasResponded) return;
    const size = request.receivedSize + chunk.length;
    if (++request.chunksCount > smallChunksMax + size / chunkSizeMin) {
      this.ports.rejected({ by: 'protocol', reason: tooManyChunks, address: request.head.transport.host });
      this.#chargeRejected(request);
      request.hasResponded = true;
      request.exchange.abort();
      return;
    }
    const rejection = request.rejection ?? (size > request.buffer.length ? this.#growBuffer(request, size) : undefined);
    if (rejection !== undefined) {
      this.#rejectBody(request, rejection, isLast);
      return;
    }
    request.buffer.set(chunk, request.receivedSize);
    if (!isLast && size > unscreenedSizeMax && request.receivedSize <= unscreenedSizeMax) this.#screen(request);
    request.receivedSize = size;
    if (!isLast) return;
    const body = request.buffer.subarray(0, size);
    this.#releaseBody(request);
    void this.#serve(request, body);
  }

  #screen(request: InFlightRequest): void {
    this.ports.screen?.(request.head).then(
      (rejection) => {
        // If the whole body has arrived meanwhile, `#serve` sends the response.
        if (rejection === undefined || request.receivedSize === 0) return;
        this.#rejectBody(request, rejection, false);
      },
      (error) => this.#fail(request, error),
    );
  }

  /** A rejected body counts against a quota. A chunked one declares no size, so it is first read to its end and discarded. */
  #rejectBody(request: InFlightRequest, rejection: HttpResponse, isLast: boolean): void {
    this.#releaseBody(request);
    request.rejection = rejection;
    if (isLast || !request.isChunked) this.#rejectUnread(request, rejection);
  }

  /**
   * Responds without using the body. The rest of it is still read and discarded, unless the address is over its quota. Then the
   * connection is not read any more, and closes when it times out at the latest.
   */
  #rejectUnread(request: InFlightRequest, rejection: HttpResponse): void {
    const isWithinQuota = this.#chargeRejected(request);
    if (!isWithinQuota) request.exchange.stopReading();
    this.#respond(request, isWithinQuota ? rejection : { ...rejection, closesConnection: true });
  }

  /** Charges a rejected body to its address. Returns false if that is now over its quota. */
  #chargeRejected(request: InFlightRequest): boolean {
    const quota = this.ports.elementQuotaOf(request.head.transport);
    quota.charge(request.chunksCount + announcedSizeOf(request) / rejectedSizePerElement);
    return quota.debtMs === 0;
  }

  /**
   * Makes the buffer hold at least `size` bytes, or returns the rejection. Chunks are not kept separately, because a client
   * can send one byte per chunk, and each array takes about 200 bytes of heap.
   */
  #growBuffer(request: InFlightRequest, size: number): HttpResponse | undefined {
    const { bodySizeMax } = this.ports;
    if (size > bodySizeMax) return tooLarge;
    const previous = request.buffer;
    const capacity = Math.min(bodySizeMax, Math.max(size, 2 * previous.length));
    if (!reserve(this.#bodyBudget(request.head.transport), request, capacity)) return tooManyBodies;
    request.buffer = new Uint8Array(capacity);
    request.buffer.set(previous);
    return undefined;
  }

  #releaseBody(request: InFlightRequest): void {
    this.#bodyBudget(request.head.transport).release(request);
    request.buffer = empty;
    request.receivedSize = 0;
  }

  async #serve(request: InFlightRequest, body: Uint8Array): Promise<void> {
    try {
      this.#respond(request, await this.ports.serve({ ...request.head, body, isAbandoned: () => request.hasResponded }));
    } catch (error) {
      this.#fail(request, error);
    }
  }

  #respond(request: InFlightRequest, response: HttpResponse): void {
    if (request.hasResponded) return;
    const { status, headers, body } = response;
    const size = typeof body === 'string' ? Buffer.byteLength(body) : body.length;
    const contentLength = status === 204 || status === 304 ? undefined : size;
    const hasBody = request.head.method !== 'HEAD' && contentLength !== undefined;
    if (hasBody && size > smallSize && !reserve(this.#responseBudget(request.head.transport), request, size)) {
      this.#respond(request, tooManyUnread);
      return;
    }
    request.hasResponded = true;
    const bytes = !hasBody ? empty : typeof body === 'string' ? Buffer.from(body) : body;
    request.exchange.send({
      status,
      headers,
      body: bytes,
      contentLength,
      closesConnection: this.#shutdownResponse !== undefined || response.closesConnection === true,
    });
  }
}

function reserve(pool: ClientPool, request: InFlightRequest, size: number): boolean {
  const { host } = request.head.transport;
  if (request.isUser) return pool.reserveForUser(request, host, size);
  pool.reserveForUntrusted(request, host, size);
  return true;
}

/** The request's `Content-Length`, or 0 if it has no valid one. */
function announcedSizeOf({ head }: InFlightRequest): number {
  return Math.max(0, Number(head.header('content-length')) || 0);
}
