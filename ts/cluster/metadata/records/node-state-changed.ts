import type { NodeState } from '@millrace/protocol/admin/cluster-status';
import { BadField, type FieldReader, type FieldWriter } from './fields.js';
import type { Kind } from './kind.js';

/** One run of a node is fenced, unfenced or stopping. Layout: node u32 · broker epoch u64 · state u8. */
export interface NodeStateChanged {
  readonly type: 'node-state-changed';
  readonly nodeId: number;
  readonly brokerEpoch: number;
  readonly state: NodeState;
}

const states: readonly NodeState[] = ['active', 'stopping', 'fenced'];

export const nodeStateChanged: Kind<NodeStateChanged> = {
  kind: 12,
  encode({ nodeId, brokerEpoch, state }, fields) {
    encodeNodeState(state, fields.u32(nodeId).u64(brokerEpoch));
  },
  decode(fields) {
    return { type: 'node-state-changed', nodeId: fields.u32(), brokerEpoch: fields.safeU64(), state: decodeNodeState(fields) };
  },
};

export function encodeNodeState(state: NodeState, fields: FieldWriter): void {
  fields.u8(states.indexOf(state));
}

export function decodeNodeState(fields: FieldReader): NodeState {
  const code = fields.u8();
  const state = states[code];
  if (state === undefined) throw new BadField(`unknown node state ${code}`);
  return state;
}
