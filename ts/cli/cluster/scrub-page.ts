// The text of `millrace cluster scrub`. A scrub is a node's check of all its stored records for damage. "Dropped records" are
// those that a node had to remove from a log although they may have been acknowledged. It keeps them in separate files. `millrace
// cluster status` shows the tables of damage and of dropped records too.

import { durationText } from '@millrace/common/quantities';
import { type NodeScrubStatus, offsetsText, type ScrubStatus } from '@millrace/protocol/admin/scrub';
import { columns, counted, sizeText } from '../client/columns.js';

export function scrubPage(nodes: readonly NodeScrubStatus[], nowMs: number): string {
  const rows = nodes.map(({ nodeId, status }) => {
    if (status === undefined) return [nodeId, 'no response', '-', '-', '-'];
    const completed = status.completedAt === undefined ? 'never' : `${durationText(Math.max(0, nowMs - status.completedAt))} ago`;
    return [nodeId, progressText(status), completed, status.damagedCount, status.repairedCount];
  });
  const table = columns(['node', 'scrub', 'last completed', 'damaged', 'repaired'], rows);
  return [table, damageTable(nodes), droppedTable(nodes)].filter((part) => part !== '').join('\n');
}

function progressText({ progress }: ScrubStatus): string {
  if (progress === undefined) return 'idle';
  const { isRequested, checkedReplicas, totalReplicas, checkedBytes } = progress;
  const pace = isRequested ? 'full speed' : 'background';
  return `${pace}: ${checkedReplicas} of ${counted(totalReplicas, 'replica')}, ${sizeText(checkedBytes)}`;
}

/** Returns the table of damaged replicas, or an empty string if there are none. */
export function damageTable(nodes: readonly NodeScrubStatus[]): string {
  const rows = nodes.flatMap(({ nodeId, status }) =>
    (status?.damaged ?? []).map(({ topic, partition, offset = 'all', state }) => [topic, partition, nodeId, offset, state]),
  );
  const total = nodes.reduce((sum, { status }) => sum + (status?.damagedCount ?? 0), 0);
  return partialTable(['damaged topic', 'partition', 'node', 'offset', 'state'], rows, total);
}

/** Returns the table of the files of dropped records, or an empty string if there are none. */
export function droppedTable(nodes: readonly NodeScrubStatus[]): string {
  const rows = nodes.flatMap(({ nodeId, status }) =>
    (status?.dropped ?? []).map((file) => [file.topic, file.partition, nodeId, offsetsText(file), file.path]),
  );
  const total = nodes.reduce((sum, { status }) => sum + (status?.droppedCount ?? 0), 0);
  return partialTable(['dropped records of', 'partition', 'node', 'offsets', 'kept in'], rows, total);
}

function partialTable(headings: readonly string[], rows: readonly (string | number)[][], total: number): string {
  if (rows.length === 0) return '';
  const table = columns(headings, rows);
  const more = total - rows.length;
  return more > 0 ? `${table}and ${more} more; see the logs of the nodes\n` : table;
}
