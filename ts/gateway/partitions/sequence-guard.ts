import type { Clock } from '@millrace/common/clock';
import { type ErrorName, type Failure, prematureSequence } from '@millrace/protocol/errors';
import { BatchHeader, noProducerId } from '@millrace/protocol/records/header';

/** The sequence check for one batch of an idempotent producer. */
export interface SequenceCheck {
  /** Returns an error if an earlier batch must be retried before this one may be stored. */
  rejection(): Failure | undefined;
  /** Records that this batch was not stored. */
  onRejected(failure: Failure): void;
}

interface SequencedBatch {
  readonly producerId: bigint;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  /** The partition's leader epoch when the batch arrived, or `undefined` if the partition was unknown. */
  readonly leaderEpoch: number | undefined;
  /** Whether the metadata now names this node as the leader in that epoch. */
  readonly isStillLeader: () => boolean;
  /** The batch's arrival number among all batches on the connection. */
  readonly arrival: number;
}

interface Gap extends SequencedBatch {
  readonly sinceMs: number;
  /** Why the batch was rejected. */
  readonly error: ErrorName;
  /** The arrival number of the newest batch at the time of the rejection. */
  readonly lastArrival: number;
  /** The later batches that were rejected because of this gap. */
  prematureCount: number;
  /** The highest base sequence among the rejected batches. If 108 and then 111 were rejected, the gap starts at 108 and this is 111. */
  lastSequence: number;
}

/**
 * How long a *gap* is remembered: the sequence numbers of a batch that was rejected and has not been sent again. This is longer
 * than clients keep retrying.
 */
const gapExpiryMs = 600_000;
/**
 * How long a gap is remembered if its batch may be retried on another node, where this guard cannot see it. This only has to
 * cover the batches that were already in flight.
 */
const redirectedGapExpiryMs = 1000;
const partitionsMax = 1000;
/** A longer key names no topic that can exist, and gaps with such keys would hold megabytes. */
const keyLengthMax = 300;
/**
 * More batches behind a gap than two connections can have in flight mean that the producer will not retry the missing one.
 * native/src/storage/log/rejected_batches.rs has the same limit.
 */
const prematureMax = 10;
const afterTooLarge: Failure = { error: 'out-of-order-sequence', message: 'an earlier batch was too large and is missing' };
const redirected: Failure = { error: 'not-leader', message: 'an earlier batch was rejected while the leader changed' };

/**
 * Errors after which the batch is not stored and Kafka clients send it again, splitting it if it was too large. Other
 * errors are either final or mean that the batch may have been stored. Corrupt batches are excluded because their sequence
 * numbers cannot be trusted.
 */
const retriedErrors: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'overloaded',
  'shutting-down',
  'unknown-topic',
  'unknown-partition',
  'stale-topic-id',
  'not-leader',
  'leader-not-available',
  'not-enough-replicas',
  'coordinator-not-available',
  'concurrent-transactions',
  'batch-too-large',
  'storage-failed',
  'disk-full',
]);

/**
 * Tracks, per partition, the batches of one connection that were rejected with a retriable error, and rejects later batches
 * until the missing one is retried.
 *
 * Kafka clients keep several batches in flight and rely on this behavior. Without it, a log that does not know the producer
 * yet would accept the next batch as its first, and librdkafka would then report the rejected batch as delivered. The store
 * tracks its own rejections separately (native/src/storage/log/rejected_batches.rs).
 */
export class ProducerSequenceGuard {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #onGapChange: (hasGap: boolean) => void;
  /** Open gaps by partition, in order of rejection. */
  readonly #gaps = new Map<string, Gap>();
  /**
   * Gaps that have closed, because their batch was retried here or may have been elsewhere. Later batches that arrived before
   * the rejection may still be queued. They must be rejected too, and the client resends them.
   */
  readonly #closed = new Map<string, Gap>();
  #arrivalCount = 0;
  /** The earliest time of the next search for expired gaps. */
  #nextExpiryMs = 0;

