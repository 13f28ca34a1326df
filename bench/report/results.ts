import type { Judged, Verdict } from '../harness/gate.js';
import type { Machine, Origin } from '../harness/machine.js';
import type { Measurement } from '../harness/measurement.js';
import { boundClients } from '../harness/meters/client-bound.js';
import { type Disturbance, disturbanceWarning } from '../harness/meters/disturbance.js';
import { unmeteredVariants } from '../harness/meters/usage.js';
import { compareVariants, variantOf } from '../harness/variants.js';
import type { HeadlineMetrics, Remark, Target } from '../scenarios/definition.js';

/** The output of a benchmark session (bench/report/results.schema.json). All tables and plots can be regenerated from it. */
export interface Results {
  readonly formatVersion: 2;
  readonly isQuick: boolean;
  readonly machine: Machine;
  readonly figures: readonly Result[];
}

/** An expected measurement with its verdict. It has no numbers if the case did not produce it. */
export interface Result extends Measurement {
  readonly verdict: Verdict;
  readonly misses: readonly string[];
  readonly targets: readonly Pick<Target, 'metric' | 'bound' | 'value' | 'quoted'>[];
  readonly shown: HeadlineMetrics;
  /** What the number in the case name counts, if the cases are points of a scaling curve. */
  readonly growsWith?: string;
  /** Additional notes for the report. */
  readonly remarks: readonly string[];
  readonly taken: MeasurementConditions;
  /** The session that produced this measurement. Set when it is merged into a baseline. */
  readonly origin?: Origin;
}

/** Duration and disturbance of a case, covering all its spinner modes. */
export interface MeasurementConditions extends Disturbance {
  readonly seconds: number;
}

export interface Measured extends Judged {
  readonly taken: MeasurementConditions;
}

export function resultsOf(rows: readonly Measured[], machine: Machine, isQuick: boolean): Results {
  return { formatVersion: 2, isQuick, machine, figures: rows.map(resultOf) };
}

function resultOf({ run, spinners, figure, verdict, misses, targets, taken }: Measured): Result {
  const { name, shown, growsWith, remarks, program } = run.scenario;
  const { numbers = {}, texts = {} } = figure ?? {};
  const { ack } = texts;
  const disturbance = disturbanceWarning(taken);
  // The bare loops of the native benchmarks provide the same durability that Millrace acknowledges.
  const peer = program === 'native' && shown.bare !== undefined && ack !== undefined ? { peer: `bare loop, ${ack}` } : {};
  return {
    scenario: name,
    case: run.case,
    spinners,
    verdict,
    misses,
    targets: targets.map(({ metric, bound, value, quoted }) => ({
      metric,
      bound,
      value,
      ...(quoted === undefined ? {} : { quoted }),
    })),
    shown,
    ...(growsWith === undefined ? {} : { growsWith }),
    remarks: [
      ...(disturbance === undefined ? [] : [disturbance]),
      ...clientBottleneckRemarks(numbers),
      // Native benchmarks run their bare loops in-process, so they have no server to meter.
      ...(program === 'native' ? [] : missingUsageRemarks(shown, numbers)),
      ...remarksOf(remarks, numbers, figure?.texts ?? {}),
      ...systemCallsOf(numbers),
    ],
    taken,
    texts: { ...peer, ...texts },
    numbers,
    laps: figure?.laps ?? {},
    latencies: figure?.latencies ?? {},
  };
}

function clientBottleneckRemarks(numbers: Measurement['numbers']): readonly string[] {
  const clients = boundClients(numbers);
  return clients.length === 0 ? [] : [`THE CLIENT WAS THE BOTTLENECK for ${clients.join('; ')}`];
}

function missingUsageRemarks(shown: HeadlineMetrics, numbers: Measurement['numbers']): readonly string[] {
  const variants = unmeteredVariants(shown, numbers).map((variant) => variantOf(variant).label);
  return variants.length === 0 ? [] : [`NOT REPORTED: server resource usage of ${variants.join(' and ')}`];
}

function remarksOf(remarks: readonly Remark[], numbers: Measurement['numbers'], texts: Measurement['texts']): readonly string[] {
  return remarks.flatMap(({ metric, remark }) => {
    const [value, text] = [numbers[metric], texts[metric]];
    if (text !== undefined) return [`${remark}: ${text}`];
    return value === undefined ? [] : [`${formatNumber(value)} ${remark}`];
  });
}

/** Turns the metrics from `--system-calls`, such as `ours_system_calls_per_batch`, into one remark per unit of work. */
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
