import type { Position, Prepare } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { messageOf } from '@millrace/common/result';
import type { Subtopology } from '../contract.js';
import type { StateDatabase } from '../state/database.js';
import { storeKeyOf } from '../state/table.js';
import { type Context, isFatal, warn } from './context.js';
import { watchedPrepareOnly } from './stuck-calls.js';

/** A topic partition, and the table that it is read into. */
export interface Feed {
  readonly table: string;
  readonly topic: string;
  readonly partition: number;
  readonly prepare?: Prepare | undefined;
}

export const taskIdOf = ({ id }: Subtopology, partition: number) => `${id}_${partition}`;

export const changelogsOf = ({ stores }: Subtopology, partition: number): Feed[] =>
  stores.map(({ name, changelogTopic, prepare }) => ({ table: name, topic: changelogTopic, partition, prepare }));

const progressIntervalMs = 2000;
const retryMs = 1000;
const openTransactionPollMs = 50;
/** How often a checkpoint's time is renewed while its topic gets no new records. */
export const checkpointRenewalMs = 60_000;

/**
 * Reads committed records into a database, from its checkpoints on. Each response is applied and committed with its checkpoint in
 * one synchronous step. So once the signal has aborted, the database is consistent and free for another user.
 */
export class Restorer {
  readonly database: StateDatabase;
  restoredRecords = 0;
  /** False until `catchUp` has finished, and again while the database is rebuilt. */
  isComplete = false;
  readonly #context: Context;
  readonly #name: string;
  readonly #feeds: readonly Feed[];
  readonly #signal: AbortSignal;
  #remainingOffsets = 0;

  constructor(context: Context, name: string, feeds: readonly Feed[], signal: AbortSignal) {
    this.database = context.directory.database(name, [...new Set(feeds.map(({ table }) => table))]);
    this.#context = context;
    this.#name = name;
    this.#feeds = feeds;
    this.#signal = signal;
  }

  get remainingOffsets(): number {
    return this.#remainingOffsets;
  }

