import type { Client, GroupStatus } from '@millrace/client';
import { countJobs } from '@millrace/client/internal/core/queue/job-counts';
import { assignmentText, ownersIn, totalLagOf } from '@millrace/protocol/admin/group-status';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import { count } from '../format/numbers.js';
import { dateTime, duration } from '../format/times.js';
import { GroupMonitor } from '../live/group-monitor.js';
import { loading } from '../live/loaded.js';
import { Empty, Fact, LoadStatus } from '../parts/basics.js';
import { actionsColumn, NumberCells, numeric, TitledTable } from '../parts/table.js';
import { hashOf } from '../route.js';
import { ActionDialog, DialogButton, useDialogFor } from './action-dialog.js';
import { useConsole } from './context.js';
import { DeadLetters } from './dead-letters.js';
import { GroupProblems, GroupState } from './health.js';
import { GroupLagChart } from './history-charts.js';
import { RecordLink } from './record-context.js';
import { ResetOffsets } from './reset-offsets.js';
import { GroupSettings } from './settings-tab.js';
import { SkipRecord, type SkipTarget } from './skip-record.js';
import { useLoaded } from './use-loaded.js';

// The console's page for one group: its lag, partitions, members and settings, with dialogs to reset its offsets or delete it. A
// share group is used as a job queue, so its page also counts its records as jobs, by state, and lists its dead letters.

/** Confirmation dialog for deleting a group. */
function DeleteGroup({ client, groupId }: { readonly client: Client; readonly groupId: string }) {
  const app = useConsole();

  const remove = async () => {
    await client.admin.deleteGroup(groupId);
    app.close(`Group ${groupId} was deleted.`);
    app.navigate({ view: 'groups' });
  };

  return (
    <ActionDialog title={`Delete ${groupId}`} action="Delete" busyAction="Deleting…" isDangerous onSubmit={remove}>
      <p>This permanently deletes the group and its offsets. A member that joins later starts as in a new group.</p>
    </ActionDialog>
  );
}

const rowsMax = 500;
/** A partition with lag is marked once its offset has not moved for this long. Consumers commit every 5 s by default. */
const standstillMsMin = 12_000;

export function GroupView({ groupId }: { readonly groupId: string }) {
  const app = useConsole();
  const client = app.link.client.value;
  const watch = useMemo(() => client && new GroupMonitor(client.admin, groupId), [client, groupId]);
  useEffect(() => watch?.start(), [watch]);
  const loaded = watch?.status.value ?? loading;
  const status = loaded.is === 'ready' ? loaded.value : undefined;
  const isActive = status !== undefined && status.members.length > 0;
  return (
    <section aria-labelledby="group-title">
      <div class="bar">
        <h1 id="group-title">{groupId}</h1>
        {status && <GroupState groupId={groupId} state={status.state} />}
        <span class="grow" />
        {isActive && <span class="muted">Stop all members to reset or delete the group.</span>}
        {status && (
          <>
            <DialogButton dialog="delete" label="Delete group" disabled={isActive} />
            <DialogButton dialog="reset" label="Reset offsets" class="main" disabled={isActive} />
          </>
        )}
      </div>
      <GroupProblems groupId={groupId} />
      {loaded.is === 'failed' && loaded.code === 'group-id-not-found' ? (
        <Empty title={`Group ${groupId} does not exist`} isAlert>
          <p>
            It may have been deleted, or its offsets may have expired. Go to <a href="#/groups">all groups</a>.
          </p>
        </Empty>
      ) : (
        <LoadStatus loaded={loaded} what="group" next="Retrying automatically." />
      )}
      {client && watch && status && (
        <>
          {status.type === 'share' && <Jobs client={client} status={status} />}
          <dl class="facts">
            {status.type !== 'share' && <Fact name="Lag" value={count(totalLagOf(status.partitions))} />}
            <Fact name="Type" value={status.type} />
            <Fact name="Members" value={count(status.members.length)} />
            <Fact name="Assignor" value={status.assignor || '–'} />
            <Fact name="Coordinator" value={`node ${status.coordinatorId}`} />
            {status.type === 'share' && <Fact name="Dead-letter topic" value={deadLetterLink(status)} />}
          </dl>
          <GroupLagChart group={groupId} lag={totalLagOf(status.partitions)} />
          {status.deadLetterTopic !== undefined && (
            <DeadLetters key={status.deadLetterTopic} client={client} status={status} topic={status.deadLetterTopic} />
          )}
          {status.partitions.length > 0 && <Partitions client={client} status={status} watch={watch} />}
          {isActive && <Members status={status} />}
          <GroupSettings client={client} groupId={groupId} isQueue={status.type === 'share'} />
          {app.dialog.value === 'reset' && <ResetOffsets client={client} status={status} onReset={() => void watch.refresh()} />}
          {app.dialog.value === 'delete' && <DeleteGroup client={client} groupId={groupId} />}
        </>
      )}
    </section>
  );
}

