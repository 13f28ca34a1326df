import type { PartitionDescription, PartitionUsage } from '@millrace/client';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { count, recordRate, size } from '../format/numbers.js';
import type { TopicMonitor } from '../live/topic-monitor.js';
import type { UsageRow } from '../metrics/usage.js';
import { Fact, Loading, LoadStatus } from '../parts/basics.js';
import { ReplicationCells, replicationHeadings } from '../parts/states.js';
import { NumberCells, numeric, Table } from '../parts/table.js';
import { DialogButton } from './action-dialog.js';
import { AddPartitions, TrimTopic } from './change-partitions.js';
import { useConsole } from './context.js';
import { TopicChart } from './history-charts.js';

const shownMax = 1_000;

export function PartitionsTab({ watch }: { readonly watch: TopicMonitor }) {
  const app = useConsole();

  const details = watch.details.value;
  const usage = watch.usage.value;
  if (details.is === 'failed') return <LoadStatus loaded={details} what="topic" next="Retrying automatically." />;
  if (details.is === 'loading' || usage === undefined) return <Loading what="partitions" />;
  const { partitions, replicationFactor, minInSyncReplicas, durability, topicId, health, kind } = details.value;
  const showsReplication = app.cluster.nodesCount.value > 1 || health !== 'healthy';
  const rows = new Map(usage.partitions.map((row) => [row.partition, row]));
  const reports = new Map(details.value.usage.map((row) => [row.partition, row]));
  const isCompacted = details.value.usage.some((row) => row.compaction !== undefined);
  const tierings = new Map(details.value.usage.flatMap((row) => (row.tiering ? [[row.partition, row.tiering] as const] : [])));
  const indexSizes = details.value.usage.flatMap((row) => row.keyIndexSize ?? []);
  const sizeName = tierings.size > 0 ? 'Local size' : 'Size';
  return (
    <>
      <dl class="facts">
        <Fact name={isCompacted ? 'Offsets' : 'Records'} value={count(usage.records)} />
        <Fact name={sizeName} value={size(usage.size)} />
        {indexSizes.length > 0 && <Fact name="Key index" value={size(indexSizes.reduce((sum, each) => sum + each))} />}
        {tierings.size > 0 && <TieringFacts states={[...tierings.values()]} />}
        <Fact name="Durability" value={durability} />
        <Fact name="Replication factor" value={replicationFactor} />
        {replicationFactor > 1 && <Fact name="Minimum ISR" value={Math.min(minInSyncReplicas, replicationFactor)} />}
        <Fact name="Topic ID" value={topicId} />
      </dl>
      {!isInternalTopic(watch.name) && (
        <div class="bar">
          {kind !== 'state' && <DialogButton dialog="add" label="Add partitions" />}
          <DialogButton dialog="trim" label="Trim records" />
        </div>
      )}
      {app.dialog.value === 'add' && (
        <AddPartitions watch={watch} partitionsCount={partitions.length} isCompacted={kind === 'compacted'} />
      )}
      {app.dialog.value === 'trim' && <TrimTopic watch={watch} partitionsCount={partitions.length} />}
      <TopicChart topic={watch.name} />
      <Table
        label="Partitions"
        columns={[
          numeric('Partition'),
          showsReplication && [...replicationHeadings, 'Follower lag'],
          numeric(
            'Log start',
            'High watermark',
            'Last stable',
            isCompacted ? 'Offsets' : 'Records',
            'Records/s',
            sizeName,
            'Segments',
            'Leader epoch',
          ),
          isCompacted && numeric('Compacted to', 'Uncompacted'),
          tierings.size > 0 && numeric('Local start', 'Remote size', 'Upload lag'),
        ]}
      >
        {partitions.slice(0, shownMax).map((status) => (
          <tr key={status.partition}>
            <th scope="row" class="number">
              {status.partition}
            </th>
            {showsReplication && (
              <>
                <ReplicationCells status={status} />
                <td>{lagText(status, reports.get(status.partition)?.followers)}</td>
              </>
            )}
            <UsageCells row={rows.get(status.partition)} />
            <td class="number">{count(status.leaderEpoch)}</td>
            {isCompacted && <CompactionCells state={reports.get(status.partition)?.compaction} />}
            {tierings.size > 0 && <TieringCells state={tierings.get(status.partition)} />}
          </tr>
        ))}
      </Table>
      {partitions.length > shownMax && (
        <p>
          Showing the first {count(shownMax)} of {count(partitions.length)} partitions.
        </p>
      )}
    </>
  );
}

/** Names the followers that are behind the leader, or that have not reported to it. */
function lagText({ leaderId, replicas }: PartitionDescription, followers: PartitionUsage['followers'] | undefined): string {
  if (followers === undefined || replicas.length === 1) return '–';
  const behind = replicas.flatMap((nodeId) => {
    const lag = followers.find((follower) => follower.nodeId === nodeId)?.lag;
    return nodeId === leaderId || lag === 0 ? [] : `node ${nodeId}: ${lag === undefined ? 'unknown' : count(lag)}`;
  });
  return behind.join('; ') || '0';
}

/** `row` is undefined while the partition has no leader that responds. */
function UsageCells({ row }: { readonly row: UsageRow | undefined }) {
  const counts = [row?.logStartOffset, row?.highWatermark, row?.lastStableOffset, row?.records].map((value) => count(value));
  return <NumberCells of={[...counts, recordRate(row?.recordRate), size(row?.size), count(row?.segments)]} />;
}

function TieringFacts({ states }: { readonly states: readonly NonNullable<PartitionUsage['tiering']>[] }) {
  return (
    <>
      <Fact name="Remote size" value={size(states.reduce((sum, state) => sum + state.remoteSize, 0))} />
      <Fact name="Upload lag" value={size(states.reduce((sum, state) => sum + state.uploadLagSize, 0))} />
    </>
  );
}

function TieringCells({ state }: { readonly state: PartitionUsage['tiering'] }) {
  return <NumberCells of={[count(state?.localStartOffset), size(state?.remoteSize), size(state?.uploadLagSize)]} />;
}

function CompactionCells({ state }: { readonly state: PartitionUsage['compaction'] }) {
  const failure = state?.isUncleanable ? ' (compaction failed)' : '';
  return <NumberCells of={[count(state?.cleanedOffset), size(state?.dirtySize) + failure]} />;
}
