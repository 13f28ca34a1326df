// The part that lookups and pages of history share: a request that finds the ends of a topic's partitions as a barrier does, and
// then reads below them within a time limit.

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
  /** See `Action.isCurrentOnly`. */
  readonly isCurrentOnly?: boolean;
  /** The connection that the reads are charged to, or a `RequestFlow`. */
  readonly flow: Flow;
  /** Whether the client has stopped waiting for the result. */
  readonly isAbandoned?: (() => boolean) | undefined;
}

/** Below the 30 s after which the SDK gives up. The key index is built meanwhile, so a retry has less to scan. */
const timeoutMs = 25_000;
/** Fewer bytes are not counted against the memory for results. */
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

  /** Waits until the leaders of the needed partitions have reported their ends. */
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

  /** Steps that wait for a read never continue if the request ends first, so they cannot clean up by themselves. */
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
