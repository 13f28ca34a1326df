// What all tables of one client share. A *table* is the client's copy of the latest value of each key of a topic, to which the
// node pushes changes. The client has one `TableLink`, and each table registers there through its `TableSubscription`
// (subscription.ts). So does each stream, which gets all records of a topic by the same protocol.
//
// The link routes each Rows message to its table, and watches the node's heartbeats. A node that is frozen or unreachable sends
// no rows, just like a quiet topic, so only a recent heartbeat shows that the tables are current.
//
// Say heartbeats come every second, and the last was sent at 12:00:00. The next is due at 12:00:01, and may be 1.01 s late. If
// none has arrived at 12:00:02.01, the link is *late*, and its tables report that they are stale. It stays late until a heartbeat
// arrives within 1.01 s of being sent.

import type { Heartbeat, Rows } from '@millrace/protocol/proto/generated/messages';
import { warn } from '../callbacks.js';
import type { MessageCodec } from '../connection/transport.js';
import type { Context } from '../context.js';

/** A table that is open on the node. */
export interface LinkedTable {
  /** Gets a message for this table. `sentMs` is when the node sent it, converted to the local monotonic clock. */
  onRows(rows: Rows, sentMs: number): void;
  /** Called at each heartbeat, and when one is overdue. */
  onLinkChanged(): void;
  /** The connection has ended. `isHandover` is true if its node is shutting down and a new connection is already open. */
  onLost(isHandover: boolean): void;
}

/** A heartbeat may be this late, or half its interval if that is longer. */
const toleranceMs = 1010;
/** A message delay below this is ordinary network jitter, and is not reported as lag. */
const jitterMs = 50;

export class TableLink {
  readonly context: Context;
  readonly messages: MessageCodec;
  /** By subscription id. */
  readonly tables = new Map<number, LinkedTable>();
  /** Whether a heartbeat is overdue. It is also true until the first heartbeat of a connection. */
  isLate = true;
  /** When the node sent its last heartbeat, on the local monotonic clock. */
  #heartbeatMs: number | undefined;
  /** How long the last message took to arrive. */
  #delayMs = 0;
  #cancelTimer: (() => void) | undefined;
  /** The callbacks that resolve the pending calls of `opened`. */
  readonly #waiting = new Set<() => void>();
  readonly #warnedTopics = new Set<string>();

  constructor(context: Context, messages: MessageCodec) {
    this.context = context;
    this.messages = messages;
    context.connection.listen({
      onNotification: (message) => {
        if (message.body === 'heartbeat') this.#onHeartbeat(message.heartbeat);
        if (message.body === 'rows')
          this.tables.get(message.rows.subscriptionId)?.onRows(message.rows, this.#sentMs(message.rows.sentAtMs));
      },
      onOpen: () => this.#wakeWaiting(),
      onEnd: () => this.#wakeWaiting(),
      onLost: (isHandover) => {
        for (const table of [...this.tables.values()]) table.onLost(isHandover);
        this.#cancelTimer?.();
        this.isLate = true;
      },
    });
  }

  /** Tells the developer, once for each topic, that retention will remove rows. */
  warnOfLostRows(topic: string): void {
    if (this.#warnedTopics.has(topic)) return;
    this.#warnedTopics.add(topic);
    const problem = `the rows of topic '${topic}' expire, because its retention deletes each one that is not written again`;
    const remedy = `run: millrace topic alter ${topic} --config cleanup.policy=compact`;
    warn(new Error(`${problem}; create a table's topic with the kind state, or ${remedy}`));
  }

  /**
   * How far the tables are behind the node: the age of the last heartbeat if the link is late, or else the last message's delay.
   */
  get lagMs(): number {
    if (this.isLate && this.#heartbeatMs !== undefined) return this.context.clock.monotonicMs() - this.#heartbeatMs;
    return this.#delayMs < jitterMs ? 0 : this.#delayMs;
  }

  /** Resolves when the connection is open or closed for good, or when the signal aborts. */
  async opened(signal: AbortSignal): Promise<void> {
    const { connection } = this.context;
    if (connection.welcome !== undefined || connection.isClosed || signal.aborted) return;
    await new Promise<void>((resolve) => {
      const wake = () => {
        this.#waiting.delete(wake);
        resolve();
      };
      this.#waiting.add(wake);
      signal.addEventListener('abort', wake);
    });
  }

  #wakeWaiting(): void {
    for (const wake of this.#waiting) wake();
  }

  #sentMs(nodeMs: number): number {
    const sentMs = this.context.connection.localTimeOf(nodeMs);
    this.#delayMs = Math.max(0, this.context.clock.monotonicMs() - sentMs);
    return sentMs;
  }

  #onHeartbeat({ nowMs, intervalMs }: Heartbeat): void {
    this.#heartbeatMs = this.#sentMs(nowMs);
    const allowedMs = Math.max(toleranceMs, intervalMs / 2);
    this.#cancelTimer?.();
    // A late link recovers only at a stricter limit than the one that made it late. Otherwise its tables would flap between live
    // and stale.
    const isLate = this.#delayMs > (this.isLate ? 0 : intervalMs) + allowedMs;
    if (!isLate) this.#cancelTimer = this.context.clock.after(intervalMs + allowedMs - this.#delayMs, () => this.#setLate(true));
    this.#setLate(isLate);
  }

  #setLate(isLate: boolean): void {
    this.isLate = isLate;
    // `suspect` pings the node. That finds a dead connection, and also corrects the estimate of the node's clock, in case a wrong
    // estimate has made the heartbeat look late.
    if (isLate && this.tables.size > 0) this.context.connection.suspect();
    for (const table of [...this.tables.values()]) table.onLinkChanged();
  }
}
