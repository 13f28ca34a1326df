import type { Clock } from '@millrace/common/clock';
import { retryOf } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Logger } from 'pino';
import type { HostResult } from '../../model/assignment.js';
import { LogDeduplicator } from '../../model/log-dedup.js';

/** Maximum number of partitions listed in one log line. */
const loggedPartitionsMax = 20;

type Failed = Extract<HostResult, { readonly failure: unknown }>;

/**
 * Logs the partitions that shards could not host or remove. A topic with thousands of partitions may be retried every
 * minute on a full disk that also holds the log, so one line covers all of its partitions and is not repeated while nothing
 * changes.
 */
export class ShardFailures {
  readonly #logDedup: LogDeduplicator;
  readonly #log: Pick<Logger, 'error'>;
  readonly #nameOf: (topicId: TopicId) => string | undefined;

  /** `nameOf` must also resolve deleted topics. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, log: Pick<Logger, 'error'>, nameOf: (topicId: TopicId) => string | undefined) {
    this.#logDedup = new LogDeduplicator(clock);
    this.#log = log;
    this.#nameOf = nameOf;
  }

  /** Reports a shard's complete results for one assignment. */
  report(shard: number, results: readonly HostResult[]): void {
    for (const [topicId, topicResults] of Map.groupBy(results, (result) => result.topicId)) {
      const dedupKey = `${shard} ${topicId}`;
      const kinds = Map.groupBy(topicResults.filter(isFailed), (result) => `${result.failure.error}: ${messageFor(result)}`);
      const summary = [...kinds].map(([kind, { length }]) => `${length} ${kind}`).join();
      if (kinds.size === 0) this.#logDedup.forget(dedupKey);
      else if (this.#logDedup.isNew(dedupKey, summary))
        for (const failed of kinds.values()) this.#logFailure(shard, topicId, failed);
    }
  }

  #logFailure(shard: number, topicId: TopicId, failed: readonly Failed[]): void {
    const [first] = failed;
    if (first === undefined) return;
    const partitions = failed.slice(0, loggedPartitionsMax).map(({ partition }) => partition);
    const fields = { shard, topic: this.#nameOf(topicId), topicId, partitionsCount: failed.length, partitions };
    this.#log.error({ ...fields, failure: first.failure }, messageFor(first));
  }
}

function isFailed(result: HostResult): result is Failed {
  return 'failure' in result;
}

function messageFor(result: Failed): string {
  if (result.isRemoval) return 'could not remove the files of a deleted topic';
  const what =
    'handle' in result ? 'could not apply the topic configuration; partitions are read-only' : 'partitions are offline';
  return retryOf(result.failure) === 'later' ? `${what}; retrying` : what;
}
