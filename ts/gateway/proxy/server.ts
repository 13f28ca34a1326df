import type { PeerSocket } from '../../rpc/peer/transport.js';
import type { Deadlines } from '../deadlines.js';
import { LeaderWaits } from '../leader-waits.js';
import { type ProxySettings, windowOf } from './budgets.js';
import { ServedGateway, type ServedGatewayPorts } from './served-gateway.js';

export type ProxyServerPorts = Omit<ServedGatewayPorts, 'waits' | 'isDraining' | 'onStarted' | 'onClosed'> & {
  readonly deadlines: Deadlines;
};

/** More connections than a node has gateways, allowing for as many again that are being replaced. */
const connectionsPerNodeMax = 512;

/** Serves the gateways of other nodes with the partitions that this node leads. Runs on a gateway thread. */
export class ProxyServer {
  readonly #settings: ProxySettings;
  readonly #ports: ServedGatewayPorts;
  readonly #connections = new Set<ServedGateway>();
  #state: 'open' | 'draining' | 'closed' = 'open';

  constructor(settings: ProxySettings, { deadlines, ...ports }: ProxyServerPorts) {
    this.#settings = settings;
    this.#ports = {
      ...ports,
      // The connections' windows bound what waits here.
      waits: new LeaderWaits(deadlines, Number.POSITIVE_INFINITY),
      isDraining: () => this.#state !== 'open',
      onStarted: (started) => this.#closeEarlier(started),
      onClosed: (closed) => this.#connections.delete(closed),
    };
  }

  /** Whether a write has started and has no response yet. */
  get hasWrites(): boolean {
    return [...this.#connections].some(({ hasWrites }) => hasWrites);
  }

  /** Takes over a connection from node `nodeId` whose handshake is complete. */
  accept(socket: PeerSocket, nodeId: number): void {
    const count = [...this.#connections].filter((each) => each.nodeId === nodeId).length;
    if (this.#state === 'closed' || count >= connectionsPerNodeMax) socket.destroy();
    else
      this.#connections.add(new ServedGateway(socket, nodeId, windowOf(this.#settings, this.#ports.routing.view), this.#ports));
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
