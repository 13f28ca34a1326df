// `millrace cluster status --wait`: polls until the cluster has a controller, every node is active and every replica is in sync.
// `cluster ok-to-stop` shares the option `--timeout`.

import { setTimeout as sleep } from 'node:timers/promises';
import { MillraceError } from '@millrace/client';
import type { ClusterStatus } from '@millrace/protocol/admin/cluster-status';
import { noNode } from '../../model/cluster.js';
import { adminAt, isTransient } from '../client/admin.js';
import type { GatewayAddress } from '../client/bootstrap.js';
import { counted } from '../client/columns.js';
import { findGateway, type ProbeFailure } from '../client/find-gateway.js';
import { explainMissingGateway } from '../client/no-gateway.js';
import type { Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';
import { plainState, type StatusReport } from './status-page.js';

const pollIntervalMs = 250;
const reportIntervalMs = 2_000;
const waitSecondsDefault = 600;

export const timeoutOption = {
  timeout: {
    kind: 'count',
    value: 'SECONDS',
    min: 1,
    help: `how long --wait waits before it fails (default: ${waitSecondsDefault})`,
  },
} as const;

export function waitSecondsOf({ wait, timeout }: { readonly wait: boolean; readonly timeout: number | undefined }): number {
  if (timeout !== undefined && !wait) throw new UsageError('--timeout requires --wait');
  return wait ? (timeout ?? waitSecondsDefault) : 0;
}

/** What must change before another node can stop without risk. */
function healthProblems({ controllerId, nodes, counts }: ClusterStatus): string {
  return [
    ...(controllerId === noNode ? ['there is no controller'] : []),
    ...nodes.filter(({ state }) => state !== 'active').map(({ nodeId, state }) => `node ${nodeId} is ${plainState(state)}`),
    ...(counts.offline > 0 ? [counted(counts.offline, 'offline partition')] : []),
    ...(counts.underReplicated > 0 ? [counted(counts.underReplicated, 'under-replicated partition')] : []),
  ].join(', ');
}

/** Whether a node that is starting can cause this failure. A wrong port or certificate does not heal by waiting. */
function mayBeStarting([, result]: ProbeFailure): boolean {
  return result.kind === 'tls-failed'
    ? result.code === 'ECONNRESET'
    : ['unreachable', 'unavailable', 'silent', 'unknown'].includes(result.kind);
}

type RequestReport = (address: GatewayAddress) => Promise<StatusReport>;

/** Returns the report, or what to wait for. A new cluster has no gateway until all nodes in `--quorum` have joined. */
async function check(addresses: readonly GatewayAddress[], requestReport: RequestReport): Promise<StatusReport | string> {
  const found = await findGateway(addresses);
  if (!('host' in found)) {
    const text = (await Promise.all(found.map((failure) => explainMissingGateway(...failure)))).join('; ');
    if (found.some(mayBeStarting)) return text;
    throw new MillraceError('connection-failed', text);
  }
  try {
    // The whole report queries every node, so it is requested only at the end.
    const problems = healthProblems(await adminAt(found).describeCluster({ includeTopics: false }));
    if (problems !== '') return problems;
    const report = await requestReport(found);
    if (report.node.isStarting) return `node ${report.node.nodeId} is starting`;
    if (report.health.verdict === 'unknown') return 'the health is unknown';
    return healthProblems(report.cluster) || report;
  } catch (error) {
    if (isTransient(error)) return error.message;
    throw error;
  }
}

/** Resolves with the first report that leaves nothing to wait for. Meanwhile it says on stderr what it waits for. */
export async function awaitHealth(
  addresses: readonly GatewayAddress[],
  requestReport: RequestReport,
  seconds: number,
  terminal: Terminal,
): Promise<StatusReport> {
  const endMs = performance.now() + 1000 * seconds;
  for (let reported = { text: '', atMs: -reportIntervalMs }; ; await sleep(pollIntervalMs)) {
    const result = await check(addresses, requestReport);
    if (typeof result !== 'string') return result;
    if (performance.now() >= endMs) throw new MillraceError('unknown-error', `stopped waiting after ${seconds} s: ${result}`);
    if (result !== reported.text && performance.now() - reported.atMs >= reportIntervalMs) {
      terminal.error(`millrace: waiting: ${result}\n`);
      reported = { text: result, atMs: performance.now() };
    }
  }
}
