import { assert } from '@millrace/common/assert';
import type { ProduceResult } from '@millrace/protocol/proto/generated/messages';
import { connectionLost, deliveryUncertain, errorForName, type MillraceError, UnavailableError } from '../errors.js';
import type { Outcome } from './outcome.js';

// The send and retry state machine for one partition. It is pure, so partition-sender.test.ts can run it against an
// adversarial model server.
//
// Guarantees: no batch is stored twice, batches are stored in the order they were queued, and no batch is reported as stored
// unless it is. A broker detects duplicates by producer id and sequence, remembers the last five batches, and lets an
// unknown producer start at any sequence. The rules follow from that:
//
// 1. The window from the oldest unsettled batch to the newest spans at most five batches, counting acknowledged ones in
//    between. If a sixth were stored, the log would no longer recognize a retry of the oldest. Until the log has
//    acknowledged a batch, only one is in flight: if the first were rejected, the log would accept the second as the
//    producer's start.
// 2. After any failure, nothing new is sent until every in-flight batch has a response. The failed batches are then resent
//    in order with their original sequences.
// 3. A permanently rejected batch leaves a sequence gap. If it was definitely not stored, later batches are renumbered to
//    close the gap. If it may have been stored, later batches get a new producer id, and those that may also have been
//    stored fail, because resending them under a new id could duplicate them.
// 4. If the log accepts a batch although an earlier one was rejected (because it had forgotten this producer), the rejected
//    batch fails. Retrying it would store it after its successor.
// 5. After an error that announces a failover, only one batch is in flight again until the log acknowledges one. The new leader
//    may never have seen this producer, because its batches were truncated or had expired, and rule 1 then applies afresh.

export interface ProducerIdentity {
  readonly producerId: number;
  readonly producerEpoch: number;
}

export interface SentBatch {
  /** Number of records. */
  readonly count: number;
  /** Delivery deadline on the sender's clock. The batch is not retried after it. */
  readonly deadline: number;
}

/** A queued or in-flight batch. `sequence` is undefined until the batch is first sent, and always without idempotence. */
export interface Entry<Batch extends SentBatch> {
  readonly batch: Batch;
  readonly sequence: number | undefined;
  readonly identity: ProducerIdentity | undefined;
}

interface MutableEntry<Batch extends SentBatch> extends Entry<Batch> {
  sequence: number | undefined;
  identity: ProducerIdentity | undefined;
  /** The batch's position among all batches that have been assigned a sequence. */
  ordinal: number;
  isInFlight: boolean;
  isMaybeStored: boolean;
  /** An earlier batch was rejected while this one was in flight, so a sequence gap error is expected. */
  followsRejected: boolean;
  /** A later batch has been stored. */
  isOvertaken: boolean;
}

export type Settled<Batch extends SentBatch> =
  | { readonly batch: Batch; readonly result: ProduceResult | undefined; readonly error?: undefined }
  | { readonly batch: Batch; readonly error: MillraceError };

/** The recovery action to take once nothing is in flight. */
type RecoveryAction = 'none' | 'renumber' | 'new-identity';

export interface SenderSettings {
  readonly isIdempotent: boolean;
  /** If false, a batch that may have been stored is not resent. */
  readonly canRetry: boolean;
  readonly maxInFlight: number;
}

/** The log remembers five batches per producer. With more in flight, it could not recognize retries as duplicates. */
export const deduplicationWindow = 5;
const sequenceBound = 2 ** 31;
/** Maximum consecutive new producer ids to try before a batch fails. */
const identitiesMax = 3;

export class PartitionSender<Batch extends SentBatch> {
  readonly #settings: SenderSettings;
  /** Unsettled batches in queue order. Those that have a sequence come first. */
  #entries: MutableEntry<Batch>[] = [];
  #inFlightCount = 0;
  #identity: ProducerIdentity | undefined;
  #consecutiveIdentities = 0;
  #nextSequence = 0;
  #nextOrdinal = 0;
  /** Whether the log has acknowledged a batch under the current producer id, and since the last change of leader. */
  #isKnownToLog = false;
  /** The leader epoch of the last batch that was stored under the current producer id. */
  #storedLeaderEpoch = 0;
  #isRecovering = false;
  #recoveryAction: RecoveryAction = 'none';
  /** The error that caused the most recent retry. */
  #lastFailure: MillraceError | undefined;
  /** The first sequence left unused by the current failures. */
  #gapStart: number | undefined;
  #notBefore = Number.NEGATIVE_INFINITY;

