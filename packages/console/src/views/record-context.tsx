// What surrounds a record: its transaction, its schema, its trace and the groups that read it.

import type { RecordTransaction, TopicGroup, TopicGroups } from '@millrace/client/admin';
import { formatNames } from '@millrace/client/internal/registry/display';
import type { Inspected } from '@millrace/client/internal/registry/inspector';
import type { ComponentChildren } from 'preact';
import { utf8 } from '../format/bytes.js';
import { count, counted } from '../format/numbers.js';
import { quickAdmin } from '../live/http.js';
import type { Loaded } from '../live/loaded.js';
import { registry } from '../live/schemas.js';
import { Empty, Fact, LoadStatus } from '../parts/basics.js';
import { LinkCell, numeric, Table } from '../parts/table.js';
import { hashOf } from '../route.js';
import type { RecordRow } from '../tail/row.js';
import { GroupState } from './health.js';
import { once, useLoaded } from './use-loaded.js';

interface RecordPlace {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

/** A link to the record at an offset. The link's text is the offset by default. */
export function RecordLink({ topic, partition, offset, children }: RecordPlace & { readonly children?: ComponentChildren }) {
  const query = { partition: String(partition), offset: String(offset) };
  return <a href={hashOf({ view: 'topic', topic, tab: 'records', query })}>{children ?? count(offset)}</a>;
}

/** The trace ID in a record's W3C `traceparent` header, if it has a valid one. */
export function TraceFact({ row }: { readonly row: RecordRow }) {
  const bytes = row.headers.findLast(({ name }) => name === 'traceparent')?.value.bytes;
  const [, traceId] =
    /^(?!ff)[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})[\da-f]{16}-[\da-f]{2}(?:-|$)/.exec((bytes && utf8(bytes)) ?? '') ?? [];
  return traceId === undefined ? null : <Fact name="Trace ID" value={<code class="whole">{traceId}</code>} />;
}

const outcomeTexts: Readonly<Record<RecordTransaction['outcome'], string>> = {
  committed: 'Committed',
  aborted: 'Aborted',
  open: 'Open',
  unknown: 'Ended, with an unknown outcome',
};

export function TransactionFact({ topic, partition, offset }: RecordPlace) {
  const loaded = useLoaded(
    () => quickAdmin().locateRecord({ topic, partition, from: offset }),
    [topic, partition, offset],
    ({ transaction }) => transaction?.outcome !== 'open',
  );
  if (loaded.is !== 'ready') return <Fact name="Transaction" value={loaded.is === 'loading' ? '…' : `Unknown: ${loaded.why}`} />;
  const { transaction } = loaded.value;
  if (loaded.value.offset !== offset) return <Fact name="Transaction" value="Unknown: the record is no longer in the log" />;
  if (transaction === undefined) return <Fact name="Transaction" value="None" />;
  const { outcome, transactionalId, producerId, producerEpoch } = transaction;
  const text = `${outcomeTexts[outcome]} (${transactionalId ?? `producer ${producerId}`}, epoch ${producerEpoch})`;
  return <Fact name="Transaction" value={outcome === 'open' ? <a href="#/transactions">{text}</a> : text} />;
}

const subjectsMax = 3;

/** A decoded key's or value's schema, with links to the subjects that have it. */
export function SchemaLine({ decoded: { id, type } }: { readonly decoded: Inspected }) {
  const loaded = useLoaded(async () => (typeof id === 'number' ? registry().listVersionsWithId(id) : []), [id], once);
  const versions = loaded.is === 'ready' ? loaded.value : [];
  return (
    <p class="muted">
      <span>{`${formatNames[type]}, schema ID ${id}`}</span>
      {versions.slice(0, subjectsMax).map(({ subject, version }) => (
        <span key={`${subject} ${version}`}>
          {' · '}
          <a href={hashOf({ view: 'subject', subject })}>{`${subject} version ${version}`}</a>
        </span>
      ))}
      {versions.length > subjectsMax && ` and ${count(versions.length - subjectsMax)} more`}
    </p>
  );
}

function useTopicGroups(topic: string, partition?: number): Loaded<TopicGroups> {
  return useLoaded(() => quickAdmin().listTopicGroups({ topic, partition }), [topic, partition]);
}

/** Says why a list of groups may be incomplete. */
export function MissingGroups({ mayHideGroups, omittedCount = 0 }: Partial<TopicGroups>) {
  return (
    <>
      {mayHideGroups && <p class="muted">This list may be incomplete: it has only the groups that you may describe.</p>}
      {omittedCount > 0 && <p class="muted">{`This list leaves out ${counted(omittedCount, 'more group')}.`}</p>}
    </>
  );
}

/** Returns a group's progress relative to a record, and the class of its state. */
function progressOf({ type, offset: committed }: TopicGroup, offset: number): readonly [text: string, kind: string] {
  if (committed === undefined) return ['No offset in this partition', ''];
  if (committed > offset) return ['Passed', 'connected'];
  if (committed === offset) return ['Not passed: this is its next record', 'warning'];
  if (type === 'share') return ['Unknown: an earlier record is unfinished', ''];
  return [`Not passed: ${counted(offset - committed, 'offset')} before it`, 'warning'];
}

/** The groups that have and have not passed a record, by their committed offsets. */
export function RecordGroups({ topic, partition, offset }: RecordPlace) {
  const loaded = useTopicGroups(topic, partition);
  const listed = loaded.is === 'ready' ? loaded.value : undefined;
  return (
    <section aria-label="Groups">
      <h3>Groups</h3>
      {loaded.is === 'loading' && <p class="none">…</p>}
      {loaded.is === 'failed' && <p class="failure">Failed to load the groups: {loaded.why}</p>}
      {listed?.groups.length === 0 && !listed.mayHideGroups && <p class="none">No group reads this topic.</p>}
      {listed !== undefined && listed.groups.length > 0 && (
        <table aria-label="Progress of the groups">
          <tbody>
            {listed.groups.map((group) => {
              const [text, kind] = progressOf(group, offset);
              return (
                <tr key={group.groupId}>
                  <LinkCell to={{ view: 'group', groupId: group.groupId }} text={group.groupId} />
                  <td>
                    <span class={`state ${kind}`}>{text}</span>
                  </td>
                </tr>
              );
            })}
          </tbody>
        </table>
      )}
      <MissingGroups {...listed} />
    </section>
  );
}

/** A topic's tab that lists its groups, those that lag most first. */
export function GroupsTab({ topic }: { readonly topic: string }) {
  const loaded = useTopicGroups(topic);
  if (loaded.is !== 'ready') return <LoadStatus loaded={loaded} what="groups" />;
  const { groups, mayHideGroups } = loaded.value;
  return (
    <>
      {groups.length === 0 && !mayHideGroups && (
        <Empty title="No group reads this topic">
          <p>Consumers without a group are not listed.</p>
        </Empty>
      )}
      {groups.length > 0 && (
        <Table label="Groups" frame="fit" class="names" columns={['Group', numeric('Lag'), 'State', 'Type']}>
          {[...groups]
            .sort((a, b) => (b.lag ?? -1) - (a.lag ?? -1))
            .map(({ groupId, lag = Number.NaN, state, type }) => (
              <tr key={groupId}>
                <LinkCell to={{ view: 'group', groupId }} text={groupId} />
                <td class="number">{count(lag)}</td>
                <td>
                  <GroupState groupId={groupId} state={state} />
                </td>
                <td>{type}</td>
              </tr>
            ))}
        </Table>
      )}
      <MissingGroups {...loaded.value} />
    </>
  );
}
