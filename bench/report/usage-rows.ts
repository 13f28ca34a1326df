import type { Measurement } from '../harness/measurement.js';
import type { Unit } from '../harness/meters/usage.js';
import { compareVariants, variantOf } from '../harness/variants.js';
import { formatNumber } from './results.js';

const headers = ['', 'server CPU-s', 'kernel CPU-s', 'switches', 'MiB', 'client CPU-s', 'core share'];
const units: Readonly<Record<Unit, string>> = { gb: 'per GB', million: 'per million', start: 'per start' };

interface MeteredVariant {
  readonly variant: string;
  readonly unit: Unit;
}

/**
 * Formats the metrics from `usageNumbers` as a header and one row per variant. Returns nothing for a measurement without
 * servers.
 */
export function usageRows(numbers: Measurement['numbers']): readonly (readonly string[])[] {
  const metered = Object.keys(numbers).flatMap((metric): readonly MeteredVariant[] => {
    const [, variant = '', unit] = /^([a-z]+)_switches_per_(.+)$/.exec(metric) ?? [];
    return unit === 'gb' || unit === 'million' || unit === 'start' ? [{ variant, unit }] : [];
  });
  const rows = metered.toSorted((a, b) => compareVariants(a.variant, b.variant)).map((one) => rowOf(numbers, one));
  return rows.length === 0 ? [] : [headers, ...rows];
}

function rowOf(numbers: Measurement['numbers'], { variant, unit }: MeteredVariant): readonly string[] {
  const metrics = [
    ...[`process_per_${unit}`, `kernel_per_${unit}`, `switches_per_${unit}`, 'resident_mib'],
    ...[`client_per_${unit}`, 'client_share_of_a_core'],
  ];
  const values = metrics.map((metric) => numbers[`${variant}_${metric}`]);
  return [
    `${variantOf(variant).label}, ${units[unit]}`,
    ...values.map((value) => (value === undefined ? '-' : formatNumber(value))),
  ];
}