  constructor(settings: SenderSettings) {
    assert(
      settings.maxInFlight >= 1 && settings.maxInFlight <= deduplicationWindow,
      `invalid limit of in-flight batches: ${settings.maxInFlight}`,
    );
    this.#settings = settings;
  }

  /** Whether any unsettled batch may already be stored. */
  get isUncertain(): boolean {
    return this.#entries.some(({ isMaybeStored, isInFlight }) => isMaybeStored || isInFlight);
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  get inFlightCount(): number {
    return this.#inFlightCount;
  }

  /** Number of batches waiting to be sent or resent. */
  get waitingCount(): number {
    return this.#entries.length - this.#inFlightCount;
  }

  /** Whether sending is blocked until `setIdentity` is called. */
  get needsIdentity(): boolean {
    return this.#settings.isIdempotent && this.#identity === undefined && !this.isEmpty && !this.#isRecovering;
  }

  setIdentity(identity: ProducerIdentity): void {
    assert(this.#entries[0]?.sequence === undefined, 'a batch of the previous producer id is unsettled');
    this.#identity = identity;
    this.#nextSequence = 0;
    this.#isKnownToLog = false;
    this.#storedLeaderEpoch = 0;
  }

  push(batch: Batch): void {
    this.#entries.push({
      batch,
      sequence: undefined,
      identity: undefined,
      ordinal: 0,
      isInFlight: false,
      isMaybeStored: false,
      followsRejected: false,
      isOvertaken: false,
    });
  }
  /** The end of the retry backoff: the earliest time at which `take` returns a batch again. */
  get notBefore(): number {
    return this.#notBefore;
  }

  /** Peeks at the next batch to send. Returns undefined if none can be sent now. */
  next(now: number): Batch | undefined {
    return this.#next(now)?.batch;
  }

  /** Returns the batch that `next` would, and marks it as in flight. */
  take(now: number): Entry<Batch> | undefined {
    const entry = this.#next(now);
    if (entry === undefined) return undefined;
    if (this.#settings.isIdempotent && entry.sequence === undefined) this.#assignSequence(entry);
    entry.isInFlight = true;
    this.#inFlightCount++;
    return entry;
  }

  #next(now: number): MutableEntry<Batch> | undefined {
    if (this.#isRecovering || now < this.#notBefore || this.#inFlightCount >= this.#inFlightLimit()) return undefined;
    if (this.#settings.isIdempotent && this.#identity === undefined) return undefined;
    const entry = this.#entries.find(({ isInFlight }) => !isInFlight);
    const isNew = this.#settings.isIdempotent && entry?.sequence === undefined;
    return isNew && !this.#isWithinDeduplicationWindow() ? undefined : entry;
  }

  /**
   * Applies the server's response for one batch and returns the batches that it settles. `retryAt` is the earliest time for
   * a retry.
   */
  handleResponse(entry: Entry<Batch>, outcome: Outcome, retryAt: number): readonly Settled<Batch>[] {
    const mutableEntry = entry as MutableEntry<Batch>;
    const index = this.#entries.indexOf(mutableEntry);
    assert(index >= 0 && mutableEntry.isInFlight, 'received a response for a batch that is not in flight');
    mutableEntry.isInFlight = false;
    this.#inFlightCount--;
    const settled = this.#applyOutcome(mutableEntry, index, outcome);
    if (outcome.kind !== 'stored') {
      this.#isRecovering = true;
      this.#notBefore = Math.max(this.#notBefore, retryAt);
    }
    return [...settled, ...this.#finishRecovery()];
  }

  /** Handles a lost connection, after which no response will arrive for the in-flight batches. */
  handleConnectionLost(): readonly Settled<Batch>[] {
    if (!this.#settings.canRetry) return this.#failInFlight();
    for (const entry of this.#entries) {
      if (!entry.isInFlight) continue;
      entry.isInFlight = false;
      entry.isMaybeStored = true;
    }
    if (this.#inFlightCount > 0) this.#isRecovering = true;
    this.#inFlightCount = 0;
    return this.#finishRecovery();
  }

  #failInFlight(): readonly Settled<Batch>[] {
    const inFlight = this.#entries.filter(({ isInFlight }) => isInFlight);
    this.#entries = this.#entries.filter(({ isInFlight }) => !isInFlight);
    this.#inFlightCount = 0;
    return inFlight.map(({ batch }) => ({ batch, error: deliveryUncertain(connectionLost('the batch was in flight')) }));
  }

  /** Fails batches that are past their deadline and not in flight, with `cause` or else as timed out. */
  expire(now: number, cause?: MillraceError): readonly Settled<Batch>[] {
    const expired = this.#entries.filter(({ batch, isInFlight }) => !isInFlight && batch.deadline <= now);
    if (expired.length === 0) return [];
    const why = this.#lastFailure === undefined ? '' : `: ${this.#lastFailure.reason}`;
    const error = cause ?? errorForName('timed-out', `delivery timed out${why}`);
    const settled = expired.flatMap((entry) => this.#reject(entry, entry.isMaybeStored, error));
    this.#isRecovering = this.#recoveryAction !== 'none' || this.#isRecovering;
    return [...settled, ...this.#finishRecovery()];
  }

  /** Fails all remaining batches. Nothing is sent afterwards. */
  failAll(error: MillraceError): readonly Settled<Batch>[] {
    const settled = this.#entries.map(({ batch, isMaybeStored, isInFlight }) => ({
      batch,
      error: isMaybeStored || isInFlight ? deliveryUncertain(error) : error,
    }));
    this.#entries = [];
    this.#inFlightCount = 0;
    return settled;
  }

  #inFlightLimit(): number {
    const canPipeline = !this.#settings.isIdempotent || this.#isKnownToLog;
    return canPipeline ? this.#settings.maxInFlight : 1;
  }

  /** Whether the log would still remember the oldest unsettled batch if all later batches and one more were stored. */
  #isWithinDeduplicationWindow(): boolean {
    const [oldest] = this.#entries;
    return oldest?.sequence === undefined || this.#nextOrdinal - oldest.ordinal < deduplicationWindow;
  }

  #assignSequence(entry: MutableEntry<Batch>): void {
    entry.sequence = this.#nextSequence;
    entry.ordinal = this.#nextOrdinal++;
    entry.identity = this.#identity;
    this.#nextSequence = (this.#nextSequence + entry.batch.count) % sequenceBound;
  }