  /** `onGapChange` is called with true when the first gap opens and with false when the last one closes. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, onGapChange: (hasGap: boolean) => void) {
    this.#clock = clock;
    this.#onGapChange = onGapChange;
  }

  /**
   * Returns the check for a batch, or `undefined` if it has no producer id. `partition` is a key built from how the client
   * names the partition.
   */
  checkFor(partition: string, batch: Uint8Array, leaderEpoch?: number, isStillLeader = () => false): SequenceCheck | undefined {
    const header = BatchHeader.parse(batch);
    if (!header.ok || header.value.producerId === noProducerId || partition.length > keyLengthMax) return undefined;
    const { producerId, producerEpoch, baseSequence } = header.value;
    this.#arrivalCount += 1;
    const sequenced = { producerId, producerEpoch, baseSequence, leaderEpoch, isStillLeader, arrival: this.#arrivalCount };
    return {
      rejection: () => this.#rejection(partition, sequenced),
      onRejected: (failure) => this.#onRejected(partition, sequenced, failure),
    };
  }

  #rejection(partition: string, batch: SequencedBatch): Failure | undefined {
    const closed = this.#closed.get(partition);
    if (closed !== undefined && batch.arrival <= closed.lastArrival && isBefore(closed, batch))
      return mayBeFilledElsewhere(closed, batch) ? redirected : rejectionAfter(closed);
    if (this.#gaps.size === 0) return undefined;
    this.#expireGaps();
    const gap = this.#gaps.get(partition);
    if (gap === undefined || isBefore(batch, gap)) return undefined;
    if (isBefore(gap, batch)) {
      const isRecent = this.#clock.monotonicMs() - gap.sinceMs < redirectedGapExpiryMs;
      if (mayBeFilledElsewhere(gap, batch)) {
        // The batch may well be in order, and clients treat a sequence error for their oldest batch as data loss.
        if (isRecent) return redirected;
      } else if (++gap.prematureCount <= prematureMax || isRecent) {
        return rejectionAfter(gap);
      }
    }
    // The gap closes for one of three reasons: this batch is the retry, the client has abandoned the missing batch, or another
    // leader may have stored it. The log's own sequence check then decides.
    this.#close(partition, gap);
    return undefined;
  }

  /**
   * Returns the failure to report for one that came from the log. The log does not know of the batches that were rejected
   * before they reached it, so the next one looks out of order to it. Say this node rejects 108 and 111 while its leadership
   * is away, and another leader stores 108 to 110. The log then expects 111, and must not fail 112 with a sequence error.
   * So if the log expects a batch that was rejected here, the later batch gets the gap's error.
   */
  reported(partition: string, failure: Failure): Failure {
    const { expectedSequence } = failure;
    if (expectedSequence === undefined) return failure;
    const gap = [this.#gaps.get(partition), this.#closed.get(partition)].find(
      (gap) => gap && distanceOf(gap.baseSequence, expectedSequence) <= distanceOf(gap.baseSequence, gap.lastSequence),
    );
    if (gap === undefined) return failure;
    return ++gap.prematureCount <= prematureMax ? rejectionAfter(gap) : failure;
  }

  #onRejected(partition: string, batch: SequencedBatch, { error }: Failure): void {
    if (!retriedErrors.has(error)) return;
    const gap = this.#gaps.get(partition);
    // Keep the gap with the lowest sequence number.
    if (gap !== undefined && isBefore(gap, batch)) {
      if (isBefore({ ...gap, baseSequence: gap.lastSequence }, batch)) gap.lastSequence = batch.baseSequence;
      return;
    }
    if (this.#gaps.size === 0) this.#onGapChange(true);
    const sinceMs = this.#clock.monotonicMs();
    putLast(this.#gaps, partition, {
      ...batch,
      sinceMs,
      error,
      lastArrival: this.#arrivalCount,
      prematureCount: 0,
      lastSequence: batch.baseSequence,
    });
  }

  #expireGaps(): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#nextExpiryMs) return;
    this.#nextExpiryMs = nowMs + redirectedGapExpiryMs;
    for (const [partition, gap] of this.#gaps) {
      if (nowMs - gap.sinceMs >= (isRetriedElsewhere(gap) ? redirectedGapExpiryMs : gapExpiryMs)) this.#close(partition, gap);
    }
  }

  #close(partition: string, gap: Gap): void {
    putLast(this.#closed, partition, gap);
    this.#gaps.delete(partition);
    if (this.#gaps.size === 0) this.#onGapChange(false);
  }
}

/**
 * The error for the batches behind a gap. Only some clients split a batch that is too large; the others need the sequence error.
 */
function rejectionAfter({ error }: Gap): Failure {
  if (error === 'not-leader') return redirected;
  return error === 'batch-too-large' ? afterTooLarge : prematureSequence;
}

/** A leader that is still opening the partition also responds with `not-leader`, but the retry then returns to it. */
function isRetriedElsewhere(gap: Gap): boolean {
  return gap.error === 'not-leader' && !gap.isStillLeader();
}

/** Whether another node may have led the partition, and stored the missing batch, before `batch` arrived. */
function mayBeFilledElsewhere(gap: Gap, batch: SequencedBatch): boolean {
  return isRetriedElsewhere(gap) || (gap.leaderEpoch !== undefined && gap.leaderEpoch !== batch.leaderEpoch);
}

/** Inserts an entry as the newest, evicting the oldest if the map is full. */
function putLast(map: Map<string, Gap>, partition: string, gap: Gap): void {
  map.delete(partition);
  const [oldest] = map.keys();
  if (oldest !== undefined && map.size === partitionsMax) map.delete(oldest);
  map.set(partition, gap);
}

/** Sequence numbers wrap to 0 after 2^31 - 1. */
const distanceOf = (from: number, to: number) => (to - from) & 0x7fff_ffff;

/** Whether both batches have the same producer and epoch, and `one` has the lower sequence number. */
function isBefore(one: SequencedBatch, other: SequencedBatch): boolean {
  const distance = distanceOf(one.baseSequence, other.baseSequence);
  const isSameProducer = one.producerId === other.producerId && one.producerEpoch === other.producerEpoch;
  return isSameProducer && distance > 0 && distance < 2 ** 30;
}
