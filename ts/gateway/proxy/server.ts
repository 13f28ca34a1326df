import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Appended } from '../../model/ports.js';
import type { ForwardedEvent } from '../../native/fast-path.js';
import type { PeerSocket } from '../../rpc/peer/transport.js';
import { parseJson } from '../../rpc/schema.js';
import type { Produce } from '../operations/produce.js';
import { LeaderWaits } from '../partitions/leader-waits.js';
import type { Deadlines } from '../requests/deadlines.js';
import { resultsOf } from '../sockets/fast-path-results.js';
import { type ProxySettings, windowOf } from './budgets.js';
import { appendForwarded, forOtherNode, stopping, whenLeading } from './leader-calls.js';
import type { Forwarding } from './leader-link.js';
import { appendContext, type Target } from './protocol.js';
import { ServedGateway, type ServedGatewayPorts } from './served-gateway.js';

export type ProxyServerPorts = Omit<ServedGatewayPorts, 'waits' | 'onStarted' | 'onClosed'> & {
  readonly produce: Produce;
  readonly deadlines: Deadlines;
  readonly forwarding: Forwarding;
};

/** More connections than a node has gateways, allowing for as many again that are being replaced. */
const connectionsPerNodeMax = 512;

const malformed: Failure = { error: 'invalid-request', message: 'a forwarded batch names an invalid transaction or import' };

/** Serves the gateways of other nodes with the partitions that this node leads. Runs on a gateway thread. */
export class ProxyServer {
  readonly #settings: ProxySettings;
  readonly #ports: ServedGatewayPorts;
  readonly #forwarding: Forwarding;
  readonly #produce: Produce;
  readonly #connections = new Set<ServedGateway>();
  #state: 'open' | 'draining' | 'closed' = 'open';

  constructor(settings: ProxySettings, { deadlines, forwarding, produce, ...ports }: ProxyServerPorts) {
    this.#forwarding = forwarding;
    this.#produce = produce;
    this.#settings = settings;
    this.#ports = {
      ...ports,
      // The connections' windows bound what waits here.
      waits: new LeaderWaits(deadlines, Number.POSITIVE_INFINITY),
      onStarted: (started) => this.#closeEarlier(started),
      onClosed: (closed) => this.#connections.delete(closed),
    };
  }

  /** Whether a write has started and has no response yet. */
  get hasWrites(): boolean {
    return this.#forwarding.native.hasForwardedWrites();
  }

  /** Takes over a connection from node `nodeId` whose handshake is complete. */
  accept(socket: PeerSocket, nodeId: number): void {
    const count = [...this.#connections].filter((each) => each.nodeId === nodeId).length;
    const window = windowOf(this.#settings, this.#ports.routing.view);
    if (this.#state === 'closed' || count >= connectionsPerNodeMax) socket.destroy();
    else this.#connections.add(new ServedGateway(socket, nodeId, window, this.#ports));
  }

  /** Serves the batches that have come on replication links and that native/src/fast_path/forwarded.rs has left to TypeScript. */
  handleLinkEvents(): void {
    for (const event of this.#forwarding.native.takeForwardedEvents()) this.#serve(event);
  }

  #serve({ link, number, append, outcome }: ForwardedEvent): void {
    const { native, failureOf, wake } = this.#forwarding;
    const respond = (result: Result<Appended, Failure>) => {
      native.respondToForwarded(link, number, result.ok ? result.value : JSON.stringify(forOtherNode(result.error)));
      wake();
    };
    if (append === undefined) {
      resultsOf([outcome], failureOf, this.#produce.count.rejected).forEach(respond);
      return;
    }
    const fields = parseJson(appendContext, Buffer.from(append.context || '{}'));
    whenLeading(this.#ports, `link ${link}`, append.target as Target, append.batch, (found, batch) => {
      if (!native.isLinkOpen(link)) return;
      try {
        if (!found.ok) respond(found);
        else if (fields === undefined) respond(failed(malformed));
        else if (this.#state !== 'open') respond(failed(stopping));
        else appendForwarded(this.#produce, found.value, fields, batch, respond);
      } catch (error) {
        this.#ports.onException({ method: 'append' }, error);
        // The batch may have reached the store.
        respond(failed({ error: 'leader-changed' }));
      }
    });
  }

  onViewChanged(): void {
    this.#ports.waits.wake();
  }

  /** Rejects new writes, so that none is in flight when the connections close. */
  drain(): void {
    this.#state = 'draining';
  }

  close(): void {
    this.#state = 'closed';
    for (const connection of [...this.#connections]) connection.close('this node is shutting down');
  }

  #closeEarlier(started: ServedGateway): void {
    for (const other of [...this.#connections]) {
      const isSameGateway = other.nodeId === started.nodeId && other.gateway === started.gateway;
      if (isSameGateway && other !== started) other.close('the gateway has connected again');
    }
  }
}
