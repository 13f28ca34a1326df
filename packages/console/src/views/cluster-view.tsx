import { type ClusterStatus, clockProblems, type NodeStatus } from '@millrace/protocol/admin/cluster-status';
import { type NodeScrubStatus, offsetsText } from '@millrace/protocol/admin/scrub';
import { useSignal } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import { count } from '../format/numbers.js';
import { BalanceMonitor } from '../live/balance-monitor.js';
import { Fact, LoadStatus } from '../parts/basics.js';
import { ReplicationCells, replicationHeadings } from '../parts/states.js';
import { numeric, Table } from '../parts/table.js';
import { hashOf } from '../route.js';
import { Addresses, Nodes } from './cluster-nodes.js';
import { useConsole } from './context.js';
import { DrainDialog } from './drain.js';
import { DriveProblems, Drives } from './drives.js';
import { useVerdict } from './health.js';
import { Reassignments } from './reassignments.js';
import { RebalanceDialog, RunningRebalance } from './rebalance.js';

function DamagedReplicas({ nodes }: { readonly nodes: readonly NodeScrubStatus[] }) {
  const rows = nodes.flatMap(({ nodeId, status }) => (status?.damaged ?? []).map((replica) => ({ nodeId, ...replica })));
  if (rows.length === 0) return null;
  const total = scrubTotal(nodes, 'damagedCount');
  return (
    <>
      <h2>Damaged replicas</h2>
      <Table
        label="Damaged replicas"
        frame="fit"
        columns={['Topic', numeric('Partition', 'Node', 'First damaged offset'), 'State']}
      >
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
      </Table>
      <p class="muted">
        {total > rows.length && `Showing ${count(rows.length)} of ${count(total)}. `}
        Damaged records are not served until another replica has restored them. Check the disks of these nodes.
      </p>
    </>
  );
}

function LinkProblems({ status: { linkProblems = [] } }: { readonly status: ClusterStatus }) {
  if (linkProblems.length === 0) return null;
  return (
    <div class="banner" role="alert">
      <strong>Links between nodes are failing, and leaders avoid them:</strong>
      {linkProblems.map((problem) => (
        <div key={problem}>{problem}</div>
      ))}
    </div>
  );
}

function DroppedRecords({ nodes }: { readonly nodes: readonly NodeScrubStatus[] }) {
  const rows = nodes.flatMap(({ nodeId, status }) => (status?.dropped ?? []).map((file) => ({ nodeId, ...file })));
  if (rows.length === 0) return null;
  return (
    <>
      <h2>Dropped records</h2>
      <Table label="Dropped records" frame="fit" columns={['Topic', numeric('Partition', 'Node'), 'Offsets', 'File']}>
        {rows.map((file) => (
          <tr key={`${file.nodeId}/${file.path}`}>
            <th scope="row">{file.topic}</th>
            <td class="number">{file.partition}</td>
            <td class="number">{file.nodeId}</td>
            <td>{offsetsText(file)}</td>
            <td>{file.path}</td>
          </tr>
        ))}
      </Table>
      <p class="muted">
        These records may have been acknowledged. Read each file on its node with <code>millrace log dump</code>, produce again
        what the topic lacks, and delete the file.
      </p>
    </>
  );
}

interface StatusProps {
  readonly status: ClusterStatus;
}

