// Lets a command wait until its effect is visible on this node (docs/internals/cluster.md#commands).
//
// Say the controller responds that entry 41 has created a topic. This node may not have that entry yet, and a client that used
// the topic now would not find it. So there are two waits. The entry is *applied* once it is in this node's image. It is
// *published* once the shards and gateways have acted on it too.

import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Delta } from '../metadata/reducer.js';
import type { MetadataPublisher } from '../publisher/publisher.js';
import type { RaftHost } from '../raft/host.js';

/** How many recent entries can be waited for by index. Older ones count as published. */
const recentMax = 1024;
/** A committed entry reaches every connected node within a round trip, so 10 s without it means that this node is cut off. */
const waitTicksMax = 100;

interface Waiter {
  readonly index: number;
  readonly done: (failure: Failure | undefined) => void;
  ticks: number;
}

/** Passes applied entries to the publisher, and tells a waiter when this node's shards and gateways have taken one in. */
export class Publications {
  readonly #raft: RaftHost;
  readonly #publisher: MetadataPublisher;
  /** The publisher's change number for each recent entry, in log order. */
  readonly #recent: { readonly index: number; readonly number: number }[] = [];
  /** Waiters for entries that are not applied yet. The limits on requests bound their number. */
  #waiters: Waiter[] = [];

  constructor(raft: RaftHost, publisher: MetadataPublisher) {
    this.#raft = raft;
    this.#publisher = publisher;
  }

  publish({ before, after, touched }: Delta): void {
    this.#recent.push({ index: this.#raft.appliedIndex, number: this.#publisher.update(before, after, touched) });
    if (this.#recent.length > recentMax) this.#recent.shift();
  }

  /** Calls back once the entry at `index` is published. `topicId` selects the topic whose failure on a shard is reported. */
  wait(index: number, topicId: TopicId | undefined, done: Waiter['done']): void {
    this.waitUntilApplied(index, (failure) => {
      const entry = this.#recent.findLast((recent) => recent.index <= index);
      if (failure !== undefined || entry === undefined) done(failure);
      else this.#publisher.wait(entry.number, topicId, done);
    });
  }

  /**
   * Calls back once the entry at `index` is applied. The gateways have then been sent its changes of leaders, whatever the shards
   * do.
   */
  waitUntilApplied(index: number, done: Waiter['done']): void {
    this.#waiters.push({ index, done, ticks: 0 });
    this.review();
  }

  review(): void {
    for (const { done } of this.#take(({ index }) => index <= this.#raft.appliedIndex)) done(undefined);
  }

  tick(): void {
    for (const { done } of this.#take((waiter) => ++waiter.ticks >= waitTicksMax)) done({ error: 'timed-out' });
  }

  stop(): void {
    for (const { done } of this.#take(() => true)) done({ error: 'shutting-down' });
  }

  #take(isWanted: (waiter: Waiter) => boolean): readonly Waiter[] {
    const taken = new Set(this.#waiters.filter(isWanted));
    this.#waiters = this.#waiters.filter((waiter) => !taken.has(waiter));
    return [...taken];
  }
}
