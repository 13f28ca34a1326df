import { compareVariants, variantOf } from '../../harness/variants.js';
import { caseOf, type Result } from '../results.js';
import { type Bar, barChart, type Group } from './bars.js';
import type { Plot } from './plot.js';

const units = { gb: 'CPU-s per GB', million: 'CPU-s per million' } as const;
const parts = [
  { name: 'process', description: 'the server’s process', colour: 'server' },
  { name: 'kernel', description: 'the kernel’s storage threads', colour: 'kernel' },
  { name: 'client', description: 'the client', colour: 'client' },
] as const;

/** Plots the breakdown of CPU time for each scenario that reports it, with one bar per variant. */
export function costPlots(measurements: readonly Result[]): readonly Plot[] {
  const names = [...new Set(measurements.map(({ scenario }) => scenario))];
  return names.flatMap((scenario) => {
    const own = measurements.filter((measurement) => measurement.scenario === scenario);
    const unit = own.some(({ numbers }) => 'ours_process_per_gb' in numbers) ? 'gb' : 'million';
    const groups = own.map((measurement): Group => ({ name: caseOf(measurement), bars: barsOf(measurement, unit) }));
    const filled = groups.filter(({ bars }) => bars.length > 0);
    return filled.length === 0 ? [] : [{ title: scenario, drawings: [barChart(filled, units[unit])] }];
  });
}

function barsOf({ numbers }: Result, unit: keyof typeof units): readonly Bar[] {
  const suffix = `_process_per_${unit}`;
  const variants = Object.keys(numbers).flatMap((metric) => (metric.endsWith(suffix) ? [metric.slice(0, -suffix.length)] : []));
  return variants.toSorted(compareVariants).map((variant) => ({
    label: variantOf(variant).label,
    pieces: parts.flatMap(({ name, description, colour }) => {
      const value = numbers[`${variant}_${name}_per_${unit}`];
      return value === undefined ? [] : [{ value, colour, title: `${description}: ${value} ${units[unit]}` }];
    }),
  }));
}

export const costLegend = parts.map(({ description, colour }) => ({ label: description, colour }));
