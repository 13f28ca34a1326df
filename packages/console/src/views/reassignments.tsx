import type { ReassignmentList, ReassignmentProgress } from '@millrace/protocol/admin/reassignment';
import { useSignal } from '@preact/signals';
import { count, counted, size, sizeRate } from '../format/numbers.js';
import { admin } from '../live/http.js';
import type { Loaded } from '../live/loaded.js';
import { Bar } from '../parts/basics.js';
import { actionsColumn, LinkCell, numeric, Table } from '../parts/table.js';
import { ActionDialog } from './action-dialog.js';
import { useConsole } from './context.js';

const shownMax = 100;

const nameOf = ({ topic, partition }: ReassignmentProgress) => `${topic}-${partition}`;

/** The reassignments in progress, whatever has started them. An open dialog outlives the last one. */
export function Reassignments({ loaded }: { readonly loaded: Loaded<ReassignmentList> }) {
  const app = useConsole();
  const chosen = useSignal<ReassignmentProgress | undefined>(undefined);
  const onCancel = (reassignment?: ReassignmentProgress) => {
    chosen.value = reassignment;
    app.open('cancel');
  };
  return (
    <>
      {loaded.is === 'failed' && <p class="muted">Failed to load the reassignments: {loaded.why}</p>}
      {loaded.is === 'ready' && loaded.value.count > 0 && <List list={loaded.value} onCancel={onCancel} />}
      {app.dialog.value === 'cancel' && <CancelDialog reassignment={chosen.value} />}
    </>
  );
}

function List({ list, onCancel }: { readonly list: ReassignmentList; onCancel(reassignment?: ReassignmentProgress): void }) {
  const shown = list.reassignments.slice(0, shownMax);
  return (
    <>
      <div class="bar">
        <h2>Reassignments</h2>
        <button type="button" onClick={() => onCancel()}>
          Cancel all…
        </button>
      </div>
      <Table
        label="Reassignments"
        frame="fit short"
        columns={['Topic', numeric('Partition'), 'From', 'To', 'Waiting for', 'Copied', 'Throttle', actionsColumn]}
      >
        {shown.map((row) => (
          <Row key={nameOf(row)} row={row} onCancel={() => onCancel(row)} />
        ))}
      </Table>
      {list.count > shown.length && (
        <p class="muted">
          Showing {count(shown.length)} of {count(list.count)}.
        </p>
      )}
    </>
  );
}

function Row({ row, onCancel }: { readonly row: ReassignmentProgress; onCancel(): void }) {
  const { topic, partition, original, target, catchingUp, copiedBytes, totalBytes, throttle } = row;
  return (
    <tr>
      <LinkCell to={{ view: 'topic', topic, tab: 'partitions' }} text={topic} />
      <td class="number">{partition}</td>
      <td>{original.join(', ')}</td>
      <td>{target.join(', ')}</td>
      <td>{catchingUp.join(', ') || '–'}</td>
      <td>
        <Bar label={`Progress of ${nameOf(row)}`} part={copiedBytes / totalBytes}>
          {size(copiedBytes)} of {size(totalBytes)}
        </Bar>
      </td>
      <td>{throttle === undefined ? 'none' : sizeRate(throttle)}</td>
      <td class="row-actions">
        <button type="button" aria-label={`Cancel the reassignment of ${nameOf(row)}`} onClick={onCancel}>
          Cancel…
        </button>
      </td>
    </tr>
  );
}

/** Cancels all reassignments if it is given none. */
function CancelDialog({ reassignment }: { readonly reassignment: ReassignmentProgress | undefined }) {
  const app = useConsole();
  const cancel = async () => {
    const only = reassignment && [{ topic: reassignment.topic, partition: reassignment.partition }];
    const { results } = await admin().cancelReassignments({ partitions: only });
    const failed = results.find(({ error }) => error !== undefined);
    if (failed !== undefined) throw new Error(`${failed.topic}-${failed.partition}: ${failed.error?.message}`);
    app.close(`Cancelled ${counted(results.length, 'reassignment')}.`);
  };
  const title = reassignment === undefined ? 'Cancel all reassignments' : `Cancel the reassignment of ${nameOf(reassignment)}`;
  return (
    <ActionDialog title={title} action="Restore original replicas" busyAction="Restoring…" isDangerous onSubmit={cancel}>
      <p>The new replicas are deleted, with what they have copied. A running drain or rebalance goes on to start other moves.</p>
    </ActionDialog>
  );
}
