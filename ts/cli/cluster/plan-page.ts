import type { NodeShare, PlannedNode, RebalancePreview } from '@millrace/protocol/admin/rebalance';
import { columns, counted, sizeText } from '../client/columns.js';

const listedMovesMax = 20;

/** The text of `millrace cluster rebalance`: each node before and after, the first moves, and the totals. */
export function planPage(plan: RebalancePreview): string {
  const { nodes, moves, movesCount, copiesCount, copySize, excluded } = plan;
  const notes = excluded.map(({ nodeId, reason }) => `node ${nodeId} is left as it is, because ${reason}\n`).join('');
  const table = `${nodesTable(nodes)}${notes}\n`;
  if (movesCount === 0) return `${table}nothing to move\n`;
  const rows = moves.slice(0, listedMovesMax).map(({ topic, partition, from, to, copySize }) => {
    const isReordered = to.every((nodeId) => from.includes(nodeId));
    return [topic, partition, from.join(','), to.join(','), isReordered ? 'leader only' : sizeText(copySize)];
  });
  const more = movesCount > rows.length ? `and ${movesCount - rows.length} more\n` : '';
  const totals = `${counted(movesCount, 'move')}, copying ${counted(copiesCount, 'replica')} with ${sizeText(copySize)}`;
  return `${table}${columns(['topic', 'partition', 'from', 'to', 'copies'], rows)}${more}\n${totals}\n`;
}

function nodesTable(nodes: readonly PlannedNode[]): string {
  const hasRacks = nodes.some(({ rack }) => rack !== undefined);
  const rows = nodes.map(({ nodeId, rack, before, after }) => {
    const change = (key: keyof NodeShare, format: (value: number) => string = String) =>
      before[key] === after[key] ? format(before[key]) : `${format(before[key])} -> ${format(after[key])}`;
    return [nodeId, ...(hasRacks ? [rack ?? '-'] : []), change('replicas'), change('leaders'), change('size', sizeText)];
  });
  return columns(['node', ...(hasRacks ? ['rack'] : []), 'replicas', 'preferred leaders', 'data'], rows);
}
