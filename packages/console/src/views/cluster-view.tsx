import { type ClusterStatus, clockProblems, downNodesText, type NodeStatus } from '@millrace/protocol/admin/cluster-status';
import { type NodeScrubStatus, offsetsText } from '@millrace/protocol/admin/scrub';
import { count } from '../format/numbers.js';
import { poll } from '../live/http.js';
import { Fact, LoadStatus } from '../parts/basics.js';
import { ReplicationCells, replicationHeadings } from '../parts/states.js';
import { LinkCell, NumberCells, numeric, TitledTable } from '../parts/table.js';
import { DialogButton, useDialogFor } from './action-dialog.js';
import { Addresses, Nodes } from './cluster-nodes.js';
import { useConsole } from './context.js';
import { DrainDialog } from './drain.js';
import { DriveProblems, Drives } from './drives.js';
import { useVerdict } from './health.js';
import { Reassignments } from './reassignments.js';
import { RebalanceDialog, RunningRebalance } from './rebalance.js';
import { useFollowed } from './use-loaded.js';

// The console's Cluster page: the controller, the nodes and their drives, running rebalances and reassignments, and whatever is
// wrong, such as unhealthy partitions. `ClusterView` polls the admin API and puts the sections together. Damaged replicas and
// dropped records come from the status of each node's scrub, the background check of its stored data.

function DamagedReplicas({ nodes }: { readonly nodes: readonly NodeScrubStatus[] }) {
  const rows = nodes.flatMap(({ nodeId, status }) => (status?.damaged ?? []).map((replica) => ({ nodeId, ...replica })));
  if (rows.length === 0) return null;
  const total = nodes.reduce((sum, { status }) => sum + (status?.damagedCount ?? 0), 0);
  return (
    <>
      <TitledTable
        label="Damaged replicas"
        frame="fit"
        columns={['Topic', numeric('Partition', 'Node', 'First damaged offset'), 'State']}
      >
        {rows.map(({ topic, partition, nodeId, offset, file, state }) => (
          <tr key={`${topic}/${partition}/${nodeId}`}>
            <LinkCell to={{ view: 'topic', topic, tab: 'partitions' }} text={topic} />
            <NumberCells of={[partition, nodeId]} />
            <td class="number" title={file}>
              {offset === undefined ? 'all' : count(offset)}
            </td>
            <td>{state}</td>
          </tr>
        ))}
      </TitledTable>
      <p class="muted">
        {total > rows.length && `Showing ${count(rows.length)} of ${count(total)}. `}
        Damaged records are not served until another replica has restored them. Check the disks of these nodes.
      </p>
    </>
  );
}

const linkProblemsShownMax = 6;

function LinkProblems({ status: { linkProblems = [] } }: { readonly status: ClusterStatus }) {
  if (linkProblems.length === 0) return null;
  return (
    <div class="banner" role="alert">
      <strong>Links between nodes are failing, and leaders avoid them:</strong>
      {linkProblems.slice(0, linkProblemsShownMax).map((problem) => (
        <div key={problem}>{problem}</div>
      ))}
      {linkProblems.length > linkProblemsShownMax && <div>and {linkProblems.length - linkProblemsShownMax} more</div>}
    </div>
  );
}

