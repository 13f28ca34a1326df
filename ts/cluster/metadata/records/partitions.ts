// The metadata records of partitions and their replicas.

import type { Reassignment } from '@millrace/protocol/admin/reassignment';
import type { TopicId } from '@millrace/protocol/ids';
import type { ReplicaShards } from '../../../model/shard-moves.js';
import type { PartitionImage } from '../image.js';
import { decodeTopicId, encodeTopicId, type FieldReader, type FieldWriter, type Kind } from './fields.js';

export interface PartitionChange {
  readonly partition: number;
  readonly state: PartitionImage;
}

/**
 * Replaces the whole state of some of a topic's partitions. The reducer applies no election rule of its own, so nodes of
 * different releases reach the same image. A failover can change thousands of partitions in one entry, so each change
 * consists of varints, about 18 bytes in all.
 *
 * ```
 * topic ID (16 bytes) · count u32 · per change:
 *   partition · leader · leader epoch · partition epoch · unclean epoch + 1 ·
 *   a count and node IDs for each of: replicas, ISR, ELR, last known ELR, failed, emptied
 * ```
 */
export interface PartitionsChanged {
  readonly type: 'partitions-changed';
  readonly topicId: TopicId;
  readonly changes: readonly PartitionChange[];
}

export const partitionsChanged: Kind<PartitionsChanged> = {
  kind: 13,
  encode({ topicId, changes }, fields) {
    encodeTopicId(topicId, fields);
    fields.u32(changes.length);
    for (const { partition, state } of changes) encodeState(state, fields.varint(partition));
  },
  decode(fields) {
    const topicId = decodeTopicId(fields);
    const changes = fields.list(() => ({ partition: fields.varint(), state: decodeState(fields) }));
    return { type: 'partitions-changed', topicId, changes };
  },
};

function encodeState(state: PartitionImage, fields: FieldWriter): void {
  fields.varint(state.leader).varint(state.leaderEpoch).varint(state.partitionEpoch);
  fields.varint(state.uncleanEpoch + 1);
  for (const nodes of [state.replicas, state.isr, state.elr, state.lastKnownElr, state.failed, state.emptied])
    encodeNodes(nodes, fields);
}

function encodeNodes(nodes: readonly number[], fields: FieldWriter): void {
  fields.varint(nodes.length);
  for (const nodeId of nodes) fields.varint(nodeId);
}

function decodeState(fields: FieldReader): PartitionImage {
  return {
    leader: fields.varint(),
    leaderEpoch: fields.varint(),
    partitionEpoch: fields.varint(),
    uncleanEpoch: fields.varint() - 1,
    replicas: decodeNodes(fields),
    isr: decodeNodes(fields),
    elr: decodeNodes(fields),
    lastKnownElr: decodeNodes(fields),
    failed: decodeNodes(fields),
    emptied: decodeNodes(fields),
  };
}

/** Most lists are empty, and share this array. */
const noNodes: readonly number[] = [];

function decodeNodes(fields: FieldReader): readonly number[] {
  const count = fields.varint();
  return count === 0 ? noNodes : fields.list(() => fields.varint(), count);
}

/**
 * Like `partitions-changed`, for changes of which at least one leaves a reassignment in progress.
 *
 * ```
 * topic ID (16 bytes) · count u32 · per change:
 *   the fields of `partitions-changed` · the original replicas (none if there is no reassignment, and then nothing follows) ·
 *   the target replicas · throttle (0 for none)
 * ```
 */
export interface PartitionsReassigned extends Omit<PartitionsChanged, 'type'> {
  readonly type: 'partitions-reassigned';
}

export const partitionsReassigned: Kind<PartitionsReassigned> = {
  kind: 19,
  encode({ topicId, changes }, fields) {
    encodeTopicId(topicId, fields);
    fields.u32(changes.length);
    for (const { partition, state } of changes) {
      const { reassignment } = state;
      encodeState(state, fields.varint(partition));
      encodeNodes(reassignment?.original ?? [], fields);
      if (reassignment === undefined) continue;
      encodeNodes(reassignment.target, fields);
      fields.varint(reassignment.throttle ?? 0);
    }
  },
  decode(fields) {
    const topicId = decodeTopicId(fields);
    const changes = fields.list(() => {
      const partition = fields.varint();
      const state = decodeState(fields);
      const reassignment = decodeReassignment(fields);
      return { partition, state: { ...state, ...(reassignment && { reassignment }) } };
    });
    return { type: 'partitions-reassigned', topicId, changes };
  },
};

function decodeReassignment(fields: FieldReader): Reassignment | undefined {
  const original = decodeNodes(fields);
  if (original.length === 0) return undefined;
  const target = decodeNodes(fields);
  const throttle = fields.varint();
  return throttle === 0 ? { original, target } : { original, target, throttle };
}

/** The record for these changes: the older and shorter kind, if it can hold them. */
export function partitionsRecord(
  topicId: TopicId,
  changes: readonly PartitionChange[],
): PartitionsChanged | PartitionsReassigned {
  const isReassigned = changes.some(({ state }) => state.reassignment !== undefined);
  return { type: isReassigned ? 'partitions-reassigned' : 'partitions-changed', topicId, changes };
}

/**
 * Sets the shards of one partition's replicas. Later changes to the partition keep them for the nodes that remain replicas.
 * Layout: topic ID (16 bytes) · partition u32 · count u32 · node ID u32 and shard u16 per replica.
 */
export interface ReplicaShardsSet {
  readonly type: 'replica-shards-set';
  readonly topicId: TopicId;
  readonly partition: number;
  readonly shards: ReplicaShards;
}

export const replicaShardsSet: Kind<ReplicaShardsSet> = {
  kind: 21,
  encode({ topicId, partition, shards }, fields) {
    encodeTopicId(topicId, fields);
    const entries = Object.entries(shards);
    fields.u32(partition).u32(entries.length);
    for (const [nodeId, shard] of entries) fields.u32(Number(nodeId)).u16(shard);
  },
  decode(fields) {
    const topicId = decodeTopicId(fields);
    const partition = fields.u32();
    const shards = Object.fromEntries(fields.list(() => [fields.u32(), fields.u16()] as const));
    return { type: 'replica-shards-set', topicId, partition, shards };
  },
};
