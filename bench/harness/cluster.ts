import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';
import type { Server } from './child-server.js';

/** A node's ports on 127.0.0.1, which it keeps across restarts. Apache Kafka has no gateway. */
export interface PlannedNode {
  readonly nodeId: number;
  readonly kafkaPort: number;
  readonly gatewayPort: number;
  readonly peerPort: number;
}

/**
 * Chooses ports for three nodes. They lie below the range of outgoing connections, one of which could otherwise take a port
 * while its node is down. This process holds the first port of the block, so that no other cluster picks the same one.
 */
export async function planNodes(): Promise<readonly PlannedNode[]> {
  const base = 20_000 + 10 * randomInt(1000);
  try {
    await once(createServer().listen(base, '127.0.0.1').unref(), 'listening');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
    return planNodes();
  }
  return [1, 2, 3].map((nodeId) => ({
    nodeId,
    kafkaPort: base + nodeId,
    gatewayPort: base + 3 + nodeId,
    peerPort: base + 6 + nodeId,
  }));
}

/** Three nodes of Millrace or of Apache Kafka, with IDs from 1. */
export class Cluster {
  readonly nodes: readonly PlannedNode[];
  readonly #launchers: readonly (() => Promise<Server>)[];
  readonly #servers: Server[];

  private constructor(nodes: readonly PlannedNode[], launchers: readonly (() => Promise<Server>)[], servers: Server[]) {
    this.nodes = nodes;
    this.#launchers = launchers;
    this.#servers = servers;
  }

  /** Each launcher starts one node on its data directory, and resolves once it is ready. */
  static async start(nodes: readonly PlannedNode[], launchers: readonly (() => Promise<Server>)[]): Promise<Cluster> {
    return new Cluster(nodes, launchers, await Promise.all(launchers.map((launch) => launch())));
  }

  get pid(): readonly number[] {
    return this.#servers.map(({ pid }) => pid);
  }

  get kafkaAddresses(): readonly string[] {
    return this.nodes.map(({ kafkaPort }) => `127.0.0.1:${kafkaPort}`);
  }

  get address(): string {
    return this.kafkaAddresses.join(',');
  }

  /** The node's latest process. */
  server(nodeId: number): Server {
    return ofNode(this.#servers, nodeId);
  }

  /** Starts a node whose process has ended. */
  async restart(nodeId: number): Promise<void> {
    this.#servers[nodeId - 1] = await ofNode(this.#launchers, nodeId)();
  }

  async kill(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.end('SIGKILL')));
  }
}

export function ofNode<T>(items: readonly T[], nodeId: number): T {
  const item = items[nodeId - 1];
  if (item === undefined) throw new Error(`the cluster has no node ${nodeId}`);
  return item;
}
