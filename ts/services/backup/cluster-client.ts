import { setTimeout as sleep } from 'node:timers/promises';
import { type Admin, type FetchBatchesOptions, MillraceError, type StoredBatches } from '@millrace/client';
import { errorForName } from '@millrace/client/internal/core/errors';
import { backoffMs } from '@millrace/common/backoff';
import { backupsPath } from '@millrace/protocol/admin/backup';
import { type ErrorName, errors } from '@millrace/protocol/errors';
import { BackupError } from './job.js';

type Method = 'GET' | 'POST' | 'PUT' | 'DELETE';

/** Sends one REST request to some node. Throws a retriable error if the node cannot be reached. */
export type SendRequest = (method: Method, path: string, body?: object) => Promise<{ status: number; text: string }>;

const onlySuperUsers = 'only a super user may make or restore backups; log in as one with --user';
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
  readonly #send: SendRequest;
  readonly #signal: AbortSignal;

  constructor(admin: Admin, send: SendRequest, signal: AbortSignal) {
    this.#admin = admin;
    this.#send = send;
    this.#signal = signal;
  }

  /** `attempt` must be safe to repeat. */
  async call<T>(attempt: (admin: Admin) => Promise<T>, isRetriable = isTransient): Promise<T> {
    const deadlineMs = performance.now() + outageMsMax;
    for (let count = 0; ; count++) {
      this.#signal.throwIfAborted();
      try {
        return await attempt(this.#admin);
      } catch (error) {
        if (!isRetriable(error) || performance.now() > deadlineMs) throw error;
      }
      await sleep(backoffMs(backoff, count, Math.random));
    }
  }

  /** Calls a route below /api/v1/backups. */
  request<T>(method: Method, path: string, body?: object): Promise<T> {
    return this.call(() => this.requestOnce<T>(method, path, body));
  }

  async requestOnce<T>(method: Method, path: string, body?: object): Promise<T> {
    const { status, text } = await this.#send(method, backupsPath + path, body);
    if (status === 200) return JSON.parse(text);
    const { name, message } = Object(text.startsWith('{') && JSON.parse(text).error);
    if (String(name).endsWith('-authorization-failed')) throw new BackupError(onlySuperUsers);
    if (Object.hasOwn(errors, name)) throw errorForName(name, message);
    const problem = `${method} ${backupsPath}${path} returned HTTP ${status}`;
    if (status === 503) throw errorForName('overloaded', problem);
    throw new BackupError(`${problem}: ${status === 404 ? 'the node is too old for backups; upgrade it' : (message ?? text)}`);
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
