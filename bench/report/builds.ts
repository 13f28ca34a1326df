// Judges the comparison of two builds. scenarios/builds.ts measures pairs of runs: in even pairs this build ran first, and in odd
// pairs the other. A figure's ratio in one order is the median of the ratios of those pairs.

import { disturbanceWarning } from '../harness/meters/disturbance.js';
import { median, ratiosPerRun } from '../harness/statistics.js';
import { formatNumber, type Result, type Results } from './results.js';
import { columnsOf } from './table.js';

const limit = 1.15;
const verdicts = ['WORSE', 'not measured', 'too noisy', 'ok'] as const;
const headers = ['workload', 'figure', 'this build', 'other', 'ratio, this first', 'other first', 'noise', 'verdict'];

interface Row {
  readonly cells: readonly string[];
  readonly verdict: (typeof verdicts)[number];
}

const mean = (values: readonly number[]) => values.reduce((sum, value) => sum + value) / values.length;

/** A figure is `ok` only if neither order is over the limit, and the mean of all pairs is two standard errors below it. */
function rowOf({ case: name, runs }: Result, figure: string): Row {
  const [ours = [], other = []] = [runs[`ours_${figure}`], runs[`other_${figure}`]];
  const ratios = ratiosPerRun(ours, other, Number);
  /** Zero if the builds are equal, and positive if this one is worse. */
  const lossOf = (ratio: number) => Math.log(ratio) * (figure.endsWith('_per_s') ? -1 : 1);
  const losses = ratios.map(lossOf);
  if (losses.length < 2 || !losses.every(Number.isFinite)) return { cells: [name, figure], verdict: 'not measured' };
  const orders = [0, 1].map((order) => median(ratios.filter((_, pair) => pair % 2 === order)));
  const overCount = orders.filter((ratio) => lossOf(ratio) > Math.log(limit)).length;
  const noise = 2 * Math.sqrt(mean(losses.map((loss) => (loss - mean(losses)) ** 2)) / (losses.length - 1));
  const values = [...[ours, other].map(median).map(formatNumber), ...orders.map((ratio) => ratio.toFixed(2))];
  return {
    cells: [name, figure, ...values, `±${Math.round(Math.expm1(noise) * 100)}%`],
    verdict: overCount === 2 ? 'WORSE' : overCount === 0 && mean(losses) + noise <= Math.log(limit) ? 'ok' : 'too noisy',
  };
}

function rowsOf(result: Result): readonly Row[] {
  if (result.verdict === 'failed') return [{ cells: [result.case], verdict: 'not measured' }];
  const figures = new Set(Object.keys(result.runs).map((metric) => metric.replace(/^(ours|other)_/, '')));
  return [...figures].map((figure) => rowOf(result, figure));
}

/** Returns `undefined` for the results of other scenarios. */
export function compareBuilds({ measurements, isQuick }: Results): { text: string; exitCode: number } | undefined {
  if (measurements[0]?.scenario !== 'builds') return undefined;
  const rows = measurements.flatMap(rowsOf);
  const table = rows.map(({ cells, verdict }) => [...headers.slice(0, -1).map((_, column) => cells[column] ?? '-'), verdict]);
  const notes = measurements.flatMap(({ case: name, misses, conditions }) =>
    [...misses, disturbanceWarning(conditions) ?? []].flat().map((note) => `${name}: ${note}`),
  );
  const [worse = [], missing = [], noisy = [], ok = []] = verdicts.map((wanted) =>
    rows.filter(({ verdict }) => verdict === wanted).map(({ cells }) => cells.slice(0, 2).join(' ')),
  );
  const listed = (title: string, names: readonly string[]) => (names.length === 0 ? [] : [`${title}: ${names.join(', ')}`]);
  const lines = [
    ...[columnsOf([headers, ...table]), '', ...notes],
    ...(isQuick ? ['This was a quick run, whose verdicts mean nothing.'] : []),
    ...listed('worse by over 15 % in both orders', worse),
    ...listed('not measured', missing),
    ...listed('too noisy to tell', noisy),
    `${ok.length} of ${rows.length} figures are ok`,
  ];
  return { text: lines.join('\n'), exitCode: worse.length > 0 ? 1 : ok.length < rows.length ? 3 : 0 };
}
