// What `cluster drain` and `cluster remove` share: the NODE argument, and following the node's progress.

import { setTimeout as sleep } from 'node:timers/promises';
import { parseAddress } from '@millrace/common/quantities';
import type { ClusterStatus, NodeStatus } from '@millrace/protocol/admin/cluster-status';
import type { ExitReason } from '../../model/exit-codes.js';
import { adminAt, isTransient } from '../client/admin.js';
import type { GatewayAddress } from '../client/bootstrap.js';
import { counted } from '../client/columns.js';
import { Progress } from '../client/progress.js';
import type { Positional, Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

export const nodeArgument: Positional = { name: 'NODE', help: 'the ID of a node, as millrace cluster status shows it' };

export const noWaitOption = {
  'no-wait': {
    kind: 'flag',
    help: 'return at once; the cluster continues by itself, and millrace cluster status shows how far it is',
  },
} as const;

const pollIntervalMs = 250;
/** The command gives up if no node has responded for this long. */
const silenceMsMax = 30_000;
/** Progress is also reported in lines, for logs and for a move that is waiting. */
const reportIntervalMs = 10_000;

export function nodeIdOf(text = ''): number {
  if (!/^[1-9]\d{0,9}$/.test(text)) throw new UsageError(`NODE must be a node ID, not "${text}"`);
  return Number(text);
}

/** Asks one node after another, because the node that is leaving may be the only bootstrap address. */
export class ClusterPoller {
  #addresses: readonly GatewayAddress[];

  constructor(addresses: readonly GatewayAddress[]) {
    this.#addresses = addresses;
  }

  async status(): Promise<ClusterStatus> {
    for (const startedAt = performance.now(); ; await sleep(pollIntervalMs)) {
      try {
        const status = await this.learnAddresses();
        if (status.controllerId !== 0 || performance.now() - startedAt > silenceMsMax) return status;
      } catch (error) {
        if (!isTransient(error) || performance.now() - startedAt > silenceMsMax) throw error;
      }
      this.#addresses = [...this.#addresses.slice(1), ...this.#addresses.slice(0, 1)];
    }
  }

  /** Asks the current node once, and adds the addresses of the nodes that it names. */
  async learnAddresses(): Promise<ClusterStatus> {
    const current = this.#addresses[0] as GatewayAddress;
    const status = await adminAt(current).describeCluster({ includeTopics: false });
    for (const address of status.nodes.flatMap(({ gateway }) => parseAddress(gateway) ?? [])) {
      const isKnown = this.#addresses.some(({ host, port }) => host === address.host && port === address.port);
      if (!isKnown) this.#addresses = [...this.#addresses, { ...current, ...address }];
    }
    return status;
  }
}

export interface Following {
  readonly poller: ClusterPoller;
  readonly nodeId: number;
  /** `node` is undefined once the node has been removed. */
  isDone(node: NodeStatus | undefined): boolean;
}

/** Shows the progress of a departure until it is done. Ctrl-C ends only the waiting. */
export async function followDeparture({ poller, nodeId, isDone }: Following, terminal: Terminal): Promise<ExitReason> {
  const startedAt = performance.now();
  let total = 0;
  let left = 0;
  let reportedAt = startedAt;
  let hasSeenDeparture = false;
  const now = () => ({
    count: total - left,
    elapsedMs: performance.now() - startedAt,
    part: total > 0 ? 1 - left / total : undefined,
  });
  const progress = new Progress(terminal, now, { unit: 'replicas moved' });
  try {
    for (; ; await sleep(pollIntervalMs)) {
      const cluster = await poller.status();
      const node = cluster.nodes.find((each) => each.nodeId === nodeId);
      if (isDone(node)) return 'done';
      if (hasSeenDeparture && node?.departure === undefined) {
        terminal.error(`millrace: node ${nodeId} is no longer leaving: another command has undone this one\n`);
        return 'failed';
      }
      hasSeenDeparture ||= node?.departure !== undefined;
      left = node?.replicas ?? 0;
      total = Math.max(total, left);
      if (performance.now() - reportedAt < reportIntervalMs || (terminal.isStderrTty && downNodes(cluster, nodeId) === ''))
        continue;
      reportedAt = performance.now();
      terminal.error(`node ${nodeId} has ${counted(left, 'replica')} left${downNodes(cluster, nodeId)}\n`);
    }
  } finally {
    progress.end();
  }
}

function downNodes({ nodes }: ClusterStatus, leaving: number): string {
  const down = nodes.filter(
    ({ nodeId, state, departure }) => nodeId !== leaving && state === 'fenced' && departure === undefined,
  );
  return down.length === 0 ? '' : `; it may be waiting for node ${down.map(({ nodeId }) => nodeId).join(' and ')}, which is down`;
}
