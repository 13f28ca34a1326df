import { backoffMs } from '@millrace/common/async';
import { timerMsMax } from '../arguments.js';
import { withRetries } from '../context.js';
import { type MillraceError, toMillraceError } from '../errors.js';
import { Ownership, type OwnershipHost } from './ownership.js';

/** Exceeds the longest session timeout. A static member waits this long for the session of its predecessor to expire. */
const sessionWaitMsMax = 70_000;

/** Keeps a consumer in its group: whenever its membership ends, it joins again as a new member. */
export class Membership {
  /** The current member and its partitions, or the last one while the consumer is joining again. */
  current: Ownership | undefined;
  readonly #host: OwnershipHost;
  #isClosed = false;
  /** Set while the consumer must stay out of the group. */
  #suspension: PromiseWithResolvers<void> | undefined;
  /** Failures since the last membership that lasted for a while. They set the backoff. */
  #failuresCount = 0;
  /** The time since which every join has failed because another process holds this `groupInstanceId`. */
  #instanceInUseSince: number | undefined;
  #cancelWait: () => void = () => undefined;

  constructor(host: OwnershipHost) {
    this.#host = host;
    this.#run().catch((error: unknown) => this.#isClosed || host.onFailed(error));
  }

  /** Leaves the group for good, after waiting up to `timeoutMs` for handlers. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true;
    this.#cancelWait();
    this.resume();
    await this.current?.leave(timeoutMs);
  }

  /** Leaves the group without waiting for handlers, and does not join again until `resume` is called. */
  suspend(reason: MillraceError): void {
    this.#suspension ??= Promise.withResolvers<void>();
    void this.current?.leave(0, reason);
  }

  resume(): void {
    this.#suspension?.resolve();
    this.#suspension = undefined;
  }

  async #run(): Promise<void> {
    const { connection, retryBackoff, random } = this.#host.context;
    while (!this.#isClosed) {
      // The first attempt after a failure is immediate.
      if (this.#failuresCount > 1) await this.#wait(backoffMs(retryBackoff, this.#failuresCount - 2, random));
      await connection.opened(timerMsMax);
      // The group may still count the previous member, which would keep its partitions until its session expires.
      const leaveFailure = await this.#leavePrevious().catch(toMillraceError);
      if (leaveFailure === undefined && this.#suspension !== undefined) await this.#suspension.promise;
      if (this.#isClosed && leaveFailure === undefined) return;
      this.#handleFailure(leaveFailure ?? (await this.#joinAndAwaitEnd()));
    }
    await this.#leaveLate();
  }

  async #leavePrevious(): Promise<undefined> {
    await this.#host.beforeRejoin?.();
    await this.current?.member.leave();
  }

  /**
   * Runs after `close`. If the last membership ended with an error, such as a lost connection, the group may not know that the
   * member is gone. This retries the leave request until it succeeds, the client closes or `sessionWaitMsMax` has passed.
   */
  async #leaveLate(): Promise<void> {
    const { context } = this.#host;
    const member = this.current?.member;
    if (member === undefined || (await member.ended).code === 'closed') return;
    await withRetries(context, sessionWaitMsMax, (ms) => context.connection.opened(ms).then(() => member.leave()));
  }

  /** Joins as a new member, and resolves with the reason when that membership ends. */
  async #joinAndAwaitEnd(): Promise<MillraceError> {
    const { clock, retryBackoff } = this.#host.context;
    const startedAt = clock.monotonicMs();
    this.current = new Ownership(this.#host);
    const { member } = this.current;
    const reason = await member.ended;
    const wasStable = member.hasJoined && clock.monotonicMs() - startedAt > retryBackoff.maxMs;
    if (wasStable) this.#failuresCount = 0;
    return reason;
  }

  /** Throws the error if joining again cannot help. Otherwise reports it. */
  #handleFailure(error: MillraceError): void {
    if (this.#isClosed) return;
    const now = this.#host.context.clock.monotonicMs();
    this.#failuresCount++;
    this.#instanceInUseSince = error.code === 'unreleased-instance-id' ? (this.#instanceInUseSince ?? now) : undefined;
    const hasWaitedTooLong = now - (this.#instanceInUseSince ?? now) > sessionWaitMsMax;
    if (isFinal(error) || hasWaitedTooLong) throw error;
    if (error.code !== 'closed') this.#host.onError(error);
  }

  #wait(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#cancelWait = this.#host.context.clock.after(delayMs, resolve);
    });
  }
}

/**
 * Whether joining again cannot help. The code `closed` is not final, because a member also ends with it when it leaves on
 * purpose: its node shuts down, or a handler is stuck. If the whole client was closed, `#run` ends anyway, at its next wait for
 * the connection.
 */
const isFinal = ({ retriable, code }: MillraceError) => !retriable && code !== 'unknown-member-id' && code !== 'closed';
