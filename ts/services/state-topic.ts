// A key-value map that all nodes share, stored as JSON in a compacted topic with one partition. Every node has a copy in memory,
// and any node may update it.
//
// Say two nodes each decide on an update while the log ends at offset 40. Both ask to append at 40, and only the first succeeds.
// The other reads that update, and decides again. See docs/internals/services.md.
//
// Invariants:
//
// 1. `entries` is always the result of a prefix of the committed log.
// 2. An update is one batch, so its changes apply together or not at all.
// 3. The batch is appended only if the log still ends where it did when the update was decided. Updates from all nodes are
//    therefore serial, without a lock or an election.
// 4. Sending the same batch again is harmless because of (3). Its first record has a random write ID. The writer reads that
//    offset back, and so learns whether its own batch or another node's is there, even if the response was lost.

import { randomUUID } from 'node:crypto';
import { json, LimitExceededError, MillraceError, TimeoutError, text } from '@millrace/client';
import { rethrow } from '@millrace/client/internal/core/invalid-records';
import { type FetchOptions, type FetchResult, fetch } from '@millrace/client/low-level';
import { backoffMs, sleep } from '@millrace/common/async';
import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import { batchOf } from '@millrace/protocol/records/build';
import type { ServiceContext } from './service.js';

export interface StateUpdate<Value, Outcome> {
  /** A value of `null` deletes its key. */
  readonly changes: readonly (readonly [key: string, value: Value | null])[];
  readonly result: Outcome;
}

/** Called for every change in log order, including those that are read at start. `undefined` means that the key is absent. */
export type StateListener<Value> = (key: string, value: Value | undefined, previous: Value | undefined) => void;

export type StateTopicPorts = Pick<ServiceContext, 'client' | 'cluster' | 'clock' | 'log' | 'createServiceTopic' | 'restart'>;

const partition = 0;
const writeIdHeader = Buffer.from('write-id');
/** Less than the topic's `min.compaction.lag.ms`, so a writer finds its write ID before compaction can remove it. */
const timeoutMs = 30_000;
/** Far less than the topic's `delete.retention.ms`, so a reader restarts before it can miss a tombstone. */
const readOutageMsMax = 3_600_000;
const pollMs = 20_000;
const queuedUpdatesMax = 10_000;
const backoff = { initialMs: 4, maxMs: 500 };

export class StateTopic<Value> {
  readonly #ports: StateTopicPorts;
  readonly #topic: string;
  readonly #onChange: StateListener<Value> | undefined;
  readonly #entries = new Map<string, Value>();
  readonly #onProgress = new Set<() => void>();
  #topicId: TopicId | undefined;
  /** The next offset to apply. */
  #offset = 0;
  /** This node's latest write. `isApplied` is set when its ID is read back from the log. */
  #write: { readonly id: string; isApplied: boolean } | undefined;
  #lastUpdate: Promise<unknown> = Promise.resolve();
  #queuedCount = 0;

  /** Follows the topic in the background. While the topic does not exist, the map is empty. */
  constructor(ports: StateTopicPorts, topic: string, onChange?: StateListener<Value>) {
    this.#ports = ports;
    this.#topic = topic;
    this.#onChange = onChange;
    ports.cluster.onChange(() => this.#onViewChanged());
    this.#onViewChanged();
  }

  /** May lag behind other nodes' updates, and is incomplete until the first `sync` has resolved. */
  get entries(): ReadonlyMap<string, Value> {
    return this.#entries;
  }

  /** Whether this node leads the topic, and so does the service's cluster-wide work. During a failover two nodes may think so. */
  get isLeader(): boolean {
    const { view } = this.#ports.cluster;
    return view.topic(this.#topic)?.partitions[partition]?.leader === view.nodeId;
  }

  /** Resolves once `entries` has every update that the topic's leader had committed when this was called. */
  async sync(): Promise<void> {
    const deadlineMs = this.#ports.clock.monotonicMs() + timeoutMs;
    for (let attempt = 0; ; attempt++) {
      await this.#beforeAttempt(attempt, deadlineMs);
      // The node's view may lack the topic, so only the response shows that it does not exist.
      const isKnown = this.#topicId !== undefined;
      const ends = await this.#ports.client.admin.listOffsets(this.#topic, 'end', [partition]).catch((error: unknown) => {
        if (isKnown || !(error instanceof MillraceError && error.code === 'unknown-topic')) throw error;
      });
      if (ends === undefined) return;
      const [end] = ends;
      if (end !== undefined && end.error === undefined) return this.#until(() => this.#offset >= end.offset);
    }
  }

