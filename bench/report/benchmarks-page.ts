// Renders the body of docs/BENCHMARKS.md from the baselines and bench/baselines/notes.md. `npm run generate` calls it.

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { benchFolder } from '../harness/bench-folder.js';
import { outcomeOf } from '../harness/goals.js';
import { spreadSuffix } from '../harness/statistics.js';
import type { Goal, Scenario } from '../scenarios/definition.js';
import { scenarios } from '../scenarios/table.js';
import type { Baseline, Summary } from './baseline.js';
import {
  clusterTables,
  driveTables,
  goalLabels,
  sdkTables,
  shardCounts,
  type Table,
  tables,
  visitorTables,
} from './benchmark-tables.js';
import { formatNumber, nameOf } from './results.js';
import { readBaseline } from './results-file.js';
import { peerNames, type SummaryRow, summaryRows } from './summary-rows.js';

/** The scenario of every measurement that the suite produces, by measurement name. */
export const scenarioByName: ReadonlyMap<string, Scenario> = new Map(
  scenarios.flatMap((scenario) =>
    scenario.cases.flatMap(({ name }) =>
      scenario.coresAwake.map((coresAwake) => [nameOf({ scenario: scenario.name, case: name, coresAwake }), scenario] as const),
    ),
  ),
);

const introduction = `## How to read the tables

Each result compares Millrace, one node unless stated, with a peer on the same machine, in alternating runs.

- A **ratio** is the value of Millrace divided by that of the peer. Lower is better for CPU and latency, and higher for rates.
  CPU is server CPU time for the same work. Where data is written, it includes the kernel's storage threads.
- Values are medians of at least three runs unless stated, and **±** is the distance to the farthest run. The machines are small shared VMs,
  so expect the ratios to carry over to other hardware better than the absolute numbers.
- **Ack** is what an acknowledgement guarantees, for Millrace / for the peer: \`fsync\` means on stable media, and
  \`page cache\` means written but not synced. By default Millrace syncs and Kafka does not.
- † marks a result in which a client was the bottleneck, so its rate or latency understates the server.
- To **reproduce** a row, run \`npm run bench -- --scenario 'CASE'\`. [bench/README.md](../bench/README.md) has the details.`;

/** Reads the committed baselines, the most complete one first. */
export function committedBaselines(): readonly Baseline[] {
  const folder = join(benchFolder, 'baselines');
  const files = readdirSync(folder).filter((name) => name.endsWith('.json'));
  const baselines = files.toSorted().map((name) => {
    const baseline = readBaseline(join(folder, name));
    if (typeof baseline === 'string') throw new Error(baseline);
    return baseline;
  });
  return baselines.toSorted((a, b) => b.measurements.length - a.measurements.length);
}

const allTables = [...tables, ...visitorTables, shardCounts, ...driveTables, ...sdkTables, ...clusterTables];

/** Shows every saved result. */
export function benchmarksPage(
  baselines = committedBaselines(),
  notes = readFileSync(join(benchFolder, 'baselines/notes.md'), 'utf8').replaceAll('](../../docs/', ']('),
): string {
  const [first = [], ...others] = baselines.map((baseline) => [
    ...machineHeading(baseline),
    ...[...allTables, remainingResults(baseline)].flatMap((table) => sectionOf(table, baseline)),
    ...goalsSection(baseline),
  ]);
  return `${[...baselines.slice(0, 1).map(summaryOf), introduction, ...first, notes.trim(), ...others.flat()].join('\n\n')}\n`;
}

/** The cluster's faults name their metrics after the clients, with `peer` for Kafka. */
function valuesOf({ measurements }: Baseline, [, name, metric, peer]: SummaryRow): readonly (number | undefined)[] {
  const { metrics = {} } = measurements.find((summary) => summary.name === name) ?? {};
  return [metrics[`ours_${metric}`] ?? metrics[metric], metrics[`${peer}_${metric}`] ?? metrics[`peer_${metric}`]].map(
    (value) => value?.[0],
  );
}

function summaryOf(baseline: Baseline): string {
  const cellsOf = (row: SummaryRow) => {
    const [label, , metric, peer] = row;
    const [ours, theirs] = valuesOf(baseline, row);
    if (ours === undefined || theirs === undefined) return [];
    const isBetter = ours > theirs === metric.endsWith('_per_s');
    const factor = `${Number(Math.max(ours / theirs, theirs / ours).toPrecision(2))}× ${isBetter ? 'better' : '**worse**'}`;
    return [[label, formatNumber(ours), `${formatNumber(theirs)} (${peerNames[peer]})`, factor]];
  };
  const rows = Object.entries(summaryRows).flatMap(([user, ofUser]) =>
    ofUser.flatMap(cellsOf).map((cells, index) => [index === 0 ? `**${user}**` : '', ...cells]),
  );
  const { cores, processor } = baseline.hardware;
  const machine = `Medians, side by side on a virtual machine with ${cores} ${processor} cores. The tables below have the spreads, and every other result. [Goals](#goals) lists what Millrace should still reach.`;
  return `${machine}\n\n${markdownTable(['For', 'Workload', 'Millrace', 'Peer', 'Millrace is'], rows)}`;
}

function machineHeading({ hardware: { cores, processor, memoryGib, filesystem }, measurements }: Baseline): readonly string[] {
  const software = [...new Set(measurements.map((summary) => summary.software))].join('; ');
  return [`## Results on ${processor}`, `${cores} cores, ${memoryGib} GiB, ${filesystem.type}. ${software}.`];
}

