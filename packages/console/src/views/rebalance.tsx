import {
  type NodeShare,
  type PlannedNode,
  partDone,
  type RebalancePreview,
  type RebalanceStatus,
} from '@millrace/protocol/admin/rebalance';
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { count, counted, size, sizeRate } from '../format/numbers.js';
import { throttleField } from '../forms/throttle.js';
import { admin } from '../live/http.js';
import { type Loaded, loadFailure, loading, ready } from '../live/loaded.js';
import { Bar, Fact } from '../parts/basics.js';
import { ThrottleField } from '../parts/field.js';
import { NumberCells, numeric, Table } from '../parts/table.js';
import { ActionDialog } from './action-dialog.js';
import { useConsole } from './context.js';

/** Shows what a rebalance would do, and starts it. */
export function RebalanceDialog() {
  const app = useConsole();
  const loaded = useSignal<Loaded<RebalancePreview>>(loading);
  const load = async () => {
    loaded.value = await admin().planRebalance().then(ready, loadFailure);
  };
  useEffect(() => void load(), []);
  const start = async (field: (name: string) => string) => {
    await admin().startRebalance(throttleField(field('throttle')));
    app.close('The rebalance has started.');
  };
  const plan = loaded.value;
  const hasMoves = plan.is === 'ready' && plan.value.movesCount > 0;
  return (
    <ActionDialog title="Rebalance" action="Start" busyAction="Starting…" isDisabled={!hasMoves} onSubmit={start}>
      {plan.is === 'loading' && <p class="muted">Planning…</p>}
      {plan.is === 'failed' && (
        <p class="failure" role="alert">
          Failed to plan a rebalance: {plan.why}
        </p>
      )}
      {plan.is === 'ready' && <Plan plan={plan.value} />}
      {hasMoves && <ThrottleField />}
    </ActionDialog>
  );
}

function Plan({ plan: { nodes, excluded, movesCount, copiesCount, copySize } }: { readonly plan: RebalancePreview }) {
  return (
    <>
      <p>
        {movesCount === 0
          ? 'There is nothing to move.'
          : `${counted(movesCount, 'move')}, copying ${counted(copiesCount, 'replica')} with ${size(copySize)}.`}
      </p>
      <Table label="Plan" frame="short" columns={['Node', numeric('Replicas', 'Preferred leaders', 'Data')]}>
        {nodes.map((node) => (
          <tr key={node.nodeId}>
            <th scope="row">{node.nodeId}</th>
            <NumberCells of={[change(node, 'replicas', count), change(node, 'leaders', count), change(node, 'size', size)]} />
          </tr>
        ))}
      </Table>
      {excluded.map(({ nodeId, reason }) => (
        <p key={nodeId} class="muted">
          Node {nodeId} is left as it is, because {reason}.
        </p>
      ))}
    </>
  );
}

function change({ before, after }: PlannedNode, key: keyof NodeShare, format: (value: number) => string): string {
  return before[key] === after[key] ? format(before[key]) : `${format(before[key])} → ${format(after[key])}`;
}

export function RunningRebalance({ status: { progress, throttle } }: { readonly status: RebalanceStatus }) {
  const app = useConsole();
  const outcome = 'No further moves will start. Those in progress continue.';
  const stop = () => app.report(admin().stopRebalance(), 'stop the rebalance', outcome);
  return (
    <>
      <div class="bar">
        <h2>Rebalance</h2>
        <button type="button" onClick={stop}>
          Stop rebalance
        </button>
      </div>
      {progress === undefined ? (
        <p class="muted">The controller is planning…</p>
      ) : (
        <dl class="facts">
          <Fact
            name="Progress"
            value={
              <Bar label="Rebalance progress" part={partDone(progress)}>
                {count(progress.doneCount)} of {counted(progress.movesCount, 'move')}
              </Bar>
            }
          />
          <Fact name="Remaining" value={`${size(progress.copySize - progress.doneSize)} of ${size(progress.copySize)}`} />
          <Fact name="In progress" value={count(progress.runningCount)} />
          <Fact name="Skipped" value={count(progress.skippedCount)} />
          <Fact name="Throttle" value={throttle ? sizeRate(throttle) : 'none'} />
        </dl>
      )}
    </>
  );
}