  #applyOutcome(entry: MutableEntry<Batch>, index: number, outcome: Outcome): readonly Settled<Batch>[] {
    switch (outcome.kind) {
      case 'stored':
        return this.#handleStored(entry, index, outcome.result);
      case 'retry':
        if (outcome.isMaybeStored && !this.#settings.canRetry) return this.#reject(entry, true, outcome.error);
        entry.isMaybeStored ||= outcome.isMaybeStored;
        this.#lastFailure = outcome.error;
        // The leader may be changing (rule 5).
        if (outcome.error instanceof UnavailableError) this.#isKnownToLog = false;
        return this.#wouldReorder(entry) ? this.#failOvertaken(entry) : [];
      case 'rejected':
        return this.#reject(entry, entry.isMaybeStored || outcome.isMaybeStored, outcome.error);
      case 'sequence-gap':
        if (this.#wouldReorder(entry)) return this.#failOvertaken(entry);
        // An earlier batch failed. Retry that one first, then this one.
        if (index > 0 || entry.followsRejected) return [];
        // The error comes from a former leader that does not know yet that it was replaced. It reports a gap only because it
        // lacks the batches that the new leader has stored, so retry.
        if (outcome.leaderEpoch !== undefined && outcome.leaderEpoch < this.#storedLeaderEpoch) return [];
        return this.#handleLostProducerState(entry, outcome.error);
      case 'unknown-producer':
        if (this.#wouldReorder(entry)) return this.#failOvertaken(entry);
        return this.#handleLostProducerState(entry, outcome.error);
    }
  }

  #handleStored(entry: MutableEntry<Batch>, index: number, result: ProduceResult | undefined): readonly Settled<Batch>[] {
    // The log accepted this batch although an earlier one was rejected, so its producer state differs from ours.
    if (entry.followsRejected) this.#recoveryAction = 'new-identity';
    const before = this.#entries.slice(0, index);
    this.#remove(entry);
    this.#isKnownToLog = true;
    this.#storedLeaderEpoch = result?.leaderEpoch ?? this.#storedLeaderEpoch;
    this.#consecutiveIdentities = 0;
    const settled = before.flatMap((other) => this.#markOvertaken(other));
    return [...settled, { batch: entry.batch, result }];
  }

  /**
   * Marks a batch as overtaken by a stored successor. If it may have been stored itself, it is resent: a duplicate response
   * proves that it was.
   */
  #markOvertaken(entry: MutableEntry<Batch>): readonly Settled<Batch>[] {
    entry.isOvertaken = entry.sequence !== undefined;
    return !entry.isOvertaken || entry.isInFlight || entry.isMaybeStored ? [] : this.#failOvertaken(entry);
  }

  #wouldReorder({ isOvertaken, isMaybeStored }: MutableEntry<Batch>): boolean {
    return isOvertaken && !isMaybeStored;
  }

  #failOvertaken(entry: MutableEntry<Batch>): readonly Settled<Batch>[] {
    this.#isRecovering = true;
    this.#recoveryAction = 'new-identity';
    this.#remove(entry);
    return [{ batch: entry.batch, error: errorForName('out-of-order-sequence', 'a later batch was stored before this one') }];
  }

