// The lifetime of one request that reads from a topic: a lookup of a key (lookup.ts), a page of history (history.ts) or a page of
// current rows (listing.ts). Each passes its own work to `TopicRead.start`. The generators (`Steps`) are like async functions
// that the thread can pause between steps to serve other clients.
//
// `TopicRead` responds exactly once: with the result, or with a failure after 25 s, when the connection closes, or when the
// records take too much memory. It then releases what the request holds, and checks the ACLs once more. `findEnds` tells the work
// how far it must read to see every acknowledged write.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { RecordFilter } from '@millrace/protocol/record-filter';
import type { TopicRoute } from '../../model/ports.js';
import type { Access } from '../authorization/access.js';
import { partitionAtIndex, type TopicEnds } from '../partitions/ends.js';
import { runningQueue } from '../requests/queue.js';
import type { Flow } from '../subscriptions/backpressure.js';
import { filterSize } from '../subscriptions/selection.js';
import { runSteps, type Steps, waitFor } from '../subscriptions/steps.js';
import type { LatestReads } from './latest-reads.js';

export interface TopicRequest {
  readonly topic: string;
  readonly access: Access;
  /** Set if the request returns only the current values of keys. Some tokens allow that, but not reading replaced values. */
  readonly isCurrentOnly?: boolean;
  /** The send state of the connection, which has the quota that the reads are charged to. A REST request has a `RequestFlow`. */
  readonly flow: Flow;
  /** Whether the client has stopped waiting for the result. */
  readonly isAbandoned?: (() => boolean) | undefined;
}

/**
 * The time limit is below the 30 s after which the SDK gives up. A request that times out on a large topic has started the
 * building of the topic's key index, so a retry has less to scan.
 */
const timeoutMs = 25_000;
/** A request may hold this many bytes of records without reserving memory for them. */
const countedSizeMin = 4096;
export const timedOut: Failure = {
  error: 'overloaded',
  message: `the records were not found within ${timeoutMs} ms, because the topic is large, a partition has no leader, or the client is over a quota; retry`,
};
const tooManyValues: Failure = {
  error: 'overloaded',
  message: "the records of this client's requests take too much memory; retry",
};
export const noLeader: Failure = { error: 'leader-not-available' };

export class TopicRead<T> {
  readonly reads: LatestReads;
  /** The filter, narrowed to the keys that the client may read. */
  readonly filter: RecordFilter;
  readonly #request: TopicRequest;
  readonly #queue = runningQueue();
  #done: ((result: Result<T, Failure>) => void) | undefined;
  /** These cancel the timeout, and release what the request holds. */
  readonly #cleanUps: ((() => void) | undefined)[] = [];
  #reservedSize = countedSizeMin;

  /** Runs `steps` for the result, unless `Access.checkFiltered` has rejected the filter. */
  static start<T>(
    reads: LatestReads,
    request: TopicRequest,
    filter: Result<RecordFilter, Failure>,
    steps: (read: TopicRead<T>) => Steps<Result<T, Failure>>,
    done: (result: Result<T, Failure>) => void,
  ): void {
    if (!filter.ok) return void done(filter);
    const read = new TopicRead(reads, request, filter.value, done);
    const run = function* () {
      read.#finish(yield* steps(read));
    };
    const giveUp = () => read.#finish(failed(timedOut));
    read.#cleanUps.push(reads.all.leaders.clock.after(timeoutMs, giveUp), read.#queue?.whenClosed(giveUp));
    runSteps(read.#queue ?? reads.all.feedPorts.stepQueue, run(), () => read.#finish(failed({ error: 'internal' })));
  }

  private constructor(
    reads: LatestReads,
    request: TopicRequest,
    filter: RecordFilter,
    done: (result: Result<T, Failure>) => void,
  ) {
    this.reads = reads;
    this.filter = filter;
    this.#request = request;
    this.#done = done;
  }

  /** Once this is false, the client has its response, and the steps should end with any result. */
  readonly isWanted = () => {
    if (this.#request.isAbandoned?.() === true) this.#finish(failed(timedOut));
    return this.#done !== undefined;
  };

  /**
   * Returns the log start and last stable offset of each partition. It first brings this node's metadata up to date, so that no
   * deposed leader answers, and retries until the leaders of all needed partitions have answered.
   */
  *findEnds(isNeeded = (_partition: number) => true): Steps<Result<TopicEnds, Failure>> {
    const { all, ends } = this.reads;
    const lookUp = (done: (result: Result<TopicEnds, Failure>) => void) => {
      const topic = all.leaders.routing.topic(this.#request.topic);
      if (topic === undefined) done(failed({ error: 'unknown-topic' }));
      else ends.lookUp(topic, (value) => done(ok(value)));
    };
    while (this.isWanted()) {
      const found = yield* waitFor<Result<TopicEnds, Failure>>((done) =>
        all.leaders.readCurrent(() => lookUp(done), done, filterSize(this.filter)),
      );
      if (!found.ok || !found.value.offsets.some((offset, at) => offset < 0 && isNeeded(partitionAtIndex(at)))) return found;
      if (all.leaders.isDraining) return failed(noLeader);
      yield* this.reads.pauseAfter(noLeader);
    }
    return failed(timedOut);
  }

  /** Returns the error if the topic has been deleted or recreated since its ends were found. */
  checkTopic({ name, topicId }: TopicRoute): Failure | undefined {
    const current = this.reads.all.leaders.routing.topic(name);
    return current?.topicId === topicId ? undefined : { error: current ? 'stale-topic-id' : 'unknown-topic' };
  }

  /** Reserves memory for this many bytes of records in total, or else ends the request. */
  hold(size: number): void {
    if (size <= this.#reservedSize || this.#queue === undefined || this.#done === undefined) return;
    const release = this.#queue.tryReserveResult(size - this.#reservedSize);
    this.#reservedSize = size;
    this.#cleanUps.push(release);
    if (release === undefined) this.#finish(failed(tooManyValues));
  }

  /**
   * Registers a function to call when the request ends. The work cannot rely on a `finally` block, because a generator that waits
   * for a read is never resumed if the request ends first.
   */
  atEnd(cleanUp: () => void): void {
    this.#cleanUps.push(cleanUp);
  }

  #finish(result: Result<T, Failure>): void {
    const done = this.#done;
    this.#done = undefined;
    for (const cleanUp of this.#cleanUps.splice(0)) cleanUp?.();
    if (done === undefined) return;
    // The ACLs may have changed meanwhile.
    const denial = this.#request.access.recheck(this.#request.topic, this.filter, this.#request.isCurrentOnly);
    done(denial === undefined ? result : failed(denial));
  }
}
