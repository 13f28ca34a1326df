// The Rows tab of a topic's page in the web console (topic-view.tsx), which is offered for compacted topics. A *row* is the
// latest record of a key that has a value. The tab lists the rows 50 at a time, optionally only those whose key has a prefix, and
// reloads the page every 2 s.
//
// Paging uses cursors. Each response has a `next` cursor, which is passed as `after` to get the following page. The API has no
// cursor for going back, so the tab keeps a stack of those that it has used.

import type { BytesView } from '@millrace/protocol/admin/generated/api';
import { useState } from 'preact/hooks';
import { count } from '../format/numbers.js';
import { dateTime } from '../format/times.js';
import { admin } from '../live/http.js';
import { Empty, LoadStatus } from '../parts/basics.js';
import { TextInput } from '../parts/field.js';
import { Table } from '../parts/table.js';
import { RecordLink } from './record-context.js';
import { useLoaded } from './use-loaded.js';

const pageSize = 50;
const shownLengthMax = 200;

function excerptOf({ text, encoding }: BytesView): string {
  const whole = encoding === undefined ? (text ?? '') : `(base64) ${text}`;
  return whole.length > shownLengthMax ? `${whole.slice(0, shownLengthMax)}…` : whole;
}

/** The current value of each key, one page at a time. */
export function RowsTab({ topic }: { readonly topic: string }) {
  const [prefix, setPrefix] = useState('');
  /** The stack of cursors. On page 3 it has those of pages 2 and 3. The first page needs none. */
  const [afters, setAfters] = useState<readonly string[]>([]);
  const after = afters.at(-1);
  const load = () => admin({ requestTimeoutMs: 30_000 }).listRows({ topic, prefix, after, limit: pageSize });
  const page = useLoaded(load, [topic, prefix, after], undefined, 2000);
  const { rows = [], next } = page.is === 'ready' ? page.value : {};
  const onPrefix = (text: string) => {
    setPrefix(text);
    setAfters([]);
  };
  return (
    <>
      <div class="bar">
        <TextInput aria-label="Key prefix" placeholder="Key prefix" value={prefix} onText={onPrefix} />
        <span class="grow" />
        <button type="button" disabled={after === undefined} onClick={() => setAfters(afters.slice(0, -1))}>
          Previous
        </button>
        <span class="muted">Page {afters.length + 1}</span>
        <button type="button" disabled={next === undefined} onClick={() => setAfters([...afters, next as string])}>
          Next
        </button>
      </div>
      <LoadStatus loaded={page} what="rows" />
      {page.is === 'ready' && rows.length === 0 && (
        <Empty title={prefix === '' ? 'No key has a value' : 'No key has this prefix'} />
      )}
      {rows.length > 0 && (
        <Table label="Rows" columns={['Key', 'Value', 'Written', 'Record']}>
          {rows.map(({ key, value, timestamp, partition, offset }) => (
            <tr key={`${partition} ${offset}`}>
              <td>
                <code>{excerptOf(key)}</code>
              </td>
              <td>
                <code>{excerptOf(value)}</code>
              </td>
              <td>{dateTime(timestamp)}</td>
              <td>
                <RecordLink topic={topic} partition={partition} offset={offset}>
                  {`partition ${partition}, offset ${count(offset)}`}
                </RecordLink>
              </td>
            </tr>
          ))}
        </Table>
      )}
    </>
  );
}
