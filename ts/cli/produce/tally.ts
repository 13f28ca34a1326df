import type { AckedDurability, BatchFailure, BatchMetadata, MillraceError, ProducerCallbacks } from '@millrace/client';
import type { ProgressSnapshot } from '../client/progress.js';

const durabilityDescriptions: Readonly<Record<AckedDurability, string>> = {
  fsync: 'on stable media',
  buffered: 'in the page cache, not yet synced to disk',
  none: 'no guarantee',
};

/** Counts the acknowledged and failed records of `millrace produce`. */
export class Tally {
  readonly callbacks: ProducerCallbacks;
  readonly topic: string;
  readonly #onFailure: () => void;
  readonly #startedAt = performance.now();
  /** The weakest durability of any acknowledgement. */
  #durability: AckedDurability | undefined;
  #acknowledged = 0;
  #failed = 0;
  #failure: string | undefined;

  /** `onFailure` is called on the first failure, so that the command stops reading input. */
  constructor(topic: string, onFailure: () => void) {
    this.topic = topic;
    this.#onFailure = onFailure;
    this.callbacks = {
      onDelivery: (delivery) => this.#recordDelivery(delivery),
      onError: ({ error, count }: BatchFailure) => this.recordFailure(error, count),
    };
  }

  get acknowledged(): number {
    return this.#acknowledged;
  }

  get failed(): number {
    return this.#failed;
  }

  get durability(): AckedDurability | undefined {
    return this.#durability;
  }

  /** Why sending stopped before the end of the input. */
  get failure(): string | undefined {
    return this.#failure;
  }

  get elapsedMs(): number {
    return performance.now() - this.#startedAt;
  }

  snapshot(part: number | undefined): ProgressSnapshot {
    return { count: this.#acknowledged, elapsedMs: this.elapsedMs, part };
  }

  recordFailure(error: MillraceError, count: number): void {
    this.#failed += count;
    const isTooLarge = error.code === 'batch-too-large' && count === 1;
    this.stop(
      isTooLarge
        ? `${error.message} (raise the limit with millrace topic alter ${this.topic} --config max.message.bytes=…)`
        : error.message,
    );
  }

  stop(reason: string): void {
    if (this.#failure !== undefined) return;
    this.#failure = reason;
    this.#onFailure();
  }

  #recordDelivery({ count, durability }: BatchMetadata): void {
    this.#acknowledged += count;
    if (this.#durability === undefined || rank(durability) < rank(this.#durability)) this.#durability = durability;
  }
}

function rank(durability: AckedDurability): number {
  return ['none', 'buffered', 'fsync'].indexOf(durability);
}

/** Formats the summary line that `millrace produce` prints last. */
export function deliveryText(tally: Tally, isInterrupted: boolean): string {
  const { acknowledged: count, durability, failed, failure, elapsedMs } = tally;
  const records = `${count} record${count === 1 ? '' : 's'}`;
  const topic = `topic '${tally.topic}'`;
  const action = durability === 'none' ? `sent to ${topic}` : `written to ${topic} and acknowledged`;
  const guarantee = durability === undefined ? '' : `, durability ${durability}: ${durabilityDescriptions[durability]}`;
  const outcome = `${records} ${action} in ${(elapsedMs / 1000).toFixed(2)} s${guarantee}`;
  if (failure !== undefined) return `${failure}; ${outcome}${failed > 0 ? `; ${failed} failed` : ''}`;
  return isInterrupted ? `stopped by Ctrl-C; ${outcome}` : outcome;
}
