import { foreignShare } from '../disturbance.js';
import type { Verdict } from '../gate.js';
import { originsOf } from '../origin.js';
import { besidesOf, wordsOf } from '../report.js';
import { type Result, type Results, short } from '../results.js';
import { bySide, isSide, sideOf } from '../sides.js';
import { spreadWords } from '../statistics.js';
import { usedRows } from '../used-rows.js';
import { costLegend, costPlots } from './costs.js';
import { growthPlots } from './growth.js';
import { latencyPlots } from './latencies.js';
import { type Markup, tag, textOf } from './markup.js';
import { caseOf, type Plot } from './plot.js';
import { shapePlots } from './shapes.js';
import { style } from './style.js';
import { systemCallPlots, throughputPlots, usagePlots } from './throughput.js';

interface Section {
  readonly id: string;
  readonly title: string;
  readonly words: string;
  readonly legend: readonly { readonly label: string; readonly colour: string }[];
  readonly plots: readonly Plot[];
}

/** One file that wants no network and no script: everything is drawn here. */
export function pageOf(results: Results): string {
  const { figures, machine } = results;
  const sections = sectionsOf(figures).filter(({ plots }) => plots.length > 0);
  const links = [{ id: 'figures', title: 'Figures' }, ...sections].map(({ id, title }) => tag('a', { href: `#${id}` }, title));
  const title = `Millrace bench, ${machine.date.slice(0, 10)}`;
  const head = [
    tag('meta', { charset: 'utf-8' }),
    tag('meta', { name: 'viewport', content: 'width=device-width, initial-scale=1' }),
    tag('title', {}, title),
    tag('style', {}, { html: style }),
  ];
  const body = [tag('h1', {}, title), ...conditionsOf(results), tag('nav', {}, links), figureTable(figures), sections.map(drawn)];
  return `<!doctype html>\n${textOf(tag('html', { lang: 'en' }, tag('head', {}, head), tag('body', {}, body)))}\n`;
}

function sectionsOf(figures: readonly Result[]): readonly Section[] {
  const legendBy = (metric: RegExp, wanted = figures) => {
    const metrics = wanted.flatMap(({ numbers }) => Object.keys(numbers).filter((name) => metric.test(name)));
    return legendOf(metrics.map((name) => name.split('_')[0] ?? ''));
  };
  return [
    {
      id: 'throughput',
      title: 'Throughput',
      words: 'Medians; a mark is a lap. Marks far apart mean that a difference of that size is nothing.',
      legend: legendBy(/_per_s$/),
      plots: throughputPlots(figures),
    },
    {
      id: 'cpu',
      title: 'Who spends the CPU time',
      words: 'For the same work. The kernel’s storage threads belong to the whole machine: other work’s writeback is in them.',
      legend: costLegend,
      plots: costPlots(figures),
    },
    {
      id: 'memory',
      title: 'Memory of the servers',
      words: 'Resident, behind a lap.',
      legend: legendBy(/_resident_mib$/),
      plots: usagePlots(figures, 'memory'),
    },
    {
      id: 'switches',
      title: 'Context switches of the servers',
      words: 'For the same work: how often one of their threads gave up a core, of its own will or not.',
      legend: legendBy(/_switches_per_/),
      plots: usagePlots(figures, 'switches'),
    },
    {
      id: 'latency',
      title: 'Latency',
      words: 'Left where latencies lay, right how they went, moment by moment and lap behind lap: p50, and p99 dashed.',
      legend: legendOf(figures.flatMap(({ latencies }) => Object.keys(latencies))),
      plots: latencyPlots(figures),
    },
    {
      id: 'growth',
      title: 'As the work grows',
      words: 'The same work spread over more of something, sent to more subscribers, or done beside more that rests.',
      legend: legendBy(
        /./,
        figures.filter(({ growsWith }) => growsWith !== undefined),
      ),
      plots: growthPlots(figures),
    },
    {
      id: 'shapes',
      title: 'What producers send',
      words:
        'Batches of 64 KiB through each door, and all of them read back: by the size of a record, the partitions and the producers.',
      legend: legendBy(/_batches_per_s$/),
      plots: shapePlots(figures),
    },
    {
      id: 'system-calls',
      title: 'System calls',
      words: 'Of the server, for the same work.',
      legend: legendBy(/_system_calls_per_/),
      plots: systemCallPlots(figures),
    },
  ];
}

/** Every colour once, of those who appear. */
function legendOf(names: readonly string[]): Section['legend'] {
  const sides = [...new Set(names.filter(isSide))].toSorted(bySide).map(sideOf);
  return sides.filter(({ colour }, index) => sides.findIndex((side) => side.colour === colour) === index);
}

function drawn({ id, title, words, legend, plots }: Section): readonly Markup[] {
  const square = (colour: string) =>
    tag('svg', { viewBox: '0 0 12 12' }, tag('rect', { class: `fill ${colour}`, width: 12, height: 12, x: 0, y: 0 }));
  return [
    tag('h2', { id }, title),
    tag('p', { class: 'soft' }, words),
    tag(
      'ul',
      { class: 'legend' },
      legend.map(({ label, colour }) => tag('li', {}, square(colour), label)),
    ),
    tag('div', { class: 'plots' }, plots.map(plotted)),
  ];
}

