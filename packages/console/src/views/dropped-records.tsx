import { offsetsText } from '@millrace/protocol/admin/dropped-records';
import type { NodeScrubStatus } from '@millrace/protocol/admin/scrub';
import { Headings } from '../parts/headings.js';

export function droppedCountOf(nodes: readonly NodeScrubStatus[]): number {
  return nodes.reduce((sum, { status }) => sum + (status?.droppedCount ?? 0), 0);
}

export function DroppedRecords({ nodes }: { readonly nodes: readonly NodeScrubStatus[] }) {
  const rows = nodes.flatMap(({ nodeId, status }) => (status?.dropped ?? []).map((file) => ({ nodeId, ...file })));
  if (rows.length === 0) return null;
  return (
    <>
      <h2>Dropped records</h2>
      <div class="scroll fit">
        <table aria-label="Dropped records">
          <thead>
            <tr>
              <Headings names={['Topic']} />
              <Headings names={['Partition', 'Node']} isNumber />
              <Headings names={['Offsets', 'File']} />
            </tr>
          </thead>
          <tbody>
            {rows.map((file) => (
              <tr key={`${file.nodeId}/${file.path}`}>
                <th scope="row">{file.topic}</th>
                <td class="number">{file.partition}</td>
                <td class="number">{file.nodeId}</td>
                <td>{offsetsText(file)}</td>
                <td>{file.path}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <p class="muted">
        These records may have been acknowledged. Read each file on its node with <code>millrace log dump</code>, produce again
        what the topic lacks, and delete the file.
      </p>
    </>
  );
}