function DroppedRecords({ nodes }: { readonly nodes: readonly NodeScrubStatus[] }) {
  const rows = nodes.flatMap(({ nodeId, status }) => (status?.dropped ?? []).map((file) => ({ nodeId, ...file })));
  if (rows.length === 0) return null;
  return (
    <>
      <TitledTable label="Dropped records" frame="fit" columns={['Topic', numeric('Partition', 'Node'), 'Offsets', 'File']}>
        {rows.map((file) => (
          <tr key={`${file.nodeId}/${file.path}`}>
            <th scope="row">{file.topic}</th>
            <NumberCells of={[file.partition, file.nodeId]} />
            <td>{offsetsText(file)}</td>
            <td>{file.path}</td>
          </tr>
        ))}
      </TitledTable>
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

const progressIntervalMs = 1_000;
/** Each poll makes every shard of every node list its replicas. */
const usageIntervalMs = 3_000;

export function ClusterView() {
  const app = useConsole();
  const status = app.cluster.status.value;
  // These requests need the same permission as the status, and the node audits each denial.
  const isAllowed = status.is === 'ready';
  const usePolled = <T,>(load: () => Promise<T>, intervalMs: number) =>
    useFollowed(isAllowed ? load : undefined, intervalMs, [isAllowed]);
  const usage = usePolled(() => poll('describeUsage'), usageIntervalMs);
  const drives = usePolled(() => poll('describeDrives'), usageIntervalMs);
  const scrub = usePolled(() => poll('describeScrub'), usageIntervalMs);
  const rebalance = usePolled(() => poll('describeRebalance'), progressIntervalMs);
  const reassignments = usePolled(() => poll('listReassignments'), progressIntervalMs);
  const [chosen, onDrain] = useDialogFor<NodeStatus>('drain');

  const mayRebalance = app.cluster.nodesCount.value > 1 && rebalance.is === 'ready' && !rebalance.value.isRunning;
  return (
    <section aria-labelledby="cluster-title">
      <div class="bar">
        <h1 id="cluster-title">Cluster</h1>
        {status.is === 'ready' && <Health />}
        <span class="grow" />
        {mayRebalance && <DialogButton dialog="rebalance" label="Rebalance…" />}
      </div>
      <LoadStatus loaded={status} what="cluster status" next="Retrying every second." />
      {status.is === 'ready' && (
        <>
          {status.value.controllerId === 0 && <NoController />}
          <Clocks status={status.value} />
          <LinkProblems status={status.value} />
          <DriveProblems problems={status.value.driveProblems} />
          <Facts status={status.value} />
          <Nodes status={status.value} usages={usage.is === 'ready' ? usage.value.nodes : []} onDrain={onDrain} />
          <Drives drives={drives.is === 'ready' ? drives.value.drives : []} />
          {rebalance.is === 'ready' && rebalance.value.isRunning && <RunningRebalance status={rebalance.value} />}
          <Reassignments loaded={reassignments} />
          <Unhealthy status={status.value} />
          {scrub.is === 'ready' && <DamagedReplicas nodes={scrub.value.nodes} />}
          {scrub.is === 'ready' && <DroppedRecords nodes={scrub.value.nodes} />}
          <Addresses nodes={status.value.nodes} />
        </>
      )}
      {app.dialog.value === 'rebalance' && <RebalanceDialog />}
      {chosen && <DrainDialog node={chosen} />}
    </section>
  );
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

function Facts({ status: { clusterId, controllerId, quorum, counts, nodes } }: StatusProps) {
  return (
    <dl class="facts">
      <Fact name="Controller" value={controllerId === 0 ? 'none' : `Node ${controllerId}`} />
      <Fact name="Quorum epoch" value={count(quorum?.epoch)} />
      <Fact name="Nodes down" value={downNodesText(nodes) || `0 of ${nodes.length}`} />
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
      <TitledTable
        label="Unhealthy partitions"
        frame="fit"
        columns={['Topic', numeric('Partition'), replicationHeadings, hasReasons && 'Why offline']}
      >
        {unhealthy.map((row) => (
          <tr key={`${row.topic}/${row.partition}`}>
            <LinkCell to={{ view: 'topic', topic: row.topic, tab: 'partitions' }} text={row.topic} />
            <td class="number">{row.partition}</td>
            <ReplicationCells status={row} />
            {hasReasons && <td>{row.reason}</td>}
          </tr>
        ))}
      </TitledTable>
      {total > unhealthy.length && (
        <p class="muted">
          Showing the worst {count(unhealthy.length)} of {count(total)}.
        </p>
      )}
    </>
  );
}
