import type { NodeScrubStatus, ScrubStatus } from '../../model/scrub.js';
import type { GatewayAddress } from '../client/bootstrap.js';
import { columns, counted, durationText, sizeText } from '../client/columns.js';
import { requestNode } from '../client/rest.js';

/** Gets the status of every node. `POST` first starts a scrub on each. */
export async function requestScrub(address: GatewayAddress, method: 'GET' | 'POST'): Promise<readonly NodeScrubStatus[]> {
  const { nodes } = await requestNode(address, { method, path: '/api/v1/cluster/scrub', ...(method === 'POST' && { body: {} }) });
  return nodes as readonly NodeScrubStatus[];
}

export function scrubPage(nodes: readonly NodeScrubStatus[], nowMs: number): string {
  const rows = nodes.map(({ nodeId, status }) => {
    if (status === undefined) return [nodeId, 'no response', '-', '-', '-'];
    const completed = status.completedAt === undefined ? 'never' : `${durationText(Math.max(0, nowMs - status.completedAt))} ago`;
    return [nodeId, progressText(status), completed, status.damagedCount, status.repairedCount];
  });
  const table = columns(['node', 'scrub', 'last completed', 'damaged', 'repaired'], rows);
  return [table, damageTable(nodes)].filter((part) => part !== '').join('\n');
}

function progressText({ progress }: ScrubStatus): string {
  if (progress === undefined) return 'idle';
  const { isRequested, checkedReplicas, totalReplicas, checkedBytes } = progress;
  const pace = isRequested ? 'full speed' : 'background';
  return `${pace}: ${checkedReplicas} of ${counted(totalReplicas, 'replica')}, ${sizeText(checkedBytes)}`;
}

/** Empty if no replica is damaged. */
export function damageTable(nodes: readonly NodeScrubStatus[]): string {
  const rows = nodes.flatMap(({ nodeId, status }) =>
    (status?.damaged ?? []).map(({ topic, partition, offset = 'all', state }) => [topic, partition, nodeId, offset, state]),
  );
  if (rows.length === 0) return '';
  const more = nodes.reduce((sum, { status }) => sum + (status?.damagedCount ?? 0), 0) - rows.length;
  const table = columns(['damaged topic', 'partition', 'node', 'offset', 'state'], rows);
  return more > 0 ? `${table}and ${more} more; see the logs of the nodes\n` : table;
}
