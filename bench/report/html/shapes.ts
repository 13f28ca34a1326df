import { type Shape, shapes } from '../../load/servers/shapes.js';
import type { Result } from '../results.js';
import { type CurvePoint, curveOf, type Value } from './curve.js';
import type { Plot } from './plot.js';

const defaultShape = shapes.get('100 B records');
const axes = { recordSize: 'bytes per record', partitions: 'partitions', producers: 'producers' } as const;
type Axis = keyof typeof axes;

/** Batch sizes differ between shapes, so results are normalized by bytes. */
const gigabytes = ({ batch_kib: kib = Number.NaN }: Result['numbers']) => (kib * 1024) / 1e9;
const drawings: readonly (readonly [unit: string, value: Value])[] = [
  ['MB/s', (numbers, variant) => times(numbers[`${variant}_batches_per_s`], gigabytes(numbers) * 1000)],
  ['CPU-s per GB', (numbers, variant) => times(numbers[`${variant}_cpu_us`], 1e-6 / gigabytes(numbers))],
  ['ms p99', (numbers, variant) => numbers[`${variant}_p99_ms`]],
  ['MB/s, read back', (numbers, variant) => numbers[`${variant}_read_mb_per_s`]],
];

/** Plots produce workloads against each numeric dimension in which shapes differ from the default. */
export function shapePlots(measurements: readonly Result[]): readonly Plot[] {
  const scenarios = [...new Set(measurements.map(({ scenario }) => scenario))];
  return scenarios.flatMap((scenario) =>
    (Object.keys(axes) as Axis[]).flatMap((axis) => {
      const curvePoints = measurements
        .filter((measurement) => measurement.scenario === scenario)
        .flatMap((measurement) => curvePointOf(measurement, axis));
      const drawn = drawings.flatMap(([unit, value]) => curveOf(curvePoints, value, { x: axes[axis], y: unit }));
      return drawn.length === 0 ? [] : [{ title: `${scenario}, by ${axes[axis]}`, drawings: drawn }];
    }),
  );
}

/** Returns a point if the shape differs from the default only along `axis`. The default shape is on every curve. */
function curvePointOf(measurement: Result, axis: Axis): readonly CurvePoint[] {
  const shape = shapes.get(measurement.case);
  const isOnCurve =
    shape !== undefined &&
    (Object.keys({ ...defaultShape, ...shape }) as (keyof Shape)[]).every(
      (key) => key === axis || shape[key] === defaultShape?.[key],
    );
  return isOnCurve ? [{ count: shape[axis], measurement }] : [];
}

function times(value: number | undefined, factor: number): number | undefined {
  return value === undefined || !Number.isFinite(factor) ? undefined : value * factor;
}
