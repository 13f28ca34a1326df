import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { failed, ok } from '@millrace/common/result';
import type { GatewaySettings } from '../../../ts/gateway/settings.js';
import { type ClusterNode, noNode } from '../../../ts/model/cluster.js';
import type { ClusterView } from '../../../ts/model/ports.js';
import type { PartitionRole } from '../../../ts/model/replication.js';
import { readHandshake } from '../../../ts/rpc/peer/handshake.js';
import { encodeHandshake, type Hello, isHello } from '../../../ts/rpc/peer/hello.js';
import { detach } from '../../../ts/rpc/peer/transport.js';
import { Client } from './client.js';
import { MemoryCluster } from './memory-cluster.js';
import type { StoredBatch } from './memory-shard.js';
import { ReplicaShard } from './replica-shard.js';
import { type Partitions, TestGateway } from './test-gateway.js';

// Test fixture: three gateways that proxy for each other over real sockets and replication links. They share the topic `t`, and
// the test plays the controller.

class NodeCluster extends MemoryCluster {
  nodeId = 1;
  nodes: readonly ClusterNode[] = [];
  controllerId = 1;

  override get view(): ClusterView {
    return { ...super.view, nodeId: this.nodeId, nodes: this.nodes, controllerId: this.controllerId };
  }
}

export class TestNode {
  readonly nodeId: number;
  readonly cluster = new NodeCluster();
  readonly shard = new ReplicaShard();
  readonly test: TestGateway;
  /** The proxy connections that this node has accepted. */
  readonly sockets = new Set<Socket>();
  /** The replication links that it has accepted. Each is relayed to `#linkServer`, so that the test can still cut it. */
  readonly links = new Set<Socket>();
  acceptsLinks = true;
  /** Metadata changes that this node has not applied yet. */
  readonly backlog: (() => void)[] = [];
  readonly #server = createServer({ noDelay: true }, (socket) => this.#accept(socket));
  readonly #linkServer = createServer({ noDelay: true }, (socket) => this.#adoptLink(socket));

  constructor(nodeId: number, settings: Partial<GatewaySettings>, partitions: Partitions) {
    this.nodeId = nodeId;
    this.cluster.nodeId = nodeId;
    this.cluster.syncMetadata = async () => (this.backlog.length === 0 ? ok(undefined) : failed({ error: 'timed-out' }));
    this.test = new TestGateway(settings, undefined, this, partitions);
  }

