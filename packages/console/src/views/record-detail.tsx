import type { Inspected } from '@millrace/client/internal/registry/inspector';
import { indentJson } from '@millrace/common/json';
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { type Encoding, encodings, hex, json, text, utf8 } from '../format/bytes.js';
import { size } from '../format/numbers.js';
import { dateTime, utc } from '../format/times.js';
import type { RecordDecoder } from '../live/schemas.js';
import { Fact } from '../parts/basics.js';
import { Json } from '../parts/json.js';
import type { RecordRow, TruncatedBytes } from '../tail/row.js';
import { useConsole } from './context.js';
import { RecordGroups, SchemaLine, TraceFact, TransactionFact } from './record-context.js';

interface RecordDetailProps {
  readonly row: RecordRow;
  readonly decoder: RecordDecoder;
  readonly onClose: () => void;
  /** Links that are shown below the record's facts. */
  readonly children?: ComponentChildren;
}

export function RecordDetail({ row, decoder, onClose, children }: RecordDetailProps) {
  const route = useConsole().route.value;
  const place = { topic: route.view === 'topic' ? route.topic : '', partition: row.partition, offset: row.offset };
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      if (event.key === 'Escape' && document.querySelector('dialog[open]') === null) onClose();
    };
    document.addEventListener('keydown', onKey);
    return () => document.removeEventListener('keydown', onKey);
  }, [onClose]);
  return (
    <aside class="detail" aria-label="Record">
      <header>
        <h2>Record</h2>
        <button type="button" class="quiet" aria-label="Close the record" title="Esc" onClick={onClose}>
          ✕
        </button>
      </header>
      <dl class="facts">
        <Fact name="Partition" value={String(row.partition)} />
        <Fact name="Offset" value={String(row.offset)} />
        <Fact name="Timestamp" value={dateTime(row.timestamp)} />
        <Fact name="UTC" value={utc(row.timestamp)} />
        <TransactionFact key={`${row.partition} ${row.offset}`} {...place} />
        <TraceFact row={row} />
      </dl>
      {children}
      <Bytes name="Key" kept={row.key} decoded={decoder.shown(row, 'key')} />
      <Bytes name="Value" kept={row.value} decoded={decoder.shown(row, 'value')} />
      <h3>Headers</h3>
      {row.headersCount > row.headers.length && (
        <p class="muted">
          Showing the first {row.headers.length} of {row.headersCount.toLocaleString('en-US')} headers.
        </p>
      )}
      {row.headers.length === 0 ? (
        <p class="none">none</p>
      ) : (
        <table aria-label="Headers">
          <tbody>
            {row.headers.map(({ name, value }, index) => (
              // Header names may repeat, and the order never changes, so the index is the key.
              <tr key={index}>
                <th scope="row">{name}</th>
                <td>
                  <code>{value.bytes === null ? '' : (utf8(value.bytes) ?? hex(value.bytes, 4))}</code>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <RecordGroups key={row.partition} {...place} />
    </aside>
  );
}

/** Picks the default display format for the bytes. */
function detectFormat(bytes: Uint8Array): Encoding {
  if (utf8(bytes) === undefined) return 'hex';
  return json(bytes) === undefined ? 'text' : 'json';
}

/** A larger decoded value is cut, as large bytes are. */
const decodedLengthMax = 512 * 1024;

function jsonOf(bytes: Uint8Array, decoded: Inspected | undefined): string | undefined {
  if (decoded === undefined) return json(bytes);
  return decoded.json.length > decodedLengthMax ? `${decoded.json.slice(0, decodedLengthMax)}…` : indentJson(decoded.json);
}

interface BytesProps {
  readonly name: string;
  readonly kept: TruncatedBytes;
  readonly decoded: Inspected | undefined;
}

function Bytes({ name, kept, decoded }: BytesProps) {
  const app = useConsole();
  const selectedFormat = useSignal<Encoding | undefined>(undefined);
  const { bytes } = kept;
  if (bytes === null) {
    return (
      <section aria-label={name}>
        <h3>{name}</h3>
        <p class="none">none</p>
      </section>
    );
  }
  const format = selectedFormat.value ?? (decoded ? 'json' : detectFormat(bytes));
  const indented = format === 'json' ? jsonOf(bytes, decoded) : undefined;
  const shown = format === 'hex' ? hex(bytes) : format === 'json' ? (indented ?? 'Not valid JSON.') : text(bytes);
  const copy = () =>
    navigator.clipboard.writeText(shown).then(
      () => app.notify(`${name} copied.`),
      () => app.notify('The browser did not allow copying.'),
    );
  return (
    <section aria-label={name}>
      <div class="bytes-head">
        <h3>{name}</h3>
        <small>{size(kept.size)}</small>
        <span class="grow" />
        <fieldset class="choice">
          <legend class="hidden">{name} as</legend>
          {encodings.map(([each, label]) => (
            <button key={each} type="button" aria-pressed={each === format} onClick={() => (selectedFormat.value = each)}>
              {label}
            </button>
          ))}
        </fieldset>
        <button type="button" class="quiet" aria-label={`Copy ${name.toLowerCase()}`} onClick={() => void copy()}>
          Copy
        </button>
      </div>
      {decoded && <SchemaLine key={decoded.id} decoded={decoded} />}
      {kept.size > bytes.length && (
        <p class="muted">
          Showing the first {size(bytes.length)} of {size(kept.size)}.
        </p>
      )}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard can scroll a long value only if it takes the focus */}
      <pre class="bytes" tabIndex={0}>
        {indented === undefined ? shown || ' ' : <Json source={indented} />}
      </pre>
    </section>
  );
}
