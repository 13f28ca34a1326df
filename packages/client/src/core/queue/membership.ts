import { retry } from '@millrace/common/async';
import type { AcquireResponse, JoinQueueRequest } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { type Context, retryDelayMs } from '../context.js';
import { closedError, toMillraceError } from '../errors.js';

/** How long the node may wait for records before it responds. It is short enough for proxies that close silent connections. */
const waitMs = 10_000;

/** A queue's membership in its share group. It joins again, under a new id, when it loses its connection or is removed. */
export class QueueMembership {
  readonly #context: Context;
  readonly #request: Draft<JoinQueueRequest>;
  readonly #onLost: () => void;
  /** The id of the last attempt to join, until it is known to have left. */
  #memberId: string | undefined;
  /** The connection's session in which the member is in the group, or -1. */
  #session = -1;
  #joining: Promise<string> | undefined;
  #isClosed = false;

  constructor(context: Context, request: Draft<JoinQueueRequest>, onLost: () => void) {
    this.#context = context;
    this.#request = request;
    this.#onLost = onLost;
  }

  get memberId(): string | undefined {
    return this.#memberId;
  }

  /** Resolves with the member's id once it is in the group. Retries until that fails for good. */
  join(): Promise<string> {
    this.#joining ??= this.#retry(() => this.#joinOnce()).finally(() => {
      this.#joining = undefined;
    });
    return this.#joining;
  }

  /** Waits for records. The response may be empty. */
  acquire(maxRecords: () => number): Promise<readonly [memberId: string, requestedAt: number, AcquireResponse]> {
    return this.#retry(async () => {
      const memberId = await this.join();
      const acquire = { memberId, maxRecords: maxRecords(), maxWaitMs: waitMs };
      return [
        memberId,
        this.#context.clock.monotonicMs(),
        await this.#context.connection.request({ acquire }, 'acquire', 3 * waitMs),
      ] as const;
    });
  }

  /** Leaves the group for good. If that fails, the node does it when the connection closes. */
  async close(keepsRecords: boolean): Promise<void> {
    this.#isClosed = true;
    await this.suspend(keepsRecords);
  }

  /** Leaves the group until the next call of `join` or `acquire`. */
  async suspend(keepsRecords = false): Promise<void> {
    await this.#leave(keepsRecords).catch(() => undefined);
  }

  async #joinOnce(): Promise<string> {
    const { connection, random } = this.#context;
    if (this.#memberId !== undefined && this.#session === connection.session && connection.welcome !== undefined)
      return this.#memberId;
    await connection.opened(waitMs);
    // Remove the previous member id from the group first. If the node that it joined through has crashed, nothing else reports it
    // as gone, and its partitions would wait for its session timeout. `true` keeps the locks of the jobs that are still running.
    await this.#leave(true);
    if (this.#isClosed) throw closedError('the queue');
    const memberId = [0, 1, 2].map(() => random().toString(36).slice(2, 10)).join('');
    const { session } = connection;
    this.#memberId = memberId;
    await connection.request({ joinQueue: { ...this.#request, memberId } }, 'joinQueue');
    this.#session = session;
    return memberId;
  }

  async #leave(keepsRecords: boolean): Promise<void> {
    const memberId = this.#memberId;
    this.#session = -1;
    if (memberId === undefined) return;
    await this.#context.connection.request(
      { leaveQueue: { groupId: this.#request.groupId, memberId, keepsRecords } },
      'leaveQueue',
    );
    if (this.#memberId === memberId) this.#memberId = undefined;
  }

  #retry<T>(attempt: () => Promise<T>): Promise<T> {
    const unlessClosed = () => (this.#isClosed ? Promise.reject(closedError('the queue')) : attempt());
    return retry(this.#context.clock, unlessClosed, (thrown, failuresCount) => {
      const error = toMillraceError(thrown);
      // After a timeout, the node may still be waiting for records on behalf of this member.
      const isLost = error.code === 'unknown-member-id' || error.code === 'timed-out';
      if (this.#isClosed || this.#context.connection.isClosed || !(isLost || error.retriable)) throw error;
      if (isLost) {
        this.#session = -1;
        this.#onLost();
      }
      return retryDelayMs(this.#context, error, failuresCount);
    });
  }
}
