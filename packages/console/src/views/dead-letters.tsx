import type { Client, GroupStatus } from '@millrace/client';
import {
  type DeadLetter,
  parseDeadLetter,
  type Resent,
  resendDeadLetters,
} from '@millrace/client/internal/core/queue/dead-letters';
import { read } from '@millrace/client/low-level';
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { excerpt } from '../format/bytes.js';
import { count, counted } from '../format/numbers.js';
import { dateTime } from '../format/times.js';
import { LoadStatus } from '../parts/basics.js';
import { numeric, Table } from '../parts/table.js';
import { ActionDialog, DialogButton } from './action-dialog.js';
import { useConsole } from './context.js';
import { RecordLink } from './record-context.js';
import { useLoaded } from './use-loaded.js';

/** The most records of the dead-letter topic that the page reads and keeps. Its partitions get equal shares. */
const recordsMax = 100;

interface NewestLetters {
  /** The ranges of offsets that were read, as text. They are read again only when they have changed. */
  readonly version: string;
  /** The group's dead letters, newest first. */
  readonly letters: readonly DeadLetter[];
  /** The number of older records that were not read. */
  readonly olderCount: number;
}

async function newestLetters(client: Client, groupId: string, topic: string, known?: NewestLetters): Promise<NewestLetters> {
  const [starts, ends] = await Promise.all([
    client.admin.listOffsets(topic, 'beginning'),
    client.admin.listOffsets(topic, 'end'),
  ]);
  for (const { error } of [...starts, ...ends]) if (error !== undefined) throw error;
  const ranges = ends
    .map(({ partition, offset: end }, index) => ({ partition, start: starts[index]?.offset ?? end, end }))
    .filter(({ start, end }) => start < end);
  const version = JSON.stringify([topic, ranges]);
  if (version === known?.version) return known;
  const share = Math.max(1, Math.floor(recordsMax / ranges.length));
  const letters: DeadLetter[] = [];
  let olderCount = ranges.reduce((sum, { start, end }) => sum + end - start, 0);
  for (const { partition, start, end } of ranges.slice(0, recordsMax)) {
    const offset = Math.max(start, end - share);
    olderCount -= end - offset;
    for await (const record of read(client, { topic, partition, from: { offset }, endOffset: end }))
      letters.push(...[parseDeadLetter(record, groupId) ?? []].flat());
  }
  return { version, letters: letters.reverse().sort((a, b) => b.record.timestamp - a.record.timestamp), olderCount };
}

const idOf = ({ record }: DeadLetter) => `${record.partition}:${record.offset}`;

interface DeadLettersProps {
  readonly client: Client;
  readonly status: GroupStatus;
  /** The queue's dead-letter topic. */
  readonly topic: string;
}

/** A queue's newest dead letters, of which the user can choose some to send again. */
export function DeadLetters({ client, status, topic }: DeadLettersProps) {
  const app = useConsole();
  const known = useRef<NewestLetters | undefined>(undefined);
  const loaded = useLoaded(async () => {
    known.current = await newestLetters(client, status.groupId, topic, known.current);
    return known.current;
  }, [client, topic]);
  const chosen = useSignal<ReadonlyMap<string, DeadLetter>>(new Map());
  const results = useSignal<ReadonlyMap<string, Resent>>(new Map());
  const { letters = [], olderCount = 0 } = loaded.is === 'ready' ? loaded.value : {};
  const unsent = letters.filter((letter) => results.value.get(idOf(letter))?.isSent !== true);
  const choose = (changed: readonly DeadLetter[], isChosen: boolean) => {
    const next = new Map(chosen.value);
    for (const letter of changed) isChosen ? next.set(idOf(letter), letter) : next.delete(idOf(letter));
    chosen.value = next;
  };

  const resend = async (field: (name: string) => string) => {
    const oldestFirst = [...chosen.value.values()].sort((a, b) => a.record.offset - b.record.offset);
    const options = { allowsMissingHeaders: field('withoutHeaders') !== '' };
    const problems: string[] = [];
    for await (const resent of resendDeadLetters(client, status, oldestFirst, options)) {
      results.value = new Map(results.value).set(idOf(resent.letter), resent);
      if (resent.isSent) choose([resent.letter], false);
      else problems.push(resent.problem);
    }
    const sent = `${counted(oldestFirst.length - problems.length, 'record')} sent again`;
    if (problems.length > 0) throw new Error(`${sent}, and ${count(problems.length)} failed. The first failure: ${problems[0]}.`);
    app.close(`${sent}.`);
  };

  return (
    <>
      <div class="bar">
        <h2>Dead letters</h2>
        <span class="grow" />
        <button type="button" disabled={unsent.length === 0} onClick={() => choose(unsent, true)}>
          Select all shown
        </button>
        <DialogButton dialog="resend" label="Send again…" disabled={chosen.value.size === 0} />
      </div>
      <LoadStatus loaded={loaded} what="dead letters" />
      {loaded.is === 'ready' && letters.length === 0 && olderCount === 0 && <p class="muted">This queue has no dead letters.</p>}
      {letters.length > 0 && (
        <Table
          label="Dead letters"
          frame="short"
          columns={['Original record', 'Key', 'Value', 'Given up', numeric('Deliveries'), 'Reason']}
        >
          {letters.map((letter) => {
            const { record, source } = letter;
            const result = results.value.get(idOf(letter));
            const place = `${source.topic}-${source.partition} at ${source.offset}`;
            return (
              <tr key={idOf(letter)}>
                <th scope="row">
                  <input
                    type="checkbox"
                    aria-label={`Select ${place}`}
                    checked={chosen.value.has(idOf(letter))}
                    onChange={(event) => choose([letter], event.currentTarget.checked)}
                  />{' '}
                  <RecordLink {...source}>{place}</RecordLink>
                  {result && (
                    <span class="tag" title={result.isSent ? undefined : result.problem}>
                      {result.isSent ? `sent again at ${result.offset}` : 'failed'}
                    </span>
                  )}
                </th>
                <td>
                  <code>{excerpt(record.key, 24)}</code>
                </td>
                <td>
                  <code>{excerpt(record.value, 40)}</code>
                </td>
                <td>
                  <RecordLink {...record}>{dateTime(record.timestamp)}</RecordLink>
                </td>
                <td class="number">{letter.deliveryCount.slice(0, 10)}</td>
                <td>
                  {letter.error !== '' && <div title={letter.error.slice(0, 1000)}>{letter.error.slice(0, 200)}</div>}
                  <div class={letter.error === '' ? undefined : 'muted'}>{letter.reason.slice(0, 100)}</div>
                </td>
              </tr>
            );
          })}
        </Table>
      )}
      {olderCount > 0 && (
        <p class="muted">
          This list leaves out {counted(olderCount, 'older record')} of {topic}. To list or send all dead letters, run{' '}
          <code>millrace group resend {status.groupId} --from beginning</code>.
        </p>
      )}
      {app.dialog.value === 'resend' && (
        <ActionDialog
          title={`Send ${counted(chosen.value.size, 'record')} again`}
          action="Send"
          busyAction="Sending…"
          onSubmit={resend}
        >
          <p>
            Each record is appended to its original partition, with its key, value and headers.{' '}
            <b>Every group that reads that topic gets the copy.</b>
          </p>
          <p>The dead letters stay in {topic}, which does not record that they were sent. Sending one twice makes two copies.</p>
          <label>
            <input type="checkbox" name="withoutHeaders" /> If the original record is gone, send the key and value without headers
          </label>
        </ActionDialog>
      )}
    </>
  );
}
