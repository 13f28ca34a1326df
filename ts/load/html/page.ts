// The HTML page of one result, or of several that are compared.

import { addHistograms, percentileMs } from '../histograms.js';
import { type LoadResult, msText } from '../result.js';
import {
  comparisonTable,
  differencesOf,
  eventsTable,
  factsOf,
  latencyNames,
  latencyTable,
  megabytesText,
  nodesTable,
  notesOf,
  problemsOf,
  recordCheckText,
  secondsText,
  type Table,
  warningsOf,
} from '../summary.js';
import { countText, storedCount } from '../workload.js';
import { area, type Line, legendOf, lineChart, type Point } from './lines.js';
import { type Content, type Markup, soft, tag } from './markup.js';
import { linear, logarithmic, type Scale } from './scale.js';
import { colours, documentOf } from './style.js';

const colourAt = (index: number) => colours[index % colours.length] as string;
const latencyKinds = ['acknowledgement', 'endToEnd'] as const;
type LatencyKind = (typeof latencyKinds)[number];

/** Renders a page that needs no network access and no scripts. */
export function loadPage(results: readonly LoadResult[]): string {
  const [only] = results;
  if (only !== undefined && results.length === 1) return documentOf(`Load test: ${only.label}`, resultSections(only));
  return documentOf('Load tests compared', comparisonSections(results));
}

export function resultSections(result: LoadResult): Content {
  const { search, nodes } = result;
  const percentileLines = latencyKinds.flatMap((kind, index) =>
    percentileLine(result, kind, latencyNames[kind], colourAt(index)),
  );
  const rates = [
    rateLine(result, 'acknowledgedRate', 'acknowledged', colourAt(0)),
    rateLine(result, 'deliveredRate', 'delivered', colourAt(1)),
  ];
  const latencyCharts = latencyKinds.map((kind, index) => {
    const p50 = latencyLine(result, kind, 0, 'p50', colourAt(index));
    const p99 = { ...latencyLine(result, kind, 1, 'p99', colourAt(index)), isDashed: true };
    return timeChart(`Latency: ${latencyNames[kind]}`, 'ms', [p50, p99], result);
  });
  return [
    soft(`${result.startedAt.slice(0, 16).replace('T', ' ')} UTC`, 'p'),
    tiles(result),
    overview(result),
    tag('h2', {}, 'Rate and latency'),
    soft("Latency counts from each record's scheduled send time. The send delay is the generator's own part of it.", 'p'),
    table(latencyTable(result)),
    plots(
      search === undefined ? [] : searchChart(search),
      percentileChart('Latency by percentile', percentileLines),
      timeChart('Rate', 'records/s', rates, result),
      latencyCharts,
    ),
    nodes.length === 0 ? [] : [tag('h2', {}, 'Nodes'), nodeSection(result)],
  ];
}

function comparisonSections(results: readonly LoadResult[]): Content {
  const each = (line: (result: LoadResult, colour: string) => Line | readonly Line[]) =>
    results.flatMap((result, index) => line(result, colourAt(index)));
  const rates = each((result, colour) => rateLine(result, 'acknowledgedRate', result.label, colour));
  const percentileCharts = latencyKinds.map((kind) => {
    const lines = each((result, colour) => percentileLine(result, kind, result.label, colour));
    return percentileChart(`Latency by percentile: ${latencyNames[kind]}`, lines);
  });
  const p99Charts = latencyKinds.map((kind) => {
    const lines = each((result, colour) => latencyLine(result, kind, 1, result.label, colour));
    return timeChart(`p99 over time: ${latencyNames[kind]}`, 'ms', lines);
  });
  return [
    differencesOf(results).map((text) => tag('p', { class: 'warning caution' }, text)),
    table(comparisonTable(results)),
    plots(percentileCharts, p99Charts, timeChart('Acknowledged rate', 'records/s', rates)),
    results.map((result) => [tag('h2', {}, result.label), overview(result), table(latencyTable(result)), nodeSection(result)]),
  ];
}

