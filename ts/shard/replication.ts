// A shard is the storage of one thread. It replicates over links: connections to single shards of other nodes, which the follower
// opens. A role is the committed state of one partition, such as its leader and its replicas. A gateway is the part of a thread
// that serves clients, and it uses the same links to forward their batches to a leader.

import type { Clock } from '@millrace/common/clock';
import type { MetricsBuffer } from '@millrace/common/metrics/buffer';
import { partitionIdKey } from '@millrace/protocol/ids';
import type { FailureTimeouts } from '../model/config/failure-timeouts.js';
import type { DebugLog } from '../model/ports.js';
import type { PartitionRole, RoleUpdate } from '../model/replication.js';
import type { LogStore } from '../native/log.js';
import type { NativeReplication, PeerShard, ReplicationNotice } from '../native/replication.js';
import { dialPeer } from '../rpc/peer/dial.js';
import type { AcceptedConnection } from '../rpc/peer/hello.js';
import { detach, discard, type PeerTls } from '../rpc/peer/transport.js';
import { LeaderDialer } from './leader-dialer.js';
import { sampleReplication } from './replication-metrics.js';

export interface ShardLog extends DebugLog {
  /** Logs a problem that needs an operator. Rate-limited like `info`. */
  error(fields: Readonly<Record<string, unknown>>, text: string): void;
}

export interface ReplicationPorts {
  readonly shard: number;
  readonly store: LogStore;
  readonly clock: Clock;
  /** Limit on the memory of batches that are received from leaders and not yet written to their segments. */
  readonly receiveSizeMax: number;
  readonly metricsBuffer: MetricsBuffer;
  readonly log: ShardLog;
  readonly peerTls: PeerTls | undefined;
  readonly timeouts: FailureTimeouts;
  /** A link to this node has had no response for a second. */
  readonly onLinkOverdue?: ((nodeId: number) => void) | undefined;
  /** Runs the thread's tick loop. Called from the event loop. */
  readonly wake: () => void;
}

const noticeTexts: Readonly<Record<ReplicationNotice['kind'], string>> = {
  'link-ended': 'a replication link was closed',
  'link-failed': 'a replication link failed; the follower will connect again',
  'link-overdue': 'a replication link has had no response for a second',
  truncated: 'truncating a replica, because the leader does not have its last records',
  reset: "discarding a replica's log, because the leader's log does not continue it; it will be copied again",
  refused:
    'the leader has lost committed records that this replica holds, so it keeps its log and stays out of sync; ' +
    "stop the leader's node, so that a complete replica is elected (docs/operating/repair.md)",
  failed: 'a partition could not be replicated; the follower keeps trying',
};

/**
 * Connects a shard's native replication (native/src/replication) to other nodes: dials leaders, adopts the connections of
 * followers, and logs. No batch or acknowledgement passes through here.
 *
 * Runs on the shard's thread. The native side is opened when it is first needed, so a single node pays nothing.
 */
export class Replication {
  readonly #ports: ReplicationPorts;
  readonly #dialer: LeaderDialer;
  /** The partitions that the leader's node may have moved from their default shard to another. Rust must be told which. */
  readonly #movedLeaders = new Set<string>();
  /**
   * While this node's disk is full, its replicas normally stop replicating. These partitions have another rule, in their role's
   * `whenFull`. They are remembered so that Rust can be told when one returns to the normal rule.
   */
  readonly #neededWhenFull = new Set<string>();
  /** The links that this thread's gateway waits for, to forward batches on them. */
  readonly #wanted = new Set<PeerShard & { readonly onLinked: () => void }>();
  #native: NativeReplication | undefined;
  #update: RoleUpdate | undefined;
  #isPaused = false;
  #isClosed = false;

  constructor(ports: ReplicationPorts) {
    this.#ports = ports;
    this.#dialer = new LeaderDialer({
      ...ports,
      dial: (address, hello) => dialPeer(address, hello, ports.peerTls, ports.timeouts.dialMs),
      missingLinks: () => [...(this.#native?.binding.missingLinks() ?? []), ...this.#wanted],
      adopt: (socket, leader, brokerEpoch) => {
        const connection = detach(socket);
        if (connection === undefined) return 'the connection was lost';
        const problem = this.#open().adopt(connection, false, leader, brokerEpoch);
        if (problem === undefined) this.#onLinked(leader);
        return problem;
      },
    });
  }

  /** Dials a shard that has no link yet, until it has one or the returned function is called. */
  dialLink(leader: PeerShard, onLinked: () => void): () => void {
    const wanted = { ...leader, onLinked };
    this.#wanted.add(wanted);
    this.#dialer.dialMissing();
    return () => this.#wanted.delete(wanted);
  }

