// The requests behind the cluster view's actions. Each throws the node's error.

import { backupsPath } from '@millrace/protocol/admin/backup';
import type { RebalanceLimits, RebalancePreview } from '@millrace/protocol/admin/rebalance';
import { jsonOf, request } from './http.js';

export const rebalancePath = '/api/v1/cluster/rebalance';
export const reassignmentsPath = '/api/v1/cluster/reassignments';

/** A change may wait for an election, and the plan for a large cluster takes seconds. */
const timeoutMs = 120_000;

async function call<T>(method: string, path: string, json?: object): Promise<T> {
  return jsonOf<T>(await request(path, { method, timeoutMs, ...(json && { json }) }));
}

export const planRebalance = () => call<RebalancePreview>('GET', `${rebalancePath}/plan`);

export const startRebalance = (limits: Partial<RebalanceLimits>) => call<unknown>('PUT', rebalancePath, limits);

export const stopRebalance = () => call<unknown>('DELETE', rebalancePath);

export const startBackup = () => call<unknown>('POST', `${backupsPath}/schedule/run`, {});

const drainPath = (nodeId: number) => `/api/v1/cluster/nodes/${nodeId}/drain`;

export const drainNode = (nodeId: number, body: { readonly throttle?: number }) => call<unknown>('PUT', drainPath(nodeId), body);

export const undoDrain = (nodeId: number) => call<unknown>('DELETE', drainPath(nodeId));

interface CancelResults {
  readonly results: readonly {
    readonly topic: string;
    readonly partition: number;
    readonly error?: { readonly message: string };
  }[];
}

/** Cancels one reassignment, or all. Returns their number, or throws the first partition's error. */
export async function cancelReassignments(only?: { readonly topic: string; readonly partition: number }): Promise<number> {
  const body = only === undefined ? {} : { partitions: [{ topic: only.topic, partition: only.partition }] };
  const { results } = await call<CancelResults>('POST', `${reassignmentsPath}/cancel`, body);
  const failed = results.find(({ error }) => error !== undefined);
  if (failed !== undefined) throw new Error(`${failed.topic}-${failed.partition}: ${failed.error?.message}`);
  return results.length;
}
