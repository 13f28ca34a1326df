type Cell = string | number;
type Rows = readonly (readonly Cell[])[];

/** Formats a table with a header. Columns fit their content, and numeric columns are right-aligned. `-` is a missing value. */
export function columns(heading: readonly string[], rawRows: Rows): string {
  const rows = rawRows.map((row) => row.map((cell) => (typeof cell === 'string' ? printable(cell) : cell)));
  const widths = heading.map((title, at) => Math.max(title.length, ...rows.map((row) => String(row[at] ?? '').length)));
  const isNumber = heading.map(
    (_, at) =>
      rows.length > 0 &&
      rows.every((row) => typeof row[at] === 'number' || row[at] === '-') &&
      rows.some((row) => row[at] !== '-'),
  );
  const line = (row: readonly Cell[]) =>
    row
      .map((cell, at) => (isNumber[at] ? String(cell).padStart(widths[at] ?? 0) : String(cell).padEnd(widths[at] ?? 0)))
      .join('  ')
      .trimEnd();
  return [heading, ...rows].map((row) => `${line(row)}\n`).join('');
}

/** Formats tab-separated rows without a header, for cut, awk and sort. */
export function plainRows(rows: Rows): string {
  return rows.map((row) => `${row.map((cell) => printable(String(cell))).join('\t')}\n`).join('');
}

/** Formats the rows as --tsv asks for, or else as a table. A table without rows is replaced by the sentence `ifEmpty`. */
export function listing({ tsv }: { readonly tsv: boolean }, heading: readonly string[], rows: Rows, ifEmpty?: string): string {
  if (tsv) return plainRows(rows);
  return rows.length === 0 && ifEmpty !== undefined ? `${ifEmpty}\n` : columns(heading, rows);
}

/** Replaces control characters, so that untrusted names cannot inject newlines or terminal escape sequences. */
export function printable(text: string): string {
  return text.replaceAll(/\p{Cc}/gu, ' ');
}

export { counted } from '@millrace/common/quantities';

/** A leader's node id as a table cell. 0 means that there is none. */
export const nodeIdText = (nodeId: number): Cell => (nodeId === 0 ? '-' : nodeId);

const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'] as const;

export function sizeText(size: number): string {
  let value = size;
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${unit === 0 ? value : value.toFixed(1)} ${units[unit]}`;
}

/** Returns a text such as "node 1" or "nodes 1,4". */
export function nodesText(nodeIds: readonly number[]): string {
  return `${nodeIds.length === 1 ? 'node' : 'nodes'} ${nodeIds.join()}`;
}
