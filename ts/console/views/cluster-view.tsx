import type { NodeState } from '../../model/cluster.js';
import type { ClusterStatus, NodeStatus } from '../../model/cluster-status.js';
import { clusterProblem } from '../format/cluster-problem.js';
import { count } from '../format/numbers.js';
import { duration } from '../format/times.js';
import { Empty, Loading } from '../parts/empty.js';
import { Fact } from '../parts/fact.js';
import { Headings } from '../parts/headings.js';
import { ReplicationCells, replicationHeadings } from '../parts/replication.js';
import { hashOf } from '../route.js';
import { useConsole } from './context.js';

interface StatusProps {
  readonly status: ClusterStatus;
}

const nodeStates: Readonly<Record<NodeState, readonly [text: string, kind: string]>> = {
  active: ['Active', 'connected'],
  stopping: ['Stopping', 'warning'],
  fenced: ['Fenced', 'bad'],
};

export function ClusterView() {
  const status = useConsole().cluster.status.value;
  return (
    <section aria-labelledby="cluster-title">
      <div class="bar">
        <h1 id="cluster-title">Cluster</h1>
        {status.is === 'ready' && <Health status={status.value} />}
      </div>
      {status.is === 'loading' && <Loading what="cluster status" />}
      {status.is === 'failed' && (
        <Empty title="Failed to load the cluster status" isAlert>
          <p>{status.why}</p>
          <p>Retrying every second.</p>
        </Empty>
      )}
      {status.is === 'ready' && (
        <>
          {status.value.controllerId === 0 && <NoController />}
          <Facts status={status.value} />
          <Nodes status={status.value} />
          <Unhealthy status={status.value} />
        </>
      )}
    </section>
  );
}

function Health({ status }: StatusProps) {
  const isCurrent = useConsole().link.state.value !== 'reconnecting';
  const { text = 'Healthy', severity = 'connected' } = clusterProblem(status) ?? {};
  return (
    <span class={`state ${isCurrent ? severity : 'reconnecting'}`} role="status" aria-label="Cluster health">
      {isCurrent ? text : 'Last known state'}
    </span>
  );
}

function NoController() {
  return (
    <div class="banner" role="alert">
      <strong>This node cannot reach a majority of the voters, or an election is under way.</strong> Topics, leaders and in-sync
      replicas cannot change without a controller. This page shows the last state that the node learned.
    </div>
  );
}

function Facts({ status: { clusterId, controllerId, quorum, counts } }: StatusProps) {
  return (
    <dl class="facts">
      <Fact name="Controller" value={controllerId === 0 ? 'none' : `Node ${controllerId}`} />
      <Fact name="Quorum epoch" value={count(quorum?.epoch ?? Number.NaN)} />
      <Fact name="Topics" value={count(counts.topics)} />
      <Fact name="Partitions" value={count(counts.partitions)} />
      <Fact name="Under-replicated" value={count(counts.underReplicated)} />
      <Fact name="Below minimum ISR" value={count(counts.underMinIsr)} />
      <Fact name="Offline" value={count(counts.offline)} />
      <Fact name="Cluster ID" value={clusterId} />
    </dl>
  );
}

function Nodes({ status }: StatusProps) {
  const { nodes, counts } = status;
  const hasRacks = nodes.some(({ rack }) => rack !== undefined);
  return (
    <>
      <h2>Nodes</h2>
      <div class="scroll">
        <table aria-label="Nodes">
          <thead>
            <tr>
              <Headings names={['Node', 'State', 'Quorum']} />
              <Headings names={['Metadata lag', 'Leaders', 'Replicas']} isNumber />
              <Headings names={[...(hasRacks ? ['Rack'] : []), 'Version', 'Gateway', 'Kafka', 'Peer']} />
            </tr>
          </thead>
          <tbody>
            {nodes.map((node) => (
              <NodeRow key={node.nodeId} status={status} node={node} hasRacks={hasRacks} />
            ))}
          </tbody>
        </table>
      </div>
      {nodes.length === 1 && <p class="muted">This cluster has a single node, so each partition has one copy.</p>}
      {counts.notOnPreferredLeader > 0 && (
        <p class="muted">
          Partitions that can return to their preferred leader: {count(counts.notOnPreferredLeader)}. To move them, run{' '}
          <code>millrace cluster elect-leaders</code>.
        </p>
      )}
    </>
  );
}

function NodeRow({ status, node, hasRacks }: StatusProps & { readonly node: NodeStatus; readonly hasRacks: boolean }) {
  const isOwn = useConsole().link.nodeId.value === node.nodeId;
  const member = status.quorum?.members.find(({ nodeId }) => nodeId === node.nodeId);
  const role = member === undefined ? '–' : member.isVoter ? 'Voter' : 'Learner';
  // Only a controller can tell that a node is down.
  const isUnknown = status.controllerId === 0 && !isOwn && node.state !== 'fenced';
  const [text, kind] = isUnknown ? ['Unknown', 'connecting'] : nodeStates[node.state];
  return (
    <tr>
      <th scope="row">
        {node.nodeId}
        {isOwn && <span class="tag">this node</span>}
      </th>
      <td>
        <span class={`state ${kind}`}>{text}</span>
        {node.state === 'fenced' && member?.silentMs !== undefined && <small> (silent for {duration(member.silentMs)})</small>}
      </td>
      <td>{node.nodeId === status.controllerId ? 'Controller' : role}</td>
      <td class="number">{count(member?.lag ?? Number.NaN)}</td>
      <td class="number">{count(node.leaders)}</td>
      <td class="number">{count(node.replicas)}</td>
      {hasRacks && <td>{node.rack ?? '–'}</td>}
      <td>{node.version}</td>
      <td>{isOwn || node.state === 'fenced' ? node.gateway : <ConsoleLink gateway={node.gateway} />}</td>
      <td>{node.kafka.join(', ') || '–'}</td>
      <td>{node.peer ?? '–'}</td>
    </tr>
  );
}

/** A link to the current view in another node's console. */
export function ConsoleLink({ gateway }: { readonly gateway: string }) {
  return <a href={`//${gateway}/${hashOf(useConsole().route.value)}`}>{gateway}</a>;
}

function Unhealthy({ status: { unhealthy, counts } }: StatusProps) {
  if (unhealthy.length === 0) return null;
  const total = counts.underReplicated + counts.offline;
  return (
    <>
      <h2>Unhealthy partitions</h2>
      <div class="scroll fit">
        <table aria-label="Unhealthy partitions">
          <thead>
            <tr>
              <Headings names={['Topic']} />
              <Headings names={['Partition']} isNumber />
              <Headings names={replicationHeadings} />
            </tr>
          </thead>
          <tbody>
            {unhealthy.map((row) => (
              <tr key={`${row.topic}/${row.partition}`}>
                <th scope="row">
                  <a href={hashOf({ view: 'topic', topic: row.topic, tab: 'partitions' })}>{row.topic}</a>
                </th>
                <td class="number">{row.partition}</td>
                <ReplicationCells status={row} />
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {total > unhealthy.length && (
        <p class="muted">
          Showing the worst {count(unhealthy.length)} of {count(total)}.
        </p>
      )}
    </>
  );
}
