import type { Departure } from '@millrace/protocol/admin/cluster-status';
import { BadField } from './fields.js';
import type { Kind } from './kind.js';

/**
 * A node starts or stops leaving the cluster. Unlike its state, this outlasts the node's restarts.
 * Layout: node u32 · departure u8 · throttle u64, which is 0 if there is none.
 */
export interface NodeDepartureSet {
  readonly type: 'node-departure-set';
  readonly nodeId: number;
  readonly departure: Departure | undefined;
  readonly throttle: number | undefined;
}

const departures: readonly (Departure | undefined)[] = [undefined, 'draining', 'removing'];

export const nodeDepartureSet: Kind<NodeDepartureSet> = {
  kind: 23,
  encode({ nodeId, departure, throttle = 0 }, fields) {
    fields.u32(nodeId).u8(departures.indexOf(departure)).u64(throttle);
  },
  decode(fields) {
    const [nodeId, code, throttle] = [fields.u32(), fields.u8(), fields.safeU64()];
    if (code >= departures.length) throw new BadField(`unknown kind of departure ${code}`);
    return { type: 'node-departure-set', nodeId, departure: departures[code], throttle: throttle || undefined };
  },
};
