import {
  type ClusterStatus,
  type NodeState,
  type NodeStatus,
  troubledFirst,
  votersText,
} from '@millrace/protocol/admin/cluster-status';
import type { NodeUsage } from '@millrace/protocol/admin/node-usage';
import { count, size } from '../format/numbers.js';
import { duration } from '../format/times.js';
import { Bar } from '../parts/basics.js';
import { actionsColumn, NumberCells, numeric, TitledTable } from '../parts/table.js';
import { hashOf } from '../route.js';
import { useConsole } from './context.js';
import { DrainButton, departureText } from './drain.js';

interface NodesProps {
  readonly status: ClusterStatus;
  /** Lacks the nodes that have not responded. */
  readonly usages: readonly NodeUsage[];
  onDrain(node: NodeStatus): void;
}

const nodeStates: Readonly<Record<NodeState, readonly [text: string, kind: string]>> = {
  active: ['Active', 'connected'],
  stopping: ['Stopping', 'warning'],
  fenced: ['Down', 'bad'],
};

export function Nodes({ status, usages, onDrain }: NodesProps) {
  const { nodes, counts, quorum } = status;
  const hasRacks = nodes.some(({ rack }) => rack !== undefined);
  return (
    <>
      <TitledTable
        label="Nodes"
        columns={[
          'Node',
          'State',
          'Quorum',
          hasRacks && 'Rack',
          numeric('Metadata lag', 'Leaders', 'Replicas', 'Replication lag', 'Data'),
          'Disk',
          actionsColumn,
        ]}
      >
        {troubledFirst(nodes).map((node) => (
          <NodeRow key={node.nodeId} status={status} usages={usages} onDrain={onDrain} node={node} hasRacks={hasRacks} />
        ))}
      </TitledTable>
      {nodes.length === 1 && <p class="muted">This cluster has a single node, so each partition has one copy.</p>}
      {nodes.length > 1 && quorum && (
        <p class="muted">
          Voters: {votersText(quorum.voters)}. To change them, run <code>millrace cluster voters</code>.
        </p>
      )}
      {counts.notOnPreferredLeader > 0 && status.controllerId !== 0 && (
        <p class="muted">
          Partitions that can return to their preferred leader: {count(counts.notOnPreferredLeader)}. To move them, run{' '}
          <code>millrace cluster elect-leaders</code>.
        </p>
      )}
    </>
  );
}

type RowProps = NodesProps & { readonly node: NodeStatus; readonly hasRacks: boolean };

function NodeRow({ status, usages, onDrain, node, hasRacks }: RowProps) {
  const isOwn = useConsole().link.nodeId.value === node.nodeId;
  const member = status.quorum?.members.find(({ nodeId }) => nodeId === node.nodeId);
  const role = member === undefined ? '–' : member.isVoter ? 'Voter' : 'Learner';
  // Only a controller can tell that a node is down.
  const isUnknown = status.controllerId === 0 && !isOwn && node.state !== 'fenced';
  const [text, kind] = isUnknown ? ['Unknown', 'connecting'] : nodeStates[node.state];
  const usage = usages.find(({ nodeId }) => nodeId === node.nodeId);
  return (
    <tr>
      <th scope="row">
        {node.nodeId}
        {isOwn && <span class="tag">this node</span>}
      </th>
      <td>
        <span class={`state ${kind}`}>{text}</span>
        {node.state === 'fenced' && member?.silentMs !== undefined && <small> (silent for {duration(member.silentMs)})</small>}
        {node.departure !== undefined && <span class="tag">{departureText(node)}</span>}
      </td>
      <td>{node.nodeId === status.controllerId ? 'Controller' : role}</td>
      {hasRacks && <td>{node.rack ?? '–'}</td>}
      <NumberCells of={[count(member?.lag), count(node.leaders), count(node.replicas)]} />
      <td class="number" title="Records that the node's followers lack">
        {count(usage?.replicationLag)}
      </td>
      <td class="number">{size(usage?.dataSize)}</td>
      <td>{usage === undefined ? '–' : <Disk usage={usage} />}</td>
      <td class="row-actions">{status.nodes.length > 1 && <DrainButton node={node} onDrain={onDrain} />}</td>
    </tr>
  );
}

function Disk({ usage: { nodeId, diskSize, diskFree, diskHeadroom } }: { readonly usage: NodeUsage }) {
  return (
    <Bar label={`Disk usage of node ${nodeId}`} part={1 - diskFree / diskSize} isAlarming={diskHeadroom < diskSize / 20}>
      {diskHeadroom <= 0 ? 'Full' : `${size(diskFree)} free`}
    </Bar>
  );
}

export function Addresses({ nodes }: { readonly nodes: readonly NodeStatus[] }) {
  const ownId = useConsole().link.nodeId.value;
  return (
    <TitledTable label="Versions and addresses" frame="fit" columns={['Node', 'Version', 'Gateway', 'Kafka', 'Peer']}>
      {nodes.map(({ nodeId, state, version, gateway, kafka, peer }) => (
        <tr key={nodeId}>
          <th scope="row">{nodeId}</th>
          <td>{version}</td>
          <td>{nodeId === ownId || state === 'fenced' ? gateway : <ConsoleLink gateway={gateway} />}</td>
          <td>{kafka.join(', ') || '–'}</td>
          <td>{peer ?? '–'}</td>
        </tr>
      ))}
    </TitledTable>
  );
}

/** A link to the current view in another node's console. */
export function ConsoleLink({ gateway }: { readonly gateway: string }) {
  return <a href={`//${gateway}/${hashOf(useConsole().route.value)}`}>{gateway}</a>;
}