function Jobs({ client, status }: { readonly client: Client; readonly status: GroupStatus }) {
  const latest = useRef(status);
  latest.current = status;
  const loaded = useLoaded(() => countJobs(client, latest.current), [client, status.groupId], undefined, 2_000);
  if (loaded.is !== 'ready') return <LoadStatus loaded={loaded} what="jobs" />;
  const { waiting, running, postponed, scheduled, dead, oldestAt, nextAt, problem } = loaded.value;
  const counts = { Waiting: waiting, Running: running, Postponed: postponed, Scheduled: scheduled, Dead: dead };
  return (
    <>
      <dl class="facts" aria-label="Jobs">
        {Object.entries(counts).map(([name, value]) => (
          <Fact key={name} name={name} value={count(value)} />
        ))}
        <Fact name="Oldest due job" value={oldestAt === undefined ? '–' : duration(Math.max(0, Date.now() - oldestAt))} />
        <Fact name="Next scheduled" value={nextAt === undefined ? '–' : dateTime(nextAt)} />
      </dl>
      {problem && <p class="state warning">Scheduled jobs are overdue: {problem}</p>}
    </>
  );
}

function deadLetterLink({ deadLetterTopic: topic }: GroupStatus) {
  return topic ? <a href={hashOf({ view: 'topic', topic, tab: 'records' })}>{topic}</a> : '–';
}

function Members({ status: { members } }: { readonly status: GroupStatus }) {
  return (
    <>
      <TitledTable label="Members" columns={['Member', 'Client', 'Host', 'Partitions']}>
        {members.slice(0, rowsMax).map((member) => (
          <tr key={member.memberId}>
            <th scope="row">
              <code>{member.memberId}</code>
              {member.instanceId !== undefined && <span class="tag">static: {member.instanceId}</span>}
            </th>
            <td>{member.clientId || '–'}</td>
            <td>{member.clientHost.replace(/^\//, '')}</td>
            <td>{assignmentText(member) || '–'}</td>
          </tr>
        ))}
      </TitledTable>
      {members.length > rowsMax && <p class="muted">{`Showing ${rowsMax} of ${count(members.length)} members.`}</p>}
    </>
  );
}

interface PartitionsProps {
  readonly client: Client;
  readonly status: GroupStatus;
  readonly watch: GroupMonitor;
}

function Partitions({ client, status, watch }: PartitionsProps) {
  const [skipTarget, confirmSkip] = useDialogFor<SkipTarget>('skip');
  const { partitions, type } = status;
  const ownersOf = ownersIn(status);
  const isCut = partitions.length > rowsMax;
  const shown = isCut ? [...partitions].sort((a, b) => (b.lag ?? 0) - (a.lag ?? 0)).slice(0, rowsMax) : partitions;
  return (
    <>
      <TitledTable
        label="Partitions"
        class="names"
        columns={[
          'Topic',
          numeric('Partition', 'Lag', type === 'share' ? 'Start offset' : 'Committed'),
          type !== 'share' && actionsColumn,
          numeric('High watermark'),
          type === 'share' && numeric('Postponed', 'Archiving'),
          'Member',
        ]}
      >
        {shown.map(({ topic, partition, offset, highWatermark, lag, postponed, archiving }) => {
          const owners = ownersOf(topic, partition);
          const standstillMs = watch.standstillMs({ topic, partition });
          const hasNext = offset !== undefined && lag !== 0;
          return (
            <tr key={`${topic} ${partition}`}>
              <th scope="row">
                <a href={hashOf({ view: 'topic', topic, tab: 'partitions' })}>{topic}</a>
                {standstillMs >= standstillMsMin && <small class="state warning">No progress for {duration(standstillMs)}</small>}
              </th>
              <NumberCells of={[partition, count(lag)]} />
              <td class="number">
                {hasNext ? <RecordLink topic={topic} partition={partition} offset={offset} /> : count(offset)}
              </td>
              {type !== 'share' && (
                <td class="row-actions">
                  {hasNext && (
                    <button
                      type="button"
                      aria-label={`Skip a record of ${topic}-${partition}`}
                      onClick={() => confirmSkip({ topic, partition, committedOffset: offset })}
                    >
                      Skip…
                    </button>
                  )}
                </td>
              )}
              <td class="number">{count(highWatermark)}</td>
              {type === 'share' && <td class="number">{count(postponed)}</td>}
              {type === 'share' && <td class="number">{count(archiving)}</td>}
              <td>{owners.length > 1 ? `${count(owners.length)} members` : <code>{owners[0]?.memberId ?? '–'}</code>}</td>
            </tr>
          );
        })}
      </TitledTable>
      {isCut && <p class="muted">{`Showing the ${rowsMax} of ${count(partitions.length)} partitions that lag most.`}</p>}
      {skipTarget && <SkipRecord client={client} status={status} target={skipTarget} onSkipped={() => void watch.refresh()} />}
    </>
  );
}
