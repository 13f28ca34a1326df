// The invariants of a partition's state, which the reducer checks on every change.

import { noNode } from '../../model/cluster.js';
import type { ReplicaDrives } from '../../model/drives.js';
import type { ReplicaShards } from '../../model/shard-moves.js';
import { type PartitionImage, unplaced } from './image.js';

/** Leader and partition epochs are int32 in the Kafka protocol. */
export const epochMax = 2 ** 31 - 1;

/**
 * The state of a partition after its only replica has restarted. Each start raises the leader epoch, and the partition's log
 * rejects an epoch that it has already used. But the metadata may come from a drive that missed some starts. So the epoch is also
 * at least `startCount - 1`, where `startCount` is how often the node has started.
 */
export function ledAlone(before: PartitionImage, leader: number, startCount: number): PartitionImage {
  const replicas = [leader];
  const leaderEpoch = Math.max(before.leaderEpoch + 1, startCount - 1);
  return { ...unplaced, replicas, isr: replicas, leader, leaderEpoch, partitionEpoch: before.partitionEpoch + 1 };
}

/** Returns an error message if `after` is not a valid state, or cannot follow `before`. */
export function partitionContradiction(before: PartitionImage, after: PartitionImage): string | undefined {
  const { replicas, isr, elr, lastKnownElr, leader, leaderEpoch, partitionEpoch } = after;
  if (leaderEpoch > epochMax || partitionEpoch > epochMax) return 'the epochs are exhausted';
  if (leaderEpoch < before.leaderEpoch) return `the leader epoch decreases to ${leaderEpoch}`;
  const candidates = [...isr, ...elr, ...lastKnownElr];
  if (hasDuplicates(replicas) || hasDuplicates(candidates)) return 'a replica is listed twice';
  if (candidates.some((node) => !replicas.includes(node))) return 'a candidate for leader is not a replica';
  if (leader === noNode ? isr.length > 0 : !isr.includes(leader)) return `leader ${leader} does not match the ISR [${isr}]`;
  const { original = [], target = [] } = after.reassignment ?? {};
  if ([...original, ...target].some((node) => !replicas.includes(node)))
    return 'a reassignment names a node that is not a replica';
  if (before.replicas.length === 0) return undefined;
  if (replicas.length === 0 || (leaderEpoch === before.leaderEpoch && before.replicas.some((node) => !replicas.includes(node))))
    return `the replicas change from [${before.replicas}] to [${replicas}] in leader epoch ${leaderEpoch}`;
  if (partitionEpoch <= before.partitionEpoch) return `partition epoch ${partitionEpoch} follows ${before.partitionEpoch}`;
  if (leader !== before.leader && leaderEpoch === before.leaderEpoch) return `leader epoch ${leaderEpoch} has two leaders`;
  return undefined;
}

/** The state with these shards and drives, as far as they belong to its replicas. */
export function withPlacement(
  { shards: _, drives: __, ...state }: PartitionImage,
  given: { readonly shards?: ReplicaShards | undefined; readonly drives?: ReplicaDrives | undefined },
): PartitionImage {
  const ofReplicas = <T>(byNode: Readonly<Record<number, T>> = {}) => {
    const kept = Object.entries(byNode).filter(([nodeId]) => state.replicas.includes(Number(nodeId)));
    return kept.length === 0 ? undefined : Object.fromEntries(kept);
  };
  const shards = ofReplicas(given.shards);
  const drives = ofReplicas(given.drives);
  return { ...state, ...(shards && { shards }), ...(drives && { drives }) };
}

/** Whether the lists have the same nodes in the same order. */
export function areSameNodes(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((node, index) => node === b[index]);
}

export function hasDuplicates(nodes: readonly number[]): boolean {
  return nodes.length > 1 && new Set(nodes).size < nodes.length;
}
