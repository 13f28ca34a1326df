import type { RawConfig } from '../api/config.js';
import type { SinkRecord, SourceRecord } from '../api/records.js';
import type { SinkConnector, SinkTask } from '../api/sink.js';
import { messageOf } from '../errors.js';
import { parseSettings, TaskObservations, type TestOptions, testContext } from './context.js';

export interface SinkTestOptions extends TestOptions {
  /** Default: `test`. */
  readonly topic?: string;
}

interface RunningSink {
  readonly sink: SinkTask;
  readonly controller: AbortController;
  nextOffset: number;
}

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
      topicId: 'test',
    });
    task.nextOffset = nextOffset;
  }

  /** Commits the consumer group's offset. */
  commit(): void {
    this.#committedOffset = this.#task?.nextOffset ?? this.#committedOffset;
  }

  /** Stops the task. As after a crash, the next `write` repeats the uncommitted records, unless the sink stores its own offsets. */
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
    });
    const [stored] = (await sink.assign?.([this.#partition])) ?? [];
    return { sink, controller, nextOffset: stored?.offset ?? this.#committedOffset };
  }
}
