import { timerMsMax } from '../arguments.js';
import { backoffMs } from '../backoff.js';
import { type MillraceError, toMillraceError } from '../errors.js';
import { Ownership, type OwnershipHost } from './ownership.js';

/** How long a static member waits for the session of its predecessor to expire. It exceeds the longest session timeout. */
const instanceWaitMsMax = 70_000;

/** Keeps a consumer in its group: whenever its membership ends, it joins again as a new member. */
export class Membership {
  /** The current member and its partitions, or the last one while the consumer is joining again. */
  current: Ownership | undefined;
  readonly #host: OwnershipHost;
  #isClosed = false;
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
    await this.current?.leave(timeoutMs);
  }

  async #run(): Promise<void> {
    const { connection, retryBackoff, random } = this.#host.context;
    while (!this.#isClosed) {
      // The first attempt after a failure is immediate.
      if (this.#failuresCount > 1) await this.#wait(backoffMs(retryBackoff, this.#failuresCount - 2, random));
      await connection.opened(timerMsMax);
      // The group may still count the previous member, which would keep its partitions until its session expires.
      const leaveFailure = await this.current?.member.leave().then(() => undefined, toMillraceError);
      if (this.#isClosed) return;
      this.#handleFailure(leaveFailure ?? (await this.#joinAndAwaitEnd()));
    }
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
    // An error has cut `close` short, so the group has not been told yet.
    if (this.#isClosed && reason.code !== 'closed') member.leave().catch(() => undefined);
    return reason;
  }

  /** Throws the error if joining again cannot help. Otherwise reports it. */
  #handleFailure(error: MillraceError): void {
    if (this.#isClosed) return;
    const now = this.#host.context.clock.monotonicMs();
    this.#failuresCount++;
    this.#instanceInUseSince = error.code === 'unreleased-instance-id' ? (this.#instanceInUseSince ?? now) : undefined;
    const hasWaitedTooLong = now - (this.#instanceInUseSince ?? now) > instanceWaitMsMax;
    if (isFinal(error) || hasWaitedTooLong) throw error;
    if (error.code !== 'closed') this.#host.onError(error);
  }

  #wait(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#cancelWait = this.#host.context.clock.after(delayMs, resolve);
    });
  }
}

/** A member ends with `closed` when it leaves because its node shuts down. If the client is closed, the next attempt fails. */
const isFinal = ({ retriable, code }: MillraceError) => !retriable && code !== 'unknown-member-id' && code !== 'closed';
