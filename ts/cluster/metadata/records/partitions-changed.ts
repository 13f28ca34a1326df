import type { TopicId } from '@millrace/protocol/ids';
import type { PartitionImage } from '../image.js';
import type { FieldReader, FieldWriter } from './fields.js';
import type { Kind } from './kind.js';
import { decodeTopicId, encodeTopicId } from './topic-id.js';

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

export function encodeState(state: PartitionImage, fields: FieldWriter): void {
  fields.varint(state.leader).varint(state.leaderEpoch).varint(state.partitionEpoch);
  fields.varint(state.uncleanEpoch + 1);
  for (const nodes of [state.replicas, state.isr, state.elr, state.lastKnownElr, state.failed, state.emptied])
    encodeNodes(nodes, fields);
}

export function encodeNodes(nodes: readonly number[], fields: FieldWriter): void {
  fields.varint(nodes.length);
  for (const nodeId of nodes) fields.varint(nodeId);
}

export function decodeState(fields: FieldReader): PartitionImage {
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

export function decodeNodes(fields: FieldReader): readonly number[] {
  const count = fields.varint();
  return count === 0 ? noNodes : fields.list(() => fields.varint(), count);
}
