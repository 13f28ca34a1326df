import { appendTo, firstIndex } from '@millrace/common/collections';
import type { AcquiredRange, HeldRecords as Confirmed } from '@millrace/protocol/proto/generated/messages';
import type { Context } from '../context.js';
import { connectionLost, errorForName, type MillraceError, toMillraceError } from '../errors.js';
import type { Lock } from './acknowledgements.js';

// Watches the locks of a queue worker (queue.ts), which is a member of a share group. The node locks each record that the worker
// acquires for a limited time, and gives it to another worker if the lock expires or the worker goes silent.
//
// Each heartbeat lists the held offsets, and is also when the locks are checked. With a lock of 30 s, `onAging` is called from 10
// s on, so that the worker can renew the lock or give the record back. At 30 s without a renewal, `onLost` is called.

/** A record from when it is acquired until its acknowledgement has ended. */
export interface Held {
  readonly offset: number;
  readonly deliveryCount: number;
  lock: Lock;
  /** On the monotonic clock. */
  lockedUntil: number;
  /** Called repeatedly once a third of the lock's time has passed. */
  onAging?: (() => void) | undefined;
  onLost?: ((reason: MillraceError) => void) | undefined;
}

/**
 * Heartbeats per session timeout. It is one more than the node expects, so the node has to send a reminder only if this client's
 * timers are late.
 */
const beatsPerSession = 5;

const expired = () => errorForName('invalid-record-state', 'it has expired, or the group was reset');

/**
 * Tracks the records that a queue holds, and sends its heartbeats. A heartbeat keeps the membership and the locks from ending
 * after the session timeout, and lets a new leader restore the locks. Its response shows which locks are lost.
 */
export class HeldRecords {
  readonly all = new Set<Held>();
  readonly #context: Context;
  readonly #groupId: string;
  readonly #sessionTimeoutMs: number;
  readonly #memberId: () => string | undefined;
  readonly #stopListening: () => void;
  #intervalMs: number;
  #beatAt: number;
  /** When this process last ran again after a pause of about the session timeout. */
  #resumedAt = Number.NEGATIVE_INFINITY;
  #unansweredCount = 0;
  #cancelTimer: (() => void) | undefined;

  constructor(context: Context, groupId: string, sessionTimeoutMs: number, memberId: () => string | undefined) {
    this.#context = context;
    this.#groupId = groupId;
    this.#sessionTimeoutMs = sessionTimeoutMs;
    this.#memberId = memberId;
    this.#intervalMs = sessionTimeoutMs / beatsPerSession;
    this.#beatAt = context.clock.monotonicMs();
    this.#cancelTimer = context.clock.after(this.#intervalMs, this.#beat);
    const onEnd = (error: Error) => {
      for (const held of this.all) this.lose(held, toMillraceError(error));
      this.close();
    };
    this.#stopListening = context.connection.listen({ onOpen: this.#beat, onNotification: () => this.beatIfDue(), onEnd });
  }

  add(held: Held): void {
    const intervalMs = held.lock.durationMs / beatsPerSession;
    this.all.add(held);
    if (intervalMs >= this.#intervalMs) return;
    this.#intervalMs = intervalMs;
    this.#beat();
  }

  /** Call this between handlers. Several that block the event loop can run before any timer does. */
  beatIfDue(): void {
    if (this.#context.clock.monotonicMs() - this.#beatAt >= this.#intervalMs) this.#beat();
  }

  /**
   * Whether the record may already be with another member. Say this process was frozen for longer than the session timeout. The
   * node has then freed its locks, but a response with records that it requested earlier may still be waiting in the socket.
   */
  mayBeLost(held: Held): boolean {
    const { lock, lockedUntil } = held;
    this.beatIfDue();
    const hasPaused = lock.requestedAt < this.#resumedAt;
    return hasPaused || !this.all.has(held) || this.#context.clock.monotonicMs() >= lockedUntil;
  }

  lose(held: Held, reason: MillraceError): void {
    if (this.all.delete(held)) held.onLost?.(reason);
  }

  close(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#stopListening();
  }

  readonly #beat = (): void => {
    const { clock, connection } = this.#context;
    const now = clock.monotonicMs();
    if (this.#cancelTimer === undefined) return;
    this.#cancelTimer();
    this.#cancelTimer = clock.after(this.#intervalMs, this.#beat);
    if (now - this.#beatAt > 0.9 * this.#sessionTimeoutMs) this.#resumedAt = now;
    this.#beatAt = now;
    // The cluster frees the locks after one session timeout without a heartbeat. But missing responses may only mean that the
    // node is stalled, and the locks survive that. So the worker gives them up only after two session timeouts.
    const isCutOff =
      Math.min(this.#unansweredCount++ * this.#intervalMs, now - connection.lastMessageMs) > 2 * this.#sessionTimeoutMs;
    const byPartition = new Map<string, Held[]>();
    for (const held of this.all) {
      const { durationMs, key } = held.lock;
      if (now >= held.lockedUntil) this.lose(held, expired());
      else if (isCutOff) this.lose(held, connectionLost('no heartbeat was confirmed'));
      else {
        appendTo(byPartition, key, held);
        if (held.lockedUntil - now < (2 * durationMs) / 3) held.onAging?.();
      }
    }
    this.#send([...byPartition.values()]);
  };

  #send(lists: readonly (readonly Held[])[]): void {
    const partitions = lists.map((list) => ({ ...list[0]?.lock, ranges: rangesOf(list) }));
    const sessionTimeoutMs = this.#sessionTimeoutMs;
    const queueHeartbeat = { groupId: this.#groupId, memberId: this.#memberId(), partitions, sessionTimeoutMs };
    const onConfirmed = ({ error, ranges }: Confirmed, index: number) => {
      // The response lists the offsets that are still locked for this worker. After an error nothing is known, so all are kept.
      for (const held of error ? [] : (lists[index] ?? [])) {
        const range = ranges[firstIndex(ranges, ({ last }) => last >= held.offset)];
        if (range === undefined || range.first > held.offset) this.lose(held, expired());
      }
    };
    this.#context.connection.requestUntilLost({ queueHeartbeat }, 'queueHeartbeat').then(
      ({ results }) => {
        this.#unansweredCount = 0;
        results.forEach(onConfirmed);
      },
      // The next heartbeat is the retry.
      () => undefined,
    );
  }
}

/** An offset is listed twice if the worker has acquired it again while its release is unconfirmed. The later delivery counts. */
function rangesOf(list: readonly Held[]): readonly AcquiredRange[] {
  const ranges: { first: number; last: number; deliveryCount: number }[] = [];
  for (const { offset, deliveryCount } of [...list].sort((a, b) => a.offset - b.offset || b.deliveryCount - a.deliveryCount)) {
    const previous = ranges.at(-1);
    if (previous?.last === offset - 1 && previous.deliveryCount === deliveryCount) previous.last = offset;
    else if (previous?.last !== offset) ranges.push({ first: offset, last: offset, deliveryCount });
  }
  return ranges;
}