export function ClusterView() {
  const app = useConsole();
  const status = app.cluster.status.value;
  const monitor = useMemo(() => new BalanceMonitor(), []);
  // These requests need the same permission as the status, and the node audits each denial.
  const isAllowed = status.is === 'ready';
  useEffect(() => (isAllowed ? monitor.start() : undefined), [monitor, isAllowed]);
  const chosen = useSignal<NodeStatus | undefined>(undefined);
  const onDrain = (node: NodeStatus) => {
    chosen.value = node;
    app.open('drain');
  };
  const rebalance = monitor.rebalance.value;
  const mayRebalance = app.cluster.nodesCount.value > 1 && rebalance.is === 'ready' && !rebalance.value.isRunning;
  return (
    <section aria-labelledby="cluster-title">
      <div class="bar">
        <h1 id="cluster-title">Cluster</h1>
        {status.is === 'ready' && <Health />}
        <span class="grow" />
        {mayRebalance && (
          <button type="button" onClick={() => app.open('rebalance')}>
            Rebalance…
          </button>
        )}
      </div>
      <LoadStatus loaded={status} what="cluster status" next="Retrying every second." />
      {status.is === 'ready' && (
        <>
          {status.value.controllerId === 0 && <NoController />}
          <Clocks status={status.value} />
          <LinkProblems status={status.value} />
          <DriveProblems problems={status.value.driveProblems} />
          <Facts status={status.value} />
          <Nodes status={status.value} monitor={monitor} onDrain={onDrain} />
          <Drives drives={monitor.drives} />
          {rebalance.is === 'ready' && rebalance.value.isRunning && <RunningRebalance status={rebalance.value} />}
          <Reassignments loaded={monitor.reassignments.value} />
          <Unhealthy status={status.value} />
          <DamagedReplicas nodes={monitor.scrubs} />
          <DroppedRecords nodes={monitor.scrubs} />
          <Addresses nodes={status.value.nodes} />
        </>
      )}
      {app.dialog.value === 'rebalance' && <RebalanceDialog />}
      {app.dialog.value === 'drain' && chosen.value && <DrainDialog node={chosen.value} />}
    </section>
  );
}

function scrubTotal(nodes: readonly NodeScrubStatus[], key: 'damagedCount' | 'droppedCount'): number {
  return nodes.reduce((sum, { status }) => sum + (status?.[key] ?? 0), 0);
}

function Health() {
  const isCurrent = useConsole().link.state.value !== 'reconnecting';
  const { text, kind } = useVerdict();
  return (
    <span class={`state ${isCurrent ? kind : 'reconnecting'}`} role="status" aria-label="Cluster health">
      {isCurrent ? text : 'Last known state'}
    </span>
  );
}

function NoController() {
  return (
    <div class="banner" role="alert">
      <strong>This node cannot reach a majority of the voters, or an election is in progress.</strong> Topics, leaders and in-sync
      replicas cannot change without a controller. This page shows the last state that the node learned.
    </div>
  );
}

function Clocks({ status: { clocks } }: StatusProps) {
  const problems = clocks === undefined ? [] : clockProblems(clocks);
  if (problems.length === 0) return null;
  return (
    <div class="banner" role="alert">
      <strong>Clocks not in agreement:</strong> {problems.join('; ')}.
    </div>
  );
}

function Facts({ status: { clusterId, controllerId, quorum, counts } }: StatusProps) {
  return (
    <dl class="facts">
      <Fact name="Controller" value={controllerId === 0 ? 'none' : `Node ${controllerId}`} />
      <Fact name="Quorum epoch" value={count(quorum?.epoch)} />
      <Fact name="Topics" value={count(counts.topics)} />
      <Fact name="Partitions" value={count(counts.partitions)} />
      <Fact name="Under-replicated" value={count(counts.underReplicated)} />
      <Fact name="Below minimum ISR" value={count(counts.underMinIsr)} />
      <Fact name="Offline" value={count(counts.offline)} />
      <Fact name="Cluster ID" value={clusterId} />
    </dl>
  );
}

function Unhealthy({ status: { unhealthy, counts } }: StatusProps) {
  if (unhealthy.length === 0) return null;
  const total = counts.underReplicated + counts.offline;
  const hasReasons = unhealthy.some(({ reason }) => reason !== undefined);
  return (
    <>
      <h2>Unhealthy partitions</h2>
      <Table
        label="Unhealthy partitions"
        frame="fit"
        columns={['Topic', numeric('Partition'), replicationHeadings, hasReasons && 'Why offline']}
      >
        {unhealthy.map((row) => (
          <tr key={`${row.topic}/${row.partition}`}>
            <th scope="row">
              <a href={hashOf({ view: 'topic', topic: row.topic, tab: 'partitions' })}>{row.topic}</a>
            </th>
            <td class="number">{row.partition}</td>
            <ReplicationCells status={row} />
            {hasReasons && <td>{row.reason}</td>}
          </tr>
        ))}
      </Table>
      {total > unhealthy.length && (
        <p class="muted">
          Showing the worst {count(unhealthy.length)} of {count(total)}.
        </p>
      )}
    </>
  );
}
