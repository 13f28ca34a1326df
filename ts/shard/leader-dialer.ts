// In replication, the follower opens the connection. A shard, the storage of one thread, needs one such link to each shard of
// another node that leads some of its partitions. This file makes the connections and retries them with a backoff, and
// replication.ts hands them to Rust. A run is the life of a node's process, and each has its own broker epoch.

import type { Clock } from '@millrace/common/clock';
import type { DebugLog } from '../model/ports.js';
import type { RoleUpdate } from '../model/replication.js';
import type { PeerShard } from '../native/replication.js';
import type { DialedConnection, dialPeer } from '../rpc/peer/dial.js';
import type { PeerSocket } from '../rpc/peer/transport.js';

export interface LeaderDialerPorts {
  readonly shard: number;
  readonly clock: Clock;
  readonly log: DebugLog;
  readonly dial: typeof dialPeer;
  /** The shards that lead partitions of this one and have no link. */
  readonly missingLinks: () => readonly PeerShard[];
  /** Takes over the socket. Returns an error message on failure. */
  readonly adopt: (socket: PeerSocket, leader: PeerShard, brokerEpoch: number) => string | undefined;
}

type Cluster = Pick<RoleUpdate, 'clusterId' | 'nodeId' | 'nodes'>;

/** The attempts to link to one shard, in one run of each of the two nodes. */
interface Attempts {
  readonly leader: PeerShard;
  readonly leaderBrokerEpoch: number;
  readonly ownBrokerEpoch: number;
  /** An attempt or the pause after it is in progress. */
  isBusy: boolean;
  pauseMs: number;
  lastMs: number;
  cancelPause?: () => void;
}

/** A pause follows every attempt, so that a link that fails as soon as it is made is not redialled in a tight loop. */
const pauseMs = { min: 20, max: 500 };
/** After this long without an attempt, the pause starts from its minimum again. */
const calmMs = 5000;

/** Dials the leaders that a shard follows, until each has a link. Runs on the shard's thread. */
export class LeaderDialer {
  readonly #ports: LeaderDialerPorts;
  /** By node and shard. */
  readonly #attempts = new Map<string, Attempts>();
  #cluster: Cluster | undefined;

  constructor(ports: LeaderDialerPorts) {
    this.#ports = ports;
  }

  /** Abandons the attempts that belong to an earlier run of either node, so that a restarted leader is dialled at once. */
  setCluster(cluster: Cluster | undefined): void {
    this.#cluster = cluster;
    for (const [key, { leader, leaderBrokerEpoch, ownBrokerEpoch, cancelPause }] of this.#attempts) {
      const isSameLeader = this.#node(leader.nodeId)?.brokerEpoch === leaderBrokerEpoch;
      if (isSameLeader && this.#node(cluster?.nodeId)?.brokerEpoch === ownBrokerEpoch) continue;
      cancelPause?.();
      this.#attempts.delete(key);
    }
    this.dialMissing();
  }

  dialMissing(): void {
    for (const leader of this.#ports.missingLinks()) void this.#dial(leader);
  }

  close(): void {
    this.setCluster(undefined);
  }

  #node(nodeId: number | undefined) {
    return this.#cluster?.nodes.find((node) => node.nodeId === nodeId);
  }

  async #dial(leader: PeerShard): Promise<void> {
    const { shard, clock, dial, log } = this.#ports;
    const cluster = this.#cluster;
    const own = this.#node(this.#cluster?.nodeId);
    const node = this.#node(leader.nodeId);
    if (cluster === undefined || own === undefined || node?.peer === undefined) return;
    const key = `${leader.nodeId} ${leader.shard}`;
    const epochs = { leaderBrokerEpoch: node.brokerEpoch, ownBrokerEpoch: own.brokerEpoch };
    const attempts = this.#attempts.get(key) ?? { leader, ...epochs, isBusy: false, pauseMs: 0, lastMs: 0 };
    if (attempts.isBusy) return;
    this.#attempts.set(key, attempts);
    attempts.isBusy = true;
    const from = { clusterId: cluster.clusterId, nodeId: own.nodeId, brokerEpoch: own.brokerEpoch };
    const plane = { kind: 'replication', shard: leader.shard, fromShard: shard } as const;
    const result = await dial(node.peer, { from, to: node.nodeId, plane });
    if (this.#attempts.get(key) !== attempts) {
      if (result.ok) result.value.socket.destroy();
      return;
    }
    const reason = result.ok ? this.#adopt(result.value, attempts) : result.error.message;
    if (reason !== undefined)
      log.debug({ shard, otherNode: node.nodeId, address: node.peer, reason }, 'could not connect to a leader');
    const isCalm = clock.monotonicMs() - attempts.lastMs > calmMs;
    attempts.pauseMs = Math.min(Math.max(isCalm ? 0 : 2 * attempts.pauseMs, pauseMs.min), pauseMs.max);
    attempts.lastMs = clock.monotonicMs();
    attempts.cancelPause = clock.after(attempts.pauseMs, () => {
      attempts.isBusy = false;
      this.dialMissing();
    });
  }

  #adopt({ socket, welcome }: DialedConnection, { leader, leaderBrokerEpoch }: Attempts): string | undefined {
    // The connection is used only if the other node is in the run that this node's metadata lists. After a restart it may have
    // another number of shards, so the dialled shard may be the wrong one. It is dialled again once this node has seen it
    // register.
    if (welcome.from.brokerEpoch === leaderBrokerEpoch) return this.#ports.adopt(socket, leader, leaderBrokerEpoch);
    socket.destroy();
    return `it runs with broker epoch ${welcome.from.brokerEpoch} and is registered with ${leaderBrokerEpoch}`;
  }
}
