import { afterEach } from 'vitest';
import { Client, type ConnectOptions } from '../../../ts/sdk/core/client.js';
import { codecLoaders } from '../../../ts/sdk/core/compression/loaders.js';
import type { Dial, TransportEvents } from '../../../ts/sdk/core/connection/transport.js';
import { decodeServerMessage, encodeServerMessage } from '../../../ts/wire/proto/messages.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';
import { ModelServer } from './model-server.js';

// Several nodes in front of one model server, on a clock that the test advances. They serve the same data, as gateways do.

interface Link {
  readonly events: TransportEvents;
  /** Messages for the client that a slow link has not delivered yet. */
  held: Uint8Array[] | undefined;
  close(): void;
}

class ModelNode {
  state: 'up' | 'dead' | 'frozen' = 'up';
  isIsolated = false;
  clusterId = 'model';
  dialsCount = 0;
  readonly links = new Set<Link>();

  kill(): void {
    this.state = 'dead';
    this.dropConnections();
  }

  dropConnections(): void {
    for (const link of [...this.links]) {
      link.close();
      setImmediate(() => link.events.onClose({ code: 1006, reason: '' }));
    }
  }

  sayGoodbye(reconnectAfterMs: number): void {
    const goodbye = encodeServerMessage({ goodbye: { reason: 'the node is shutting down', reconnectAfterMs } });
    for (const { events } of [...this.links]) events.onMessage(goodbye);
  }

  /** Delays all messages on the open connections, as a large message on a slow link does. Returns a function that ends it. */
  congest(): () => void {
    const links = [...this.links];
    for (const link of links) link.held = [];
    return () => {
      for (const link of links) {
        for (const bytes of link.held ?? []) link.events.onMessage(bytes);
        link.held = undefined;
      }
    };
  }
}

const clients: Client[] = [];
afterEach(() => Promise.all(clients.splice(0).map((client) => client.destroy())));

export class ModelNodes {
  readonly server = new ModelServer();
  readonly clock = new ManualClock();
  readonly nodes = [new ModelNode(), new ModelNode(), new ModelNode()] as const;
  /** The reasons of all `connection.lost` events. */
  readonly losses: string[] = [];

  readonly #dial: Dial = (url, events) => {
    const nodeId = Number(new URL(url).port);
    const node = this.nodes[nodeId - 1];
    if (node === undefined) throw new Error(`no node at ${url}`);
    node.dialsCount++;
    if (node.state === 'dead') {
      setImmediate(() => events.onClose({ code: 1006, reason: 'ECONNREFUSED' }));
      return { send: () => undefined, close: () => undefined };
    }
    const transport = this.server.dial(url, {
      onOpen: () => node.state === 'up' && events.onOpen(),
      onMessage: (bytes) => {
        if (link.held !== undefined) link.held.push(asSentBy(node, nodeId, bytes));
        else if (node.state === 'up') events.onMessage(asSentBy(node, nodeId, bytes));
      },
      onClose: events.onClose,
    });
    const close = () => {
      node.links.delete(link);
      transport.close(1000, '');
    };
    const link: Link = { events, held: undefined, close };
    node.links.add(link);
    return { send: (bytes) => node.state === 'up' && transport.send(bytes), close };
  };

  /** Creates a client of all three nodes, without waiting for its connection. */
  newClient(options: ConnectOptions = {}): Client {
    const client = new Client('node:1, node:2,node:3', options, {
      name: 'test',
      dial: this.#dial,
      clock: this.clock,
      random: () => 0.5,
      codecs: codecLoaders,
      observe: (name, detail) => name === 'connection.lost' && 'reason' in detail && this.losses.push(detail.reason),
      onWake: () => () => undefined,
    });
    clients.push(client);
    return client;
  }

  async connect(options: ConnectOptions = {}): Promise<Client> {
    const client = this.newClient(options);
    await this.run(0);
    return client;
  }

  /** Lets time pass. Messages take no time, and timers run in steps of 50 ms. */
  async run(ms: number): Promise<void> {
    for (let left = ms, step = 0; left >= 0; left -= 50, step = 50) {
      this.clock.advance(step);
      for (let turn = 0; turn < 40; turn++) {
        await new Promise(setImmediate);
        this.clock.advance(0);
      }
    }
  }
}

function asSentBy({ clusterId, isIsolated }: ModelNode, nodeId: number, bytes: Uint8Array): Uint8Array {
  const decoded = decodeServerMessage(bytes);
  if (!decoded.ok) throw new Error(decoded.error);
  const message = decoded.value;
  const { requestId } = message;
  if (message.body === 'pong') return encodeServerMessage({ requestId, pong: { isIsolated } });
  if (message.body !== 'welcome') return bytes;
  return encodeServerMessage({ requestId, welcome: { ...message.welcome, nodeId, clusterId, isIsolated } });
}
