// How a service reaches the cluster. A *service* is a built-in feature, such as the schema registry, that runs on a worker thread
// of its own as a client of its node. It uses the ordinary SDK and REST API, but over message ports to the node's *gateways* (the
// threads that serve clients) instead of sockets. service-clients.ts is the other end.

import { randomInt } from 'node:crypto';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { MillraceError } from '@millrace/client';
import type { CloseInfo, Transport, TransportEvents } from '@millrace/client/internal/core/connection/transport';
import type { Collected } from '@millrace/common/metrics/registry';
import { errors, type Failure, retryOf } from '@millrace/protocol/errors';
import { methodProxy } from '../../model/method-proxy.js';
import type { JobRuns, RunPermit } from '../../model/schedule.js';
import type { ServiceName } from '../../model/services.js';
import { ThreadChannel } from '../../rpc/thread-channel.js';
import type { GatewayForServices, ServiceThread } from './messages.js';

const closedAbnormally: CloseInfo = { code: 1006, reason: '' };

/** A service's client for the node's gateways. Runs on the service's thread. */
export class GatewayClient {
  readonly #gateways: readonly ThreadChannel<GatewayForServices>[];
  /** The gateway that gets this service's requests. Using one keeps their effects visible to each other. */
  readonly #home: ThreadChannel<GatewayForServices>;

  constructor(ports: readonly MessagePort[], service: ServiceThread) {
    this.#gateways = ports.map((port) => new ThreadChannel<GatewayForServices>(port, { keepsThreadAlive: true }).serve(service));
    this.#home = this.#gateways[randomInt(ports.length)] as ThreadChannel<GatewayForServices>;
  }

  /** Opens a connection for the SDK. ts/gateway/websocket/in-process.ts is its other end. */
  dial(events: TransportEvents): Transport {
    const { port1: port, port2: remote } = new MessageChannel();
    let closed = closedAbnormally;
    this.#home.send.accept(remote);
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
    const { status, headers, body } = await this.#home.call.serve(request);
    return new Response(body.length === 0 ? null : body, { status, headers });
  }

  async createServiceTopic(name: string): Promise<void> {
    const created = await this.#home.call.createServiceTopic(name);
    if (!created.ok && created.error.error !== 'topic-exists') throw errorOf(`could not create ${name}`, created.error);
  }

  serviceOn<Api>(nodeId: number, service: ServiceName): Api {
    return methodProxy(async (method, args) => {
      const result = await this.#home.call.callService(nodeId, { service, method, args });
      if (result.ok) return result.value;
      throw errorOf(`node ${nodeId}`, result.error);
    });
  }

  permitRuns(runs: JobRuns): Promise<RunPermit> {
    return this.#home.call.permitRuns(runs);
  }

  publishMetrics(metrics: readonly Collected[]): void {
    const collected = metrics.map(({ metric, samples }) => ({ metric, samples: [...samples] }));
    for (const { send } of this.#gateways) send.publishMetrics(collected);
  }
}

function errorOf(subject: string, failure: Failure): MillraceError {
  const reason = failure.message ?? errors[failure.error].text;
  return new MillraceError(failure.error, `${subject}: ${reason}`, retryOf(failure) !== 'never');
}
