import type { Logger } from 'pino';
import { type MetricsBuffer, valuesIn } from '../../metrics/buffer.js';
import type { Clock } from '../../model/ports.js';
import { shardMetrics } from '../../shard/metrics.js';
import { threadMetrics } from '../threads/thread-metrics.js';

/** Matches the interval at which data threads update their counters. */
const intervalMs = 5000;
/**
 * A stall is measured in consecutive polls and not in time, so that a process resumed after a pause does not report its own
 * threads as stalled.
 */
const unchangedPollsMax = 4;
/** Fraction of time with a journal write in flight above which a shard counts as continuously writing. */
const busyThreshold = 0.9;

interface Sample {
  readonly value: number | undefined;
  readonly unchangedCount: number;
}

/**
 * Detects stalled data threads and journal writes. A hung disk or thread raises no error: clients wait, the node may still
 * report ready, and only the log can say why. The MillraceStalled alert uses the same metrics. Runs on the cluster
 * thread until `stop`.
 */
export class StallDetector {
  readonly #clock: Clock;
  readonly #metricsBuffers: readonly MetricsBuffer[];
  readonly #log: Pick<Logger, 'error'>;
  readonly #onChange: () => void;
  #threads: readonly Sample[] = [];
  #journalWrites: readonly Sample[] = [];
  #cancel: (() => void) | undefined;

  /** `metricsBuffers` are the metrics buffers of all threads. `onChange` is called when `stalledShards` changes. */
  constructor(
    clock: Clock,
    metricsBuffers: readonly MetricsBuffer[],
    log: Pick<Logger, 'error'>,
    onChange: () => void = () => undefined,
  ) {
    this.#onChange = onChange;
    this.#clock = clock;
    this.#metricsBuffers = metricsBuffers;
    this.#log = log;
  }

  /** Call once all threads are running. */
  start(): void {
    this.#poll();
  }

  stop(): void {
    this.#cancel?.();
  }

  /** The shards whose thread or journal is stalled. Each thread hosts the shard with its own number. */
  get stalledShards(): readonly number[] {
    const isStalled = (sample: Sample | undefined) => (sample?.unchangedCount ?? 0) >= unchangedPollsMax;
    return this.#threads.flatMap((sample, shard) => (isStalled(sample) || isStalled(this.#journalWrites[shard]) ? [shard] : []));
  }

  #poll(): void {
    const before = this.stalledShards.join();
    this.#cancel = this.#clock.after(intervalMs, () => this.#poll());
    this.#threads = updateSamples(this.#threads, valuesIn(this.#metricsBuffers, threadMetrics, 'wakes'));
    for (const thread of newlyStalled(this.#threads))
      this.#log.error({ thread }, 'data thread stalled, possibly on disk I/O; its clients are blocked');
    const busy = valuesIn(this.#metricsBuffers, shardMetrics, 'journalBusy');
    const journalWrites = valuesIn(this.#metricsBuffers, shardMetrics, 'journalWrites');
    this.#journalWrites = updateSamples(
      this.#journalWrites,
      journalWrites.map((count, shard) => ((busy[shard] ?? 0) > busyThreshold ? count : undefined)),
    );
    for (const shard of newlyStalled(this.#journalWrites))
      this.#log.error({ shard }, 'journal write stalled; the disk is not responding and producers are blocked');
    if (this.stalledShards.join() !== before) this.#onChange();
  }
}

function updateSamples(before: readonly Sample[], values: readonly (number | undefined)[]): readonly Sample[] {
  return values.map((value, index) => {
    const previous = before[index];
    return { value, unchangedCount: value !== undefined && value === previous?.value ? previous.unchangedCount + 1 : 0 };
  });
}

/** Returns the indexes whose value has just reached the stall threshold. */
function newlyStalled(all: readonly Sample[]): readonly number[] {
  return all.flatMap(({ unchangedCount }, index) => (unchangedCount === unchangedPollsMax ? [index] : []));
}
