import { eventText, type History, type HistoryEvent, type HistoryPoint } from '@millrace/protocol/admin/history';
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { dayAndTime } from '../format/times.js';

// The console's time-series chart. It draws a history, which is what the nodes have recorded about a period: points with figures
// such as throughput, events such as failovers, and gaps for which figures are missing. uPlot draws the lines on a canvas, and
// the marks for events and gaps are HTML elements laid over it.

interface ChartLine {
  readonly label: string;
  readonly figure: Exclude<keyof HistoryPoint, 'timeMs'>;
  /** A value for the legend that is more recent than the last point. */
  readonly current?: number | undefined;
}

export interface ChartProps {
  readonly title: string;
  /** One or two lines. The second is dashed. */
  readonly lines: readonly ChartLine[];
  readonly history: History;
  readonly format: (value: number) => string;
  /** Places grid lines at powers of two. */
  readonly isBinary?: boolean;
  /** Changes whenever the theme's colors change. */
  readonly theme: number;
  /** Called with the period over which the user has dragged. */
  readonly onSelect?: ((fromMs: number, toMs: number) => void) | undefined;
}

const height = 160;
/** The space around the plot, in pixels. The marks' letters are at the top, and the right side holds half of a time label. */
const margins = { top: 18, right: 28, bottom: 24, left: 74 };
/** The time axis covers at least this long, so that its labels stay distinct while there are few points. */
const spanMinMs = 60_000;
const powersOfTwo = Array.from({ length: 50 }, (_, exponent) => 2 ** exponent);
const lineColours = ['--accent', '--text'];

/** The classes of marks, with the letters that tell them apart without color. */
const markLetters = { failover: 'F', restart: 'R', leaders: 'L', config: 'C' } as const;

function markOf({ kind }: HistoryEvent): keyof typeof markLetters {
  if (kind === 'failover' || kind === 'replicas-failed') return 'failover';
  return kind.startsWith('node-') ? 'restart' : kind === 'leaders-moved' ? 'leaders' : 'config';
}

/** The letter with which the charts mark an event. */
export function MarkLetter({ event }: { readonly event: HistoryEvent }) {
  return (
    <b class={`mark ${markOf(event)}`} title={`${dayAndTime(event.timeMs)}: ${eventText(event)}`} aria-hidden="true">
      {markLetters[markOf(event)]}
    </b>
  );
}

/**
 * A chart of a history, with its events marked and its gaps shaded. The legend shows the values under the pointer, or else the
 * last ones, as text, because screen readers cannot read a canvas.
 */
export function Chart(props: ChartProps) {
  const { title, lines, history, format, theme } = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const latest = useRef(props);
  latest.current = props;
  const [hoveredIndex, setHoveredIndex] = useState<number | undefined>(undefined);
  // Recreate the plot when the theme changes, so that it rereads its colors from the style sheet.
  useEffect(() => {
    const element = container.current;
    if (element === null) return;
    const instance = new uPlot(optionsOf(element, latest, setHoveredIndex), columnsOf(props), element);
    plot.current = instance;
    const observer = new ResizeObserver(() => instance.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      instance.destroy();
    };
  }, [theme]);
  useEffect(() => {
    plot.current?.setData(columnsOf(props));
  }, [history]);
  const hovered = history.points[hoveredIndex ?? -1];
  return (
    <figure class="chart" aria-label={title}>
      <figcaption>
        <span class="title">
          {title} {hovered && <small>{dayAndTime(hovered.timeMs)}</small>}
        </span>
        {lines.map(({ label, figure, current }, index) => {
          const value = hovered ? hovered[figure] : (current ?? history.points.at(-1)?.[figure]);
          return (
            <span key={label} class="line">
              <i class={index > 0 ? 'dashed' : ''} style={{ borderColor: `var(${lineColours[index]})` }} />
              {label} <b>{value === undefined ? '–' : format(value)}</b>
            </span>
          );
        })}
      </figcaption>
      <div aria-hidden="true">
        <div ref={container} />
        <Marks history={history} showsLag={lines.some(({ figure }) => figure.startsWith('lag'))} />
      </div>
    </figure>
  );
}

/** A history that is younger than the period fills the chart, instead of a sliver at its right edge. */
function spanOf({ fromMs, toMs, oldestMs = toMs }: History): readonly [fromMs: number, toMs: number] {
  return [Math.min(Math.max(fromMs, oldestMs - 10_000), toMs - spanMinMs), toMs];
}

