import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import type { History } from '../metrics/history.js';

export interface ChartLine {
  readonly label: string;
  /** The name of a CSS custom property. */
  readonly colour: string;
  readonly isDashed?: boolean;
}

interface ChartProps {
  readonly title: string;
  readonly lines: readonly ChartLine[];
  readonly history: History;
  readonly format: (value: number | undefined) => string;
  /** Places grid lines at powers of two. */
  readonly isBinary?: boolean;
  /** Changes whenever the theme's colors change. */
  readonly theme: number;
}

const height = 150;
/** The time axis covers at least this long, so that its labels stay distinct while there are few points. */
const spanSecondsMin = 60;
const powersOfTwo = Array.from({ length: 50 }, (_, exponent) => 2 ** exponent);

/** A time series chart. The legend shows the current values as text, because screen readers cannot read a canvas. */
export function Chart({ title, lines, history, format, isBinary = false, theme }: ChartProps) {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  // Recreate the plot when the theme changes, so that it rereads its colors from the style sheet.
  useEffect(() => {
    const element = container.current;
    if (element === null) return;
    const instance = new uPlot(optionsOf(element, lines, format, isBinary), columnsOf(history), element);
    plot.current = instance;
    const observer = new ResizeObserver(() => instance.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      instance.destroy();
    };
  }, [theme]);
  useEffect(() => {
    plot.current?.setData(columnsOf(history));
  }, [history]);
  return (
    <figure class="chart" aria-label={title}>
      <figcaption>
        <span class="title">{title}</span>
        {lines.map((line, index) => (
          <span key={line.label} class="line">
            <i class={line.isDashed === true ? 'dashed' : ''} style={{ borderColor: `var(${line.colour})` }} />
            {line.label} <b>{format(history.last(index))}</b>
          </span>
        ))}
      </figcaption>
      <div ref={container} aria-hidden="true" />
    </figure>
  );
}

function columnsOf(history: History): uPlot.AlignedData {
  return history.columns as unknown as uPlot.AlignedData;
}

function optionsOf(
  element: HTMLElement,
  lines: readonly ChartLine[],
  format: ChartProps['format'],
  isBinary: boolean,
): uPlot.Options {
  const style = getComputedStyle(element);
  const axis = {
    stroke: resolveColor(element, '--muted'),
    grid: { stroke: resolveColor(element, '--line'), width: 1 },
    ticks: { show: false },
    font: `11px ${style.fontFamily}`,
  };
  return {
    width: element.clientWidth,
    height,
    legend: { show: false },
    cursor: { show: false },
    // The right padding leaves space for half of a time label.
    padding: [8, 28, 0, 0],
    scales: {
      x: { range: (_plot, min, max) => [Math.min(min, max - spanSecondsMin), max] },
      y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.1 : 1] },
    },
    axes: [
      { ...axis, size: 24, values: '{HH}:{mm}:{ss}', space: 90 },
      {
        ...axis,
        size: 74,
        values: (_plot, values) => values.map((value) => format(value)),
        space: 34,
        ...(isBinary ? { incrs: powersOfTwo } : {}),
      },
    ],
    series: [
      {},
      ...lines.map((line) => ({
        label: line.label,
        stroke: resolveColor(element, line.colour),
        width: 1.5,
        points: { show: false },
        ...(line.isDashed === true ? { dash: [4, 3] } : {}),
      })),
    ],
  };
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
