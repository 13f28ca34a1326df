import type { AcknowledgedRange } from '@millrace/protocol/proto/generated/messages';
import { type AcknowledgeType, acknowledgeTypes } from '@millrace/protocol/shares';
import { type Context, withRetries } from '../context.js';
import { fromWireError } from '../errors.js';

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

export type Details = Partial<Pick<AcknowledgedRange, 'delayMs' | 'error' | 'isUnprocessed'>>;

interface Range {
  readonly lock: Lock;
  readonly first: number;
  last: number;
  readonly type: AcknowledgeType;
  readonly details: Details;
  readonly done: Promise<void>;
  settle(error?: unknown): void;
}

/** A range counts as three elements, and `quota.request.element.rate` throttles requests with more than 1,000. */
const rangesPerRequestMax = 300;
const detailNames = ['delayMs', 'error', 'isUnprocessed'] as const;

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
    for (let oldest = this.#waiting[0]; oldest !== undefined; oldest = this.#waiting[0]) {
      const { memberId, durationMs } = oldest.lock;
      const other = this.#waiting.findIndex(({ lock }, index) => lock.memberId !== memberId || index === rangesPerRequestMax);
      const sent = this.#waiting.splice(0, other < 0 ? rangesPerRequestMax : other);
      const ranges = sent.map(({ lock: { topicId, partition }, first, last, type, details }) => ({
        topicId,
        partition,
        first,
        last,
        type: acknowledgeTypes.indexOf(type),
        ...details,
      }));
      const body = { acknowledge: { groupId: this.#groupId, memberId, ranges } };
      try {
        const { results } = await withRetries(this.#context, durationMs, (ms) =>
          this.#context.connection.call(body, 'acknowledge', ms),
        );
        for (const [index, { settle }] of sent.entries()) {
          const error = results[index]?.error;
          settle(error ? fromWireError(error) : undefined);
        }
      } catch (error) {
        for (const { settle } of sent) settle(error);
      }
    }
    this.#sending = undefined;
  }
}
