import type { Client, GroupStatus } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { noRecordText, ownersIn } from '@millrace/protocol/admin/group-status';
import { useSignal } from '@preact/signals';
import { excerpt } from '../format/bytes.js';
import { dateTime } from '../format/times.js';
import { admin, quickAdmin } from '../live/http.js';
import { Fact, LoadStatus } from '../parts/basics.js';
import { Checkbox } from '../parts/field.js';
import { ActionDialog } from './action-dialog.js';
import { useConsole } from './context.js';
import { RecordLink } from './record-context.js';
import { once, useLoaded } from './use-loaded.js';

/** A group's committed offset in one partition, as it was when the user chose to skip. */
export interface SkipTarget {
  readonly topic: string;
  readonly partition: number;
  readonly committedOffset: number;
}

interface SkipProps {
  readonly client: Client;
  readonly status: GroupStatus;
  readonly target: SkipTarget;
  onSkipped(): void;
}

/** The dialog that shows the record at a group's committed offset, and skips it. The node refuses if either has changed. */
export function SkipRecord({ client, status, target, onSkipped }: SkipProps) {
  const app = useConsole();
  const { topic, partition, committedOffset } = target;
  const readsCommitted = useSignal(false);
  const isolation = readsCommitted.value ? 'read_committed' : 'read_uncommitted';
  const loaded = useLoaded(
    async () => {
      const located = await quickAdmin().locateRecord({ topic, partition, from: committedOffset, isolation });
      if (located.offset === undefined) return { located, record: undefined };
      // A record that the console cannot decode may be the very one to skip.
      const reading = fetch(client, { topic, partition, offset: located.offset, maxBytes: 1, isolation });
      return { located, record: await reading.then(({ records: [first] }) => first).catch(() => undefined) };
    },
    [target, isolation],
    once,
  );
  const { located, record } = loaded.is === 'ready' ? loaded.value : {};
  const { offset, transaction } = located ?? {};
  const [owner] = ownersIn(status)(topic, partition);
  const isUncommitted = transaction !== undefined && transaction.outcome !== 'committed';

  const skip = async () => {
    if (offset === undefined) return;
    const { isSkipped } = await admin().skipRecord({ group: status.groupId, ...target, offset, isolation });
    app.close(`${status.groupId} ${isSkipped ? 'skipped' : 'had already passed'} offset ${offset} of ${topic}-${partition}.`);
    onSkipped();
  };

  return (
    <ActionDialog
      title={`Skip one record of ${topic}-${partition}`}
      action="Skip this record"
      busyAction="Skipping…"
      isDangerous
      isDisabled={offset === undefined}
      onSubmit={skip}
    >
      <LoadStatus
        loaded={loaded}
        what="record"
        next="To move the offset to another place, stop all members and reset the offsets."
      />
      {located !== undefined && offset === undefined && <p>There is nothing to skip: {noRecordText(located)}.</p>}
      {offset !== undefined && (
        <>
          <dl class="facts">
            <Fact name="Offset" value={<RecordLink topic={topic} partition={partition} offset={offset} />} />
            {record && <Fact name="Timestamp" value={dateTime(record.timestamp)} />}
            {record && <Fact name="Key" value={<code>{excerpt(record.key)}</code>} />}
            {transaction && <Fact name="Transaction" value={transaction.outcome} />}
          </dl>
          {record ? (
            <pre class="bytes">{excerpt(record.value, 400)}</pre>
          ) : (
            <p class="muted">The console cannot read this record.</p>
          )}
          {offset > committedOffset && (
            <p>
              The committed offset is {committedOffset}. The offsets from there to this record have nothing for the group to read.
            </p>
          )}
          <p>
            {status.groupId} continues after this record, which stays in the topic. A consumer that commits in batches may be
            failing on a later record, so compare the offset with its log.
          </p>
          {owner === undefined && (
            <p>
              No member holds this partition. If a consumer assigns it to itself, stop that first, or its next commit undoes the
              skip.
            </p>
          )}
          {owner && (
            <p>
              Member <code>{owner.clientId || owner.memberId}</code> holds this partition. It has to join the group again, and
              then repeats the records that it has not committed. <b>If its handler hangs, restart it.</b>
            </p>
          )}
        </>
      )}
      {(isUncommitted || readsCommitted.value) && (
        <Checkbox state={readsCommitted}>
          The group reads only committed records (read_committed), so look for the first of those
        </Checkbox>
      )}
    </ActionDialog>
  );
}
