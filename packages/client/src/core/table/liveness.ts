// Works out the status of a table or a stream.
//
// The node says in each message whether the table is live, but that is not enough. A frozen node says nothing more, and a busy
// client may read "live" long after it was sent. Say heartbeats come every second, and the last was sent at 12:00:00. The table
// is stale from about 12:00:02, whatever the node said last. See "Live and stale" in docs/internals/tables.md.

import type { TableLink } from './link.js';
import type { TableSubscription, Update } from './subscription.js';

/**
 * A table or stream is `loading` until it has its first contents. It is `live` while the node confirms that it is at most 2 s
 * behind. Otherwise it is `stale`, and keeps its contents: while it reconnects, loads the keys of a new filter, or lacks a
 * partition.
 */
export type TableStatus = 'loading' | 'live' | 'stale' | 'closed';

/** A message may stay unread for this long. */
const unreadMsMax = 2000;
/** After a handover, the status stays for this long without a message from the new node. */
const handoverMs = 1000;

/**
 * Decides whether a table or a stream is live: its node has said so, the node's heartbeats are on time, and the client keeps up.
 */
export class Liveness {
  /** The subscription that serves the table at present. Each reconnect makes a new one. */
  subscription: TableSubscription | undefined;
  readonly #link: TableLink;
  /** Set unless the node has said that the contents are live: the monotonic time at which they were last current. */
  #behindSinceMs: number | undefined;
  /** Set during a handover. */
  #cancelHandover: (() => void) | undefined;

  constructor(link: TableLink) {
    this.#link = link;
  }

  get lagMs(): number {
    const nowMs = this.#link.context.clock.monotonicMs();
    const sinceMs = Math.min(this.#behindSinceMs ?? nowMs, this.subscription?.unreadSinceMs ?? nowMs);
    return Math.round(Math.max(nowMs - sinceMs, this.#link.lagMs));
  }

  /** The status of loaded contents that had the status `previous`. */
  statusAfter(previous: TableStatus): TableStatus {
    const nowMs = this.#link.context.clock.monotonicMs();
    const isRead = nowMs - (this.subscription?.unreadSinceMs ?? nowMs) <= unreadMsMax;
    // A node that was frozen sends "stale" and then a heartbeat, which is handled first, because rows are applied asynchronously.
    if (this.#cancelHandover !== undefined || (previous === 'stale' && this.subscription?.hasUnreadStale)) return previous;
    return this.#behindSinceMs === undefined && !this.#link.isLate && isRead ? 'live' : 'stale';
  }

  /** Returns false for a part of the load that follows a handover, which says nothing about the contents so far. */
  onUpdate({ message, sentMs }: Update): boolean {
    if (message.isPartial && this.#cancelHandover !== undefined) return false;
    this.endHandover();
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
