import { type MetricsBuffer, MetricsWriter } from '@millrace/common/metrics/buffer';
import type { TopicId } from '@millrace/protocol/ids';
import type { Logger } from 'pino';
import type { CompactedLog } from '../../shard/cleaning.js';
import type { FinishedPass } from './scheduler.js';

/** A pass over less than this is logged only at debug level. Small internal topics have many. */
const notableSize = 16 << 20;

/** Turns the scheduler's events into metrics and log lines. */
export class CleanerReporter {
  readonly #metrics: MetricsWriter;
  readonly #log: Pick<Logger, 'debug' | 'info' | 'error'>;
  readonly #nameOf: (topicId: TopicId) => string | undefined;

  constructor(buffer: MetricsBuffer, log: Logger, nameOf: (topicId: TopicId) => string | undefined) {
    this.#metrics = new MetricsWriter(buffer);
    this.#log = log;
    this.#nameOf = nameOf;
  }

  onSurvey(logs: readonly CompactedLog[], uncleanableCount: number): void {
    this.#metrics.gauge('dirtySize').set(logs.reduce((sum, log) => sum + log.dirtySize, 0));
    this.#metrics.gauge('delay').set(logs.reduce((max, log) => Math.max(max, log.overdueMs), 0) / 1000);
    this.#metrics.gauge('uncleanable').set(uncleanableCount);
  }

  onPass({ log, plan, report, isSwapped, durationMs, failuresCount }: FinishedPass): void {
    const { outcome, problem, ...counts } = report;
    const name = { topic: this.#nameOf(log.topicId) ?? log.topicId, partition: log.partition };
    this.#metrics.counter('busyTime').add(durationMs / 1000);
    this.#metrics.counter('readSize').add(counts.readSize);
    this.#metrics.counter('writtenSize').add(counts.writtenSize);
    if (outcome === 'failed') {
      this.#metrics.counter('failedPasses').add();
      const text = 'cannot compact a partition; it still serves clients, but grows until a later attempt succeeds';
      this.#log.error({ ...name, problem, failuresCount }, text);
    }
    if (!isSwapped) return;
    this.#metrics.counter('passes').add();
    this.#metrics.counter('fullMaps').add(counts.isMapFull ? 1 : 0);
    this.#metrics.counter('removedRecords').add(counts.removedRecords);
    const fields = {
      ...name,
      inputSize: plan.inputSize,
      dirtySize: plan.dirtySize,
      ...counts,
      durationMs: Math.round(durationMs),
    };
    this.#log[plan.inputSize < notableSize ? 'debug' : 'info'](fields, 'compacted a partition');
  }
}