  /** Handles a log that has lost producer state it had acknowledged. */
  #handleLostProducerState(entry: MutableEntry<Batch>, error: MillraceError): readonly Settled<Batch>[] {
    this.#recoveryAction = 'new-identity';
    if (!entry.isMaybeStored && this.#consecutiveIdentities < identitiesMax) return [];
    this.#remove(entry);
    return [{ batch: entry.batch, error: entry.isMaybeStored ? deliveryUncertain(error) : error }];
  }

  #reject(entry: MutableEntry<Batch>, isMaybeStored: boolean, error: MillraceError): readonly Settled<Batch>[] {
    const later = this.#entries.slice(this.#entries.indexOf(entry) + 1);
    this.#remove(entry);
    if (entry.sequence !== undefined) {
      if (isMaybeStored || entry.isOvertaken) this.#recoveryAction = 'new-identity';
      else if (this.#recoveryAction === 'none') this.#recoveryAction = 'renumber';
      if (this.#gapStart === undefined || precedes(entry.sequence, this.#gapStart)) this.#gapStart = entry.sequence;
      for (const other of later) other.followsRejected = other.isInFlight;
    }
    return [{ batch: entry.batch, error: isMaybeStored ? deliveryUncertain(error) : error }];
  }

  #remove(entry: MutableEntry<Batch>): void {
    this.#entries.splice(this.#entries.indexOf(entry), 1);
  }

  /** Once nothing is in flight, performs the pending recovery action and resumes sending. */
  #finishRecovery(): readonly Settled<Batch>[] {
    if (!this.#isRecovering || this.#inFlightCount > 0) return [];
    this.#isRecovering = false;
    const recoveryAction = this.#recoveryAction;
    const gapStart = this.#gapStart;
    this.#recoveryAction = 'none';
    this.#gapStart = undefined;
    for (const entry of this.#entries) entry.followsRejected = false;
    if (recoveryAction === 'none') return [];
    const numbered = this.#entries.filter(({ sequence }) => sequence !== undefined);
    // If an old attempt of a later batch may still arrive, its sequence must not be reused for another batch.
    const canCloseGap =
      recoveryAction === 'renumber' && gapStart !== undefined && !numbered.some(({ isMaybeStored }) => isMaybeStored);
    if (!canCloseGap) return this.#resetIdentity(numbered);
    this.#renumber(numbered, gapStart);
    return [];
  }

  #renumber(numbered: readonly MutableEntry<Batch>[], gapStart: number): void {
    const first = numbered[0]?.sequence ?? gapStart;
    this.#nextSequence = precedes(first, gapStart) ? first : gapStart;
    for (const entry of numbered) entry.sequence = undefined;
  }

  #resetIdentity(numbered: readonly MutableEntry<Batch>[]): readonly Settled<Batch>[] {
    const ambiguous = numbered.filter(({ isMaybeStored }) => isMaybeStored);
    const error = errorForName('out-of-order-sequence', 'an earlier batch failed');
    for (const entry of ambiguous) this.#remove(entry);
    for (const entry of this.#entries) {
      entry.sequence = undefined;
      entry.isOvertaken = false;
    }
    this.#identity = undefined;
    this.#consecutiveIdentities++;
    return ambiguous.map(({ batch }) => ({ batch, error: deliveryUncertain(error) }));
  }
}

/** Whether sequence `a` comes before `b`, allowing for wraparound. The two must be close together. */
function precedes(a: number, b: number): boolean {
  const distance = (b - a + sequenceBound) % sequenceBound;
  return distance > 0 && distance < sequenceBound / 2;
}
