import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeScrubStatus, ScrubProgress } from '@millrace/protocol/admin/scrub';
import { clientOptions, type GatewayAddress, jsonOption } from '../client/bootstrap.js';
import { withNode } from '../client/client-session.js';
import { Progress } from '../client/progress.js';
import { requestScrub, scrubPage } from '../cluster/scrub-page.js';
import { defineCommand, type Terminal } from '../command.js';

const pollIntervalMs = 250;

export const command = defineCommand({
  summary: 'Show or start the check of all stored records for damage, which nodes then repair from other replicas',
  example: 'millrace cluster scrub --start --wait',
  options: {
    start: { kind: 'flag', help: 'start a scrub at full speed on every node now' },
    wait: {
      kind: 'flag',
      help: 'wait for started scrubs and for repairs, and fail if damage remains or a node does not respond',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    return withNode(options, terminal, async (address) => {
      const first = await requestScrub(address, options.start ? 'POST' : 'GET');
      const nodes = options.wait ? await untilSettled(address, first, terminal) : first;
      terminal.out(options.json ? `${JSON.stringify({ nodes })}\n` : scrubPage(nodes, Date.now()));
      return options.wait && nodes.some(({ status }) => status?.damagedCount !== 0) ? 'failed' : 'done';
    });
  },
});

function isBusy({ status }: NodeScrubStatus): boolean {
  return status !== undefined && (status.progress?.isRequested === true || status.repairingCount > 0);
}

async function untilSettled(address: GatewayAddress, first: readonly NodeScrubStatus[], terminal: Terminal) {
  const startMs = performance.now();
  /** Each node's latest progress. A node that has finished no longer reports any. */
  const seen = new Map<number, ScrubProgress>();
  const sum = (field: Exclude<keyof ScrubProgress, 'isRequested'>) =>
    [...seen.values()].reduce((total, each) => total + each[field], 0);
  const snapshot = () => {
    const part = sum('checkedReplicas') / Math.max(1, sum('totalReplicas'));
    return { count: Math.round(sum('checkedBytes') / 2 ** 20), elapsedMs: performance.now() - startMs, part };
  };
  const progress = new Progress(terminal, snapshot, { unit: 'MiB' });
  try {
    let nodes = first;
    while (nodes.some(isBusy)) {
      for (const { nodeId, status } of nodes) {
        const last = seen.get(nodeId);
        const current = status?.progress?.isRequested
          ? status.progress
          : last && { ...last, checkedReplicas: last.totalReplicas };
        if (current !== undefined) seen.set(nodeId, current);
      }
      await sleep(pollIntervalMs);
      nodes = await requestScrub(address, 'GET');
    }
    return nodes;
  } finally {
    progress.end();
  }
}
