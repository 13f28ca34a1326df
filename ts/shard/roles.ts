// A role is the committed state of one partition as a replica needs it: the leader, the leader epoch, the replicas and the ISR
// (ts/model/replication.ts). The store is the shard's storage engine in Rust. Partitions are created and deleted by assignments,
// which arrive separately from roles (assignment-handler.ts), so this file matches the two up in whichever order they come.

import { addToCount } from '@millrace/common/collections';
import { type PartitionName, partitionIdKey } from '@millrace/protocol/ids';
import { noNode } from '../model/cluster.js';
import type { IsrProposal, PartitionRole, ReplicaLogEnd, RoleUpdate } from '../model/replication.js';
import type { LogStore } from '../native/log.js';
import type { Partition } from './partition.js';

export interface RolesPorts {
  readonly store: Pick<LogStore, 'setRole' | 'setActiveNodes' | 'takeIsrProposals' | 'partition' | 'extent' | 'epochEnd'>;
  readonly partitions: ReadonlyMap<number, Partition>;
  /** Called for a partition with watchers that this node leads, whose high watermark may have moved while it did not. */
  readonly onLeading: (partition: Partition) => void;
  /** Called when the store refuses to lead a partition. The partition then has no role until its next leader epoch. */
  readonly onRoleRejected: (name: PartitionName, reason: string) => void;
}

/**
 * How many earlier leader epochs `logEnds` reports. A few suffice, because a disk that loses its last seconds loses few epochs.
 */
const reportedEpochsMax = 4;

/**
 * Passes the controller's roles to the store, which applies the rules (native/src/storage/replica), and the store's ISR
 * proposals back. Roles do not wait for disk work, so one may arrive before its partition exists.
 */
export class Roles {
  readonly #ports: RolesPorts;
  /** The latest role of each partition. It is kept after it was applied, because a creation can fail and be repeated. */
  readonly #roles = new Map<string, PartitionRole>();
  readonly #byName = new Map<string, Partition>();
  /**
   * For each partition, the removals that a role has announced and no assignment has started yet. A replica that is about to
   * be deleted gets no role, or it could rejoin the ISR first.
   */
  readonly #removalsDue = new Map<string, number>();
  readonly #suspended = new WeakSet<Partition>();
  #nodeId = -1;
  #hasOtherNodes = false;

  constructor(ports: RolesPorts) {
    this.#ports = ports;
  }

  get hasOtherNodes(): boolean {
    return this.#hasOtherNodes;
  }

  apply({ nodeId, nodes, roles }: RoleUpdate): void {
    this.#nodeId = nodeId;
    this.#hasOtherNodes = nodes.length > 1;
    // The active nodes are set before the roles. One update may both fence a follower and remove it from the ISR. If the store
    // still took that node for active, it would propose adding it to the ISR again.
    this.#ports.store.setActiveNodes(nodes.filter(({ state }) => state === 'active'));
    for (const role of roles) {
      const key = partitionIdKey(role);
      const partition = this.#byName.get(key);
      if (partition !== undefined) this.#assign(partition, role);
      if (role.isRemoved) {
        this.#roles.delete(key);
        addToCount(this.#removalsDue, key, 1);
      } else {
        this.#roles.set(key, role);
      }
    }
  }

  /** Called when the store has a new partition. */
  added(partition: Partition): void {
    const key = partitionIdKey(partition.name);
    this.#byName.set(key, partition);
    const role = this.#roles.get(key);
    if (role !== undefined) this.#assign(partition, role);
  }

  /** Called when a partition could not be created. */
  dropped(name: PartitionName): void {
    this.#byName.delete(partitionIdKey(name));
  }

  /** Called when a partition is deleted, whether or not it was ever created here. */
  deleted(name: PartitionName): void {
    this.dropped(name);
    const key = partitionIdKey(name);
    // If a role announced this removal, `apply` has already deleted the old role. Any role that is stored now is a newer one.
    if (!this.#removalsDue.has(key)) this.#roles.delete(key);
    addToCount(this.#removalsDue, key, -1);
  }

  partitionOf(name: PartitionName): Partition | undefined {
    return this.#byName.get(partitionIdKey(name));
  }

  /**
   * Stops a follower from replicating, and withholds its roles until `resume` or its deletion. Returns false on a leader. Repair
   * (repair.ts) uses it before it replaces a damaged replica.
   */
  suspend(name: PartitionName): boolean {
    const partition = this.partitionOf(name);
    const role = this.#roles.get(partitionIdKey(name));
    if (partition === undefined || role === undefined || role.leader === this.#nodeId) return false;
    this.#assign(partition, { ...role, leader: noNode, isr: [] });
    this.#suspended.add(partition);
    return true;
  }

  /** A move to another shard ends a suspension. */
  isSuspended(name: PartitionName): boolean {
    const partition = this.partitionOf(name);
    return partition !== undefined && this.#suspended.has(partition);
  }

  resume(name: PartitionName): void {
    const partition = this.partitionOf(name);
    const role = this.#roles.get(partitionIdKey(name));
    if (partition !== undefined && role !== undefined && this.#suspended.delete(partition)) this.#assign(partition, role);
  }

  #assign(partition: Partition, role: PartitionRole): void {
    if (this.#removalsDue.has(partitionIdKey(role))) return;
    if (this.#suspended.has(partition)) return;
    const { store, onRoleRejected } = this.#ports;
    const failure = store.setRole(partition.handle, this.#nodeId, role);
    if (failure !== undefined) onRoleRejected(partition.name, failure.message);
    partition.isLeader = failure === undefined && role.leader === this.#nodeId;
    partition.leaderEpoch = role.leaderEpoch;
    if (partition.isLeader) partition.logStart = store.extent(partition.handle)?.logStart ?? 0;
    // A watcher is a gateway, the part of a thread that serves clients, which wants to be told of new records. Losing the
    // leadership does not remove watchers: each gateway unwatches when its own copy of the metadata changes. That copy may be
    // ahead of this thread, so a gateway may already be watching for a later epoch in which this node leads again.
    if (partition.isLeader && partition.watchers.size > 0) this.#ports.onLeading(partition);
    partition.changed();
  }

  takeIsrProposals(): readonly IsrProposal[] {
    return this.#ports.store.takeIsrProposals().flatMap(({ handle, ...proposal }) => {
      const partition = this.#ports.partitions.get(handle);
      return partition === undefined ? [] : [{ ...partition.name, ...proposal }];
    });
  }

  /** The ends of these replicas. One that is missing or damaged is reported as empty, so that any other is preferred. */
  logEnds(names: readonly PartitionName[]): readonly ReplicaLogEnd[] {
    return names.map(({ topicId, partition }) => {
      const handle = this.#byName.get(partitionIdKey({ topicId, partition }))?.handle;
      const state = handle === undefined ? undefined : this.#ports.store.partition(handle);
      if (handle === undefined || state === undefined)
        return { topicId, partition, leaderEpoch: -1, end: 0, hadHoles: false, earlierEpochs: [] };
      const { lastBatchEpoch: leaderEpoch, end, hadHoles } = state;
      return { topicId, partition, leaderEpoch, end, hadHoles, earlierEpochs: this.#epochsBefore(handle, leaderEpoch) };
    });
  }

  #epochsBefore(handle: number, leaderEpoch: number, count = reportedEpochsMax): ReplicaLogEnd['earlierEpochs'] {
    const found = count > 0 && leaderEpoch > 0 ? this.#ports.store.epochEnd(handle, leaderEpoch - 1) : undefined;
    return found === undefined ? [] : [found, ...this.#epochsBefore(handle, found.leaderEpoch, count - 1)];
  }
}
