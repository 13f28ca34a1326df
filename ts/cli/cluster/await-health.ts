import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterStatus } from '@millrace/protocol/admin/cluster-status';
import { noNode } from '../../model/cluster.js';
import { adminAtAny } from '../client/admin.js';
import type { GatewayAddress } from '../client/bootstrap.js';
import { counted } from '../client/columns.js';
import type { Terminal } from '../command.js';

const pollIntervalMs = 250;
const reportIntervalMs = 2_000;

/** What must change before another node can stop without risk. */
function healthProblems({ controllerId, nodes, counts }: Pick<ClusterStatus, 'controllerId' | 'nodes' | 'counts'>) {
  return [
    ...(controllerId === noNode ? ['there is no controller'] : []),
    ...nodes.filter(({ state }) => state !== 'active').map(({ nodeId, state }) => `node ${nodeId} is ${state}`),
    ...(counts.offline > 0 ? [counted(counts.offline, 'offline partition')] : []),
    ...(counts.underReplicated > 0 ? [counted(counts.underReplicated, 'under-replicated partition')] : []),
  ];
}

/** Resolves once the cluster has no such problem, and reports them on stderr meanwhile. */
export async function awaitHealth(addresses: readonly GatewayAddress[], terminal: Terminal): Promise<void> {
  const admin = adminAtAny(addresses);
  let reported = { text: '', atMs: -reportIntervalMs };
  for (;;) {
    const text = healthProblems(await admin.describeCluster()).join(', ');
    if (text === '') return;
    if (text !== reported.text && performance.now() - reported.atMs >= reportIntervalMs) {
      terminal.error(`millrace: waiting: ${text}\n`);
      reported = { text, atMs: performance.now() };
    }
    await sleep(pollIntervalMs);
  }
}