function tiles(result: LoadResult): Markup {
  const { rate, latency, search } = result;
  const [outage] = result.outages;
  const tile = (name: string, value: string, detail: string, kind = '') =>
    tag('div', {}, soft(name), tag('div', { class: `figure ${kind}`.trim() }, value), soft(detail));
  const hasFailed = problemsOf(result).length > 0;
  const stored = countText(storedCount(result.workload, result.records.acknowledged));
  return tag(
    'div',
    { class: 'tiles' },
    search === undefined
      ? tile('records/s', countText(rate), megabytesText(rate, result))
      : tile('highest records/s', countText(search.maxRate), megabytesText(search.maxRate, result)),
    latencyKinds.flatMap((kind) => {
      const measured = latency[kind];
      if (measured === undefined) return [];
      const p99 = measured.p99Ms < 1000 ? msText(measured.p99Ms) : secondsText(measured.p99Ms / 1000);
      return tile(`${latencyNames[kind]} p99`, p99, `median ${msText(measured.p50Ms)}`);
    }),
    outage ? tile('longest outage', secondsText(outage.seconds), `from second ${outage.fromSecond.toFixed(1)}`, 'failed') : [],
    tile(
      'checks',
      hasFailed ? 'failed' : recordCheckText(result),
      `${countText(result.readBack.found)} of ${stored} read back`,
      hasFailed ? 'failed' : 'met',
    ),
  );
}

/** The problems, warnings, facts and events of a result. */
function overview(result: LoadResult): Content {
  const [, ...events] = eventsTable(result);
  return [
    problemsOf(result).map((text) => tag('p', { class: 'warning' }, text)),
    warningsOf(result).map((text) => tag('p', { class: 'warning caution' }, text)),
    definitions([...factsOf(result), ...notesOf(result).map((note) => ['note', note])]),
    events.length === 0 ? [] : [tag('h3', {}, 'Events'), definitions(events)],
  ];
}

function definitions(rows: readonly (readonly string[])[]): Markup {
  const items = rows.map(([name = '', text = '']) => [tag('dt', {}, name), tag('dd', {}, text)]);
  return tag('dl', {}, items);
}

function nodeSection(result: LoadResult): Content {
  const chartOf = (title: string, unit: string, name: 'cores' | 'syncP99Ms') => {
    const lines = result.nodes.map(({ nodeId, timeline }, index) => {
      const shown = timeline.filter(
        (point) => point[name] !== undefined || point.cores === undefined || isInOutage(result, point.second),
      );
      const points = shown.map((point) => [point.second, point[name]] as const);
      return lineOf(`node ${nodeId}`, colourAt(index), points);
    });
    return timeChart(title, unit, lines, result);
  };
  return [table(nodesTable(result)), plots(chartOf('CPU', 'cores', 'cores'), chartOf('Sync time, p99', 'ms', 'syncP99Ms'))];
}

function table([header, ...rows]: Table): Content {
  if (rows.length === 0) return [];
  const row = (name: string, texts: readonly string[]) => {
    const cells = texts.map((text, index) => tag(name, { class: index > 0 ? 'number' : undefined }, text));
    return tag('tr', {}, cells);
  };
  const body = rows.map((texts) => row('td', texts));
  return tag('div', { class: 'wide spaced' }, tag('table', {}, tag('thead', {}, row('th', header)), tag('tbody', {}, body)));
}

const plots = (...figures: readonly Content[]) => tag('div', { class: 'plots' }, figures);

/** A line through the points. It has a gap where a value is missing. */
function lineOf(title: string, colour: string, points: readonly (readonly [number, number | undefined])[]): Line {
  const pieces: Point[][] = [[]];
  for (const [x, y] of points) {
    if (y === undefined) pieces.push([]);
    else pieces.at(-1)?.push([x, y]);
  }
  return { title, colour, pieces: pieces.filter((piece) => piece.length > 0), hasDots: points.length <= 30 };
}

const isInOutage = ({ outages }: LoadResult, second: number) =>
  outages.some(({ fromSecond, seconds }) => second > fromSecond && second <= fromSecond + seconds);

/** The line has a gap where an outage stopped all records. */
function rateLine(result: LoadResult, name: 'acknowledgedRate' | 'deliveredRate', title: string, colour: string): Line {
  return lineOf(
    title,
    colour,
    result.timeline.map(({ second, [name]: rate }) => [second, rate === 0 && isInOutage(result, second) ? undefined : rate]),
  );
}

function latencyLine({ timeline }: LoadResult, kind: LatencyKind, column: 0 | 1, title: string, colour: string): Line {
  const points = timeline.map((point) => [point.second, point[kind]?.[column]] as const);
  return lineOf(title, colour, points);
}

/** The x-axis of a percentile chart counts nines: 1 is p90, 2 is p99, and so on. */
const ninesMax = 5;
const percentileAt = (nines: number) => 100 - 100 / 10 ** nines;

function percentileLine({ latency }: LoadResult, kind: LatencyKind, title: string, colour: string): readonly Line[] {
  const measured = latency[kind];
  if (measured === undefined) return [];
  const histogram = addHistograms([measured.histogram]);
  const stepsCount = Math.ceil(20 * Math.min(ninesMax, Math.log10(Math.max(measured.count, 10))));
  const points = Array.from({ length: stepsCount }, (_, step): Point => {
    const nines = (step + 1) / 20;
    return [nines, percentileMs(histogram, percentileAt(nines))];
  });
  return [{ title, colour, pieces: [points] }];
}

