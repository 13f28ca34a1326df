// Draws the line charts of a load test's HTML report as inline SVG, with their axes and legends. page.ts chooses the lines.

import { type Content, type Markup, tag } from './markup.js';
import { type Scale, tickText } from './scale.js';

export type Point = readonly [x: number, y: number];

export interface Line {
  readonly colour: string;
  readonly title: string;
  readonly isDashed?: boolean;
  /** Disconnected segments of the line. */
  readonly pieces: readonly (readonly Point[])[];
  readonly hasDots?: boolean;
}

export interface Axes {
  readonly x: Scale;
  readonly y: Scale;
  readonly xUnit: string;
  readonly yUnit: string;
}

const width = 460;
const height = 230;
/** The plot area, to which the scales map. */
export const area = { x: [44, width - 14], y: [height - 34, 20] } as const;

/** `background` is drawn behind the lines. */
export function lineChart(lines: readonly Line[], { x, y, xUnit, yUnit }: Axes, background: Content = []): Markup {
  const [left, right] = area.x;
  const [bottom, top] = area.y;
  const grid = [
    ...y.ticks.flatMap((tick) => [
      tag('line', { class: 'grid', x1: left, x2: right, y1: y.at(tick), y2: y.at(tick) }),
      tag('text', { class: 'tick', x: left - 6, y: y.at(tick) + 4, 'text-anchor': 'end' }, tickText(tick)),
    ]),
    ...x.ticks.flatMap((tick) => [
      tag('line', { class: 'grid', x1: x.at(tick), x2: x.at(tick), y1: bottom, y2: bottom + 4 }),
      tag('text', { class: 'tick', x: x.at(tick), y: bottom + 16, 'text-anchor': 'middle' }, (x.text ?? tickText)(tick)),
    ]),
  ];
  const units = [
    tag('text', { class: 'tick', x: 0, y: top - 8 }, yUnit),
    tag('text', { class: 'tick', x: right, y: height - 4, 'text-anchor': 'end' }, xUnit),
  ];
  const drawn = lines.map((line) => drawLine(line, x.at, y.at));
  const attributes = { viewBox: `0 0 ${width} ${height}`, role: 'img', 'aria-label': `${yUnit} by ${xUnit}` };
  return tag('svg', attributes, grid, background, units, drawn);
}

function drawLine({ colour, title, isDashed = false, pieces, hasDots = false }: Line, x: Scale['at'], y: Scale['at']): Markup {
  const coordinatesOf = ([a, b]: Point) => `${x(a).toFixed(1)} ${y(b).toFixed(1)}`;
  const path = pieces.map((points) => `M${points.map(coordinatesOf).join('L')}`).join('');
  const dots = pieces
    .filter((points) => hasDots || points.length === 1)
    .flat()
    .map(([a, b]) => tag('circle', { class: `dot ${colour}`, cx: x(a), cy: y(b), r: 3 }));
  const stroke = tag('path', { class: `stroke ${colour}${isDashed ? ' dashed' : ''}`, d: path });
  return tag('g', {}, tag('title', {}, title), stroke, dots);
}

type LegendEntry = Pick<Line, 'title' | 'colour' | 'isDashed'>;

export function legendOf(entries: readonly LegendEntry[]): Markup {
  const mark = ({ colour, isDashed }: LegendEntry) =>
    isDashed
      ? tag('path', { class: `stroke ${colour} dashed`, d: 'M0 6H12' })
      : tag('rect', { class: `fill ${colour}`, width: 12, height: 12, x: 0, y: 0 });
  const items = entries.map((entry) => tag('li', {}, tag('svg', { viewBox: '0 0 12 12' }, mark(entry)), entry.title));
  return tag('ul', { class: 'legend' }, items);
}
