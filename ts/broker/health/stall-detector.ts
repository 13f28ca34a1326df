import type { Clock } from '@millrace/common/clock';
import { type MetricsBuffer, valuesIn } from '@millrace/common/metrics/buffer';
import type { Logger } from 'pino';
import { shardMetrics } from '../../shard/metrics.js';
import { threadMetrics } from '../threads/thread-metrics.js';

/** Matches the interval at which data threads update their counters. */
const intervalMs = 5000;
/**
 * A stall is measured in consecutive polls and not in time, so that a process resumed after a pause does not report its own
 * threads as stalled.
 */
const unchangedPollsMin = 4;
/** Fraction of time with a journal write in flight above which a shard counts as continuously writing. */
const busyThreshold = 0.9;

interface Sample {
  readonly value: number | undefined;
  readonly unchangedCount: number;
  readonly sinceMs: number;
}

/**
 * Detects stalled data threads and journal writes. A hung disk or thread raises no error: clients wait, the node may still
 * report ready, and only the log can say why. The MillraceStalled alert uses the same metrics. In a cluster,
 * disk-stall.ts notices a hung disk much sooner. Runs on the cluster thread until `stop`.
 */
export class StallDetector {
  readonly #clock: Clock;
  readonly #metricsBuffers: readonly MetricsBuffer[];
  readonly #log: Pick<Logger, 'error'>;
  readonly #unchangedPollsMax: number;
  #threads: readonly Sample[] = [];
  #journalWrites: readonly Sample[] = [];
  #cancel: (() => void) | undefined;

  /** `metricsBuffers` are the metrics buffers of all threads. A stall is reported after 20 s, or well after `diskStallMs`. */
  constructor(clock: Clock, metricsBuffers: readonly MetricsBuffer[], log: Pick<Logger, 'error'>, diskStallMs = 0) {
    this.#unchangedPollsMax = Math.max(unchangedPollsMin, Math.ceil(diskStallMs / intervalMs) + 2);
    this.#clock = clock;
    this.#metricsBuffers = metricsBuffers;
    this.#log = log;
  }

  stop(): void {
    this.#cancel?.();
  }

  isStalled(shard: number): boolean {
    return this.#stalledSamples(shard).length > 0;
  }

  /** The drives with a stalled shard, and the times since which. `drivePaths` has the drive of each shard. */
  stalledDrives(drivePaths: readonly string[]): ReadonlyMap<string, number> {
    const stalled = new Map<string, number>();
    for (const [shard, path] of drivePaths.entries())
      for (const { sinceMs } of this.#stalledSamples(shard)) stalled.set(path, Math.min(sinceMs, stalled.get(path) ?? Infinity));
    return stalled;
  }

  #stalledSamples(shard: number): readonly Sample[] {
    const samples = [this.#threads[shard] ?? [], this.#journalWrites[shard] ?? []].flat();
    return samples.filter(({ unchangedCount }) => unchangedCount >= this.#unchangedPollsMax);
  }

  /** Polls now and then periodically. Call it once all threads are running. */
  start(): void {
    this.#cancel = this.#clock.after(intervalMs, () => this.start());
    this.#threads = updateSamples(this.#threads, valuesIn(this.#metricsBuffers, threadMetrics, 'wakes'), this.#clock.wallMs());
    for (const thread of newlyStalled(this.#threads, this.#unchangedPollsMax))
      this.#log.error({ thread }, 'data thread stalled, possibly on disk I/O; its clients are blocked');
    const busy = valuesIn(this.#metricsBuffers, shardMetrics, 'journalBusy');
    const journalWrites = valuesIn(this.#metricsBuffers, shardMetrics, 'journalWrites');
    this.#journalWrites = updateSamples(
      this.#journalWrites,
      journalWrites.map((count, shard) => ((busy[shard] ?? 0) > busyThreshold ? count : undefined)),
      this.#clock.wallMs(),
    );
    for (const shard of newlyStalled(this.#journalWrites, this.#unchangedPollsMax))
      this.#log.error({ shard }, 'journal write stalled; the disk is not responding and producers are blocked');
  }
}

function updateSamples(before: readonly Sample[], values: readonly (number | undefined)[], wallMs: number): readonly Sample[] {
  return values.map((value, index) => {
    const previous = before[index];
    if (value === undefined || value !== previous?.value) return { value, unchangedCount: 0, sinceMs: wallMs };
    return { ...previous, unchangedCount: previous.unchangedCount + 1 };
  });
}

/** Returns the indexes whose value has just reached the stall threshold. */
function newlyStalled(all: readonly Sample[], unchangedPollsMax: number): readonly number[] {
  return all.flatMap(({ unchangedCount }, index) => (unchangedCount === unchangedPollsMax ? [index] : []));
}
