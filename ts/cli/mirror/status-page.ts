import { type MirrorProblem, type MirrorStatus, problemText } from '@millrace/protocol/admin/mirror';
import { columns, counted, printable } from '../client/columns.js';

export const noMirrors = 'this cluster has no mirrors; millrace mirror create adds one\n';

export const problemLine = (problem: MirrorProblem) => `${problem.kind}: ${printable(problemText(problem))}\n`;

export function statusPage(status: MirrorStatus): string {
  const { name, mode, bootstrap, state, lag = 'unknown', partitions, partitionsCount, stoppedCount, problems } = status;
  const rows = partitions.map((each) => [
    each.topic,
    each.partition,
    each.position ?? '-',
    each.sourceEnd ?? '-',
    each.lag ?? '-',
    each.isStopped ? 'stopped' : state,
  ]);
  const facts = [state, counted(partitionsCount, 'partition')];
  if (stoppedCount > 0) facts.push(`${stoppedCount} stopped`);
  if (rows.length > 0 && rows.length < partitionsCount) facts.push(`${rows.length} shown`);
  if (rows.length > 0) facts.push(`lag ${lag}`);
  const table = rows.length === 0 ? '' : columns(['topic', 'partition', 'position', 'source end', 'lag', 'state'], rows);
  return `${name} (${mode} from ${printable(bootstrap.join(','))}): ${facts.join(', ')}\n${table}${problems.map(problemLine).join('')}`;
}
