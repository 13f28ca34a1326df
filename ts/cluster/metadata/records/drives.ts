// The metadata records of nodes with several drives.

import { driveStates } from '@millrace/protocol/admin/cluster-status';
import type { TopicId } from '@millrace/protocol/ids';
import type { NodeDrive, ReplicaDrive } from '../../../model/drives.js';
import { BadField, decodeTopicId, encodeTopicId, type Kind } from './fields.js';

/**
 * Replaces the list of a node's drives. It follows each registration of a node that has several.
 *
 * ```
 * node u32 · count u32 · per drive: ID u32 · path text · state u8 · shards u16 · total and free size u64 · is draining u8
 * ```
 */
export interface NodeDrivesSet {
  readonly type: 'node-drives-set';
  readonly nodeId: number;
  readonly drives: readonly NodeDrive[];
}

export const nodeDrivesSet: Kind<NodeDrivesSet> = {
  kind: 40,
  encode({ nodeId, drives }, fields) {
    fields.u32(nodeId).u32(drives.length);
    for (const { id, path, state, shardsCount, totalSize, freeSize, isDraining } of drives)
      fields
        .u32(id)
        .text(path)
        .u8(driveStates.indexOf(state))
        .u16(shardsCount)
        .u64(totalSize)
        .u64(freeSize)
        .u8(Number(isDraining));
  },
  decode(fields) {
    const nodeId = fields.u32();
    const drives = fields.list((): NodeDrive => {
      const id = fields.u32();
      const path = fields.text();
      const code = fields.u8();
      const shardsCount = fields.u16();
      const state = driveStates[code];
      if (state === undefined) throw new BadField(`unknown drive state ${code}`);
      return {
        id,
        path,
        state,
        shardsCount,
        totalSize: fields.safeU64(),
        freeSize: fields.safeU64(),
        isDraining: fields.u8() > 0,
      };
    });
    return { type: 'node-drives-set', nodeId, drives };
  },
};

export interface ReplicaDriveChange extends ReplicaDrive {
  readonly partition: number;
  readonly nodeId: number;
}

/**
 * Sets the drives of some replicas of a topic. Later changes to a partition keep them for the nodes that remain replicas.
 * Layout: topic ID (16 bytes) · count u32 · partition, node, drive and target u32 per replica. Without a target, the drive is
 * repeated.
 */
export interface ReplicaDrivesSet {
  readonly type: 'replica-drives-set';
  readonly topicId: TopicId;
  readonly changes: readonly ReplicaDriveChange[];
}

export const replicaDrivesSet: Kind<ReplicaDrivesSet> = {
  kind: 41,
  encode({ topicId, changes }, fields) {
    encodeTopicId(topicId, fields);
    fields.u32(changes.length);
    for (const { partition, nodeId, drive, target = drive } of changes) fields.u32(partition).u32(nodeId).u32(drive).u32(target);
  },
  decode(fields) {
    const topicId = decodeTopicId(fields);
    const changes = fields.list(() => {
      const partition = fields.u32();
      const nodeId = fields.u32();
      const drive = fields.u32();
      const target = fields.u32();
      return { partition, nodeId, drive, ...(target !== drive && { target }) };
    });
    return { type: 'replica-drives-set', topicId, changes };
  },
};
