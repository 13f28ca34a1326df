import type { Kind } from './kind.js';

/**
 * Records, in a snapshot, the start count of a node that has never registered. Unlike `NodeStarted`, it changes no leader
 * epoch. Layout: node u32 · start count u64.
 */
export interface NodeKnown {
  readonly type: 'node-known';
  readonly nodeId: number;
  readonly startCount: number;
}

export const nodeKnown: Kind<NodeKnown> = {
  kind: 8,
  encode({ nodeId, startCount }, fields) {
    fields.u32(nodeId).u64(startCount);
  },
  decode(fields) {
    return { type: 'node-known', nodeId: fields.u32(), startCount: fields.safeU64() };
  },
};