  /**
   * Reads, modifies and writes atomically. `decide` runs again whenever another node got ahead, so it must have no side
   * effects. When this resolves, `entries` has the changes. After a `TimeoutError` they may or may not be stored.
   */
  async update<Outcome>(decide: (entries: ReadonlyMap<string, Value>) => StateUpdate<Value, Outcome>): Promise<Outcome> {
    if (this.#queuedCount >= queuedUpdatesMax)
      throw new LimitExceededError('overloaded', `${queuedUpdatesMax} writes to ${this.#topic} are waiting; retry later`, true);
    const deadlineMs = this.#ports.clock.monotonicMs() + timeoutMs;
    const update = this.#lastUpdate.then(() => this.#update(decide, deadlineMs));
    this.#queuedCount += 1;
    this.#lastUpdate = Promise.allSettled([update]).then(() => this.#queuedCount--);
    return update;
  }

  async #update<Outcome>(decide: (entries: ReadonlyMap<string, Value>) => StateUpdate<Value, Outcome>, deadlineMs: number) {
    for (let attempt = 0; ; attempt++) {
      await this.#beforeAttempt(attempt, deadlineMs);
      await this.sync();
      const { changes, result } = decide(this.#entries);
      if (changes.length === 0) return result;
      if (this.#topicId === undefined) await this.ensureTopic();
      else if (await this.#append(changes, this.#topicId, deadlineMs)) return result;
    }
  }

  /** Creates the topic, or waits until this node learns that another has. Until then, `sync` has nothing to wait for. */
  async ensureTopic(): Promise<void> {
    if (this.#topicId !== undefined) return;
    await this.#ports.createServiceTopic(this.#topic);
    await this.#until(() => this.#topicId !== undefined);
  }

  /** Returns false if another node's update has taken the offset. */
  async #append(changes: StateUpdate<Value, unknown>['changes'], topicId: TopicId, deadlineMs: number): Promise<boolean> {
    const write = { id: randomUUID(), isApplied: false };
    this.#write = write;
    const expectedEndOffset = this.#offset;
    const batches = encodeChanges(changes, expectedEndOffset, write.id, Math.floor(this.#ports.clock.wallMs()));
    const isDecided = () => this.#offset > expectedEndOffset;
    for (let attempt = 0; !isDecided(); attempt++) {
      await this.#beforeAttempt(attempt, deadlineMs);
      try {
        await this.#ports.client.admin.importBatches({ topic: this.#topic, topicId, partition, expectedEndOffset, batches });
        await this.#until(isDecided);
      } catch (error) {
        if (!(error instanceof MillraceError) || !(error.retriable || error.code === 'offset-conflict')) throw error;
      }
    }
    return write.isApplied;
  }

  async #beforeAttempt(attempt: number, deadlineMs: number): Promise<void> {
    const { clock } = this.#ports;
    if (clock.monotonicMs() >= deadlineMs) throw this.#timeout();
    if (attempt > 0) await sleep(clock, backoffMs(backoff, attempt - 1));
  }

  #until(condition: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const cancel = this.#ports.clock.after(timeoutMs, () => {
        this.#onProgress.delete(check);
        reject(this.#timeout());
      });
      const check = () => {
        if (!condition()) return;
        this.#onProgress.delete(check);
        cancel();
        resolve();
      };
      this.#onProgress.add(check);
      check();
    });
  }

  #timeout(): TimeoutError {
    const message = `the topic ${this.#topic} was unavailable for ${timeoutMs / 1000} s`;
    return new TimeoutError('timed-out', message, true, 'check `millrace cluster status`');
  }

  #onViewChanged(): void {
    const topicId = this.#ports.cluster.view.topic(this.#topic)?.topicId;
    if (topicId === this.#topicId) return;
    if (this.#topicId !== undefined) this.#ports.restart(`${this.#topic} was deleted`);
    this.#topicId = topicId;
    void this.#follow();
    for (const check of this.#onProgress) check();
  }

  async #follow(): Promise<void> {
    const { client, clock, log, restart } = this.#ports;
    const topic = this.#topic;
    const options = { topic, partition, minBytes: 1, maxWaitMs: pollMs, keyDeserializer: text.deserialize, onError: rethrow };
    let position: FetchOptions['offset'] = 0;
    let lastReadMs = clock.monotonicMs();
    while (clock.monotonicMs() - lastReadMs < readOutageMsMax) {
      const fetched: FetchResult<string | null> | undefined = await fetch(client, { ...options, offset: position }).catch(
        (error: Error) => {
          log.debug({ topic, reason: error.message }, 'could not read a service topic; retrying');
          return undefined;
        },
      );
      if (fetched === undefined) {
        await sleep(clock, backoff.maxMs);
        continue;
      }
      if (fetched.event !== undefined && this.#offset > 0)
        return restart(`the log of ${topic} has changed (${fetched.event.type})`);
      this.#apply(fetched);
      position = fetched.next;
      lastReadMs = clock.monotonicMs();
    }
    restart(`${topic} has been unreadable for an hour`);
  }

  #apply({ records, next }: FetchResult<string | null>): void {
    for (const record of records) {
      const key = record.key ?? '';
      const value = json.deserialize<Value | null>(record.value) ?? undefined;
      const previous = this.#entries.get(key);
      if (value === undefined) this.#entries.delete(key);
      else this.#entries.set(key, value);
      const writeId = text.deserialize(record.headers[0]?.value ?? null, this.#topic);
      if (this.#write?.id === writeId) this.#write.isApplied = true;
      this.#onChange?.(key, value, previous);
    }
    this.#offset = next.offset;
    for (const check of this.#onProgress) check();
  }
}

function encodeChanges(changes: StateUpdate<unknown, unknown>['changes'], offset: number, writeId: string, timestamp: number) {
  const headers = [{ name: writeIdHeader, value: Buffer.from(writeId) }];
  const records = changes.map(([key, value], index) => ({
    timestamp,
    key: Buffer.from(key),
    value: json.serialize(value),
    headers: index === 0 ? headers : [],
  }));
  return batchOf(records, { baseOffset: offset as Offset });
}