  /**
   * Reads everything that was written before the call. With `awaitsTransactions`, that includes waiting for the transactions that
   * are open now. Retries until it succeeds or the signal aborts.
   */
  async catchUp(awaitsTransactions: boolean): Promise<void> {
    while (!this.#signal.aborted) {
      try {
        this.isComplete = await this.#attempt(awaitsTransactions);
        if (this.isComplete) return;
      } catch (error) {
        if (this.#signal.aborted) return;
        if (isFatal(error)) throw error;
        warn(this.#context, `cannot read the state of ${this.#name}, and will try again: ${messageOf(error)}`);
        await sleep(systemClock, retryMs, this.#signal);
      }
    }
  }

  /** Keeps the database current until the signal aborts. */
  async follow(intervalMs: number, onCaughtUp?: () => void): Promise<void> {
    while (!this.#signal.aborted) {
      await this.catchUp(false);
      onCaughtUp?.();
      await sleep(systemClock, intervalMs, this.#signal);
    }
  }

  /** Reads each feed to its current end. Returns false if the database was out of date and had to be discarded. */
  async #attempt(awaitsTransactions: boolean): Promise<boolean> {
    const startedAtMs = Date.now();
    const ends = await this.#endOffsets(awaitsTransactions);
    this.#signal.throwIfAborted();
    const problem = this.#feeds.map((feed) => this.#problemOf(feed)).find((each) => each !== undefined);
    if (problem !== undefined) return this.#discard(problem);
    const countRemaining = () => {
      this.#remainingOffsets = 0;
      for (const [feed, end] of ends) this.#remainingOffsets += Math.max(0, end - (this.#checkpointOf(feed)?.offset ?? 0));
    };
    countRemaining();
    const total = this.#remainingOffsets;
    const timer = setInterval(() => this.#reportProgress(total, Date.now() - startedAtMs), progressIntervalMs);
    try {
      for (const [feed, end] of ends) if (!(await this.#read(feed, end, startedAtMs, countRemaining))) return false;
      return true;
    } finally {
      clearInterval(timer);
    }
  }

  async #endOffsets(awaitsTransactions: boolean): Promise<ReadonlyMap<Feed, number>> {
    const isolation = awaitsTransactions ? 'read_uncommitted' : 'read_committed';
    const ends = new Map<Feed, number>();
    const lookups = [...new Set(this.#feeds.map(({ topic }) => topic))].map(async (topic) => {
      const feeds = new Map(this.#feeds.filter((feed) => feed.topic === topic).map((feed) => [feed.partition, feed]));
      const listed = await this.#context.client.admin.listOffsets(topic, 'end', [...feeds.keys()], { isolation });
      for (const { partition, offset, error } of listed) {
        if (error !== undefined) throw error;
        ends.set(feeds.get(partition) as Feed, offset);
      }
    });
    await Promise.all(lookups);
    return ends;
  }

  #problemOf(feed: Feed): string | undefined {
    const checkpoint = this.#checkpointOf(feed);
    // While following a topic, allow two checkpoint renewals. A shorter retention would cause one rebuild after another.
    const retentionMs = Math.max(
      this.#context.topics.tombstoneRetentionMs(feed.topic),
      this.isComplete ? 2 * checkpointRenewalMs : 0,
    );
    if (checkpoint === undefined || checkpoint.offset === 0 || Date.now() - checkpoint.currentAtMs <= retentionMs)
      return undefined;
    return `it is older than the delete.retention.ms of ${feed.topic}, so it may have missed deletions`;
  }

  /**
   * Reads one feed up to `end`. The first call always fetches, because only that shows whether the checkpoint is still in
   * the log. If compaction removes an unread record in favor of one beyond `end`, this reads on to that one.
   */
  async #read(feed: Feed, end: number, startedAtMs: number, onProgress: () => void): Promise<boolean> {
    const { client, metrics } = this.#context;
    const { topic, partition } = feed;
    const table = this.database.table(feed.table);
    const valueDeserializer = watchedPrepareOnly(this.#context.stuckCalls, feed.prepare);
    for (let until = end; ;) {
      const checkpoint = this.#checkpointOf(feed);
      const offset = checkpoint?.offset ?? 0;
      if (this.isComplete && offset === until && startedAtMs - (checkpoint?.currentAtMs ?? 0) < checkpointRenewalMs) return true;
      const from = checkpoint ? ({ topicId: checkpoint.topicId, offset, leaderEpoch: undefined } as Position) : 0;
      const { records, next, event, replacedBelow } = await fetch(client, {
        topic,
        partition,
        offset: from,
        valueDeserializer,
        signal: this.#signal,
      });
      this.#signal.throwIfAborted();
      if (event !== undefined && offset > 0)
        return this.#discard(`${topic}-${partition} no longer has its offset ${offset} (${event.type})`);
      let count = 0;
      for (const { key, value } of records) {
        if (key !== null) table.set(storeKeyOf(key), value);
        count++;
      }
      until = Math.max(until, replacedBelow);
      const isDone = next.offset >= until;
      const currentAtMs = isDone || offset === 0 ? startedAtMs : (checkpoint?.currentAtMs ?? 0);
      this.database.setCheckpoint(feed.table, partition, { topicId: next.topicId, offset: next.offset, currentAtMs });
      this.database.commit();
      this.restoredRecords += count;
      metrics.restored.add(count);
      onProgress();
      if (isDone) return true;
      if (next.offset === offset) await sleep(systemClock, openTransactionPollMs, this.#signal);
      this.#signal.throwIfAborted();
    }
  }

  #checkpointOf({ table, partition }: Feed) {
    return this.database.checkpoint(table, partition);
  }

  #discard(reason: string): false {
    warn(this.#context, `rebuilding the local state of ${this.#name}: ${reason}`);
    this.isComplete = false;
    this.database.clear();
    this.database.commit();
    return false;
  }

  #reportProgress(total: number, elapsedMs: number): void {
    const name = this.#name;
    const remainingOffsets = this.#remainingOffsets;
    if (remainingOffsets === 0) return;
    const restoredOffsets = total - remainingOffsets;
    const remainingMs = restoredOffsets > 0 ? Math.round((elapsedMs * remainingOffsets) / restoredOffsets) : undefined;
    const estimate = remainingMs === undefined ? '' : `, about ${Math.ceil(remainingMs / 1000)} s left`;
    const message = `restoring ${name}: ${restoredOffsets} of ${total} offsets${estimate}`;
    this.#context.settings.onEvent({ type: 'restoring', message, name, restoredOffsets, remainingOffsets, remainingMs });
  }
}
