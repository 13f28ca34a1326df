import { legendOf } from '#ts/load/html/lines';
import { type Markup, tag } from '#ts/load/html/markup';
import { documentOf } from '#ts/load/html/style';
import type { Verdict } from '../../harness/goals.js';
import { foreignShare } from '../../harness/meters/disturbance.js';
import { formatSpread } from '../../harness/statistics.js';
import { compareVariants, isVariant, variantOf } from '../../harness/variants.js';
import { caseOf, formatNumber, type Result, type Results } from '../results.js';
import { describeGoals, notesOf } from '../table.js';
import { usageRows } from '../usage-rows.js';
import { costLegend, costPlots } from './costs.js';
import { growthPlots } from './growth.js';
import { latencyPlots } from './latencies.js';
import type { Plot } from './plot.js';
import { systemCallPlots, throughputPlots, usagePlots } from './throughput.js';

interface Section {
  readonly id: string;
  readonly title: string;
  readonly description: string;
  readonly legend: readonly { readonly label: string; readonly colour: string }[];
  readonly plots: readonly Plot[];
}

/** Renders the report as one self-contained HTML file that needs no network access and no scripts. */
export function pageOf(results: Results): string {
  const { measurements, machine } = results;
  const sections = sectionsOf(measurements).filter(({ plots }) => plots.length > 0);
  const links = [{ id: 'measurements', title: 'Measurements' }, ...sections].map(({ id, title }) =>
    tag('a', { href: `#${id}` }, title),
  );
  return documentOf(`Millrace benchmarks, ${machine.date.slice(0, 10)}`, [
    ...conditionsOf(results),
    tag('nav', {}, links),
    measurementTable(measurements),
    sections.map(renderSection),
  ]);
}

function sectionsOf(measurements: readonly Result[]): readonly Section[] {
  const legendBy = (metric: RegExp, wanted = measurements) => {
    const metrics = wanted.flatMap(({ numbers }) => Object.keys(numbers).filter((name) => metric.test(name)));
    return variantEntries(metrics.map((name) => name.split('_')[0] ?? ''));
  };
  return [
    {
      id: 'throughput',
      title: 'Throughput',
      description:
        'Bars show medians and marks show individual runs. A difference smaller than the spread of the marks is noise.',
      legend: legendBy(/_per_s$/),
      plots: throughputPlots(measurements),
    },
    {
      id: 'cpu',
      title: 'CPU time breakdown',
      description:
        'For the same amount of work. Kernel storage threads are measured machine-wide, so they include the writeback of other processes.',
      legend: costLegend,
      plots: costPlots(measurements),
    },
    {
      id: 'memory',
      title: 'Server memory',
      description: 'Resident memory at the end of a run.',
      legend: legendBy(/_resident_mib$/),
      plots: usagePlots(measurements, 'memory'),
    },
    {
      id: 'switches',
      title: 'Server context switches',
      description: 'Voluntary and involuntary context switches for the same amount of work.',
      legend: legendBy(/_switches_per_/),
      plots: usagePlots(measurements, 'switches'),
    },
    {
      id: 'latency',
      title: 'Latency',
      description: 'Left: latency distribution. Right: p50 (solid) and p99 (dashed) over time, run after run.',
      legend: variantEntries(measurements.flatMap(({ latencies }) => Object.keys(latencies))),
      plots: latencyPlots(measurements),
    },
    {
      id: 'growth',
      title: 'Scaling',
      description: 'The same work spread over more shards, partitions or groups, or sent to more subscribers.',
      legend: legendBy(
        /./,
        measurements.filter(({ growsWith }) => growsWith !== undefined),
      ),
      plots: growthPlots(measurements),
    },
    {
      id: 'system-calls',
      title: 'System calls',
      description: 'System calls of the server for the same amount of work.',
      legend: legendBy(/_system_calls_per_/),
      plots: systemCallPlots(measurements),
    },
  ];
}

/** Builds a legend with one entry per colour among the given variants. */
function variantEntries(names: readonly string[]): Section['legend'] {
  const variants = [...new Set(names.filter(isVariant))].toSorted(compareVariants).map(variantOf);
  return variants.filter(({ colour }, index) => variants.findIndex((variant) => variant.colour === colour) === index);
}

function renderSection({ id, title, description, legend, plots }: Section): readonly Markup[] {
  return [
    tag('h2', { id }, title),
    tag('p', { class: 'soft' }, description),
    legendOf(legend),
    tag('div', { class: 'plots' }, plots.map(renderPlot)),
  ];
}

function renderPlot({ title, drawings }: Plot): Markup {
  const kind = drawings.length > 1 ? 'pair' : undefined;
  return tag('figure', { class: kind }, tag('h3', {}, title), tag('div', { class: 'drawings' }, drawings));
}