  async start(): Promise<ClusterNode> {
    await this.test.start();
    for (const server of [this.#server, this.#linkServer]) await once(server.listen(0, '127.0.0.1'), 'listening');
    const { nodeId, peer } = this;
    return {
      nodeId,
      brokerEpoch: 1,
      state: 'active',
      rack: undefined,
      shardsCount: 1,
      version: '0',
      metadataVersions: { min: 1, max: 3 },
      peer,
      gateway: '',
      kafka: [],
    };
  }

  get peer(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Replace this to play the leader's end of proxy connections. */
  serve = (socket: Socket, nodeId: number) => this.test.gateway.acceptProxy(socket, nodeId);

  #accept(socket: Socket): void {
    onHello(socket, (hello) => {
      const accepted = hello.plane.kind === 'proxy' ? this.sockets : this.links;
      accepted.add(socket);
      socket.on('close', () => accepted.delete(socket));
      if (hello.plane.kind === 'proxy') this.serve(this.#welcome(socket), hello.from.nodeId);
      else if (this.acceptsLinks) this.#relayLink(socket, hello);
      else socket.destroy();
    });
  }

  #welcome(socket: Socket): Socket {
    socket.write(encodeHandshake({ version: 1, from: { clusterId: 'test-cluster', nodeId: this.nodeId, brokerEpoch: 1 } }));
    return socket;
  }

  #relayLink(socket: Socket, hello: Hello): void {
    const relay = connect({ host: '127.0.0.1', port: (this.#linkServer.address() as AddressInfo).port, noDelay: true });
    relay.write(encodeHandshake(hello));
    relay.on('error', () => undefined).on('close', () => socket.destroy());
    socket.on('close', () => relay.destroy());
    socket.pipe(relay).pipe(socket);
  }

  #adoptLink(socket: Socket): void {
    onHello(socket, ({ from, plane }) => {
      const connection = detach(this.#welcome(socket));
      if (connection !== undefined && plane.kind === 'replication')
        this.test.thread.shard.replication.adopt({ ...connection, from, plane });
    });
  }

  /** Tells the real shard these roles, and the nodes of the view. */
  applyRoles(roles: readonly PartitionRole[]): void {
    this.test.thread.shard.applyRoles({
      shard: 0,
      clusterId: 'test-cluster',
      nodeId: this.nodeId,
      nodes: this.cluster.nodes,
      roles,
    });
  }

  catchUp(): void {
    for (const apply of this.backlog.splice(0)) apply();
  }

  cutConnections(): void {
    for (const socket of [...this.sockets, ...this.links]) socket.destroy();
  }

  stop(): void {
    this.#server.close();
    this.#linkServer.close();
    this.cutConnections();
    this.test.stop();
  }
}

function onHello(socket: Socket, handle: (hello: Hello) => void): void {
  readHandshake(socket, 60_000, (hello) => {
    if (hello.ok && isHello(hello.value)) handle(hello.value);
  });
}

export interface Election {
  /** How many batches are above the new leader's high watermark. */
  readonly lagCount?: number;
  /** How many committed batches the new leader lacks, after an unclean election. */
  readonly lostCount?: number;
  /** The nodes that learn of the election only when they catch up. */
  readonly behind?: readonly number[];
}

export class TestNodes {
  readonly all: readonly TestNode[];
  readonly #clients: Client[] = [];

  constructor(settings: Partial<GatewaySettings>, partitions: Partitions) {
    this.all = [1, 2, 3].map((nodeId) => new TestNode(nodeId, settings, partitions));
  }

  node(nodeId: number): TestNode {
    const node = this.all[nodeId - 1];
    if (node === undefined) throw new Error(`there is no node ${nodeId}`);
    return node;
  }

  async connect(nodeId: number): Promise<Client> {
    const client = await Client.open(this.node(nodeId).test.port);
    this.#clients.push(client);
    return client;
  }

  /** Starts the nodes, and adds them and the topic to every view. */
  protected async register(partitionsCount: number): Promise<void> {
    const registered = await Promise.all(this.all.map((node) => node.start()));
    for (const node of this.all) {
      node.cluster.nodes = registered;
      node.cluster.add('t', partitionsCount);
      node.applyRoles([]);
    }
  }

  /** Marks a node as fenced in the views of the others. */
  fence(fencedId: number): void {
    this.publish([fencedId], (node) => {
      const { cluster } = node;
      cluster.nodes = cluster.nodes.map((each) => (each.nodeId === fencedId ? { ...each, state: 'fenced' } : each));
      node.applyRoles([]);
      cluster.notifyOfNodes();
    });
  }

  protected publish(behind: readonly number[], apply: (node: TestNode) => void): void {
    for (const node of this.all) node.backlog.push(() => apply(node));
    for (const node of this.all) if (!behind.includes(node.nodeId)) node.catchUp();
  }

  stop(): void {
    for (const client of this.#clients) client.close();
    for (const node of this.all) node.stop();
  }
}

interface PartitionState {
  leader: number;
  leaderEpoch: number;
  /** The log as of the last election. */
  log: readonly StoredBatch[];
  /** Whether the leader has learned of its election. Until then `log` is current. */
  isLed: boolean;
}

/** Nodes whose shards the test scripts. A partition's handle is its number on every node. */
export class MemoryNodes extends TestNodes {
  readonly #partitions: PartitionState[] = [];

  /** `leaders` has the first leader of each partition. */
  static async start(leaders: readonly number[], settings: Partial<GatewaySettings> = {}) {
    const nodes = new MemoryNodes(settings, 'scripted');
    await nodes.register(leaders.length);
    for (const [partition, leader] of leaders.entries()) {
      nodes.#partitions.push({ leader: noNode, leaderEpoch: 0, log: [], isLed: false });
      nodes.elect(partition, leader);
    }
    return nodes;
  }

  /** The partition's committed batches. */
  logOf(partition: number): readonly StoredBatch[] {
    const { leader, log, isLed } = this.#partitions[partition] as PartitionState;
    return isLed ? this.node(leader).shard.logOf(partition) : log;
  }

  /** Starts a new leader epoch. `leader` may be the current leader, or `noNode`. */
  elect(partition: number, leader: number, { lagCount = 0, lostCount = 0, behind = [] }: Election = {}): void {
    const earlier = this.#partitions[partition] as PartitionState;
    const whole = earlier.isLed ? this.node(earlier.leader).shard.depose(partition) : earlier.log;
    const state = { leader, leaderEpoch: earlier.leaderEpoch + 1, log: whole.slice(0, whole.length - lostCount), isLed: false };
    this.#partitions[partition] = state;
    this.publish(behind, ({ nodeId, shard, cluster }) => {
      const { leaderEpoch, log } = state;
      shard.resign(partition);
      if (nodeId === leader) {
        shard.lead(partition, leaderEpoch, log, lagCount);
        state.isLed = true;
        if (this.#partitions[partition] !== state) shard.depose(partition);
      }
      // A follower's thread must run before it can lead again, so no append can wait in its ring until then.
      if (nodeId !== leader) shard.runAll();
      const handle = nodeId === leader ? partition : -1;
      cluster.changePartition('t', partition, { handle, leader, leaderEpoch, replicas: [1, 2, 3], isr: [1, 2, 3] });
    });
  }
}
