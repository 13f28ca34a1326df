// The metadata says only that a rebalance is wanted, and within which limits. The controller plans it (../balance).

import { failed, ok } from '@millrace/common/result';
import { movesPerNodeLimit, type RebalanceLimits } from '@millrace/protocol/admin/rebalance';
import { number, object, optional, typed } from '../../rpc/schema.js';
import { manualBalancing } from '../balance/settings.js';
import type { Image } from '../metadata/image.js';
import { once } from './command.js';
import type { Decision } from './decision.js';

export const rebalanceCommands = {
  /** Resolves once the request is recorded. A limit that is absent keeps its current value, or gets the controller's default. */
  startRebalance: once(
    typed<Partial<RebalanceLimits>>({ throttle: optional(number), movesPerNodeMax: optional(number) }),
    (image, body, { balance = manualBalancing }) => startRebalance(image, body, balance.limits),
  ),
  stopRebalance: once(object({}), stopRebalance),
};

/** Starts a rebalance, or changes the limits of the running one. */
export function startRebalance(image: Image, request: Partial<RebalanceLimits>, defaults: RebalanceLimits): Decision<undefined> {
  const current = image.rebalance ?? defaults;
  const { throttle = current.throttle, movesPerNodeMax = current.movesPerNodeMax } = request;
  const error = 'invalid-request';
  if (!Number.isSafeInteger(throttle) || throttle < 0)
    return failed({ error, message: `the throttle must be a whole number of bytes per second, or 0 for none, not ${throttle}` });
  if (!Number.isInteger(movesPerNodeMax) || movesPerNodeMax < 1 || movesPerNodeMax > movesPerNodeLimit)
    return failed({ error, message: `the moves per node must be between 1 and ${movesPerNodeLimit}, not ${movesPerNodeMax}` });
  return ok({ records: [{ type: 'rebalance-set', limits: { throttle, movesPerNodeMax } }], response: undefined });
}

/** No further move starts. Those in progress are ordinary reassignments, and continue. */
export function stopRebalance({ rebalance }: Image): Decision<undefined> {
  return ok({ records: rebalance === undefined ? [] : [{ type: 'rebalance-set' }], response: undefined });
}
