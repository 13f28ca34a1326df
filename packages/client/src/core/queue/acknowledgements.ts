import { sleep } from '@millrace/common/async';
import type { AcknowledgedRange } from '@millrace/protocol/proto/generated/messages';
import { type AcknowledgeType, acknowledgeTypes } from '@millrace/protocol/shares';
import { type Context, retryDelayMs } from '../context.js';
import { fromWireError, type MillraceError, toMillraceError } from '../errors.js';

// Reports to the node what a queue worker (queue.ts), a member of a share group, has done with its records: accepted, released or
// rejected them, or renewed their locks. The node locks each record for one worker for a limited time.
//
// Adjacent offsets with the same outcome are merged while they wait, so accepting 5, 6 and 7 sends the one range 5 to 7. A range
// that fails with a retriable error is sent again for as long as a lock lasts.

/** Records of one partition whose locks end together, so that an acknowledgement succeeds or fails for all of them. */
export interface Lock {
  readonly memberId: string;
  readonly topicId: Uint8Array;
  readonly partition: number;
  /** Identifies the three fields above. */
  readonly key: string;
  readonly durationMs: number;
  /** When the records were asked for, on the monotonic clock. */
  readonly requestedAt: number;
}

export type Details = Partial<Pick<AcknowledgedRange, 'delayMs' | 'error' | 'isUnprocessed' | 'deliveryCount'>>;

interface Range {
  readonly lock: Lock;
  readonly first: number;
  last: number;
  readonly type: AcknowledgeType;
  readonly details: Details;
  readonly done: Promise<void>;
  /** When the first attempt failed, on the monotonic clock. */
  failedAt?: number;
  settle(error?: unknown): void;
}

/**
 * The node's quota `quota.request.element.rate` throttles requests with more than 1,000 elements, and counts a range as three.
 * 300 ranges stay below that.
 */
const rangesPerRequestMax = 300;
const retryDelayMsMax = 500;
const detailNames = ['delayMs', 'error', 'isUnprocessed', 'deliveryCount'] as const;

/** Sends a queue's acknowledgements, one request at a time. The locked records bound how many can wait. */
export class Acknowledgements {
  readonly #context: Context;
  readonly #groupId: string;
  #waiting: Range[] = [];
  #sending: Promise<void> | undefined;

  constructor(context: Context, groupId: string) {
    this.#context = context;
    this.#groupId = groupId;
  }

  /** The returned promise need not be handled. */
  add(lock: Lock, first: number, last: number, type: AcknowledgeType, details: Details = {}): Promise<void> {
    const previous = this.#waiting.at(-1);
    if (
      previous?.lock === lock &&
      previous.type === type &&
      previous.failedAt === undefined &&
      detailNames.every((name) => previous.details[name] === details[name]) &&
      previous.last + 1 === first
    ) {
      previous.last = last;
      return previous.done;
    }
    let settle: Range['settle'] = () => undefined;
    const done = new Promise<void>((resolve, reject) => {
      settle = (error) => (error === undefined ? resolve() : reject(error));
    });
    done.catch(() => undefined);
    this.#waiting.push({ lock, first, last, type, details, done, settle });
    this.#sending ??= Promise.resolve().then(() => this.#sendAll());
    return done;
  }

  /** Resolves once every acknowledgement has succeeded or failed. */
  async flush(): Promise<void> {
    await this.#sending;
  }

  async #sendAll(): Promise<void> {
    let failuresCount = 0;
    for (let oldest = this.#waiting[0]; oldest !== undefined; oldest = this.#waiting[0]) {
      const { memberId } = oldest.lock;
      const other = this.#waiting.findIndex(({ lock }, index) => lock.memberId !== memberId || index === rangesPerRequestMax);
      const sent = this.#waiting.splice(0, other < 0 ? rangesPerRequestMax : other);
      const errors = await this.#send(oldest.lock, sent).catch((error: unknown) => sent.map(() => toMillraceError(error)));
      const now = this.#context.clock.monotonicMs();
      const retried = sent.filter((range, index) => {
        const error = errors[index];
        if (error?.retriable) range.failedAt ??= now;
        const isRetried = error?.retriable === true && now < (range.failedAt ?? now) + range.lock.durationMs;
        if (!isRetried) range.settle(error);
        return isRetried;
      });
      // The next request also carries the later ranges, so a partition without a leader does not hold up the others for long.
      this.#waiting.unshift(...retried);
      const retriable = errors.find((error) => error?.retriable);
      failuresCount = retried.length === 0 ? 0 : failuresCount + 1;
      if (retriable !== undefined && retried.length > 0)
        await sleep(this.#context.clock, Math.min(retryDelayMs(this.#context, retriable, failuresCount - 1), retryDelayMsMax));
    }
    this.#sending = undefined;
  }

  async #send({ memberId, durationMs }: Lock, sent: readonly Range[]): Promise<readonly (MillraceError | undefined)[]> {
    const ranges = sent.map(({ lock: { topicId, partition }, first, last, type, details, failedAt }) => ({
      topicId,
      partition,
      first,
      last,
      type: acknowledgeTypes.indexOf(type),
      isResent: failedAt !== undefined,
      ...details,
    }));
    const body = { acknowledge: { groupId: this.#groupId, memberId, ranges } };
    const { results } = await this.#context.connection.call(body, 'acknowledge', durationMs);
    return results.map(({ error }) => (error ? fromWireError(error) : undefined));
  }
}
