import type { ConsumerRecord, Producer } from '@millrace/client';
import { unlessAborted } from '@millrace/common/async';
import type { SinkRecord } from '../api/records.js';
import type { SinkBatch, SinkTask } from '../api/sink.js';
import type { SinkConfig } from '../config/connector-config.js';
import type { Data } from '../data/values.js';
import { messageOf } from '../errors.js';
import { sinkGroupOf } from '../storage/generations.js';
import { withPlainData } from '../transforms/chain.js';
import type { Attempt } from './context.js';
import { DeadLetters, type Stage } from './dead-letters.js';
import type { SinkWatchdog } from './sink-watchdog.js';

const nullData: Data = { value: null };

/**
 * Converts and transforms a sink's records and hands them to its task. Bad records are dead-lettered with their original bytes.
 */
export class SinkDelivery {
  readonly #attempt: Attempt<SinkConfig>;
  readonly #deadLetters: DeadLetters;
  readonly #producer: Producer;
  readonly #watchdog: SinkWatchdog;
  #current: readonly ConsumerRecord[] = [];
  /** The rejections in the current batch. Its offset must not be committed unless all succeed, even if the sink ignores them. */
  #rejections: Promise<void>[] = [];
  #deadLetterCount = 0;

  constructor(attempt: Attempt<SinkConfig>, watchdog: SinkWatchdog) {
    this.#watchdog = watchdog;
    this.#attempt = attempt;
    this.#deadLetters = new DeadLetters(attempt);
    this.#producer = attempt.worker.client.producer({ maxBufferedBytes: 4 * 1024 * 1024 });
  }

  deliver(task: SinkTask, batch: Omit<SinkBatch, 'records'>, consumed: readonly ConsumerRecord[]): Promise<void> {
    const { worker, context, config } = this.#attempt;
    const { tracing } = worker.client;
    if (tracing === undefined || consumed.length === 0) return this.#deliver(task, batch, consumed);
    const group = sinkGroupOf(worker.group, context.name);
    // The span of a batch is not part of its records' traces, and only links to them. So each record also gets a receive span,
    // which shows in its own trace that it reached the sink.
    for (const record of consumed) tracing.receive(record, group);
    return tracing.process(consumed, group, ({ fail }) =>
      this.#deliver(task, batch, consumed).catch((error: unknown) => {
        fail({ name: Object(error).name, message: config.secrets.redact(messageOf(error)) });
        throw error;
      }),
    );
  }

  async #deliver(task: SinkTask, batch: Omit<SinkBatch, 'records'>, consumed: readonly ConsumerRecord[]): Promise<void> {
    const { health, context, useTopic } = this.#attempt;
    this.#current = consumed;
    this.#rejections = [];
    this.#deadLetterCount = 0;
    // A converter may wait a long time for its schema registry.
    const records = await unlessAborted(this.#decode(consumed), context.signal);
    // The sink may store `nextOffset`, so the dead letters before it must be durable first.
    await this.#producer.flush();
    await this.#watchdog.watch('write', () => task.write({ ...batch, records }));
    await Promise.all(this.#rejections);
    this.#current = [];
    if (context.signal.aborted) return;
    health.progressed(records.length - this.#rejections.length, this.#deadLetterCount);
    useTopic(batch.topic);
  }

  reject(record: SinkRecord, reason: unknown): Promise<void> {
    const rejection = this.#reject(record, reason);
    rejection.catch(this.#attempt.fail);
    this.#rejections.push(rejection);
    return rejection;
  }

  destroy(): void {
    this.#producer.destroy();
  }

  async #reject({ origin }: SinkRecord, reason: unknown): Promise<void> {
    const consumed = this.#current.find(({ offset }) => offset === origin.offset);
    if (consumed?.topic !== origin.topic || consumed.partition !== origin.partition)
      throw new Error('the connector rejected a record that is not in its current batch');
    await this.#producer.send(await this.#letterFor(consumed, 'TASK_PUT', reason));
    this.#watchdog.renew();
  }

  async #decode(batch: readonly ConsumerRecord[]): Promise<readonly SinkRecord[]> {
    const { keyConverter, valueConverter, transform } = this.#attempt.config;
    const records: SinkRecord[] = [];
    for (const consumed of batch) {
      let stage: Stage = 'KEY_CONVERTER';
      try {
        let key = consumed.key === null ? nullData : keyConverter.decode(consumed.key, consumed);
        if (key instanceof Promise) key = await key;
        stage = 'VALUE_CONVERTER';
        let value = consumed.value === null ? nullData : valueConverter.decode(consumed.value, consumed);
        if (value instanceof Promise) value = await value;
        stage = 'TRANSFORMATION';
        const record = sinkRecord(consumed, key, value);
        const result = transform(record);
        if (result !== null)
          records.push(result === record ? record : { key: null, ...withPlainData(result), origin: record.origin });
      } catch (error) {
        await this.#producer.write(await this.#letterFor(consumed, stage, error));
      }
    }
    return records;
  }

  #letterFor(consumed: ConsumerRecord, stage: Stage, error: unknown) {
    const { topic, key, value } = consumed;
    const headers = consumed.headers.map((header) => [header.name, header.value] as const);
    this.#deadLetterCount++;
    return this.#deadLetters.letterFor({ record: { topic, key, value, headers }, origin: consumed, stage, error });
  }
}

function sinkRecord({ topic, partition, offset, timestamp, headers }: ConsumerRecord, key: Data, value: Data): SinkRecord {
  return {
    topic,
    partition,
    key: key.value,
    keySchema: key.schema,
    value: value.value,
    valueSchema: value.schema,
    timestamp: timestamp < 0 ? undefined : timestamp,
    headers: headers.map((header) => ({ key: header.name, value: header.value })),
    origin: { topic, partition, offset },
  };
}
