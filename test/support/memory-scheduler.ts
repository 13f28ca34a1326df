import { bufferOf } from '@millrace/common/bytes';
import { createMetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import type { TopicId } from '@millrace/protocol/ids';
import { BatchHeader } from '@millrace/protocol/records/header';
import { onTestFinished, vi } from 'vitest';
import type { NewJob, ScheduleChange } from '../../ts/model/schedule.js';
import { schedulerMetrics } from '../../ts/services/scheduler/metrics.js';
import { Scheduler, type SchedulerPorts } from '../../ts/services/scheduler/scheduler.js';
import { recordsIn } from '../../ts/services/scheduler/sender.js';

const topic = { name: 'jobs', topicId: '01'.repeat(16) as TopicId };
const route = { ...topic, batchSizeMax: 1 << 20, partitions: [{ partition: 0, leader: 1 }] };
const ignore = () => undefined;
const textOf = (bytes: Uint8Array | null) => bytes && bufferOf(bytes).toString();

interface PageQuery {
  readonly filter: { readonly keys?: readonly string[]; readonly keyPrefixes?: readonly string[] };
  readonly before: string | undefined;
  readonly limit: number;
}

/** A job whose value is its ID, unless another is given. */
export function jobOf(id: string, times: Omit<NewJob, 'id' | 'record'>, value = id): NewJob {
  return { id, record: { key: null, value: btoa(value), headers: [] }, ...times };
}

/** The scheduler of one topic, with its log in memory and on Vitest's fake timers. */
export class MemoryScheduler {
  /** The values of the jobs that have been appended to the topic. */
  readonly sent: string[] = [];
  /** How far the node's clock is ahead. */
  skewMs = 0;
  isClockConfirmed = true;
  /** Why no author may write. */
  denial: string | undefined;
  scheduler!: Scheduler;
  readonly #rows: (Omit<ReturnType<typeof recordsIn>[number], 'key'> & { readonly key: string })[] = [];
  readonly #pausedCountMax: number | undefined;

  constructor(pausedCountMax?: number) {
    this.#pausedCountMax = pausedCountMax;
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    this.restart();
  }

  /** Starts a new scheduler, which starts again after an error as the service does. */
  restart(): void {
    this.scheduler?.stop();
    const started = new Scheduler(this.#ports(), this.#pausedCountMax);
    this.scheduler = started;
    started.run().catch((error) => {
      if (error.retriable !== true) throw error;
      setTimeout(() => this.scheduler === started && this.restart(), 100);
    });
  }

  change(change: Partial<ScheduleChange>) {
    return this.scheduler.change(topic, { requestId: crypto.randomUUID(), jobs: [], cancel: [], ...change });
  }

  describe() {
    return this.scheduler.describe(topic);
  }

  /** Lets time pass, and returns the jobs that were sent meanwhile. */
  async pass(ms: number): Promise<string[]> {
    const count = this.sent.length;
    await vi.advanceTimersByTimeAsync(ms);
    return this.sent.slice(count);
  }

  #page({ filter: { keys = [], keyPrefixes = [] }, before, limit }: PageQuery) {
    const wanted = new Set(keys);
    const matching = this.#rows
      .slice(0, Number(before ?? Infinity))
      .filter(({ key }) => wanted.has(key) || keyPrefixes.some((prefix) => key.startsWith(prefix)));
    const records = matching.slice(-limit);
    return { records, before: matching.length > limit ? `${records[0]?.offset}` : undefined };
  }

  #append(batches: Uint8Array): void {
    for (let rest = batches; rest.length > 0;) {
      const header = BatchHeader.parse(rest);
      if (!header.ok) throw new Error(header.error);
      this.#rows.push(...recordsIn(rest.subarray(0, header.value.size)).map((row) => ({ ...row, key: textOf(row.key) ?? '' })));
      rest = rest.subarray(header.value.size);
    }
  }

  #ports(): SchedulerPorts {
    const wallMs = () => Date.now() + this.skewMs;
    const client = {
      history: async (_: string, query: PageQuery) => this.#page(query),
      admin: {
        listOffsets: async (_: string, from: 'end' | { time: number }) => {
          const found = from === 'end' ? undefined : this.#rows.find(({ timestamp }) => timestamp >= from.time);
          return [{ offset: found?.offset ?? this.#rows.length }];
        },
        importBatches: async ({ batches }: { batches: Uint8Array }) => this.#append(batches),
      },
      call: async ({ produce }: { produce?: { entries: { batch: Uint8Array }[] } }) => {
        for (const { batch } of produce?.entries ?? [])
          this.sent.push(...recordsIn(batch).map(({ value }) => `${textOf(value)}`));
        return { producerId: 1, results: produce?.entries.map(() => ({ error: null })) };
      },
    };
    return {
      client: client as never,
      cluster: { view: { topic: () => route } } as never,
      clock: {
        monotonicMs: () => performance.now(),
        wallMs,
        expiryMs: () => (this.isClockConfirmed ? wallMs() : Number.NEGATIVE_INFINITY),
        after: (delayMs, callback) => clearTimeout.bind(undefined, setTimeout(callback, delayMs)),
      },
      log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
      metrics: new MetricsWriter(createMetricsBuffer(schedulerMetrics)),
      permitRuns: async ({ runs, waitReason }) => {
        const reason = waitReason ?? this.denial;
        return { count: reason === undefined ? runs.length : 0, reason };
      },
    };
  }
}