function conditionsOf(results: Results): readonly Markup[] {
  const { machine, measurements, isQuick } = results;
  const { cores, processor, memoryGib, kernel, node, filesystem, loadBefore, loadAfter } = machine;
  const others = Math.max(0, ...measurements.map(({ conditions }) => foreignShare(conditions)));
  const rows: readonly (readonly [string, string])[] = [
    ['commit', machine.commit],
    ['machine', `${cores} cores, ${processor}, ${memoryGib} GiB`],
    ['disk', `${filesystem.type} on ${filesystem.device}, ${filesystem.options}`],
    ['software', `Linux ${kernel}, Node ${node}`],
    ['load', `${loadBefore} to ${loadAfter}; other load used at most ${(others * 100).toFixed(0)} % of the machine`],
  ];
  const terms = rows.flatMap(([name, value]) => [tag('dt', {}, name), tag('dd', {}, value)]);
  const warning = 'This was a quick run. It is only a smoke test, so do not quote its numbers.';
  return [...(isQuick ? [tag('p', { class: 'warning' }, warning)] : []), tag('dl', {}, terms)];
}

const verdictLabels: readonly (readonly [Verdict, string])[] = [
  ['met', 'met'],
  ['not shown', 'not shown'],
  ['nearly met', 'nearly met'],
  ['missed', 'missed'],
  ['failed', 'failed'],
  ['no peer', 'without a peer to compare with'],
  ['no goal', 'without a goal'],
];

/** The summary at the top of the report: counts by verdict and the list of misses. */
function summaryOf(measurements: readonly Result[]): readonly Markup[] {
  const counts = verdictLabels.flatMap(([wanted, description]) => {
    const count = measurements.filter(({ verdict }) => verdict === wanted).length;
    return count === 0 ? [] : [`${count} ${description}`];
  });
  const missed = measurements.filter(({ verdict }) => verdict === 'missed' || verdict === 'failed');
  const rows = missed.map((measurement) =>
    tag('li', {}, tag('b', {}, measurement.scenario), ` ${caseOf(measurement)}: ${measurement.misses.join(', ')}`),
  );
  return [tag('p', {}, `Of ${measurements.length}: ${counts.join(', ')}.`), ...(rows.length === 0 ? [] : [tag('ul', {}, rows)])];
}

const headers = ['scenario', 'ack guarantee', 'Millrace', 'peer', 'rate ratio', 'CPU ratio', 'goal', 'verdict'];
const numericHeaders = new Set(['Millrace', 'peer', 'rate ratio', 'CPU ratio']);

function measurementTable(measurements: readonly Result[]): readonly Markup[] {
  const rows = measurements.map((measurement) => tag('tr', {}, cellsOf(measurement)));
  const head = tag(
    'tr',
    {},
    headers.map((title) => tag('th', { class: numericHeaders.has(title) ? 'number' : undefined }, title)),
  );
  return [
    tag('h2', { id: 'measurements' }, 'Measurements'),
    ...summaryOf(measurements),
    tag('p', { class: 'soft' }, 'A ratio is the value of Millrace divided by that of the peer, measured in alternating runs.'),
    tag('div', { class: 'wide' }, tag('table', {}, tag('thead', {}, head), tag('tbody', {}, rows))),
  ];
}

function cellsOf(measurement: Result): readonly Markup[] {
  const { scenario, headline, texts, numbers, runs, goals, verdict } = measurement;
  const number = (name: string | undefined, unit: string) => {
    const value = name === undefined ? undefined : numbers[name];
    const spread = tag('div', { class: 'soft' }, formatSpread(runs[name ?? '']));
    return tag('td', { class: 'number' }, value === undefined ? '–' : [`${formatNumber(value)}${unit}`, spread]);
  };
  const notes = [notesOf(measurement), ...usageTable(measurement)].filter((part) => part !== '');
  const details = notes.length === 0 ? '' : tag('details', {}, tag('summary', {}, 'details'), notes);
  const peer = texts['peer'] === undefined ? '' : tag('div', { class: 'soft' }, `compared with ${texts['peer']}`);
  return [
    tag('td', {}, tag('b', {}, scenario), ' ', caseOf(measurement), peer, details),
    tag('td', {}, texts['ack'] ?? '–'),
    number(headline.ours, ` ${headline.unit}`),
    number(headline.peer, ''),
    number('rate_ratio', ''),
    number('cpu_ratio', ''),
    tag('td', {}, describeGoals(goals)),
    tag('td', { class: `verdict ${verdict.replace(' ', '-')}` }, verdict),
  ];
}

/** The resource usage of the servers and their clients. */
function usageTable({ numbers }: Result): readonly Markup[] {
  const rows = usageRows(numbers).map((row) =>
    tag(
      'tr',
      {},
      row.map((cell) => tag('td', {}, cell)),
    ),
  );
  return rows.length === 0 ? [] : [tag('table', {}, rows)];
}
