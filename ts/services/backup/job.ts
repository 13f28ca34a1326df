// What creating, verifying, pruning and restoring a backup have in common. Each such operation is a *job*, and its functions pass
// around one `Job`, with the bucket (`store`), the encryption keys, the signal that cancels it, and its progress.

import type { ObjectStore } from '@millrace/common/s3/client';
import type { S3Error } from '@millrace/common/s3/errors';
import type { S3Address } from '@millrace/common/s3/settings';
import type { Keyring } from './bucket/encryption.js';

export class JobProgress {
  /** Bytes of records that have been copied or checked. */
  size = 0;
  /** Units of work. The total can grow while the job runs. */
  doneCount = 0;
  totalCount = 0;

  /** The fraction of the work that is done, from 0 to 1. */
  get part(): number {
    return Math.min(1, this.doneCount / Math.max(1, this.totalCount));
  }
}

export interface Job {
  readonly store: ObjectStore;
  /** The URL of the server that holds `store`. */
  readonly endpoint: string;
  /** The operator's keys. Without them, new backups are not encrypted. */
  readonly keyring?: Keyring | undefined;
  readonly signal: AbortSignal;
  readonly progress: JobProgress;
  /** The default is the system clock. */
  readonly wallMs?: () => number;
  /**
   * Returns the bucket of tiered storage that a backup refers to. Throws if neither the request nor the operator named its
   * server.
   */
  openTier(location: S3Address): ObjectStore;
  /** Tells the operator of something that does not stop the job. */
  notify(message: string): void;
}

/**
 * Calls `task` for each item, `countMax` at a time. After a failure it starts no more, and waits for the others before it throws.
 */
export async function forEachConcurrently<Item>(
  items: Iterable<Item> | AsyncIterable<Item>,
  countMax: number,
  task: (item: Item) => Promise<unknown>,
): Promise<void> {
  const queue = (async function* () {
    yield* items;
  })();
  const errors: unknown[] = [];
  const work = async () => {
    for await (const item of queue) {
      if (errors.length > 0) return;
      await task(item).catch((error) => errors.push(error));
    }
  };
  await Promise.all(Array.from({ length: countMax }, () => work().catch((error) => errors.push(error))));
  if (errors.length > 0) throw errors[0];
}

/** Marks a promise that is awaited later or never, so that its failure is not an unhandled rejection meanwhile. */
export function inBackground<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined);
  return promise;
}

export function totalSize(items: readonly { readonly size: number }[]): number {
  return items.reduce((sum, { size }) => sum + size, 0);
}

/** Repeats a task whose failures do not matter, never twice at once. The returned function stops it and waits for it. */
export function repeatEvery(intervalMs: number, task: () => Promise<unknown>): () => Promise<void> {
  let running: Promise<void> | undefined;
  const onSettled = () => {
    running = undefined;
  };
  const timer = setInterval(() => {
    running ??= task().then(onSettled, onSettled);
  }, intervalMs);
  return async () => {
    clearInterval(timer);
    await running;
  };
}

/** Returns a listener for failed S3 requests, which reports the first one that stalls or is retried, and no later ones. */
export function firstRetryNotifier(notify: Job['notify']): (error: S3Error | undefined) => void {
  let hasNotified = false;
  return (error) => {
    if (hasNotified || !(error?.isRetriable || error?.kind === 'stalled')) return;
    hasNotified = true;
    notify(`retrying: ${error.message}`);
  };
}
