// Tells a waiting admin request when a metadata change has taken effect on this node. publisher.ts numbers each change here.
//
// Say change 7 creates a topic with partitions on shards 0 and 1 (a *shard* is the store of one data thread). When both shards
// have created their files, the topic is added to the *view*, the routing table of the gateways that serve clients. If that makes
// view version 12, change 7 is complete once every gateway has acknowledged version 12.

import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';

interface Waiter {
  readonly topicId: TopicId | undefined;
  readonly done: (failure: Failure | undefined) => void;
}

/**
 * A committed change that is propagating on this node. First the shards apply it, then the gateways route by it, and then
 * its waiters are notified.
 */
interface PendingChange {
  readonly number: number;
  /** The topics that the change's assignments concern. */
  readonly assigned: ReadonlySet<TopicId>;
  readonly shardsLeft: Set<number>;
  /** The view version that the gateways must reach. `undefined` while shards are still applying the change. */
  version: number | undefined;
  /** Topics for which a shard reported a failure. */
  readonly failures: Map<TopicId, Failure>;
  readonly waiters: Waiter[];
}

/** Called when all shards are done. Publishes the change and returns its view version. */
type Publish = (number: number, assigned: ReadonlySet<TopicId>) => number;

/** Tracks committed changes until the shards and gateways have applied them. They may complete in any order. */
export class PendingChanges {
  readonly #publish: Publish;
  readonly #pending = new Map<number, PendingChange>();
  #lastNumber = 0;
  #appliedVersion = 0;

  constructor(publish: Publish) {
    this.#publish = publish;
  }

  get count(): number {
    return this.#pending.size;
  }

  /** Starts tracking a change. Returns the number with which shards acknowledge it. */
  add(assigned: ReadonlySet<TopicId>, shards: Iterable<number>): number {
    this.#lastNumber += 1;
    const number = this.#lastNumber;
    this.#pending.set(number, {
      number,
      assigned,
      shardsLeft: new Set(shards),
      version: undefined,
      failures: new Map(),
      waiters: [],
    });
    return number;
  }

  /** Calls back once the change has fully propagated. `topicId` selects the topic whose failure is reported. */
  wait(number: number, topicId: TopicId | undefined, done: (failure: Failure | undefined) => void): void {
    const change = this.#pending.get(number);
    if (change === undefined) done(undefined);
    else change.waiters.push({ topicId, done });
  }

  shardDone(number: number, shard: number, failures: Iterable<readonly [TopicId, Failure]>): void {
    const change = this.#pending.get(number);
    if (change === undefined || !change.shardsLeft.delete(shard)) return;
    for (const [topicId, failure] of failures) change.failures.set(topicId, failure);
    this.advance(number);
  }

  /** Publishes the change once no shard is outstanding, and completes it once no gateway is. */
  advance(number: number): void {
    const change = this.#pending.get(number);
    if (change === undefined || change.shardsLeft.size > 0) return;
    change.version ??= this.#publish(number, change.assigned);
    if (change.version > this.#appliedVersion) return;
    this.#pending.delete(number);
    for (const { topicId, done } of change.waiters.splice(0)) {
      done(topicId === undefined ? undefined : change.failures.get(topicId));
    }
  }

  /** Called when every gateway routes by this version. */
  viewApplied(version: number): void {
    this.#appliedVersion = Math.max(this.#appliedVersion, version);
    for (const { number, version: required } of [...this.#pending.values()]) {
      if (required !== undefined) this.advance(number);
    }
  }

  /** Fails all waiters, because no change will complete any more. */
  rejectAll(failure: Failure): void {
    const waiters = [...this.#pending.values()].flatMap((change) => change.waiters.splice(0));
    this.#pending.clear();
    for (const { done } of waiters) done(failure);
  }
}
