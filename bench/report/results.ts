import type { Judged, Verdict } from '../harness/goals.js';
import type { Machine } from '../harness/machine.js';
import type { Measurement } from '../harness/measurement.js';
import { boundClients } from '../harness/meters/client-bound.js';
import { type Disturbance, disturbanceWarning } from '../harness/meters/disturbance.js';
import { unmeteredVariants } from '../harness/meters/usage.js';
import { compareVariants, variantOf } from '../harness/variants.js';
import type { Goal, HeadlineMetrics, Remark } from '../scenarios/definition.js';

/** The output of a benchmark session (bench/report/results.schema.json). All tables can be regenerated from it. */
export interface Results {
  readonly formatVersion: 3;
  readonly isQuick: boolean;
  readonly machine: Machine;
  readonly measurements: readonly Result[];
}

/** An expected measurement with its verdict. It has no numbers if the case did not produce it. */
export interface Result extends Measurement {
  readonly verdict: Verdict;
  readonly misses: readonly string[];
  readonly goals: readonly Goal[];
  readonly headline: HeadlineMetrics;
  /** Additional notes for the report. */
  readonly remarks: readonly string[];
  readonly conditions: MeasurementConditions;
}

/** Duration and disturbance of a case, covering all its cores-awake modes. */
export interface MeasurementConditions extends Disturbance {
  readonly seconds: number;
}

export interface Measured extends Judged {
  readonly conditions: MeasurementConditions;
}

export function resultsOf(rows: readonly Measured[], machine: Machine, isQuick: boolean): Results {
  return { formatVersion: 3, isQuick, machine, measurements: rows.map(resultOf) };
}

function resultOf({ run, coresAwake, measurement, verdict, misses, conditions }: Measured): Result {
  const { name, headline, remarks, goals } = run.scenario;
  const { numbers = {}, texts = {} } = measurement ?? {};
  const disturbance = disturbanceWarning(conditions);
  return {
    scenario: name,
    case: run.case,
    coresAwake,
    verdict,
    misses,
    goals,
    headline,
    remarks: [
      ...(disturbance === undefined ? [] : [disturbance]),
      ...clientBottleneckRemarks(numbers),
      ...missingUsageRemarks(headline, numbers),
      ...remarksOf(remarks, numbers, texts),
      ...systemCallsOf(numbers),
    ],
    conditions,
    texts,
    numbers,
    runs: measurement?.runs ?? {},
  };
}

function clientBottleneckRemarks(numbers: Measurement['numbers']): readonly string[] {
  const clients = boundClients(numbers);
  return clients.length === 0 ? [] : [`THE CLIENT WAS THE BOTTLENECK for ${clients.join('; ')}`];
}

function missingUsageRemarks(headline: HeadlineMetrics, numbers: Measurement['numbers']): readonly string[] {
  const variants = unmeteredVariants(headline, numbers).map((variant) => variantOf(variant).label);
  return variants.length === 0 ? [] : [`NOT REPORTED: server resource usage of ${variants.join(' and ')}`];
}

function remarksOf(remarks: readonly Remark[], numbers: Measurement['numbers'], texts: Measurement['texts']): readonly string[] {
  return remarks.flatMap(({ metric, remark }) => {
    const [value, text] = [numbers[metric], texts[metric]];
    if (text !== undefined) return [`${remark}: ${text}`];
    return value === undefined ? [] : [`${formatNumber(value)} ${remark}`];
  });
}

/** Turns the metrics from `--count-syscalls`, such as `ours_system_calls_per_batch`, into one remark per unit of work. */
function systemCallsOf(numbers: Measurement['numbers']): readonly string[] {
  const variantsByUnit = new Map<string, string[]>();
  for (const metric of Object.keys(numbers)) {
    const [, variant = '', unit = ''] = /^(.+)_system_calls_per_(.+)$/.exec(metric) ?? [];
    if (variant !== '') variantsByUnit.set(unit, [...(variantsByUnit.get(unit) ?? []), variant]);
  }
  return [...variantsByUnit].map(([unit, variants]) => {
    const counts = variants.toSorted(compareVariants).map((variant) => {
      return `${formatNumber(numbers[`${variant}_system_calls_per_${unit}`] ?? 0)} by ${variantOf(variant).label}`;
    });
    return `system calls per ${unit.replaceAll('_', ' ')}: ${counts.join(' and ')}`;
  });
}

/** Names a measurement uniquely: `SCENARIO/CASE`, with the mode if the case is measured in several. */
export function nameOf(result: Pick<Result, 'scenario' | 'case' | 'coresAwake'>): string {
  return `${result.scenario}/${caseOf(result)}`;
}

export function caseOf({ case: name, coresAwake }: Pick<Result, 'case' | 'coresAwake'>): string {
  return coresAwake === 'on' ? `${name}, cores awake` : name;
}

/** Formats a number with about three significant digits. */
export function formatNumber(value: number): string {
  const size = Math.abs(value);
  if (size === 0 || size >= 100) return value.toFixed(0);
  return value.toFixed(size >= 10 ? 1 : size >= 1 ? 2 : 3);
}

/** Serializes results as indented JSON, with each number array on one line. */
export function serializeResults(results: Results): string {
  const text = JSON.stringify(results, undefined, 2);
  return `${text.replace(/\[[\s\d.,e+-]+\]/g, (list) => list.replace(/\s+/g, ' ').replace(/\[ | \]/g, (edge) => edge.trim()))}\n`;
}