function Marks({ history, showsLag }: { readonly history: History; readonly showsLag: boolean }) {
  const [fromMs, toMs] = spanOf(history);
  const percentOf = (timeMs: number) => Math.max(0, (100 * (timeMs - fromMs)) / (toMs - fromMs));
  // Of the events of one class that would cover each other, only the last is drawn.
  const events = new Map(history.events.map((event) => [`${markOf(event)} ${Math.round(percentOf(event.timeMs))}`, event]));
  const { top, right, bottom, left } = margins;
  return (
    <div class="marks" style={{ inset: `${top}px ${right}px ${bottom}px ${left}px` }}>
      {history.gaps
        .filter(({ reason }) => showsLag || reason !== 'partial-lag')
        .map((gap) => (
          <span
            key={`${gap.nodeId} ${gap.fromMs}`}
            class="gap"
            style={{ left: `${percentOf(gap.fromMs)}%`, right: `${100 - percentOf(gap.toMs)}%` }}
          />
        ))}
      {[...events].map(([key, event]) => (
        <span key={key} class={`event ${markOf(event)}`} style={{ left: `${percentOf(event.timeMs)}%` }}>
          <MarkLetter event={event} />
        </span>
      ))}
    </div>
  );
}

/** A point is drawn in the middle of its step. */
function columnsOf({ history: { points, stepMs, toMs }, lines }: ChartProps): uPlot.AlignedData {
  const times = points.map(({ timeMs }) => (timeMs + Math.min(timeMs + stepMs, toMs)) / 2);
  return [times, ...lines.map(({ figure }) => points.map((point) => point[figure] ?? null))];
}

function optionsOf(
  element: HTMLElement,
  props: { readonly current: ChartProps },
  onHover: (index: number | undefined) => void,
): uPlot.Options {
  const { lines, format, isBinary, onSelect } = props.current;
  const axis = {
    stroke: resolveColor(element, '--muted'),
    grid: { stroke: resolveColor(element, '--line'), width: 1 },
    ticks: { show: false },
    font: `11px ${getComputedStyle(element).fontFamily}`,
  };
  const select = (plot: uPlot) => {
    const { left, width } = plot.select;
    plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    if (width > 4) props.current.onSelect?.(plot.posToVal(left, 'x'), plot.posToVal(left + width, 'x'));
  };
  const timeLabels = (_plot: uPlot, times: number[], _axis: number, _space: number, stepMs: number) =>
    times.map((timeMs) => dayAndTime(timeMs).slice(11, stepMs < 60_000 ? 19 : 16));
  return {
    width: element.clientWidth,
    height,
    ms: 1,
    legend: { show: false },
    cursor: { y: false, points: { show: false }, drag: { x: onSelect !== undefined, setScale: false } },
    hooks: { setCursor: [({ cursor }) => onHover(cursor.idx ?? undefined)], setSelect: [select] },
    padding: [margins.top, margins.right, 0, 0],
    scales: {
      x: { range: () => [...spanOf(props.current.history)] },
      y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.1 : 1] },
    },
    axes: [
      { ...axis, size: margins.bottom, values: timeLabels, space: 80 },
      {
        ...axis,
        size: margins.left,
        values: (_plot, values) => values.map(format),
        space: 34,
        ...(isBinary && { incrs: powersOfTwo }),
      },
    ],
    series: [
      {},
      ...lines.map(({ label }, index) => ({
        label,
        stroke: resolveColor(element, lineColours[index] ?? ''),
        width: 1.5,
        points: { show: false, size: 3, filter: isolatedPoints },
        ...(index > 0 && { dash: [4, 3] }),
      })),
    ],
  };
}

/** The points between two gaps, which no line reaches. */
function isolatedPoints({ data }: uPlot, series: number): number[] {
  const values = [...(data[series] ?? [])];
  return values.flatMap((value, at) => (value != null && values[at - 1] == null && values[at + 1] == null ? at : []));
}

/** Resolves a CSS custom property to a concrete color, because a canvas does not understand light-dark() or var(). */
function resolveColor(element: HTMLElement, name: string): string {
  const probe = document.createElement('span');
  probe.style.color = `var(${name})`;
  element.append(probe);
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
}
