import { failed, ok } from '@millrace/common/result';
import type { GroupOperation, GroupResponse } from '../../model/groups/group-requests.js';

/**
 * Returns the response to send while the log is loading. Kafka clients fail if they get a load error where they do not
 * expect one. A heartbeat therefore succeeds without validation, and a sync tells the member to rejoin.
 */
export function responseWhileLoading<V extends GroupOperation>(operation: V): GroupResponse<V> {
  if (operation === 'heartbeat') return ok(undefined) as GroupResponse<V>;
  return failed({ error: operation === 'sync' ? 'rebalance-in-progress' : 'coordinator-load-in-progress' });
}
