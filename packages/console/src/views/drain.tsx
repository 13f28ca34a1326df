import type { NodeStatus } from '@millrace/protocol/admin/cluster-status';
import { counted } from '../format/numbers.js';
import { throttleField } from '../forms/throttle.js';
import { admin } from '../live/http.js';
import { ThrottleField } from '../parts/field.js';
import { ActionDialog } from './action-dialog.js';
import { useConsole } from './context.js';

// The Cluster page's controls for draining a node, which moves all its replicas to other nodes so that it can be removed. A
// node's `departure` is set while it is being drained or removed.

export function departureText({ departure, replicas }: NodeStatus): string {
  if (departure === 'removing') return 'being removed';
  return replicas === 0 ? 'drained' : 'draining';
}

export function DrainButton({ node, onDrain }: { readonly node: NodeStatus; onDrain(node: NodeStatus): void }) {
  const app = useConsole();
  const { nodeId, departure } = node;
  const what = departure === 'removing' ? 'removal' : 'drain';
  const outcome = `Node ${nodeId} takes replicas again. A rebalance gives it its share.`;
  const undo = () => app.report(admin().undoDrain({ node: nodeId }), `undo the ${what} of node ${nodeId}`, outcome);
  return departure === undefined ? (
    <button type="button" aria-label={`Drain node ${nodeId}`} onClick={() => onDrain(node)}>
      Drain…
    </button>
  ) : (
    <button type="button" aria-label={`Undo ${what} of node ${nodeId}`} onClick={undo}>
      Undo {what}
    </button>
  );
}

export function DrainDialog({ node: { nodeId, replicas, leaders } }: { readonly node: NodeStatus }) {
  const app = useConsole();
  const drain = async (field: (name: string) => string) => {
    await admin().drainNode({ node: nodeId, ...throttleField(field('throttle')) });
    app.close(`Node ${nodeId} is draining.`);
  };
  return (
    <ActionDialog title={`Drain node ${nodeId}`} action="Drain" busyAction="Starting…" onSubmit={drain}>
      <p>
        Its {counted(replicas, 'replica')} and {counted(leaders, 'leadership')} move to other nodes, and it gets no new ones. Once
        it is drained, <code>millrace cluster remove {nodeId}</code> takes it out of the cluster.
      </p>
      <ThrottleField />
    </ActionDialog>
  );
}
