import { timerMsMax } from '../arguments.js';
import { backoffMs } from '../backoff.js';
import { type MillraceError, toMillraceError } from '../errors.js';
import type { Member } from './member.js';
import { Ownership, type OwnershipHost } from './ownership.js';

/** How long a static member waits for the session of its predecessor to expire. It exceeds the longest session timeout. */
const instanceWaitMsMax = 70_000;

/** Keeps a consumer in its group: whenever its membership ends, it joins again as a new member. */
export class Membership {
  /** The current member and its partitions, or the last one while the consumer is joining again. */
  current: Ownership | undefined;
  readonly #host: OwnershipHost;
  #isClosed = false;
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
    const { connection, clock, retryBackoff, random } = this.#host.context;
    /** A member that the group may still know. */
    let previous: Member | undefined;
    let unreleasedSince: number | undefined;
    for (let failuresCount = 0; ; failuresCount++) {
      if (failuresCount > 1) await this.#wait(backoffMs(retryBackoff, failuresCount - 2, random));
      await connection.opened(timerMsMax);
      let failure = await previous?.leave().then(() => undefined, toMillraceError);
      if (this.#isClosed) return;
      if (failure === undefined) {
        const startedAt = clock.monotonicMs();
        this.current = new Ownership(this.#host);
        previous = this.current.member;
        failure = await previous.ended;
        if (previous.hasJoined && clock.monotonicMs() - startedAt > retryBackoff.maxMs) failuresCount = 0;
      }
      if (this.#isClosed) {
        if (failure.code !== 'closed') previous?.leave().catch(() => undefined);
        return;
      }
      unreleasedSince = failure.code === 'unreleased-instance-id' ? (unreleasedSince ?? clock.monotonicMs()) : undefined;
      if (isFinal(failure) || clock.monotonicMs() - (unreleasedSince ?? Number.POSITIVE_INFINITY) > instanceWaitMsMax)
        throw failure;
      if (failure.code !== 'closed') this.#host.onError(failure);
    }
  }

  #wait(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#cancelWait = this.#host.context.clock.after(delayMs, resolve);
    });
  }
}

/** A member ends with `closed` when it leaves because its node shuts down. If the client is closed, the next attempt fails. */
const isFinal = ({ retriable, code }: MillraceError) => !retriable && code !== 'unknown-member-id' && code !== 'closed';
