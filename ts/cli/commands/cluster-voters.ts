import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterStatus } from '@millrace/protocol/admin/cluster-status';
import { votersText } from '@millrace/protocol/admin/cluster-status';
import { adminAt } from '../client/admin.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { columns } from '../client/columns.js';
import { ClusterPoller, nodeIdOf } from '../cluster/departure.js';
import { quorumCells } from '../cluster/status-page.js';
import { defineCommand, failWith } from '../command.js';
import { UsageError } from '../usage-error.js';

const pollIntervalMs = 100;
/** A change takes a few commits. If it takes this long, a node has failed meanwhile. */
const changeMsMax = 60_000;

export const clusterVoters = defineCommand({
  summary: 'Show the voters of the metadata quorum, or choose them and their number',
  example: 'millrace cluster voters',
  options: {
    count: {
      kind: 'choice',
      choices: ['3', '5'],
      help: 'have this many voters, which the controller chooses and spreads over the racks',
    },
    set: { kind: 'text', value: 'NODE,...', help: 'make exactly these three or five nodes the voters' },
    force: { kind: 'flag', help: 'accept a --set that needlessly puts a majority of the voters in one rack' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { count, set, force } = options;
    if (count !== undefined && set !== undefined) throw new UsageError('give either --count or --set');
    if (force && set === undefined) throw new UsageError('--force requires --set');
    const nodeIds = set?.split(',').map(nodeIdOf);
    const choice = nodeIds === undefined ? count && { count: Number(count) } : { nodeIds, force };
    return withGateway(options, terminal, async (address, others) => {
      const poller = new ClusterPoller([address, ...others]);
      if (choice !== undefined) await adminAt(address).chooseVoters(choice);
      const cluster = await (choice === undefined ? poller.learnAddresses() : untilChanged(poller));
      const voters = cluster.quorum?.voters;
      if (voters === undefined) return failWith(terminal, 'no controller has responded; see millrace cluster status');
      terminal.out(options.json ? `${JSON.stringify(voters)}\n` : `${nodeTable(cluster)}\nvoters: ${votersText(voters)}\n`);
      if (choice === undefined || hasChanged(cluster)) return 'done';
      return failWith(terminal, 'the change has not completed; it continues by itself when the nodes that are down return');
    });
  },
});

function hasChanged({ quorum }: ClusterStatus): boolean {
  const { current, target, chosen, count } = quorum?.voters ?? {};
  return current !== undefined && current.length === count && current.join() === (chosen?.length ? chosen : target)?.join();
}

async function untilChanged(poller: ClusterPoller): Promise<ClusterStatus> {
  for (const startMs = performance.now(); ; await sleep(pollIntervalMs)) {
    const cluster = await poller.status();
    if (hasChanged(cluster) || performance.now() - startMs > changeMsMax) return cluster;
  }
}

function nodeTable(cluster: ClusterStatus): string {
  const rows = cluster.nodes.map(({ nodeId, rack = '-', state }) => [nodeId, rack, state, ...quorumCells(cluster, nodeId)]);
  return columns(['node', 'rack', 'state', 'quorum', 'metadata lag'], rows);
}
