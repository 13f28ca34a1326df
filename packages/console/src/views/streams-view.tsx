// Streams applications. The cluster knows one only as a consumer group and the internal topics that are named after it.

import type { Admin, GroupStatus } from '@millrace/client';
import { totalLagOf } from '@millrace/protocol/admin/group-status';
import { isStreamsTopicOf } from '@millrace/protocol/internal-topics';
import { count } from '../format/numbers.js';
import { describeGroups } from '../live/groups-monitor.js';
import { isDenied } from '../live/loaded.js';
import { Empty, LoadStatus } from '../parts/basics.js';
import { LinkCell, numeric, Table } from '../parts/table.js';
import { hashOf } from '../route.js';
import { useConsole } from './context.js';
import { GroupTabs } from './groups-view.js';
import { GroupState } from './health.js';
import { MissingGroups } from './record-context.js';
import { useLoaded } from './use-loaded.js';

/** The most groups that are described to find the applications. Those that have internal topics come first. */
const describedMax = 100;

interface Application {
  readonly status: GroupStatus;
  readonly internalTopics: readonly string[];
}

/** Whether the members are instances of Millrace's Streams library, or of Kafka Streams. */
function hasInstances({ groupId, assignor, members }: GroupStatus): boolean {
  return (
    assignor === 'stream' || (assignor === 'copartitioned' && members.some(({ clientId }) => clientId.startsWith(`${groupId}-`)))
  );
}

async function findApplications(admin: Admin) {
  const [groups, topics] = await Promise.all([admin.listGroups(), admin.listTopics()]);
  const groupIds = new Set(groups.flatMap(({ groupId, type }) => (type === 'share' ? [] : groupId)));
  const topicsOf = new Map<string, string[]>();
  for (const { name } of topics) {
    // The topics of `shop-eu` also match `shop`, so the longest ID wins.
    const prefixes = [...name.matchAll(/-/g)].map(({ index }) => name.slice(0, index));
    const owner = prefixes.findLast((prefix) => groupIds.has(prefix) && isStreamsTopicOf(prefix, name));
    if (owner !== undefined) topicsOf.set(owner, [...(topicsOf.get(owner) ?? []), name]);
  }
  const candidates = [...new Set([...topicsOf.keys(), ...groupIds])];
  const statuses = await describeGroups(admin, candidates.slice(0, describedMax));
  const applications = [...statuses.values()]
    .filter((status) => topicsOf.has(status.groupId) || hasInstances(status))
    .map((status): Application => ({ status, internalTopics: topicsOf.get(status.groupId)?.sort() ?? [] }))
    .sort((a, b) => a.status.groupId.localeCompare(b.status.groupId));
  return { applications, uncheckedCount: candidates.length - statuses.size };
}

export function StreamsView() {
  const { link, cluster } = useConsole();
  const client = link.client.value;
  const loaded = useLoaded(() => (client ? findApplications(client.admin) : new Promise<never>(() => undefined)), [client]);
  const { applications = [], uncheckedCount = 0 } = loaded.is === 'ready' ? loaded.value : {};
  return (
    <section aria-labelledby="streams-title">
      <div class="bar">
        <h1 id="streams-title">Streams applications</h1>
        <GroupTabs />
      </div>
      <LoadStatus loaded={loaded} what="applications" />
      {loaded.is === 'ready' && applications.length === 0 && (
        <Empty title="No Streams applications found">
          <p>An application is listed while it has running instances or internal topics.</p>
        </Empty>
      )}
      {applications.length > 0 && (
        <Table
          label="Streams applications"
          class="multiline names"
          columns={['Application', numeric('Lag'), 'State', 'Instances', 'Input topics', 'Internal topics']}
        >
          {applications.map((application) => (
            <ApplicationRow key={application.status.groupId} {...application} />
          ))}
        </Table>
      )}
      <MissingGroups mayHideGroups={isDenied(cluster.status.value)} />
      {uncheckedCount > 0 && (
        <p class="muted">{`Groups that were not checked, and may be applications too: ${count(uncheckedCount)}.`}</p>
      )}
    </section>
  );
}

function ApplicationRow({ status, internalTopics }: Application) {
  const { groupId, state, members, partitions } = status;
  const inputs = [...new Set(partitions.map(({ topic }) => topic))].filter((topic) => !internalTopics.includes(topic));
  const topicLink = (topic: string, text = topic) => (
    <div key={topic}>
      <a href={hashOf({ view: 'topic', topic, tab: 'records' })}>{text}</a>
    </div>
  );
  return (
    <tr>
      <LinkCell to={{ view: 'group', groupId }} text={groupId} />
      <td class="number">{count(totalLagOf(partitions))}</td>
      <td>{members.length === 0 ? <span class="state">Stopped</span> : <GroupState groupId={groupId} state={state} />}</td>
      <td>
        {members.map(({ memberId, clientId, clientHost }) => (
          // The client ID of an instance of Millrace's library ends in the address at which it serves queries.
          <div key={memberId}>{clientId.split('@')[1] ?? clientHost.replace(/^\//, '')}</div>
        ))}
      </td>
      <td>{inputs.map((topic) => topicLink(topic))}</td>
      <td>{internalTopics.map((topic) => topicLink(topic, topic.slice(groupId.length + 1)))}</td>
    </tr>
  );
}
