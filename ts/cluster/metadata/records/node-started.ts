import type { Kind } from './kind.js';

/**
 * The cluster's only node has started, with the start count from its superblock. It becomes the leader of every partition
 * that no other node has a replica of, under a new leader epoch (durability.md rule 15): the larger of the start count and the old epoch plus one.
 * Layout: node u32 · start count u64.
 */
export interface NodeStarted {
  readonly type: 'node-started';
  readonly nodeId: number;
  readonly startCount: number;
}

export const nodeStarted: Kind<NodeStarted> = {
  kind: 7,
  encode({ nodeId, startCount }, fields) {
    fields.u32(nodeId).u64(startCount);
  },
  decode(fields) {
    return { type: 'node-started', nodeId: fields.u32(), startCount: fields.safeU64() };
  },
};
