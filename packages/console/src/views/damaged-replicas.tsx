import type { NodeScrubStatus } from '@millrace/protocol/admin/scrub';
import { count } from '../format/numbers.js';
import { Headings } from '../parts/headings.js';
import { hashOf } from '../route.js';

export function damagedCountOf(nodes: readonly NodeScrubStatus[]): number {
  return nodes.reduce((sum, { status }) => sum + (status?.damagedCount ?? 0), 0);
}

export function DamagedReplicas({ nodes }: { readonly nodes: readonly NodeScrubStatus[] }) {
  const rows = nodes.flatMap(({ nodeId, status }) => (status?.damaged ?? []).map((replica) => ({ nodeId, ...replica })));
  if (rows.length === 0) return null;
  const total = damagedCountOf(nodes);
  return (
    <>
      <h2>Damaged replicas</h2>
      <div class="scroll fit">
        <table aria-label="Damaged replicas">
          <thead>
            <tr>
              <Headings names={['Topic']} />
              <Headings names={['Partition', 'Node', 'First damaged offset']} isNumber />
              <Headings names={['State']} />
            </tr>
          </thead>
          <tbody>
            {rows.map(({ topic, partition, nodeId, offset, file, state }) => (
              <tr key={`${topic}/${partition}/${nodeId}`}>
                <th scope="row">
                  <a href={hashOf({ view: 'topic', topic, tab: 'partitions' })}>{topic}</a>
                </th>
                <td class="number">{partition}</td>
                <td class="number">{nodeId}</td>
                <td class="number" title={file}>
                  {offset === undefined ? 'all' : count(offset)}
                </td>
                <td>{state}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <p class="muted">
        {total > rows.length && `Showing ${count(rows.length)} of ${count(total)}. `}
        Damaged records are not served until another replica has restored them. Check the disks of these nodes.
      </p>
    </>
  );
}