  #onLinked({ nodeId, shard }: PeerShard): void {
    for (const wanted of [...this.#wanted])
      if (wanted.nodeId === nodeId && wanted.shard === shard && this.#wanted.delete(wanted)) wanted.onLinked();
  }

  /** Call this with every update that the shard is given. */
  applyRoles(update: RoleUpdate): void {
    if (this.#isClosed) return;
    const haveNodesChanged = !haveSameRuns(this.#update?.nodes ?? [], update.nodes);
    this.#update = { ...update, roles: [] };
    if (haveNodesChanged) this.#setNodes();
    if (update.roles.some(({ replicas }) => replicas.length > 1)) this.#open();
    if (update.throttles !== undefined) this.#open().binding.setThrottles(update.throttles);
    for (const role of update.roles) {
      this.#setLeaderShard(role);
      this.#setWhenFull(role);
    }
    this.#dialer.setCluster(this.#update);
  }

  #setLeaderShard(role: PartitionRole): void {
    if (role.hasLeaderMoved && role.replicas.length > 1 && !role.isRemoved) {
      this.#movedLeaders.add(partitionIdKey(role));
      this.#open().setLeaderShard(role, role.leaderShard);
    } else if (this.#movedLeaders.size > 0 && this.#movedLeaders.delete(partitionIdKey(role))) {
      this.#native?.setLeaderShard(role, undefined);
    }
  }

  #setWhenFull(role: PartitionRole): void {
    if (role.whenFull !== undefined && role.replicas.length > 1 && !role.isRemoved) {
      this.#neededWhenFull.add(partitionIdKey(role));
      this.#open().setWhenFull(role, role.whenFull);
    } else if (this.#neededWhenFull.size > 0 && this.#neededWhenFull.delete(partitionIdKey(role))) {
      this.#native?.setWhenFull(role, 'pause');
    }
  }

  /**
   * Stops or resumes taking batches, for a shard whose disk has failed or stalled. Its replicas stay out of the ISR, even on
   * an idle partition, and still follow their leaders' log starts.
   */
  setPaused(isPaused: boolean): void {
    if (this.#isClosed || isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    this.#native?.binding.setPaused(isPaused);
  }

  /** Takes over the connection of a follower, or closes it. */
  adopt(connection: AcceptedConnection): void {
    const { from, plane } = connection;
    if (this.#isClosed || plane.kind !== 'replication') {
      discard(connection);
      return;
    }
    const reason = this.#open().adopt(connection, true, { nodeId: from.nodeId, shard: plane.fromShard }, from.brokerEpoch);
    if (reason !== undefined) this.#onNotice({ kind: 'link-failed', nodeId: from.nodeId, reason });
  }

  sampleMetrics(): void {
    const counters = this.#native?.counters();
    if (counters !== undefined) sampleReplication(this.#ports.metricsBuffer, counters);
  }

  /** Closes every link. Call it before the store is closed. */
  close(): void {
    this.#isClosed = true;
    this.#dialer.close();
    this.#native?.close();
  }

  #setNodes(): void {
    if (this.#update !== undefined) this.#native?.binding.setNodes(this.#update.nodeId, this.#update.nodes);
  }

  #open(): NativeReplication {
    if (this.#native !== undefined) return this.#native;
    const { store, receiveSizeMax, timeouts } = this.#ports;
    const native = store.openReplication(receiveSizeMax, timeouts.sessionMs, () => {
      for (const notice of native.binding.takeNotices()) this.#onNotice(notice);
      if (native.binding.mayLackLinks()) this.#dialer.dialMissing();
      this.#ports.wake();
    });
    this.#native = native;
    this.#setNodes();
    native.binding.setPaused(this.#isPaused);
    return native;
  }

  #onNotice({ kind, nodeId, ...details }: ReplicationNotice): void {
    const { log, shard } = this.#ports;
    const fields = { shard, otherNode: nodeId, ...details };
    if (kind === 'link-overdue') this.#ports.onLinkOverdue?.(nodeId);
    if (kind === 'link-ended' || kind === 'link-overdue') log.debug(fields, noticeTexts[kind]);
    else if (kind === 'refused') log.error(fields, noticeTexts[kind]);
    else if (kind === 'truncated' || kind === 'reset') log.info(fields, noticeTexts[kind]);
    // A failure repeats with every retry, and only its numbers vary.
    else log.info(fields, noticeTexts[kind], `replication ${nodeId} ${details.topicId} ${details.reason?.replace(/\d+/g, '')}`);
  }
}

function haveSameRuns(before: RoleUpdate['nodes'], after: RoleUpdate['nodes']): boolean {
  return before.length === after.length && before.every(({ brokerEpoch }, index) => brokerEpoch === after[index]?.brokerEpoch);
}
