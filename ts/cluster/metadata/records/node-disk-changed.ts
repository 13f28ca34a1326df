import { BadField } from './fields.js';
import type { Kind } from './kind.js';

/** A node's disk has become full, or has room again. Layout: node u32 · is full u8. */
export interface NodeDiskChanged {
  readonly type: 'node-disk-changed';
  readonly nodeId: number;
  readonly isFull: boolean;
}

export const nodeDiskChanged: Kind<NodeDiskChanged> = {
  kind: 30,
  encode({ nodeId, isFull }, fields) {
    fields.u32(nodeId).u8(Number(isFull));
  },
  decode(fields) {
    const [nodeId, code] = [fields.u32(), fields.u8()];
    if (code > 1) throw new BadField(`unknown disk state ${code}`);
    return { type: 'node-disk-changed', nodeId, isFull: code === 1 };
  },
};
