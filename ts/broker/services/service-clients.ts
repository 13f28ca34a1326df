// The gateway's end of its channel to each service. A *gateway* is the part of a data thread that serves clients. A *service* is
// a built-in feature, such as the schema registry, that runs on a worker thread of its own.
//
// Calls go both ways. The gateway forwards clients' requests to the service, and has it started on first use. The service sends
// its own REST requests and SDK connections back to the gateway (gateway-client.ts).

import type { MessagePort } from 'node:worker_threads';
import type { Collected } from '@millrace/common/metrics/registry';
import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { HttpRequest, HttpResponse } from '../../gateway/http/message.js';
import { inProcessTransport } from '../../model/config/listeners.js';
import type { ServiceCaller, ServiceName } from '../../model/services.js';
import { ThreadChannel } from '../../rpc/thread-channel.js';
import type { GatewayForServices, RestRequest, ServiceThread } from './messages.js';

export interface ServiceClientPorts extends Omit<GatewayForServices, 'serve' | 'publishMetrics'> {
  /** Asks the cluster thread to start the service. */
  requireService(name: ServiceName): void;
  serve(request: HttpRequest): Promise<HttpResponse>;
}

/** Maximum calls in flight from one gateway to one service. */
const callsMax = 1024;

/** One gateway's clients for the node's services. */
export class ServiceClients implements ServiceCaller {
  readonly #ports: ServiceClientPorts;
  readonly #clients = new Map<ServiceName, ServiceClient>();

  constructor(ports: ServiceClientPorts) {
    this.#ports = ports;
  }

  call(service: ServiceName, method: string, args: readonly unknown[]): Promise<Result<unknown, Failure>> {
    return this.#clientFor(service).call(method, args);
  }

  /** Called each time that the service's thread starts. */
  attach(service: ServiceName, port: MessagePort): void {
    this.#clientFor(service).attach(port);
  }

  collectMetrics(): readonly Collected[] {
    return [...this.#clients.values()].flatMap(({ metrics }) => metrics);
  }

  #clientFor(service: ServiceName): ServiceClient {
    return this.#clients.getOrInsertComputed(service, () => new ServiceClient(service, this.#ports));
  }
}

class ServiceClient {
  metrics: readonly Collected[] = [];
  readonly #name: ServiceName;
  readonly #ports: ServiceClientPorts;
  #callsCount = 0;
  /** The calls that wait for the service's thread to start. */
  readonly #waiting: ((channel: ThreadChannel<ServiceThread>) => void)[] = [];
  #channel: ThreadChannel<ServiceThread> | undefined;

  constructor(name: ServiceName, ports: ServiceClientPorts) {
    this.#name = name;
    this.#ports = ports;
  }

  async call(method: string, args: readonly unknown[]): Promise<Result<unknown, Failure>> {
    if (this.#callsCount >= callsMax)
      return failed({
        error: 'overloaded',
        message: `${callsMax} requests are waiting for the ${this.#name} service; retry later`,
      });
    if (this.#channel === undefined) this.#ports.requireService(this.#name);
    this.#callsCount += 1;
    const channel = this.#channel ?? (await new Promise<ThreadChannel<ServiceThread>>((resolve) => this.#waiting.push(resolve)));
    try {
      return await channel.call.handle(method, args);
    } catch {
      // Copying deeply nested JSON from a client overflows the stack.
      return failed({ error: 'invalid-request', message: 'the request is nested too deeply' });
    } finally {
      this.#callsCount -= 1;
    }
  }

  attach(port: MessagePort): void {
    const message = `the ${this.#name} service is restarting; the request may or may not have been applied`;
    const channel = new ThreadChannel<ServiceThread>(port, { closedResult: failed<Failure>({ error: 'timed-out', message }) });
    channel.serve({
      ...this.#ports,
      serve: (request) => this.#ports.serve(httpRequestOf(request)),
      publishMetrics: (collected) => {
        this.metrics = collected;
      },
    } satisfies GatewayForServices);
    port.on('close', () => {
      if (this.#channel !== channel) return;
      this.#channel = undefined;
      this.metrics = [];
    });
    this.#channel = channel;
    for (const resolve of this.#waiting.splice(0)) resolve(channel);
  }
}

function httpRequestOf({ method, url, headers, body }: RestRequest): HttpRequest {
  const { pathname, searchParams } = new URL(url);
  return {
    method,
    path: pathname,
    query: searchParams,
    header: (name) => headers[name] ?? '',
    body,
    transport: inProcessTransport,
  };
}
