import { type DiffLine, diffLines } from '@millrace/client/internal/registry/line-diff';
import { indentJson } from '@millrace/common/json';
import { useMemo } from 'preact/hooks';
import { hex, json, utf8 } from '../format/bytes.js';
import { count } from '../format/numbers.js';
import { dateTime } from '../format/times.js';
import type { Tail } from '../live/tail.js';
import { Diff } from '../parts/json.js';
import type { RecordRow } from '../tail/row.js';
import { RecordLink } from './record-context.js';
import { EmptyList } from './record-list.js';

/** Only this many lines of a value are compared, because a comparison takes quadratic time. */
const linesMax = 500;
/** The unchanged lines that are shown before and after a change. */
const contextLinesCount = 2;

/** The listed records as the versions of a key, newest first, each with its differences from the one before. */
export function KeyHistory({ tail }: { readonly tail: Tail }) {
  // Reading the signal makes this component render again when the rows change.
  void tail.renderVersion.value;
  const rows = tail.rows.toArray().filter((row) => row.kind === 'record');
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the region
    <section class="versions" aria-label="Key history" tabIndex={0}>
      {rows.length === 0 && <EmptyList tail={tail} />}
      {rows
        .map((row, index) => <Version key={`${row.partition} ${row.offset}`} tail={tail} row={row} previous={rows[index - 1]} />)
        .reverse()}
    </section>
  );
}

interface VersionProps {
  readonly tail: Tail;
  readonly row: RecordRow;
  readonly previous: RecordRow | undefined;
}

function Version({ tail, row, previous }: VersionProps) {
  const [before, after] = [previous, row].map((each) => each && tail.decoder.shown(each, 'value')?.json);
  const { lines, isCut } = useMemo(() => {
    const older = previous ? linesOf(previous, before) : [];
    const newer = linesOf(row, after);
    const isCut = Math.max(older.length, newer.length) > linesMax || row.value.size > (row.value.bytes?.length ?? 0);
    const compared = diffLines((previous ? older : newer).slice(0, linesMax), newer.slice(0, linesMax));
    return { lines: previous ? nearChanges(compared) : compared, isCut };
  }, [row, previous, before, after]);

  return (
    <article>
      <p>
        <strong>{dateTime(row.timestamp)}</strong>{' '}
        <RecordLink topic={tail.topic} partition={row.partition} offset={row.offset}>
          {`partition ${row.partition}, offset ${count(row.offset)}`}
        </RecordLink>
      </p>
      {row.value.bytes === null ? (
        <p class="muted">Deleted: the record has no value.</p>
      ) : lines.length === 0 ? (
        <p class="muted">No change.</p>
      ) : (
        <Diff lines={lines} />
      )}
      {isCut && <p class="muted">The value is large, so only its start was compared.</p>}
    </article>
  );
}

function linesOf({ value: { bytes } }: RecordRow, decoded: string | undefined): readonly string[] {
  if (bytes === null) return [];
  return (decoded === undefined ? (json(bytes) ?? utf8(bytes) ?? hex(bytes)) : indentJson(decoded)).split('\n', linesMax + 1);
}

/** Replaces each run of unchanged lines that are far from a change by an ellipsis. Without changes, no line is left. */
function nearChanges(lines: readonly DiffLine[]): readonly DiffLine[] {
  const isNear = lines.map((_, index) =>
    lines.slice(Math.max(0, index - contextLinesCount), index + contextLinesCount + 1).some(({ mark }) => mark !== ' '),
  );
  if (!isNear.includes(true)) return [];
  return lines.flatMap((line, index): DiffLine[] =>
    isNear[index] ? [line] : isNear[index - 1] === false ? [] : [{ mark: ' ', text: '…' }],
  );
}