function plotted({ title, drawings }: Plot): Markup {
  const kind = drawings.length > 1 ? 'pair' : undefined;
  return tag('figure', { class: kind }, tag('h3', {}, title), tag('div', { class: 'drawings' }, drawings));
}

function conditionsOf(results: Results): readonly Markup[] {
  const { machine, figures, isQuick } = results;
  const { cores, processor, memoryGib, kernel, node, filesystem, loadBefore, loadAfter } = machine;
  const states = new Set(originsOf(results).map(({ origin }) => origin.commit));
  const others = Math.max(0, ...figures.map(({ taken }) => foreignShare(taken)));
  const rows: readonly (readonly [string, string])[] = [
    ['state', [...states].join(', ')],
    ['machine', `${cores} cores, ${processor}, ${memoryGib} GiB`],
    ['disk', `${filesystem.type} on ${filesystem.device}, ${filesystem.options}`],
    ['software', `Linux ${kernel}, Node ${node}`],
    ['load', `${loadBefore} to ${loadAfter}; others had ${(others * 100).toFixed(0)} % of the machine at most`],
  ];
  const terms = rows.flatMap(([name, value]) => [tag('dt', {}, name), tag('dd', {}, value)]);
  const warning = 'A quick run: it shows that the bench works, and none of its numbers is to be quoted.';
  return [...(isQuick ? [tag('p', { class: 'warning' }, warning)] : []), tag('dl', {}, terms)];
}

const endings: readonly (readonly [Verdict, string])[] = [
  ['met', 'met'],
  ['slack', 'missed by less than twofold, which is forgiven'],
  ['missed', 'missed'],
  ['absent', 'did not come'],
  ['no peer', 'without what it is compared with'],
  ['no target', 'shown for its own sake'],
];

/** What somebody wants to know who reads no further. */
function summaryOf(figures: readonly Result[]): readonly Markup[] {
  const counts = endings.flatMap(([wanted, words]) => {
    const count = figures.filter(({ verdict }) => verdict === wanted).length;
    return count === 0 ? [] : [`${count} ${words}`];
  });
  const missed = figures.filter(({ verdict }) => verdict === 'missed' || verdict === 'absent');
  const rows = missed.map((figure) =>
    tag('li', {}, tag('b', {}, figure.scenario), ` ${caseOf(figure)}: ${figure.misses.join(', ')}`),
  );
  return [tag('p', {}, `Of ${figures.length}: ${counts.join(', ')}.`), ...(rows.length === 0 ? [] : [tag('ul', {}, rows)])];
}

const heads = ['scenario', 'acknowledged means', 'ours', 'beside', 'wall', 'CPU', 'target', 'verdict'];
const numberHeads = new Set(['ours', 'beside', 'wall', 'CPU']);

function figureTable(figures: readonly Result[]): readonly Markup[] {
  const rows = figures.map((figure) => tag('tr', {}, cellsOf(figure)));
  const head = tag(
    'tr',
    {},
    heads.map((title) => tag('th', { class: numberHeads.has(title) ? 'number' : undefined }, title)),
  );
  return [
    tag('h2', { id: 'figures' }, 'Figures'),
    ...summaryOf(figures),
    tag(
      'p',
      { class: 'soft' },
      'Wall and CPU are ours divided by the other side’s, measured in turn in the same run: below 1, Millrace takes less.',
    ),
    tag('div', { class: 'wide' }, tag('table', {}, tag('thead', {}, head), tag('tbody', {}, rows))),
  ];
}

function cellsOf(figure: Result): readonly Markup[] {
  const { scenario, shown, texts, numbers, laps, targets, verdict } = figure;
  const number = (name: string | undefined, unit: string) => {
    const value = name === undefined ? undefined : numbers[name];
    const spread = tag('div', { class: 'soft' }, spreadWords(laps[name ?? '']));
    return tag('td', { class: 'number' }, value === undefined ? '–' : [`${short(value)}${unit}`, spread]);
  };
  const besides = [besidesOf(figure), ...usedTable(figure)].filter((part) => part !== '');
  const details = besides.length === 0 ? '' : tag('details', {}, tag('summary', {}, 'besides'), besides);
  const peer = texts['peer'] === undefined ? '' : tag('div', { class: 'soft' }, `beside ${texts['peer']}`);
  return [
    tag('td', {}, tag('b', {}, scenario), ' ', caseOf(figure), peer, details),
    tag('td', {}, texts['ack'] ?? '–'),
    number(shown.ours, ` ${shown.unit}`),
    number(shown.bare, ''),
    number('wall_ratio', ''),
    number('cpu_ratio', ''),
    tag('td', {}, wordsOf(targets)),
    tag('td', { class: `verdict ${verdict.replace(' ', '-')}` }, verdict),
  ];
}

/** What the servers and their clients used. */
function usedTable({ numbers }: Result): readonly Markup[] {
  const rows = usedRows(numbers).map((row) =>
    tag(
      'tr',
      {},
      row.map((cell) => tag('td', {}, cell)),
    ),
  );
  return rows.length === 0 ? [] : [tag('table', {}, rows)];
}
