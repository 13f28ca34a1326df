import { Client, type ConnectOptions } from '@millrace/client/internal/core/client';
import { codecLoaders } from '@millrace/client/internal/core/compression/loaders';
import { Connection } from '@millrace/client/internal/core/connection/connection';
import type { Dial, TransportEvents } from '@millrace/client/internal/core/connection/transport';
import { DirectConnection } from '@millrace/client/internal/core/direct/direct-connection';
import { nodeRuntime } from '@millrace/client/internal/node/runtime';
import { decodeClientMessage, decodeServerMessage, encodeServerMessage } from '@millrace/protocol/proto/messages';
import { onTestFinished } from 'vitest';
import { ManualClock } from '../../support/gateway/memory-cluster.js';
import { ModelServer } from './model-server.js';
import { wireError } from './model-session.js';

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
  hasUnreachableLeader = false;
  /** A crowded node asks its clients to slow down with this. */
  paceMs = 0;
  pingsCount = 0;
  clusterId = 'model';
  dialsCount = 0;
  /** Whether the node has not learned of any topic yet, and rejects subscriptions. */
  isLagging = false;
  /** The partitions of the batches that this node has received and pushed. */
  readonly produced = new Set<number>();
  readonly pushed = new Set<number>();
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

export class ModelNodes {
  readonly server = new ModelServer();
  readonly clock = new ManualClock();
  readonly nodes = [new ModelNode(), new ModelNode(), new ModelNode()] as const;
  /** The reasons of all `connection.lost` events. */
  readonly losses: string[] = [];

  /** The reasons of all `direct.lost` events. */
  readonly directLosses: string[] = [];
  readonly dialed: string[] = [];

  /** The nodes to which the address `balancer` leads, one attempt after the other. */
  balanced = [1, 2, 3];
  random = () => 0.5;
  #balancedCount = 0;

  readonly #dial: Dial = (url, events) => {
    this.dialed.push(url);
    const nodeId = Number(new URL(url).port || this.balanced[this.#balancedCount++ % this.balanced.length]);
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
    const send = (bytes: Uint8Array) => {
      const decoded = decodeClientMessage(bytes);
      if (node.state !== 'up' || !decoded.ok) return;
      const message = decoded.value;
      if (message.body === 'ping') node.pingsCount++;
      if (message.body === 'produce') for (const { partition } of message.produce.entries) node.produced.add(partition);
      if (message.body !== 'subscribe' || !node.isLagging) return transport.send(bytes);
      setImmediate(() =>
        events.onMessage(encodeServerMessage({ requestId: message.requestId, error: wireError('unknown-topic') })),
      );
    };
    return { send, close };
  };

  /** Opens a bare connection. */
  async open(urls = ['ws://balancer/v1']): Promise<Connection> {
    const times = { requestTimeoutMs: 30_000, connectTimeoutMs: 5_000, pingTimeoutMs: 30_000 };
    const connection = new Connection(
      { urls, client: 'test', backoff: { initialMs: 100, maxMs: 5_000 }, ...times },
      { ...nodeRuntime, dial: this.#dial, clock: this.clock, random: () => this.random() },
    );
    onTestFinished(() => connection.close());
    await this.run(0);
    return connection;
  }

  /** Creates a client, without waiting for its connection. By default it uses one node at a time, as a browser does. */
  newClient(options: ConnectOptions = {}, addresses = 'node:1, node:2,node:3'): Client {
    const client = new Client(
      addresses,
      { directConnections: false, ...options },
      {
        name: 'test',
        dial: this.#dial,
        clock: this.clock,
        random: () => this.random(),
        codecs: codecLoaders,
        messages: nodeRuntime.messages,
        observe: (name, detail) => {
          if (name === 'connection.lost' && 'reason' in detail) this.losses.push(detail.reason);
          if (name === 'direct.lost' && 'reason' in detail) this.directLosses.push(detail.reason);
        },
        directConnection: DirectConnection,
        onWake: () => () => undefined,
      },
    );
    onTestFinished(() => client.destroy());
    return client;
  }

  async connect(options: ConnectOptions = {}, addresses?: string): Promise<Client> {
    const client = this.newClient(options, addresses);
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

function asSentBy(
  { clusterId, pushed, isIsolated, hasUnreachableLeader, paceMs }: ModelNode,
  nodeId: number,
  bytes: Uint8Array,
): Uint8Array {
  const decoded = decodeServerMessage(bytes);
  if (!decoded.ok) throw new Error(decoded.error);
  const message = decoded.value;
  const { requestId } = message;
  if (message.body === 'push') pushed.add(message.push.partition);
  if (message.body === 'pong') return encodeServerMessage({ requestId, pong: { isIsolated, hasUnreachableLeader, paceMs } });
  if (message.body !== 'welcome') return bytes;
  const own = { nodeId, clusterId, isIsolated, hasUnreachableLeader, limits: { ...message.welcome.limits, paceMs } };
  return encodeServerMessage({ requestId, welcome: { ...message.welcome, ...own } });
}
