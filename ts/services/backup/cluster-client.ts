// Backups and restores use the cluster as a client does, through its admin API. They can run for hours, so this file retries the
// calls that fail for a passing reason, such as a change of leader.

import { type Admin, type FetchBatchesOptions, MillraceError, type StoredBatches } from '@millrace/client';
import { backoffMs, retry } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import type { ErrorName } from '@millrace/protocol/errors';

const outageMsMax = 120_000;
const backoff = { initialMs: 20, maxMs: 1000 };

export function hasCode(error: unknown, ...codes: readonly ErrorName[]): boolean {
  return error instanceof MillraceError && codes.some((code) => code === error.code);
}

export function isTopicGone(error: unknown): boolean {
  return hasCode(error, 'unknown-topic', 'stale-topic-id');
}

export function isTransient(error: unknown): boolean {
  return error instanceof MillraceError && error.retriable && !isTopicGone(error);
}

/** A job's access to the cluster. It waits through elections and restarts for up to two minutes. */
export class ClusterClient {
  readonly #admin: Admin;
  readonly #api: Admin;
  readonly #signal: AbortSignal;

  /** `admin` is the SDK's admin client, and `api` sends the REST operations. `api` must not retry by itself. */
  constructor(admin: Admin, api: Admin, signal: AbortSignal) {
    this.#admin = admin;
    this.#api = api;
    this.#signal = signal;
  }

  /** `attempt` must be safe to repeat. */
  call<T>(attempt: (admin: Admin) => Promise<T>, isRetriable = isTransient): Promise<T> {
    const deadlineMs = performance.now() + outageMsMax;
    const delayAfter = (error: unknown, failuresCount: number) =>
      isRetriable(error) && performance.now() <= deadlineMs ? backoffMs(backoff, failuresCount) : undefined;
    return retry(systemClock, () => attempt(this.#admin), delayAfter, this.#signal);
  }

  /** Like `call`, for the REST operations that backups need. */
  request<T>(attempt: (api: Admin) => Promise<T>): Promise<T> {
    return this.call(() => this.requestOnce(attempt));
  }

  requestOnce<T>(attempt: (api: Admin) => Promise<T>): Promise<T> {
    return attempt(this.#api);
  }

  fetchBatches(options: FetchBatchesOptions): Promise<StoredBatches> {
    return this.call((admin) => admin.fetchBatches(options));
  }

  /** Returns log starts or high watermarks, indexed by partition. By default, those of all partitions. */
  listOffsets(topic: string, at: 'beginning' | 'end', partitions: readonly number[] = []): Promise<readonly number[]> {
    return this.call(async (admin) => {
      const offsets: number[] = [];
      for (const { partition, offset, error } of await admin.listOffsets(topic, at, partitions, {
        isolation: 'read_uncommitted',
      })) {
        if (error !== undefined) throw new MillraceError(error.code, `${topic}-${partition}: ${error.message}`, error.retriable);
        offsets[partition] = offset;
      }
      return offsets;
    });
  }

  async offsetOf({ topic, partition }: { topic: string; partition: number }, at: 'beginning' | 'end'): Promise<number> {
    return (await this.listOffsets(topic, at, [partition]))[partition] ?? 0;
  }
}
