import type { DriveState } from '@millrace/protocol/admin/cluster-status';
import type { DriveDescription } from '@millrace/protocol/admin/generated/api';
import { count, counted, size } from '../format/numbers.js';
import { admin } from '../live/http.js';
import { Bar } from '../parts/basics.js';
import { actionsColumn, numeric, TitledTable } from '../parts/table.js';
import { ActionDialog, useDialogFor } from './action-dialog.js';
import { useConsole } from './context.js';

const driveStates: Readonly<Record<DriveState, readonly [text: string, kind: string]>> = {
  online: ['Online', 'connected'],
  full: ['Full', 'warning'],
  stalled: ['Stalled', 'bad'],
  failed: ['Failed', 'bad'],
  missing: ['Not mounted', 'bad'],
  removed: ['Removed', 'bad'],
};

export function DriveStateText({ state }: { readonly state: DriveState }) {
  const [text, kind] = driveStates[state];
  return <span class={`state ${kind}`}>{text}</span>;
}

const nameOf = ({ nodeId, path }: DriveDescription) => `${path} of node ${nodeId}`;

export function DriveProblems({ problems = [] }: { readonly problems: readonly string[] | undefined }) {
  if (problems.length === 0) return null;
  return (
    <div class="banner" role="alert">
      <strong>{counted(problems.length, 'drive')} not online:</strong> {problems.join('; ')}.
    </div>
  );
}

/** The table is left out while every node has a single drive, because the table of nodes then says the same. */
export function Drives({ drives }: { readonly drives: readonly DriveDescription[] }) {
  const [chosen, onDrain] = useDialogFor<DriveDescription>('drain-drive');
  const hasOthers = (drive: DriveDescription) => drives.some((other) => other !== drive && other.nodeId === drive.nodeId);

  return (
    <>
      {drives.some(hasOthers) && (
        <TitledTable
          label="Drives"
          columns={['Node', 'Drive', 'State', numeric('Replicas', 'Leaving', 'Arriving', 'Data'), 'Space', actionsColumn]}
        >
          {drives.map((drive, index) => (
            <DriveRow
              key={`${nameOf(drive)} ${index}`}
              drive={drive}
              onDrain={hasOthers(drive) && drive.state !== 'removed' ? onDrain : undefined}
            />
          ))}
        </TitledTable>
      )}
      {chosen && <DrainDialog drive={chosen} />}
    </>
  );
}

interface RowProps {
  readonly drive: DriveDescription;
  /** Starts or stops a drain. Absent if the drive cannot be drained. */
  readonly onDrain: ((drive: DriveDescription) => void) | undefined;
}

function DriveRow({ drive, onDrain }: RowProps) {
  const app = useConsole();
  const { nodeId, path, state, isDraining, replicasCount, totalSize, freeSize, dataSize, onlyCopiesCount } = drive;
  // The state of a node that does not respond is the last one that it reported.
  const isUnknown = dataSize === undefined && state === 'online';
  const isOpen = state === 'online' || state === 'full';
  const outcome = `The drive ${nameOf(drive)} takes replicas again.`;
  const stop = () =>
    app.report(admin().drainDrive({ nodeId, path, isDraining: false }), `stop draining ${nameOf(drive)}`, outcome);
  return (
    <tr>
      <th scope="row">{nodeId}</th>
      <td>{path}</td>
      <td title={drive.problem}>
        {isUnknown ? <span class="state connecting">Unknown</span> : <DriveStateText state={state} />}
        {isDraining && <span class="tag">{replicasCount === 0 ? 'drained' : 'draining'}</span>}
        {onlyCopiesCount > 0 && <small> (only copy of {counted(onlyCopiesCount, 'partition')})</small>}
      </td>
      <td class="number">{count(replicasCount)}</td>
      <td class="number">{count(drive.leavingCount)}</td>
      <td class="number">{count(drive.arrivingCount)}</td>
      <td class="number">{size(isOpen ? dataSize : undefined)}</td>
      <td>
        {isOpen && totalSize > 0 ? (
          <Bar label={`Usage of ${nameOf(drive)}`} part={1 - freeSize / totalSize} isAlarming={state === 'full'}>
            {size(freeSize)} free
          </Bar>
        ) : (
          '–'
        )}
      </td>
      <td class="row-actions">
        {onDrain && (
          <button
            type="button"
            aria-label={`${isDraining ? 'Stop draining' : 'Drain'} ${nameOf(drive)}`}
            onClick={isDraining ? stop : () => onDrain(drive)}
          >
            {isDraining ? 'Stop draining' : 'Drain…'}
          </button>
        )}
      </td>
    </tr>
  );
}

function DrainDialog({ drive }: { readonly drive: DriveDescription }) {
  const app = useConsole();
  const drain = async () => {
    await admin().drainDrive({ nodeId: drive.nodeId, path: drive.path, isDraining: true });
    app.close(`The drive ${nameOf(drive)} is draining.`);
  };
  return (
    <ActionDialog title={`Drain ${nameOf(drive)}`} action="Drain" busyAction="Starting…" onSubmit={drain}>
      <p>
        The node moves {counted(drive.replicasCount, 'replica')} to its other drives, and puts no new ones on this drive. Each
        partition pauses while its active segment is copied. The replicas of an offline drive are copied from other nodes instead.
      </p>
    </ActionDialog>
  );
}
