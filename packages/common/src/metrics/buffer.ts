// Counters, gauges and histograms in shared memory. Each thread updates a buffer of its own, and the thread that serves /metrics
// reads all buffers directly, so a scrape needs no message to a busy thread.
//
// A buffer is an array of doubles, called *words*. A *series* is a metric with one combination of labels. It takes one word for a
// counter or gauge. A histogram with 16 bounds takes 18: one for each bound, one for larger values, and one for their sum.

import { assert } from '../assert.js';
import { layoutOf, type Metric, type MetricDefinitions, wordsPerSeries } from './definitions.js';

/** Shared memory that holds one thread's values for a set of metrics. It can be sent to another thread unchanged. */
export interface MetricsBuffer {
  readonly definitions: MetricDefinitions;
  readonly memory: SharedArrayBuffer;
  /** Labels added to every series, such as the shard or gateway number. */
  readonly labels: Readonly<Record<string, string>>;
  /** Further labels of single metrics, by their keys in `definitions`. */
  readonly labelsByMetric?: Readonly<Record<string, MetricsBuffer['labels']>>;
}

export function createMetricsBuffer(definitions: MetricDefinitions, labels: MetricsBuffer['labels'] = {}): MetricsBuffer {
  return { definitions, memory: new SharedArrayBuffer(Math.max(1, layoutOf(definitions).words) * 8), labels };
}

// Each value is a double. Integers are exact up to 2^53, and every supported processor loads and stores an aligned double
// atomically. A reader may see two values from different moments, but no update is lost, because each value has a single
// writer.

export class Counter {
  readonly #words: Float64Array;
  readonly #at: number;

  constructor(words: Float64Array, at: number) {
    this.#words = words;
    this.#at = at;
  }

  add(count = 1): void {
    this.#words[this.#at] = (this.#words[this.#at] ?? 0) + count;
  }

  /** Follows a running total that is kept elsewhere. If that total drops, the counter stays. */
  raiseTo(total: number): void {
    this.add(Math.max(0, total - this.value));
  }

  get value(): number {
    return this.#words[this.#at] ?? 0;
  }
}

export class Gauge {
  readonly #words: Float64Array;
  readonly #at: number;

  constructor(words: Float64Array, at: number) {
    this.#words = words;
    this.#at = at;
  }

  set(value: number): void {
    this.#words[this.#at] = value;
  }
}

export class Histogram {
  readonly #words: Float64Array;
  readonly #at: number;
  readonly #bounds: readonly number[];

  constructor(words: Float64Array, at: number, bounds: readonly number[]) {
    this.#words = words;
    this.#at = at;
    this.#bounds = bounds;
  }

  observe(value: number): void {
    const bucket = this.#at + bucketOf(this.#bounds, value);
    const sum = this.#at + this.#bounds.length + 1;
    this.#words[bucket] = (this.#words[bucket] ?? 0) + 1;
    this.#words[sum] = (this.#words[sum] ?? 0) + value;
  }

  /** Adds observations made by native code: the count in each bucket, followed by their sum. */
  add(observed: readonly number[]): void {
    for (const [index, count] of observed.entries()) this.#words[this.#at + index] = (this.#words[this.#at + index] ?? 0) + count;
  }
}

function bucketOf(bounds: readonly number[], value: number): number {
  let low = 0;
  let high = bounds.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (value <= (bounds[middle] ?? 0)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** The words of a metric's first series, from each buffer that has these definitions. */
export function wordsIn<P extends MetricDefinitions>(
  buffers: readonly MetricsBuffer[],
  definitions: P,
  key: keyof P & string,
): readonly Float64Array[] {
  const metric = definitions[key];
  assert(metric !== undefined, `metric ${key} is not defined`);
  const at = layoutOf(definitions).starts[key] ?? 0;
  // A buffer from another thread has a copy of its definitions, so compare metric names instead of identity.
  const own = buffers.filter((buffer) => buffer.definitions[key]?.name === metric.name);
  return own.map(({ memory }) => new Float64Array(memory, 8 * at, wordsPerSeries(metric)));
}

/** The first series of a counter or gauge, from each buffer that has these definitions. */
export function valuesIn<P extends MetricDefinitions>(
  buffers: readonly MetricsBuffer[],
  definitions: P,
  key: keyof P & string,
): readonly number[] {
  return wordsIn(buffers, definitions, key).map(([value = 0]) => value);
}

/** Creates the counters, gauges and histograms of a buffer. Only one thread may write to a buffer. */
export class MetricsWriter {
  readonly #buffer: MetricsBuffer;
  readonly #words: Float64Array;
  readonly #starts: Readonly<Record<string, number>>;

  constructor(buffer: MetricsBuffer) {
    this.#buffer = buffer;
    this.#words = new Float64Array(buffer.memory);
    this.#starts = layoutOf(buffer.definitions).starts;
  }

  counter(key: string, series = 0): Counter {
    return new Counter(this.#words, this.#indexOf(key, 'counter', series));
  }

  gauge(key: string, series = 0): Gauge {
    return new Gauge(this.#words, this.#indexOf(key, 'gauge', series));
  }

  histogram(key: string, series = 0): Histogram {
    return new Histogram(this.#words, this.#indexOf(key, 'histogram', series), this.#metric(key).bounds);
  }

  #metric(key: string): Metric {
    const metric = this.#buffer.definitions[key];
    assert(metric !== undefined, `metric ${key} is not defined`);
    return metric;
  }

  #indexOf(key: string, kind: Metric['kind'], series: number): number {
    const metric = this.#metric(key);
    assert(metric.kind === kind && series < metric.series.length, `${key} is not a ${kind} with series ${series}`);
    return (this.#starts[key] ?? 0) + series * wordsPerSeries(metric);
  }
}

export type BoundMetrics<D extends MetricDefinitions> = {
  readonly [Key in keyof D]: { counter: Counter; gauge: Gauge; histogram: Histogram }[D[Key]['kind']];
};

/** The first series of each of these metrics, bound to its words in the buffer. */
export function bindMetrics<D extends MetricDefinitions>(buffer: MetricsBuffer, definitions: D): BoundMetrics<D> {
  const writer = new MetricsWriter(buffer);
  return Object.fromEntries(Object.entries(definitions).map(([key, { kind }]) => [key, writer[kind](key)])) as BoundMetrics<D>;
}
