import type { GroupStatus, GroupSummary } from '@millrace/client';
import { totalLagOf } from '@millrace/protocol/admin/group-status';
import { useSignal } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import { count } from '../format/numbers.js';
import { GroupsMonitor } from '../live/groups-monitor.js';
import { isDenied, loading } from '../live/loaded.js';
import { Empty, LoadStatus } from '../parts/basics.js';
import { LinkCell, numeric, Table } from '../parts/table.js';
import { useConsole } from './context.js';
import { FilterField, FilterHint } from './filter.js';
import { GroupState } from './health.js';
import { MissingGroups } from './record-context.js';

const shownMax = 100;

export function GroupsView() {
  const { link, cluster } = useConsole();
  const client = link.client.value;
  // Only the describe permission on the cluster shows every group.
  const mayHideGroups = isDenied(cluster.status.value);
  const watch = useMemo(() => client && new GroupsMonitor(client.admin), [client]);
  const filter = useSignal('');
  const matching = (groups: readonly GroupSummary[]) =>
    groups.filter(({ groupId }) => groupId.toLowerCase().includes(filter.value.trim().toLowerCase()));
  useEffect(() => watch?.start((groups) => matching(groups).slice(0, shownMax)), [watch]);
  const loaded = watch?.groups.value ?? loading;
  return (
    <section aria-labelledby="groups-title">
      <div class="bar">
        <h1 id="groups-title">Groups</h1>
        <GroupTabs />
        <FilterField what="groups" placeholder="Filter by ID" filter={filter} />
      </div>
      <LoadStatus loaded={loaded} what="groups" next="Retrying automatically." />
      {loaded.is === 'ready' && loaded.value.length === 0 && !mayHideGroups && (
        <Empty title="No groups yet">
          <p>A group is created when its first member joins.</p>
          <pre>millrace consume my-topic --group my-group</pre>
        </Empty>
      )}
      {loaded.is === 'ready' && loaded.value.length > 0 && watch && (
        <GroupList groups={matching(loaded.value)} statuses={watch.statuses.value} filter={filter.value} />
      )}
      <MissingGroups mayHideGroups={mayHideGroups} />
    </section>
  );
}

/** The links between the list of all groups and the list of those that are Streams applications. */
export function GroupTabs() {
  const { view } = useConsole().route.value;
  return (
    <nav class="tabs" aria-label="Lists">
      <a href="#/groups" aria-current={view === 'groups' ? 'page' : undefined}>
        All
      </a>
      <a href="#/streams" aria-current={view === 'streams' ? 'page' : undefined}>
        Streams applications
      </a>
    </nav>
  );
}

interface ListProps {
  readonly groups: readonly GroupSummary[];
  readonly statuses: ReadonlyMap<string, GroupStatus>;
  readonly filter: string;
}

function GroupList({ groups, statuses, filter }: ListProps) {
  if (groups.length === 0) return <Empty title={`No group ID contains “${filter}”`} />;
  return (
    <>
      <Table label="Groups" class="names" columns={['Group', numeric('Lag'), 'State', numeric('Members'), 'Type', 'Topics']}>
        {groups.slice(0, shownMax).map((group) => (
          <GroupRow key={group.groupId} group={group} status={statuses.get(group.groupId)} />
        ))}
      </Table>
      <FilterHint total={groups.length} shownMax={shownMax} />
    </>
  );
}

function GroupRow({ group, status }: { readonly group: GroupSummary; readonly status: GroupStatus | undefined }) {
  const { groupId, type, state } = group;
  const topics = [...new Set(status?.partitions.map(({ topic }) => topic))];
  return (
    <tr>
      <LinkCell to={{ view: 'group', groupId }} text={groupId} />
      <td class="number">{count(totalLagOf(status?.partitions ?? []))}</td>
      <td>
        <GroupState groupId={groupId} state={state} />
      </td>
      <td class="number">{count(status?.members.length)}</td>
      <td>{type}</td>
      <td>
        {topics.slice(0, 3).join(', ')}
        {topics.length > 3 && <span class="muted">{` and ${count(topics.length - 3)} more`}</span>}
      </td>
    </tr>
  );
}
