// biome-ignore-all lint/a11y/useSemanticElements: a table element would announce the rendered row count, not the total
// biome-ignore-all lint/a11y/useFocusableInteractive: the grid is a single tab stop and identifies the selected row

import type { RecordPart } from '@millrace/client';
import { memo } from 'preact/compat';
import { preview, previewSizeMax } from '../format/bytes.js';
import { clock, dateTime } from '../format/times.js';
import type { RecordDecoder } from '../live/schemas.js';
import { Json } from '../parts/json.js';
import type { RecordRow, Row } from '../tail/row.js';

/** In CSS pixels. Must match --row-height in the style sheet. */
export const rowHeight = 24;

export function lineId(number: number): string {
  return `record-${number}`;
}

interface RecordLineProps {
  /** The row's number in the buffer. */
  readonly number: number;
  /** The row's 1-based index in the grid, counting the header. */
  readonly index: number;
  readonly row: Row | undefined;
  readonly decoder: RecordDecoder;
  readonly isSelected: boolean;
  readonly select: (number: number) => void;
}

/** One row of the record list. Rows are immutable, so it is memoized. */
export const RecordLine = memo(
  ({ number, index, row, decoder, isSelected, select }: RecordLineProps) => {
    if (row === undefined) return null;
    if (row.kind === 'event') {
      return (
        <div class="grid-row event" role="row" aria-rowindex={index}>
          <span class="cell" role="gridcell" aria-colspan={5} title={row.text}>
            {row.text}
          </span>
        </div>
      );
    }
    return (
      // biome-ignore lint/a11y/useKeyWithClickEvents: the arrow keys select rows, see shortcuts.ts
      <div
        id={lineId(number)}
        class="grid-row"
        role="row"
        aria-rowindex={index}
        aria-selected={isSelected}
        onClick={() => select(number)}
      >
        <span class="cell time" role="gridcell" title={dateTime(row.timestamp)}>
          <span class="date">{dateTime(row.timestamp).slice(5, 11)}</span>
          {clock(row.timestamp)}
        </span>
        <span class="cell partition" role="gridcell">
          {row.partition}
        </span>
        <span class="cell offset" role="gridcell">
          {row.offset}
        </span>
        <span class="cell key" role="gridcell">
          <Bytes row={row} part="key" decoder={decoder} />
        </span>
        <span class="cell value" role="gridcell">
          <Bytes row={row} part="value" decoder={decoder} />
        </span>
      </div>
    );
  },
  (before, after) =>
    before.row === after.row &&
    before.isSelected === after.isSelected &&
    before.number === after.number &&
    before.index === after.index,
);

interface BytesProps {
  readonly row: RecordRow;
  readonly part: RecordPart;
  readonly decoder: RecordDecoder;
}

/** Memoized too, so that a row whose index has changed is not decoded again. */
const Bytes = memo(({ row, part, decoder }: BytesProps) => {
  const kept = row[part];
  const decoded = decoder.shown(row, part);
  if (decoded !== undefined) return <Json source={decoded.json.slice(0, previewSizeMax)} />;
  if (kept.bytes === null) return <i class="none">none</i>;
  if (kept.size === 0) return <i class="none">empty</i>;
  const text = preview(kept.bytes);
  // The preview may be cut off, so JSON is recognized by its start. A log line such as "[2026-01-31] …" does not match.
  return /^ ?(\{ ?"|\[ ?[[{"])/.test(text) ? <Json source={text} /> : text;
});
