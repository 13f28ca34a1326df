import type { Kind } from './kind.js';

/** A node without replicas leaves the cluster for good, and its ID is retired. Layout: node u32 · last broker epoch u64. */
export interface NodeRemoved {
  readonly type: 'node-removed';
  readonly nodeId: number;
  readonly brokerEpoch: number;
}

export const nodeRemoved: Kind<NodeRemoved> = {
  kind: 24,
  encode({ nodeId, brokerEpoch }, fields) {
    fields.u32(nodeId).u64(brokerEpoch);
  },
  decode(fields) {
    return { type: 'node-removed', nodeId: fields.u32(), brokerEpoch: fields.safeU64() };
  },
};
