import type { MetricsBuffer } from './buffer.js';
import type { Metric } from './definitions.js';

/** One value of a metric that is computed at scrape time instead of being kept in a buffer. */
export interface Sample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export interface Collected {
  /** A counter or a gauge. The samples define its series. */
  readonly metric: Metric;
  readonly samples: Iterable<Sample>;
}

/** The sources of everything that /metrics exposes. */
export class MetricsRegistry {
  readonly #buffers: MetricsBuffer[] = [];
  readonly #collectors: (() => Iterable<Collected>)[] = [];

  add(buffer: MetricsBuffer): void {
    this.#buffers.push(buffer);
  }

  /** Registers a collector for series that come and go, such as per-topic ones. */
  collect(collector: () => Iterable<Collected>): void {
    this.#collectors.push(collector);
  }

  get buffers(): readonly MetricsBuffer[] {
    return this.#buffers;
  }

  collected(): readonly Collected[] {
    return this.#collectors.flatMap((collector) => [...collector()]);
  }
}
