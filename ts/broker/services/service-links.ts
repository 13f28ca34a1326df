import type { MessagePort } from 'node:worker_threads';
import type { Collected } from '@millrace/common/metrics/registry';
import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { HttpRequest, HttpResponse } from '../../gateway/http/message.js';
import { inProcessTransport } from '../../model/config/listeners.js';
import type { ClusterCommands } from '../../model/ports.js';
import type { ServiceCaller, ServiceName } from '../../model/services.js';
import { PendingRequests } from '../threads/requests.js';
import type { GatewayToService, RestRequest, ServiceToGateway } from './messages.js';

export interface ServiceLinkPorts extends Pick<ClusterCommands, 'createServiceTopic'> {
  /** Asks the cluster thread to start the service. */
  requireService(name: ServiceName): void;
  serve(request: HttpRequest): Promise<HttpResponse>;
  /** Serves the WebSocket protocol on the port. */
  accept(port: MessagePort): void;
}

/** Maximum calls in flight from one gateway to one service. */
const callsMax = 1024;

/** One gateway's links to the node's services. */
export class ServiceLinks implements ServiceCaller {
  readonly #ports: ServiceLinkPorts;
  readonly #links = new Map<ServiceName, ServiceLink>();

  constructor(ports: ServiceLinkPorts) {
    this.#ports = ports;
  }

  call(service: ServiceName, method: string, args: readonly unknown[]): Promise<Result<unknown, Failure>> {
    return this.#linkTo(service).call(method, args);
  }

  /** Called each time that the service's thread starts. */
  attach(service: ServiceName, port: MessagePort): void {
    this.#linkTo(service).attach(port);
  }

  collectMetrics(): readonly Collected[] {
    return [...this.#links.values()].flatMap(({ metrics }) => metrics);
  }

  #linkTo(service: ServiceName): ServiceLink {
    const link = this.#links.get(service) ?? new ServiceLink(service, this.#ports);
    this.#links.set(service, link);
    return link;
  }
}

class ServiceLink {
  metrics: readonly Collected[] = [];
  readonly #name: ServiceName;
  readonly #ports: ServiceLinkPorts;
  readonly #calls = new PendingRequests<Result<unknown, Failure>>();
  /** Calls that wait for the service's thread to start. */
  readonly #unsent: GatewayToService[] = [];
  #port: MessagePort | undefined;

  constructor(name: ServiceName, ports: ServiceLinkPorts) {
    this.#name = name;
    this.#ports = ports;
  }

  async call(method: string, args: readonly unknown[]): Promise<Result<unknown, Failure>> {
    if (this.#calls.count >= callsMax)
      return failed({
        error: 'overloaded',
        message: `${callsMax} requests are waiting for the ${this.#name} service; retry later`,
      });
    if (this.#port === undefined) this.#ports.requireService(this.#name);
    return this.#calls.start((id) => this.#send({ kind: 'call', id, method, args }));
  }

  #send(message: GatewayToService): void {
    if (this.#port === undefined) {
      this.#unsent.push(message);
      return;
    }
    try {
      this.#port.postMessage(message);
    } catch {
      // Copying deeply nested JSON from a client overflows the stack.
      this.#calls.complete(message.id, failed({ error: 'invalid-request', message: 'the request is nested too deeply' }));
    }
  }

  attach(port: MessagePort): void {
    this.#detach();
    this.#port = port;
    port.on('message', (message: ServiceToGateway) => void this.#receive(port, message));
    port.on('close', () => this.#detach());
    for (const message of this.#unsent.splice(0)) this.#send(message);
  }

  #detach(): void {
    if (this.#port === undefined) return;
    this.#port.removeAllListeners('message').removeAllListeners('close');
    this.#port = undefined;
    this.metrics = [];
    const message = `the ${this.#name} service is restarting; the request may or may not have been applied`;
    this.#calls.completeAll(failed({ error: 'timed-out', message }));
  }

  async #receive(port: MessagePort, message: ServiceToGateway): Promise<void> {
    const respond = (response: GatewayToService) => port.postMessage(response);
    switch (message.kind) {
      case 'call-result':
        return this.#calls.complete(message.id, message.result);
      case 'rest-request':
        return respond({
          kind: 'rest-response',
          id: message.id,
          response: await this.#ports.serve(httpRequestOf(message.request)),
        });
      case 'create-topic': {
        const created = await this.#ports.createServiceTopic(message.name);
        return respond({ kind: 'topic-created', id: message.id, failure: created.ok ? undefined : created.error });
      }
      case 'connect':
        return this.#ports.accept(message.port);
      case 'metrics':
        this.metrics = message.collected;
    }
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
