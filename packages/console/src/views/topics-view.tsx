import type { TopicDescription } from '@millrace/client';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { useSignal } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import { count, recordRate, size, sizeRate } from '../format/numbers.js';
import { TopicsMonitor } from '../live/topics-monitor.js';
import type { Usage } from '../metrics/usage.js';
import { Empty, Loading, LoadStatus } from '../parts/basics.js';
import { HealthState } from '../parts/states.js';
import { numeric, Table } from '../parts/table.js';
import { hashOf } from '../route.js';
import { DialogButton } from './action-dialog.js';
import { useConsole } from './context.js';
import { FilterField } from './filter.js';

const pageSize = 50;

export function TopicsView() {
  const client = useConsole().link.client.value;
  const watch = useMemo(() => (client === undefined ? undefined : new TopicsMonitor(client.admin)), [client]);
  useEffect(() => watch?.start(), [watch]);
  const filter = useSignal('');
  const page = useSignal(0);
  return (
    <section aria-labelledby="topics-title">
      <div class="bar">
        <h1 id="topics-title">Topics</h1>
        <FilterField what="topics" placeholder="Filter by name" filter={filter} onInput={() => (page.value = 0)} />
        <span class="grow" />
        <DialogButton dialog="create" label="Create topic" class="main" />
      </div>
      {watch === undefined ? (
        <Loading what="topics" />
      ) : (
        <Content watch={watch} filter={filter.value} page={page.value} onPageChange={(to) => (page.value = to)} />
      )}
    </section>
  );
}

interface ContentProps {
  readonly watch: TopicsMonitor;
  readonly filter: string;
  readonly page: number;
  readonly onPageChange: (page: number) => void;
}

function Content({ watch, filter, page: requestedPage, onPageChange }: ContentProps) {
  const topics = watch.topics.value;
  const all = topics.is === 'ready' ? topics.value : [];
  const found = all.filter(({ name }) => name.toLowerCase().includes(filter.trim().toLowerCase()));
  const last = Math.max(0, Math.ceil(found.length / pageSize) - 1);
  // Topics may have been deleted since the user opened this page.
  const page = Math.min(requestedPage, last);
  const shown = found.slice(page * pageSize, (page + 1) * pageSize);
  const names = shown.map(({ name }) => name).join('/');
  // Depend on the joined names, because the array is new on every render.
  useEffect(() => watch.setVisible(shown.map(({ name }) => name)), [watch, names]);
  if (topics.is !== 'ready') return <LoadStatus loaded={topics} what="topics" next="Retrying automatically." />;
  if (all.length === 0) {
    return (
      <Empty title="No topics yet">
        <p>Create one, or produce to any name: a topic is created automatically with its first record.</p>
        <p>
          <DialogButton dialog="create" label="Create topic" class="main" />
        </p>
        <pre>echo hello | millrace produce my-topic</pre>
      </Empty>
    );
  }
  if (found.length === 0) return <Empty title={`No topic name contains “${filter}”`} />;
  return (
    <>
      <TopicTable topics={shown} usages={watch.usages.value} />
      <Pages count={found.length} page={page} last={last} onPageChange={onPageChange} />
    </>
  );
}

interface TopicTableProps {
  readonly topics: readonly TopicDescription[];
  readonly usages: ReadonlyMap<string, Usage>;
}

function TopicTable({ topics, usages }: TopicTableProps) {
  const isCluster = useConsole().cluster.nodesCount.value > 1;
  return (
    <Table
      label="Topics"
      columns={[
        'Name',
        numeric('Partitions', 'Records', 'Records/s', 'Size', 'Growth'),
        'Durability',
        isCluster && numeric('Replicas'),
        isCluster && 'Health',
      ]}
    >
      {topics.map((topic) => (
        <TopicRow key={topic.topicId} topic={topic} usage={usages.get(topic.name)} isCluster={isCluster} />
      ))}
    </Table>
  );
}

interface TopicRowProps {
  readonly topic: TopicDescription;
  readonly usage: Usage | undefined;
  readonly isCluster: boolean;
}

function TopicRow({ topic, usage, isCluster }: TopicRowProps) {
  const tag = isInternalTopic(topic.name) ? 'internal' : topic.kind;
  return (
    <tr>
      <th scope="row">
        <a href={hashOf({ view: 'topic', topic: topic.name, tab: 'records' })}>{topic.name}</a>
        {tag !== 'events' && <span class="tag">{tag}</span>}
      </th>
      <td class="number">{count(topic.partitions.length)}</td>
      <td class="number">{count(usage?.records)}</td>
      <td class="number">{recordRate(usage?.recordRate)}</td>
      <td class="number">{size(usage?.size)}</td>
      <td class="number">{sizeRate(usage?.sizeRate)}</td>
      <td>{topic.durability}</td>
      {isCluster && (
        <>
          <td class="number">{topic.replicationFactor}</td>
          <td>
            <HealthState health={topic.health} />
          </td>
        </>
      )}
    </tr>
  );
}

interface PagesProps extends Pick<ContentProps, 'page' | 'onPageChange'> {
  readonly count: number;
  readonly last: number;
}

function Pages({ count: all, page, last, onPageChange }: PagesProps) {
  if (last === 0) return null;
  return (
    <nav class="pages" aria-label="Pages">
      <button type="button" disabled={page === 0} onClick={() => onPageChange(page - 1)}>
        Previous
      </button>
      <span>
        {count(page * pageSize + 1)}–{count(Math.min(all, (page + 1) * pageSize))} of {count(all)}
      </span>
      <button type="button" disabled={page === last} onClick={() => onPageChange(page + 1)}>
        Next
      </button>
    </nav>
  );
}
