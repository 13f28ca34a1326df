export interface DiffLine {
  /** As in a unified diff: `-` for a removed line, `+` for an added one, and a space for the others. */
  readonly mark: ' ' | '-' | '+';
  readonly text: string;
}

/** The table takes two bytes per pair of lines. Beyond this many pairs, the part that differs is shown as replaced. */
const pairsMax = 16_000_000;

const marked = (mark: DiffLine['mark'], lines: readonly string[]) => lines.map((text): DiffLine => ({ mark, text }));

/** Compares two texts by the longest common subsequence of their lines. */
export function diffLines(before: readonly string[], after: readonly string[]): DiffLine[] {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  let tail = 0;
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  return [
    ...marked(' ', before.slice(0, head)),
    ...diffMiddle(before.slice(head, before.length - tail), after.slice(head, after.length - tail)),
    ...marked(' ', before.slice(before.length - tail)),
  ];
}

function diffMiddle(before: readonly string[], after: readonly string[]): DiffLine[] {
  if (before.length * after.length > pairsMax) return [...marked('-', before), ...marked('+', after)];
  const commonFrom = commonLengths(before, after);
  const lines: DiffLine[] = [];
  let row = 0;
  let column = 0;
  while (row < before.length && column < after.length) {
    if (before[row] === after[column]) {
      lines.push({ mark: ' ', text: before[row++] as string });
      column++;
    } else if (commonFrom(row + 1, column) >= commonFrom(row, column + 1))
      lines.push({ mark: '-', text: before[row++] as string });
    else lines.push({ mark: '+', text: after[column++] as string });
  }
  return [...lines, ...marked('-', before.slice(row)), ...marked('+', after.slice(column))];
}

/** Returns a function that gives the number of lines in common from a line of each text on. */
function commonLengths(before: readonly string[], after: readonly string[]): (row: number, column: number) => number {
  const width = after.length + 1;
  const table = new Uint16Array((before.length + 1) * width);
  const at = (row: number, column: number) => table[row * width + column] as number;
  for (let row = before.length - 1; row >= 0; row--) {
    for (let column = after.length - 1; column >= 0; column--) {
      const isSame = before[row] === after[column];
      table[row * width + column] = isSame ? at(row + 1, column + 1) + 1 : Math.max(at(row + 1, column), at(row, column + 1));
    }
  }
  return at;
}