function percentileChart(title: string, lines: readonly Line[]): Content {
  return chart(title, lines, 'ms', 'percentile', (xMax) => {
    const ticks = [Math.log10(2), 1, 2, 3, 4, 5].filter((nines) => nines <= xMax);
    return { at: linear(xMax, area.x).at, ticks, text: (nines) => String(Number(percentileAt(nines).toFixed(3))) };
  });
}

type Faults = Pick<LoadResult, 'outages' | 'events'>;
const noFaults: Faults = { outages: [], events: [] };

function timeChart(title: string, unit: string, lines: readonly Line[], faults = noFaults): Content {
  const { outages, events } = faults;
  const ends = [...outages.map(({ fromSecond, seconds }) => fromSecond + seconds), ...events.map(({ second }) => second)];
  return chart(title, lines, unit, 'seconds', (xMax) => linear(Math.max(xMax, ...ends), area.x, 8), faults);
}

/** With more events, labels would hide the lines. Each mark still has its tooltip. */
const labelsMax = 8;

/** A band for each outage and a vertical line for each event. */
function faultMarks({ outages, events }: Faults, { at }: Scale): Content {
  const [bottom, top] = area.y;
  const bands = outages.map(({ fromSecond, seconds }) => {
    const width = Math.max(1, at(fromSecond + seconds) - at(fromSecond));
    const title = tag('title', {}, `outage of ${secondsText(seconds)}`);
    return tag('rect', { class: 'outage', x: at(fromSecond), y: top, width, height: bottom - top }, title);
  });
  const marks = events.map(({ second, kind, nodeId, text }, index) => {
    const x = at(second);
    // Labels go to the left where there is room, because a recovery is followed by a peak.
    const side = x > area.x[0] + 80 ? { x: x - 4, 'text-anchor': 'end' } : { x: x + 4 };
    const name = kind.replace('node', `node ${nodeId}`).replace('-', ' ');
    const label = tag('text', { class: 'tick', ...side, y: top - 4 + 12 * index }, name);
    const line = tag('line', { class: 'run dashed', x1: x, x2: x, y1: top - 12, y2: bottom });
    return tag('g', {}, tag('title', {}, text), line, events.length <= labelsMax ? label : []);
  });
  return [bands, marks];
}

function searchChart({ steps, p99MsMax }: NonNullable<LoadResult['search']>): Content {
  const points = steps.map(({ targetRate, p99Ms }): Point => [targetRate, p99Ms]).toSorted(([one], [other]) => one - other);
  const limit = points.map(([rate]): Point => [rate, p99MsMax]);
  const lines = [
    { title: 'p99', colour: colourAt(0), pieces: [points], hasDots: true },
    { title: 'limit', colour: 'red', pieces: [limit], isDashed: true },
  ];
  return chart('Search for the highest rate', lines, 'ms', 'target records/s', (xMax) => linear(xMax, area.x));
}

/** Latencies below this value are drawn at it, because a logarithmic scale has no zero. */
const msMin = 0.01;

/** A chart with its title and legend, or nothing if there are no points. Milliseconds get a logarithmic scale. */
function chart(
  title: string,
  given: readonly Line[],
  yUnit: string,
  xUnit: string,
  xScale: (xMax: number) => Scale,
  faults = noFaults,
): Content {
  const yMin = yUnit === 'ms' ? msMin : 0;
  const lines = given
    .filter(({ pieces }) => pieces.some((piece) => piece.length > 0))
    .map((line) => ({ ...line, pieces: line.pieces.map((piece) => piece.map(([x, y]): Point => [x, Math.max(y, yMin)])) }));
  if (lines.length === 0) return [];
  const points = lines.flatMap(({ pieces }) => pieces.flat());
  const lowest = Math.min(...points.map(([, y]) => y));
  const highest = Math.max(...points.map(([, y]) => y));
  const y = yUnit === 'ms' ? logarithmic(lowest / 1.6, highest * 1.6, area.y) : linear(highest * 1.1, area.y);
  const x = xScale(Math.max(...points.map(([value]) => value)));
  const legend = legendOf([...lines, ...(faults.outages.length ? [{ title: 'outage', colour: 'outage' }] : [])]);
  return tag('figure', {}, tag('h3', {}, title), lineChart(lines, { x, y, xUnit, yUnit }, faultMarks(faults, x)), legend);
}
