import { setTimeout as delay } from 'node:timers/promises';
import type { RawConfig } from '../api/config.js';
import type { PartitionOffset, SinkRecord, SourceRecord } from '../api/records.js';
import type { SinkConnector, SinkTask } from '../api/sink.js';
import { messageOf } from '../errors.js';
import { parseSettings, TaskObservations, type TestOptions, testContext } from './context.js';

export interface SinkTestOptions extends TestOptions {
  /** The name of the topic. Default: `test`. */
  readonly topic?: string;
}

interface RunningSink {
  readonly sink: SinkTask;
  readonly controller: AbortController;
  nextOffset: number;
}

const topicId = 'test';

/** Runs one task of a sink on a topic with one partition, which it keeps in memory. */
export class SinkTestDriver {
  readonly observed = new TaskObservations();
  /** What would be in the dead-letter topic. */
  readonly rejected: { readonly record: SinkRecord; readonly reason: string }[] = [];
  readonly #connector: SinkConnector;
  readonly #settings: RawConfig;
  readonly #options: TestOptions;
  readonly #partition: { readonly topic: string; readonly partition: number };
  readonly #records: SinkRecord[] = [];
  #committedOffset = 0;
  #task: RunningSink | undefined;

  constructor(connector: SinkConnector, settings: RawConfig, options: SinkTestOptions = {}) {
    this.#connector = connector;
    this.#settings = settings;
    this.#options = options;
    this.#partition = { topic: options.topic ?? 'test', partition: 0 };
  }

  /** Appends records to the topic, and gives the task all that it has not written. It starts the task if that is not running. */
  async write(records: readonly Omit<SourceRecord, 'topic' | 'partition'>[]): Promise<void> {
    for (const record of records) {
      this.#records.push({
        key: null,
        ...record,
        ...this.#partition,
        origin: { ...this.#partition, offset: this.#records.length },
      });
    }
    this.#task ??= await this.#start();
    const task = this.#task;
    const nextOffset = this.#records.length;
    if (task.nextOffset >= nextOffset) return;
    await task.sink.write({
      ...this.#partition,
      records: this.#records.slice(task.nextOffset),
      nextOffset,
      partitionCount: 1,
      topicId,
    });
    task.nextOffset = nextOffset;
  }

  /** The consumer group's offset. */
  get committedOffset(): number {
    return this.#committedOffset;
  }

  /**
   * Commits the consumer group's offset: the one that `preCommit` returns if the sink has that method, or else that of the last
   * write.
   */
  async commit(): Promise<void> {
    const task = this.#task;
    if (task?.sink.preCommit !== undefined) this.#commitReported(await task.sink.preCommit(), task.nextOffset);
    else this.#committedOffset = task?.nextOffset ?? this.#committedOffset;
  }

  /** Revokes the partition, commits as a worker would, and assigns the partition to the same task again. */
  async rebalance(): Promise<void> {
    const task = this.#task;
    if (task === undefined) return;
    const reported = (await task.sink.revoke?.([this.#partition])) ?? [];
    if (task.sink.preCommit === undefined) await this.commit();
    else this.#commitReported(reported, task.nextOffset);
    task.nextOffset = await this.#assign(task.sink);
  }

  /**
   * Stops the task. As after a crash, the next `write` repeats the uncommitted records, unless the sink stores its own offsets.
   */
  async stop(): Promise<void> {
    const task = this.#task;
    this.#task = undefined;
    task?.controller.abort();
    await task?.sink.close?.();
  }

  async #start(): Promise<RunningSink> {
    const config = await parseSettings(this.#connector.config, this.#settings);
    const controller = new AbortController();
    const sink = await this.#connector.open({
      ...testContext(config, this.#options, controller.signal, this.observed),
      reject: async (record, reason) => void this.rejected.push({ record, reason: messageOf(reason) }),
      backOff: (delayMs) => delay(delayMs, undefined, { signal: controller.signal }),
    });
    return { sink, controller, nextOffset: await this.#assign(sink) };
  }

  /** Assigns the partition to the task, and returns the offset at which reading resumes. */
  async #assign(sink: SinkTask): Promise<number> {
    const [stored] = (await sink.assign?.([{ ...this.#partition, topicId }])) ?? [];
    return stored?.offset ?? this.#committedOffset;
  }

  #commitReported([reported]: readonly PartitionOffset[], deliveredOffset: number): void {
    this.#committedOffset = Math.max(this.#committedOffset, Math.min(reported?.offset ?? 0, deliveredOffset));
  }
}
