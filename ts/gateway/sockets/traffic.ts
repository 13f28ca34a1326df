import { sleep } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import type { ConnectionUsage } from '../../model/ports.js';

/** Maximum number of connections reported. */
export const busiestMax = 20;
const sampleMs = 1000;

/** A server that tracks traffic per connection. */
export interface TrafficSource {
  /** Starts the measurement interval for `busiest`. */
  markTraffic(): void;
  busiest(): readonly ConnectionUsage[];
}

/**
 * Selects the connections to report. Up to a quarter are those blocked the longest, which may have no traffic at all. The
 * rest are those that transferred the most bytes.
 */
export function selectBusiest(usages: readonly ConnectionUsage[]): readonly ConnectionUsage[] {
  const weightOf = ({ received, sent }: ConnectionUsage) => received + sent;
  const byTime = usages.toSorted((one, other) => other.blockedMs - one.blockedMs);
  const blocked = byTime.slice(0, busiestMax / 4).filter(({ blockedMs }) => blockedMs > 0);
  const others = byTime.slice(blocked.length).sort((one, other) => weightOf(other) - weightOf(one));
  return [...others.slice(0, busiestMax - blocked.length), ...blocked];
}

/** Samples per-connection traffic for one second, on demand. */
export class TrafficSampler {
  readonly #clock: Clock;
  readonly #sources: () => readonly TrafficSource[];
  #inProgress: Promise<readonly ConnectionUsage[]> | undefined;

  constructor(clock: Clock, sources: () => readonly TrafficSource[]) {
    this.#clock = clock;
    this.#sources = sources;
  }

  /** Concurrent callers share one sample, because starting a second one would cut the first short. */
  sample(): Promise<readonly ConnectionUsage[]> {
    this.#inProgress ??= this.#sample();
    return this.#inProgress;
  }

  async #sample(): Promise<readonly ConnectionUsage[]> {
    for (const source of this.#sources()) source.markTraffic();
    await sleep(this.#clock, sampleMs);
    this.#inProgress = undefined;
    return selectBusiest(this.#sources().flatMap((source) => source.busiest()));
  }
}
