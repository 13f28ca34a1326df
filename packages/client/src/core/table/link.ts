import type { Heartbeat, Rows } from '@millrace/protocol/proto/generated/messages';
import { warn } from '../callbacks.js';
import type { MessageCodec } from '../connection/transport.js';
import type { Context } from '../context.js';

/** A table that is open on the node. */
export interface LinkedTable {
  /** `sentMs` is on the local monotonic clock. */
  onRows(rows: Rows, sentMs: number): void;
  /** Called at each heartbeat, and when one is overdue. */
  onLinkChanged(): void;
  onLost(isHandover: boolean): void;
}

/** A heartbeat may be this late, or half its interval if that is longer. */
const toleranceMs = 1010;
/** A smaller delay is part of the link's own latency, and is no lag. */
const jitterMs = 50;

/**
 * Routes the messages of a client's tables, and watches the node's heartbeats. A node that is frozen or cut off sends nothing, just
 * like a quiet topic, so only a recent heartbeat shows that the tables are current.
 */
export class TableLink {
  readonly context: Context;
  readonly messages: MessageCodec;
  /** By subscription id. */
  readonly tables = new Map<number, LinkedTable>();
  isLate = true;
  /** When the node sent its last heartbeat, and how long the last message took. */
  #heartbeatMs: number | undefined;
  #delayMs = 0;
  #cancelTimer: (() => void) | undefined;
  /** The tables that wait for the connection. */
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

  /** How far the link keeps the tables behind the node. */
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
    // A link that is late must be well within the limit again, or its tables would flap.
    const isLate = this.#delayMs > (this.isLate ? 0 : intervalMs) + allowedMs;
    if (!isLate) this.#cancelTimer = this.context.clock.after(intervalMs + allowedMs - this.#delayMs, () => this.#setLate(true));
    this.#setLate(isLate);
  }

  #setLate(isLate: boolean): void {
    this.isLate = isLate;
    // The response to a ping also corrects the estimate of the node's clock.
    if (isLate && this.tables.size > 0) this.context.connection.suspect();
    for (const table of [...this.tables.values()]) table.onLinkChanged();
  }
}
