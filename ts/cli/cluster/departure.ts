// Follows a node's "departure" for `millrace cluster drain` and `cluster remove`: the controller moves the node's replicas to
// other nodes, and the command polls and shows how many are left. `drive drain` shows its progress in the same way.

import { setTimeout as sleep } from 'node:timers/promises';
import { parseAddress } from '@millrace/common/quantities';
import type { ClusterStatus, NodeStatus } from '@millrace/protocol/admin/cluster-status';
import type { ExitReason } from '../../model/exit-codes.js';
import { adminAt, isTransient } from '../client/admin.js';
import type { GatewayAddress } from '../client/bootstrap.js';
import { counted } from '../client/columns.js';
import { withProgress } from '../client/progress.js';
import { failWith, type Positional, type Terminal } from '../command.js';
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

/**
 * Reads the cluster's status, and moves on to another node after a failure. It learns the other nodes' addresses from each
 * response, because the node that is leaving may be the only bootstrap address.
 */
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
export function followDeparture({ poller, nodeId, isDone }: Following, terminal: Terminal): Promise<ExitReason> {
  let hasSeenDeparture = false;
  return followEvacuation(terminal, `node ${nodeId} has `, pollIntervalMs, async () => {
    const cluster = await poller.status();
    const node = cluster.nodes.find((each) => each.nodeId === nodeId);
    if (isDone(node)) return 'done';
    if (hasSeenDeparture && node?.departure === undefined)
      return { failure: `node ${nodeId} is no longer leaving: another command has undone this one` };
    hasSeenDeparture ||= node?.departure !== undefined;
    return { left: node?.replicas ?? 0, cause: downNodes(cluster, nodeId) };
  });
}

/** The replicas that are left on a node or a drive, and what they may be waiting for, or why they will not leave. */
type Evacuation = 'done' | { readonly left: number; readonly cause: string } | { readonly failure: string };

/** Polls until a node or a drive is empty, and shows the progress. `subject` begins the lines that report it. */
export function followEvacuation(
  terminal: Terminal,
  subject: string,
  intervalMs: number,
  poll: () => Promise<Evacuation>,
): Promise<ExitReason> {
  let total = 0;
  let left = 0;
  const snapshot = () => ({ count: total - left, part: total > 0 ? 1 - left / total : undefined });
  return withProgress(terminal, 'replicas moved', snapshot, async (progress) => {
    for (let reportedAt = performance.now(); ; await sleep(intervalMs)) {
      const state = await poll();
      if (state === 'done') return state;
      if ('failure' in state) {
        progress.clear();
        return failWith(terminal, state.failure);
      }
      left = state.left;
      total = Math.max(total, left);
      if (performance.now() - reportedAt < reportIntervalMs || (terminal.isStderrTty && state.cause === '')) continue;
      reportedAt = performance.now();
      progress.clear();
      terminal.error(`${subject}${counted(left, 'replica')} left${state.cause}\n`);
    }
  });
}

function downNodes({ nodes }: ClusterStatus, leaving: number): string {
  const down = nodes.filter(
    ({ nodeId, state, departure }) => nodeId !== leaving && state === 'fenced' && departure === undefined,
  );
  return down.length === 0 ? '' : `; it may be waiting for node ${down.map(({ nodeId }) => nodeId).join(' and ')}, which is down`;
}
