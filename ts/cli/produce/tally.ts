import type { AckedDurability, BatchFailure, BatchMetadata, MillraceError, ProducerCallbacks } from '@millrace/client';
import { counted } from '../client/columns.js';

const durabilityDescriptions: Readonly<Record<AckedDurability, string>> = {
  fsync: 'on stable media',
  buffered: 'in the page cache, not yet synced to disk',
  none: 'no guarantee',
};

/** Counts the acknowledged and failed records of `millrace produce`. */
export class Tally {
  readonly callbacks: ProducerCallbacks;
  readonly #topic: string;
  readonly #onFailure: () => void;
  readonly #startedAt = performance.now();
  /** The weakest durability of any acknowledgement. */
  #durability: AckedDurability | undefined;
  #acknowledged = 0;
  #failed = 0;
  #failure: string | undefined;

  /** `onFailure` is called on the first failure, so that the command stops reading input. */
  constructor(topic: string, onFailure: () => void) {
    this.#topic = topic;
    this.#onFailure = onFailure;
    this.callbacks = {
      onDelivery: (delivery) => this.#recordDelivery(delivery),
      onError: ({ error, count }: BatchFailure) => this.recordFailure(error, count),
    };
  }

  get acknowledged(): number {
    return this.#acknowledged;
  }

  /** Why sending stopped before the end of the input. */
  get failure(): string | undefined {
    return this.#failure;
  }

  recordFailure(error: MillraceError, count: number): void {
    this.#failed += count;
    const hint = ` (raise the limit with millrace topic alter ${this.#topic} --config max.message.bytes=…)`;
    this.stop(error.code === 'batch-too-large' && count === 1 ? error.message + hint : error.message);
  }

  stop(reason: string): void {
    if (this.#failure !== undefined) return;
    this.#failure = reason;
    this.#onFailure();
  }

  /** The summary line that `millrace produce` prints last. */
  summary(isInterrupted: boolean): string {
    const durability = this.#durability;
    const topic = `topic '${this.#topic}'`;
    const action = durability === 'none' ? `sent to ${topic}` : `written to ${topic} and acknowledged`;
    const guarantee = durability === undefined ? '' : `, durability ${durability}: ${durabilityDescriptions[durability]}`;
    const seconds = (performance.now() - this.#startedAt) / 1000;
    const outcome = `${counted(this.#acknowledged, 'record')} ${action} in ${seconds.toFixed(2)} s${guarantee}`;
    if (this.#failure !== undefined) return `${this.#failure}; ${outcome}${this.#failed > 0 ? `; ${this.#failed} failed` : ''}`;
    return isInterrupted ? `stopped by Ctrl-C; ${outcome}` : outcome;
  }

  #recordDelivery({ count, durability }: BatchMetadata): void {
    this.#acknowledged += count;
    if (this.#durability === undefined || rank(durability) < rank(this.#durability)) this.#durability = durability;
  }
}

function rank(durability: AckedDurability): number {
  return ['none', 'buffered', 'fsync'].indexOf(durability);
}
