import { compareVariants, variantOf } from '../../harness/variants.js';
import type { Result } from '../results.js';
import { type Bar, barChart, type Group } from './bars.js';
import type { Markup } from './markup.js';
import { caseOf, type Plot } from './plot.js';

const rates: Readonly<Record<string, string>> = {
  krecords_per_s: 'thousand records/s',
  batches_per_s: 'batches/s',
  mb_per_s: 'MB/s',
  requests_per_s: 'requests/s',
  connections_per_s: 'connections/s',
};

export function throughputPlots(figures: readonly Result[]): readonly Plot[] {
  return barPlots(figures, rates);
}

const usages = {
  memory: { resident_mib: 'MiB' },
  switches: { switches_per_gb: 'context switches a GB', switches_per_million: 'context switches a million' },
} as const;

/** Plots the servers' memory usage or context switches. */
export function usagePlots(figures: readonly Result[], of: keyof typeof usages): readonly Plot[] {
  return barPlots(figures, usages[of]);
}

/** Plots system calls per unit of work, if they were counted. */
export function systemCallPlots(figures: readonly Result[]): readonly Plot[] {
  const suffixes = figures.flatMap(({ numbers }) =>
    Object.keys(numbers).flatMap((metric) => /_(system_calls_per_.+)$/.exec(metric)?.[1] ?? []),
  );
  return barPlots(
    figures,
    Object.fromEntries(suffixes.map((metricSuffix) => [metricSuffix, metricSuffix.replaceAll('_', ' ').replace('per', 'a')])),
  );
}

/** Draws a chart for each scenario that has one of these metrics, with a group per case and a bar per variant. */
function barPlots(figures: readonly Result[], units: Readonly<Record<string, string>>): readonly Plot[] {
  const names = [...new Set(figures.map(({ scenario }) => scenario))];
  return names.flatMap((scenario) => {
    const own = figures.filter((figure) => figure.scenario === scenario);
    const metricSuffix = Object.keys(units).find((suffix) => own.some(({ numbers }) => `ours_${suffix}` in numbers));
    return metricSuffix === undefined
      ? []
      : [{ title: scenario, drawings: [chartOf(own, metricSuffix, units[metricSuffix] ?? metricSuffix)] }];
  });
}

function chartOf(figures: readonly Result[], metricSuffix: string, unit: string): Markup {
  const groups = figures.map((figure): Group => ({ name: caseOf(figure), bars: barsOf(figure, metricSuffix) }));
  return barChart(
    groups.filter(({ bars }) => bars.length > 0),
    unit,
  );
}

function barsOf({ numbers, laps }: Result, metricSuffix: string): readonly Bar[] {
  const variants = Object.keys(numbers).flatMap((metric) =>
    metric.endsWith(`_${metricSuffix}`) ? [metric.slice(0, -metricSuffix.length - 1)] : [],
  );
  return variants.toSorted(compareVariants).map((variant) => {
    const { label, colour } = variantOf(variant);
    const value = numbers[`${variant}_${metricSuffix}`] ?? 0;
    const runValues = laps[`${variant}_${metricSuffix}`] ?? [];
    const pieces = [{ value, colour, title: `${label}: ${value}` }];
    return { label, pieces, laps: runValues.length > 1 ? runValues : [] };
  });
}
