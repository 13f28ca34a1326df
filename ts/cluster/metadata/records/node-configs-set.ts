import type { NodeConfigs } from '../../../model/config/node-configs.js';
import type { Kind } from './kind.js';

/** Replaces all of a node's dynamic configs. Layout: node ID u32 · count u32 · length-prefixed key and value per config. */
export interface NodeConfigsSet {
  readonly type: 'node-configs-set';
  readonly nodeId: number;
  readonly configs: NodeConfigs;
}

export const nodeConfigsSet: Kind<NodeConfigsSet> = {
  kind: 20,
  encode({ nodeId, configs }, fields) {
    fields.u32(nodeId).texts(configs);
  },
  decode(fields) {
    return { type: 'node-configs-set', nodeId: fields.u32(), configs: fields.texts() };
  },
};
