import { json, type Table } from '@millrace/client';
import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { messageOf } from '@millrace/common/result';
import type { Subtopology } from '../contract.js';
import type { ActiveTask } from './active-task.js';
import { type Context, isFatal, warn } from './context.js';
import { taskIdOf } from './restorer.js';
import { type EndOffsets, type Progress, WatermarkTracker } from './watermarks.js';

// Does the I/O for watermarks. A watermark is the event time up to which the windows after a repartition topic may close, because
// every task that writes the topic has got that far. watermarks.ts computes it, and explains why it is safe.
//
// Tasks report how far they are in a compacted progress topic. Each instance follows that topic, checks it every 100 ms, looks up
// end offsets if a report has changed, and tells its own tasks which watermark applies from which offset.

const intervalMs = 100;
const retryMs = 1000;

/** A record of the progress topic. Its key is the task id. */
type Report = Progress & { readonly generation: string };

/** Follows the progress of all tasks of the application, and gives this instance's tasks their watermarks. */
export class ProgressFollower {
  readonly #context: Context;
  readonly #tasks: ReadonlyMap<string, ActiveTask>;
  readonly #trackers: readonly WatermarkTracker[];
  /** The tasks that have been given watermarks since the last change of a report. An idle application sends no requests. */
  #served = new WeakSet<ActiveTask>();

  constructor(context: Context, tasks: ReadonlyMap<string, ActiveTask>) {
    this.#context = context;
    this.#tasks = tasks;
    this.#trackers = context.plan.watermarkedTopics.map((spec, _, all) => new WatermarkTracker(spec, all));
  }

  /** Runs until the signal aborts. Rejects with an error that a retry would not cure. */
  async follow(signal: AbortSignal): Promise<void> {
    while (this.#trackers.length > 0 && !signal.aborted) {
      try {
        await this.#followTable(signal);
      } catch (error) {
        if (signal.aborted) return;
        if (isFatal(error)) throw error;
        warn(this.#context, `windows stay open until the progress of other tasks can be read again: ${messageOf(error)}`);
        await sleep(systemClock, retryMs, signal);
      }
    }
  }

  async #followTable(signal: AbortSignal): Promise<void> {
    const { client, plan } = this.#context;
    const table = client.table(plan.progressTopic, { valueDeserializer: json.deserialize, signal }) as Table<string, Report>;
    const errors: unknown[] = [];
    table.on('error', (error) => errors.push(error));
    table.on('change', () => {
      this.#served = new WeakSet();
    });
    try {
      while (!signal.aborted) {
        if (errors.length > 0) throw errors[0];
        await this.#update(table);
        await sleep(systemClock, intervalMs, signal);
      }
    } finally {
      await table.close();
    }
  }

  async #update(table: Table<string, Report>): Promise<void> {
    const { plan, topics } = this.#context;
    const served = this.#served;
    const tasks = [...this.#tasks.values()].filter((task) => !served.has(task));
    const trackers = this.#trackers.filter(({ spec }) => tasks.some(({ watermarks }) => watermarks.has(spec.topic)));
    if (trackers.length === 0) return;
    const reports = new Map([...table].filter(([, { generation }]) => generation === topics.generation));
    const ends = await this.#endOffsets(trackers.flatMap(({ spec }) => [spec.topic, ...spec.sources]));
    for (const tracker of trackers) {
      const { topic, writer } = tracker.spec;
      const reportOf = (partition: number) => reports.get(taskIdOf(plan.subtopologies[writer] as Subtopology, partition));
      const time = tracker.update([...reports.values()], reportOf, ends);
      for (const { watermarks, partition } of tasks) watermarks.get(topic)?.add(ends.get(topic)?.get(partition) as number, time);
    }
    for (const task of tasks) served.add(task);
  }

  /**
   * Looks up high watermarks. The last stable offset would be too low, because committed records can follow an open
   * transaction.
   */
  async #endOffsets(topics: readonly string[]): Promise<EndOffsets> {
    const lookups = [...new Set(topics)].map(async (topic) => {
      const listed = await this.#context.client.admin.listOffsets(topic, 'end', [], { isolation: 'read_uncommitted' });
      for (const { error } of listed) if (error !== undefined) throw error;
      return [topic, new Map(listed.map(({ partition, offset }) => [partition, offset]))] as const;
    });
    return new Map(await Promise.all(lookups));
  }
}
