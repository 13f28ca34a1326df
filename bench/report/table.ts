import { formatSpread } from '../harness/statistics.js';
import { caseOf, formatNumber, type Result } from './results.js';
import { usageRows } from './usage-rows.js';

/** Width of a narrow terminal. */
const widthMax = 120;
const headers = ['', 'Millrace', 'peer', 'unit', 'rate ratio', 'CPU ratio', 'verdict'];

/**
 * Formats the results table: one line per measurement, with its notes below. Information shared by consecutive lines, above
 * all the ack guarantee of each variant, is printed once above them.
 */
export function tableOf(measurements: readonly Result[]): string {
  const [head = '', ...rows] = columnsOf([headers, ...measurements.map(cellsOf)]).split('\n');
  const sharedHeaders = measurements.map((measurement) => sharedHeaderOf(measurement).join('\n'));
  const blocks = measurements.flatMap((measurement, index) => [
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

/** The notes that follow a verdict: missed goals and remarks. */
function notesOf({ misses, remarks }: Result): string {
  return [...misses, ...remarks].join(', ');
}

function sharedHeaderOf({ scenario, texts: { ack, sync, peer }, goals }: Result): readonly string[] {
  const lines = [
    ['ack', [ack, sync].filter((text) => text !== undefined).join(', ')],
    ['peer', peer ?? ''],
    ['goal', goals.length === 0 ? '' : describeGoals(goals)],
  ] as const;
  return [
    scenario,
    ...lines.flatMap(([name, description]) => (description === '' ? [] : wrapped(`${name}: ${description}`, '  '))),
  ];
}

function cellsOf(result: Result): readonly string[] {
  const { headline, numbers, runs, verdict } = result;
  const cellOf = (metric: string | undefined, text: (value: number) => string) => {
    const value = metric === undefined ? undefined : numbers[metric];
    return value === undefined ? '-' : `${text(value)}${formatSpread(runs[metric ?? ''])}`;
  };
  const ratio = (value: number) => value.toFixed(2);
  return [
    `  ${caseOf(result)}`,
    cellOf(headline.ours, formatNumber),
    cellOf(headline.peer, formatNumber),
    headline.unit,
    cellOf('rate_ratio', ratio),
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

const goalNames: Readonly<Record<string, string>> = { rate_ratio: 'rate', cpu_ratio: 'CPU' };

function describeGoals(goals: Result['goals']): string {
  const bounds = goals.map(({ metric, bound, value }) => {
    return `${goalNames[metric] ?? metric} ${bound === 'at most' ? '<=' : '>='} ${formatNumber(value)}`;
  });
  return bounds.join(', ');
}
