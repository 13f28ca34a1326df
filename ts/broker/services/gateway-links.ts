import { randomInt } from 'node:crypto';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { MillraceError } from '@millrace/client';
import type { CloseInfo, Transport, TransportEvents } from '@millrace/client/internal/core/connection/transport';
import type { Collected } from '@millrace/common/metrics/registry';
import type { Result } from '@millrace/common/result';
import { errors, type Failure, retryOf } from '@millrace/protocol/errors';
import type { HttpResponse } from '../../gateway/http/message.js';
import { PendingRequests } from '../threads/requests.js';
import type { GatewayToService, ServiceToGateway } from './messages.js';

type CallHandler = (method: string, args: readonly unknown[]) => Promise<Result<unknown, Failure>>;

const closedAbnormally: CloseInfo = { code: 1006, reason: '' };

/** A service's links to the node's gateways. Runs on the service's thread. */
export class GatewayLinks {
  readonly #ports: readonly MessagePort[];
  readonly #onCall: CallHandler;
  /** The gateway that gets this service's requests. Using one keeps their effects visible to each other. */
  readonly #home: MessagePort | undefined;
  readonly #restRequests = new PendingRequests<HttpResponse>();
  readonly #topicRequests = new PendingRequests<Failure | undefined>();

  constructor(ports: readonly MessagePort[], onCall: CallHandler) {
    this.#ports = ports;
    this.#onCall = onCall;
    this.#home = ports[randomInt(ports.length)];
    for (const port of ports) port.on('message', (message: GatewayToService) => void this.#receive(port, message));
  }

  /** Opens a connection for the SDK. ts/gateway/websocket/in-process.ts is its other end. */
  dial(events: TransportEvents): Transport {
    const { port1: port, port2: remote } = new MessageChannel();
    let closed = closedAbnormally;
    this.#home?.postMessage({ kind: 'connect', port: remote } satisfies ServiceToGateway, [remote]);
    port.on('message', (message: Uint8Array | CloseInfo) => {
      if (message instanceof Uint8Array) events.onMessage(message);
      else closed = message;
    });
    port.on('close', () => events.onClose(closed));
    queueMicrotask(() => events.onOpen());
    return {
      send: (bytes) => {
        // The SDK encodes each message anew and does not use it again, so its buffer is handed over unless it may be pooled.
        const owned = bytes.length > Buffer.poolSize ? bytes : new Uint8Array(bytes);
        port.postMessage(owned, [owned.buffer as ArrayBuffer]);
      },
      close: (code, reason) => {
        closed = { code, reason };
        port.close();
      },
    };
  }

  async fetch(path: string | URL, init?: RequestInit): Promise<Response> {
    const given = new Request(new URL(path, 'http://localhost'), init);
    const request = {
      method: given.method,
      url: given.url,
      headers: Object.fromEntries(given.headers),
      body: new Uint8Array(await given.arrayBuffer()),
    };
    const { status, headers, body } = await this.#restRequests.start((id) => this.#send({ kind: 'rest-request', id, request }));
    return new Response(body.length === 0 ? null : body, { status, headers });
  }

  async createServiceTopic(name: string): Promise<void> {
    const failure = await this.#topicRequests.start((id) => this.#send({ kind: 'create-topic', id, name }));
    if (failure === undefined || failure.error === 'topic-exists') return;
    const reason = failure.message ?? errors[failure.error].text;
    throw new MillraceError(failure.error, `could not create ${name}: ${reason}`, retryOf(failure) !== 'never');
  }

  publishMetrics(metrics: readonly Collected[]): void {
    const collected = metrics.map(({ metric, samples }) => ({ metric, samples: [...samples] }));
    for (const port of this.#ports) this.#send({ kind: 'metrics', collected }, port);
  }

  #send(message: ServiceToGateway, port = this.#home): void {
    port?.postMessage(message);
  }

  async #receive(port: MessagePort, message: GatewayToService): Promise<void> {
    const { id } = message;
    switch (message.kind) {
      case 'call':
        return this.#send({ kind: 'call-result', id, result: await this.#onCall(message.method, message.args) }, port);
      case 'rest-response':
        return this.#restRequests.complete(id, message.response);
      case 'topic-created':
        return this.#topicRequests.complete(id, message.failure);
    }
  }
}
