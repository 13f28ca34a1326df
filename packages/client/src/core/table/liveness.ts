// Works out whether a table or a stream is *live* (current) or *stale*. A table (table.ts) is a client's copy of the latest value
// of each key of a topic, and a stream (stream.ts) has a topic's newest records. Each owns a `Liveness`. The node first sends it
// a *load* with the existing contents, and then the changes.
//
// The node says in each message whether the table is live, but that is not enough. A frozen node says nothing more, and a busy
// client may read "live" long after it was sent. So the node also sends heartbeats, which the `TableLink` watches for the whole
// connection. Say they come every second, and the last was sent at 12:00:00. The table is stale from about 12:00:02, whatever the
// node said last. See "Live and stale" in docs/internals/tables.md.
//
// A *handover* is the orderly move to another node when the client's node shuts down. The table loads again there. It keeps its
// status for up to 1 s meanwhile, so that a rolling restart does not make it flicker.

import type { TableLink } from './link.js';
import type { TableSubscription, Update } from './subscription.js';

/**
 * A table or stream is `loading` until it has its first contents. It is `live` while the node confirms that it is at most 2 s
 * behind. Otherwise it is `stale`, and keeps its contents: while it reconnects, loads the keys of a new filter, or lacks a
 * partition.
 */
export type TableStatus = 'loading' | 'live' | 'stale' | 'closed';

/** The table is stale while a message that the node sent longer ago than this is still waiting to be applied. */
const unreadMsMax = 2000;
/** During a handover, the table keeps its status for at most this long while it waits for the new node's load. */
const handoverMs = 1000;

/**
 * Decides whether a table or a stream is live: its node has said so, the node's heartbeats are on time, and the client keeps up.
 */
export class Liveness {
  /** The subscription that serves the table at present. Each reconnect makes a new one. */
  subscription: TableSubscription | undefined;
  readonly #link: TableLink;
  /** When the contents were last current, on the monotonic clock. Undefined while the node says that they are live. */
  #behindSinceMs: number | undefined;
  /** Cancels the timer that limits a handover. Set only during one. */
  #cancelHandover: (() => void) | undefined;

  constructor(link: TableLink) {
    this.#link = link;
  }

  get lagMs(): number {
    const nowMs = this.#link.context.clock.monotonicMs();
    const sinceMs = Math.min(this.#behindSinceMs ?? nowMs, this.subscription?.unreadSinceMs ?? nowMs);
    return Math.round(Math.max(nowMs - sinceMs, this.#link.lagMs));
  }

  /** Returns the present status of a table that has loaded, given the status that it had so far. */
  statusAfter(previous: TableStatus): TableStatus {
    const nowMs = this.#link.context.clock.monotonicMs();
    const isRead = nowMs - (this.subscription?.unreadSinceMs ?? nowMs) <= unreadMsMax;
    // A stale table stays stale while an unread message says so. A node that was frozen sends "stale" and then a heartbeat, but
    // the heartbeat is handled first, because rows are applied asynchronously. The table would look live in between.
    if (this.#cancelHandover !== undefined || (previous === 'stale' && this.subscription?.hasUnreadStale)) return previous;
    return this.#behindSinceMs === undefined && !this.#link.isLate && isRead ? 'live' : 'stale';
  }

  /**
   * Takes note of what a message says about liveness. Returns false, and ignores the message, if it is an unfinished part of the
   * load during a handover. Such a part says nothing about the old contents, which the application still sees.
   */
  onUpdate({ message, sentMs }: Update): boolean {
    if (message.isPartial && this.#cancelHandover !== undefined) return false;
    this.endHandover();
    // A message that is not live may say how far behind the table is, and 0 means that the node does not know. An unfinished part
    // of a load does not replace an earlier time, because the application does not see its rows yet.
    if (message.isLive) this.#behindSinceMs = undefined;
    else if (message.lagMs > 0 && !(message.isPartial && this.#behindSinceMs)) this.#behindSinceMs = sentMs - message.lagMs;
    else this.#behindSinceMs ??= sentMs;
    return true;
  }

  /** Called when the subscription has ended. */
  interrupt(): void {
    this.endHandover();
    this.#behindSinceMs ??= this.#link.context.clock.monotonicMs() - this.lagMs;
  }

  startHandover(onTooLong: () => void): void {
    this.#cancelHandover ??= this.#link.context.clock.after(handoverMs, onTooLong);
  }

  endHandover(): void {
    this.#cancelHandover?.();
    this.#cancelHandover = undefined;
  }
}
