/** Maps values to coordinates, and lists the values that get a grid line. */
export interface Scale {
  readonly at: (value: number) => number;
  readonly ticks: readonly number[];
  /** Formats a tick's label, instead of `tickText`. */
  readonly text?: (tick: number) => string;
}

type Range = readonly [from: number, to: number];

/** A linear scale. It starts at zero, so that lengths are proportional to values. */
export function linear(max: number, [from, to]: Range, ticksMax = 5): Scale {
  const step = niceStep(max / ticksMax);
  const end = max > 0 ? max : 1;
  const count = Math.floor(end / step + 1e-9);
  return {
    at: (value) => from + (value / end) * (to - from),
    ticks: Array.from({ length: count + 1 }, (_, index) => Number((index * step).toPrecision(6))),
  };
}

function niceStep(minStep: number): number {
  if (!(minStep > 0)) return 1;
  const power = 10 ** Math.floor(Math.log10(minStep));
  return ([1, 2, 5].find((factor) => factor * power >= minStep) ?? 10) * power;
}

const decadesOfFewTicks = 3;

/** A logarithmic scale with ticks at powers of ten, and between them if there are few. Values must be positive. */
export function logarithmic(min: number, max: number, [from, to]: Range): Scale {
  const low = Math.log10(min);
  const high = Math.log10(max > min ? max : min * 10);
  const factors = high - low > decadesOfFewTicks ? [1] : [1, 2, 5];
  const decades = Array.from({ length: Math.ceil(high) - Math.floor(low) + 1 }, (_, index) => Math.floor(low) + index);
  const candidates = decades.flatMap((decade) => factors.map((factor) => Number((factor * 10 ** decade).toPrecision(6))));
  return {
    at: (value) => from + ((Math.log10(value) - low) / (high - low)) * (to - from),
    ticks: candidates.filter((tick) => tick >= min * 0.999 && tick <= 10 ** high * 1.001),
  };
}

/** Formats a tick label: 0.1, 20, 1500, 12k, 1M. */
export function tickText(value: number): string {
  if (value >= 1_000_000) return `${Number((value / 1e6).toPrecision(3))}M`;
  return value >= 10_000 ? `${Number((value / 1000).toPrecision(3))}k` : String(Number(value.toPrecision(3)));
}
