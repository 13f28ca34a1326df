import { formatSpread } from '../harness/statistics.js';
import { describeOrigin } from './origin.js';
import { formatNumber, type Result } from './results.js';
import { usageRows } from './usage-rows.js';

/** Width of a narrow terminal. */
const widthMax = 120;
const headers = ['', 'ours', 'beside', 'unit', 'wall', 'CPU', 'verdict'];

/**
 * Formats the results table: one line per measurement, with its notes below. Information shared by consecutive lines, above
 * all the ack guarantee of each variant, is printed once above them.
 */
export function tableOf(figures: readonly Result[]): string {
  const [head = '', ...rows] = columnsOf([headers, ...figures.map(cellsOf)]).split('\n');
  const sharedHeaders = figures.map((measurement) => sharedHeaderOf(measurement).join('\n'));
  const blocks = figures.flatMap((measurement, index) => [
    ...(sharedHeaders[index] === sharedHeaders[index - 1] ? [] : ['', sharedHeaders[index] ?? '']),
    rows[index] ?? '',
    ...wrapped(notesOf(measurement), '      '),
    ...usageLines(measurement),
  ]);
  return [head, ...blocks].join('\n');
}

/** Aligns rows into columns, each as wide as its widest cell. */
export function columnsOf(rows: readonly (readonly string[])[]): string {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const lines = rows.map((row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join('  '));
  return lines.map((line) => line.trimEnd()).join('\n');
}

/** The resource usage of servers and clients, printed below the measurement. */
function usageLines({ numbers }: Result): readonly string[] {
  const rows = usageRows(numbers);
  return rows.length === 0
    ? []
    : columnsOf(rows)
        .split('\n')
        .map((line) => `      ${line}`);
}

/** The notes that follow a verdict: missed targets, remarks and origin. */
export function notesOf({ misses, remarks, origin }: Result): string {
  return [...misses, ...remarks, ...(origin === undefined ? [] : [`measured ${describeOrigin(origin)}`])].join(', ');
}

function sharedHeaderOf({ scenario, texts: { ack, sync, peer }, targets }: Result): readonly string[] {
  const lines = [
    ['ack', [ack, sync].filter((text) => text !== undefined).join(', ')],
    ['beside', peer ?? ''],
    ['target', targets.length === 0 ? '' : describeTargets(targets)],
  ] as const;
  return [scenario, ...lines.flatMap(([name, words]) => (words === '' ? [] : wrapped(`${name}: ${words}`, '  ')))];
}

function cellsOf({ case: name, spinners, shown, numbers, laps, verdict }: Result): readonly string[] {
  const cellOf = (metric: string | undefined, text: (value: number) => string) => {
    const value = metric === undefined ? undefined : numbers[metric];
    return value === undefined ? '-' : `${text(value)}${formatSpread(laps[metric ?? ''])}`;
  };
  const ratio = (value: number) => value.toFixed(2);
  return [
    `  ${name}${spinners === 'none' ? '' : `, spinners ${spinners}`}`,
    cellOf(shown.ours, formatNumber),
    cellOf(shown.bare, formatNumber),
    shown.unit,
    cellOf('wall_ratio', ratio),
    cellOf('cpu_ratio', ratio),
    verdict,
  ];
}

/** Wraps text to the terminal width and indents each line. Returns no lines for empty text. */
function wrapped(text: string, indent: string): readonly string[] {
  const lines: string[] = [];
  for (const word of text.split(' ')) {
    const last = lines.at(-1);
    if (last !== undefined && last.length + 1 + word.length <= widthMax) lines[lines.length - 1] = `${last} ${word}`;
    else if (word !== '') lines.push(`${indent}${word}`);
  }
  return lines;
}

const targetNames: Readonly<Record<string, string>> = { wall_ratio: 'wall', cpu_ratio: 'CPU' };

export function describeTargets(targets: Result['targets']): string {
  if (targets.length === 0) return '-';
  const words = targets.map(({ metric, bound, value }) => {
    return `${targetNames[metric] ?? metric} ${bound === 'at most' ? '<=' : '>='} ${formatNumber(value)}`;
  });
  const quoted = new Set(targets.flatMap((target) => target.quoted ?? []));
  return [...words, ...[...quoted].map((source) => `quoted from ${source}`)].join(', ');
}