function remainingResults({ measurements }: Baseline): Table {
  const names = measurements.map(({ name }) => name).filter((name) => allTables.every(({ rows }) => !(name in rows)));
  return {
    title: 'All remaining results',
    description: '[bench/README.md](../bench/README.md) describes each scenario and its peer. Lower is better, except for rates.',
    rows: Object.fromEntries(names.map((name) => [name, name.slice(name.indexOf('/') + 1)])),
  };
}

function sectionOf(table: Table, { measurements }: Baseline): readonly string[] {
  const metrics = Object.values(table.columns ?? {});
  const hasRatios = metrics.some(isRatio);
  const rows = Object.entries(table.rows).flatMap(([name, workload]) => {
    const summary = measurements.find((one) => one.name === name);
    if (summary === undefined) return [];
    const values = metrics.map((metric) => formatMetric(summary, metric, hasRatios));
    if (table.isSupplement && values.every((value) => value === '')) return [];
    const label = summary.clientBound === undefined ? workload : `${workload} †`;
    const cells = table.columns === undefined ? headlineCells(summary) : values;
    return [[label, acksOf(summary), ...cells, summary.date.slice(0, 10), `\`${name}\``]];
  });
  const columns = table.columns === undefined ? ['Millrace', 'Peer', 'Ratio'] : Object.keys(table.columns);
  const head = ['Workload', 'Ack', ...columns, 'Date', 'Case'];
  return rows.length === 0 ? [] : [`### ${table.title}`, table.description, markdownTable(head, rows)];
}

const isRatio = (metric: string) => metric.endsWith('_ratio');

/** A table shows the spreads of its ratios. If it has no ratios, it shows those of its other values. */
function formatMetric({ metrics }: Summary, metric: string, tableHasRatios: boolean): string {
  const [median, spread] = metrics[metric] ?? [];
  if (median === undefined) return '';
  if (isRatio(metric)) return `**${median.toFixed(2)}**${spreadSuffix(spread)}`;
  return formatNumber(median) + (tableHasRatios ? '' : spreadSuffix(spread));
}

function headlineCells({ name, metrics }: Summary): readonly string[] {
  const { ours = '', peer = '', unit = '' } = scenarioByName.get(name)?.headline ?? {};
  const [ourValue = Number.NaN, peerValue] = [metrics[ours]?.[0], metrics[peer]?.[0]];
  const comparison = peerValue === undefined ? ['', ''] : [formatNumber(peerValue), `**${(ourValue / peerValue).toFixed(2)}**`];
  return [`${formatNumber(ourValue)} ${unit}${spreadSuffix(metrics[ours]?.[1])}`, ...comparison];
}

/** Short names for the guarantees that scenarios describe. The first match counts. */
const shortGuarantees = [
  [/stable media/, 'fsync'],
  [/page cache/, 'page cache'],
  [/synced/, 'fsync'],
  [/memory|no log/, 'nothing stored'],
] as const;

/** Returns the guarantees of Millrace and of the first peer. */
function acksOf({ ack = '', peer = '' }: Summary): string {
  const texts = [ack, peer.split(';')[0] ?? ''];
  return texts.flatMap((text) => shortGuarantees.find(([pattern]) => pattern.test(text))?.[1] ?? []).join(' / ');
}

/** The other bounds only validate a run: no record is missing (a bound of 0), and memory stays within its documented limit. */
const isPerformanceGoal = ({ metric, value }: Goal) => value > 0 && metric !== 'memory_share';

const verdictRules = `A goal is **not shown** if the median meets or misses it by less than the spread. A result without ± is a single run.
A goal to keep a result is **nearly met** up to 15 % beyond its bound.`;

/** Lists every performance goal. The cases of a goal that have no saved result share one row. */
function goalsSection({ measurements }: Baseline): readonly string[] {
  const rows = scenarios.flatMap((scenario) =>
    scenario.goals.filter(isPerformanceGoal).flatMap((goal) => {
      const label = goalLabels[`${scenario.name} ${goal.metric}`];
      if (label === undefined)
        throw new Error(`the goal for ${goal.metric} of ${scenario.name} has no text: add it to goalLabels`);
      const row = (cases: readonly string[], measured: string, verdict: string) => [
        ...[label, cases.map((name) => `\`${name}\``).join(', ')],
        ...[`${goal.bound} ${goal.value}`, measured, verdict],
      ];
      const names = [...scenarioByName.keys()].filter((name) => scenarioByName.get(name) === scenario);
      const saved = measurements.filter(({ name, metrics }) => names.includes(name) && goal.metric in metrics);
      const unsaved = names.filter((name) => saved.every((summary) => summary.name !== name));
      const judged = saved.map(({ name, metrics }) => {
        const [median = Number.NaN, spread] = metrics[goal.metric] ?? [];
        return row([name], formatNumber(median) + spreadSuffix(spread), outcomeOf(goal, median, spread));
      });
      return unsaved.length === 0 ? judged : [...judged, row(unsaved, '', 'no saved result')];
    }),
  );
  return ['## Goals', verdictRules, markdownTable(['Measure', 'Case', 'Goal', 'Measured', 'Verdict'], rows)];
}

function markdownTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |`;
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n');
}
