import { sleep } from '@millrace/common/async';
import type { Push } from '@millrace/protocol/proto/generated/messages';
import { type ConsumerRecord, rawRecord } from '../consumer/batch.js';
import { BatchSource } from '../consumer/batch-source.js';
import type { ConsumerEvent } from '../consumer/events.js';
import type { ConsumerSettings, Selection } from '../consumer/options.js';
import type { TopicReader } from '../consumer/topic-reader.js';
import type { Context } from '../context.js';
import { MillraceError, UnknownTopicError } from '../errors.js';
import type { EndLookups } from './ends.js';
import type { UnconfirmedRows } from './entries.js';
import { Lag } from './lag.js';

export interface ScanPorts {
  readonly context: Context;
  readonly endLookups: EndLookups;
}

/** The scan only prepares the deserializers. Its listener gets bytes. */
export type ScanOptions = Selection & Omit<ConsumerSettings, 'onEvent'>;

/** A check that is waiting for its offsets. */
interface PendingCheck {
  readonly startedMs: number;
  readonly startedMonotonicMs: number;
  readonly topicId: string;
  /** The partitions that have not reached their offsets yet. */
  readonly ends: Map<number, number>;
}

export interface ScanListener {
  onRecord(record: ConsumerRecord): void;
  onCheckStarted?(): void;
  /** Everything that was readable at the last `onCheckStarted` has been read. */
  onCaughtUp(): void;
  /**
   * Returns the rows loaded so far, so that a second pass can confirm them. The listener of a second pass lacks this, because a
   * second pass needs no third.
   */
  rowsToConfirm?(): UnconfirmedRows;
  /** `lag.isBehind` has become true. The scan runs checks until it is false again. */
  onBehind(): void;
  onConnectionLost(): void;
  /** The records read so far may no longer match the topic's contents. The listener must close the scan or restart its check. */
  onInvalid(): void;
  onRetry?(error: MillraceError): void;
  /** The scan has failed, and a new one would fail too. The listener must close it. */
  onFailed(error: unknown): void;
}

const retryMs = 500;
/**
 * On an unbroken connection, a shorter `delete.retention.ms` counts as this much. A table would otherwise poll and rebuild
 * without pause.
 */
const connectedRetentionMsMin = 5_000;
const checkIntervalMsMax = 600_000;

/** Events after which the topic lacks records that were read, or has lost some that were not. */
const invalidatingEvents: readonly ConsumerEvent['type'][] = [
  'offset-out-of-range',
  'truncated',
  'topic-recreated',
  'partition-removed',
];

/**
 * Reads a topic for a table or a stream, and reports when it has caught up or fallen behind. With `latestValues`, which a table
 * reads from the beginning, it also reports when it may have missed a tombstone.
 *
 * A check looks up the last stable offsets and waits until they are reached by pushes that are not behind. (A push that is behind
 * may have passed over a record whose successor is still to come.) A tombstone beyond those offsets is committed after the check
 * began, so compaction keeps it until at least `delete.retention.ms` after that. No tombstone is missed, therefore, if each check
 * completes within that time of the start of the one before. Checks run after a reconnect, and also periodically, because a
 * suspended process or a partition without a leader stops the records without breaking the connection.
 *
 * The first pass can take longer than that, and starting again would be no faster. Such a pass is followed by a second one, while
 * the first subscription stays at the end of the topic and receives new tombstones in time. Compaction removes a record no later
 * than its tombstone, so a row whose tombstone the first pass missed is a row that the second pass does not find.
 */
export class TopicScan {
  readonly lag: Lag;
  readonly #ports: ScanPorts;
  readonly #options: ScanOptions;
  readonly #listener: ScanListener;
  readonly #source: BatchSource;
  readonly #reader: TopicReader;
  readonly #stopListening: () => void;
  /** Identifies the keys that the client's token allows. Undefined until the client is connected. */
  #keyLimitsId: string | undefined;
  #secondPass: TopicScan | undefined;
  #isClosed = false;
  /** Counts the calls of `restartCheck`, so that a lookup that was in flight during one is repeated. */
  #restartsCount = 0;
  /** Whether `check` was called after the current check began. */
  #needsAnotherCheck = false;
  #isLookingUp = false;
  #pending: PendingCheck | undefined;
  /** When the last completed check began, or else the scan. This is wall-clock time, which keeps running during a suspend. */
  #verifiedMs: number;
  #hasCaughtUp = false;
  #wasDisconnected = false;
  #retentionMs = Number.POSITIVE_INFINITY;
  #cancelTimer: () => void = () => undefined;
  #cancelProgressTimer: () => void = () => undefined;

  constructor(ports: ScanPorts, options: ScanOptions, listener: ScanListener) {
    this.#options = options;
    this.#ports = ports;
    this.#listener = listener;
    this.lag = new Lag(ports.context.clock);
    this.#verifiedMs = ports.context.clock.wallMs();
    this.#source = new BatchSource(
      ports.context,
      { ...options, onEvent: (event) => this.#handleEvent(event) },
      {
        table: {
          onPushStart: ({ partition, lagMs }, delayMs) => {
            this.#updateLag(() => this.lag.handlePushStart(partition, delayMs + lagMs));
          },
          onPushEnd: (push) => this.#handlePushEnd(push),
        },
      },
      [options],
    );
    this.#reader = this.#source.readers[0] as TopicReader;
    const { connection } = ports.context;
    this.#keyLimitsId = connection.welcome && (connection.welcome.identity?.keyLimitsId ?? '');
    this.#stopListening = connection.listen({
      onOpen: ({ identity }) => this.#handleLogin(identity?.keyLimitsId ?? ''),
      onStall: (sinceMs) => this.#handleStall(sinceMs),
      onLost: () => this.#handleConnectionLost(),
    });
    void this.#read();
    this.check();
  }

  /** Starts a check, or another after the current one. Restarting that would let frequent calls keep it from ever completing. */
  check(): void {
    this.#needsAnotherCheck = true;
    this.#cancelTimer();
    if (!this.#isLookingUp && this.#pending === undefined) void this.#lookUpEnds();
  }

  restartCheck(): void {
    this.#restartsCount++;
    this.#endCheck();
    this.check();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#stopListening();
    this.#endCheck();
    this.#cancelTimer();
    await Promise.all([this.#source.close(), this.#secondPass?.close()]);
  }

  async #lookUpEnds(): Promise<void> {
    const { endLookups, context } = this.#ports;
    this.#isLookingUp = true;
    // Calls in the same task share a check.
    await Promise.resolve();
    while (!this.#isClosed && this.#pending === undefined) {
      const restartsCount = this.#restartsCount;
      const startedMs = context.clock.wallMs();
      const startedMonotonicMs = context.clock.monotonicMs();
      this.#needsAnotherCheck = false;
      this.#listener.onCheckStarted?.();
      try {
        // A stream waits for a missing topic, whereas the lookup fails.
        if (!this.#options.latestValues) await this.#source.ready();
        const { topicId, retentionMs, offsets } = await endLookups.lookUp(this.#options.topic);
        await this.#source.ready();
        if (this.#options.latestValues) this.#retentionMs = retentionMs;
        if (restartsCount === this.#restartsCount && !this.#isClosed)
          this.#pending = { startedMs, startedMonotonicMs, topicId, ends: new Map(offsets) };
      } catch (error) {
        await this.#pauseOrFail(error);
      }
    }
    this.#isLookingUp = false;
    const pending = this.#pending;
    this.#advance();
    if (pending === undefined || pending !== this.#pending) return;
    // A new subscription is still catching up, and the node reports its progress without a request.
    if (this.#hasCaughtUp && !this.#wasDisconnected) this.#reader.requestProgress();
    this.#repeatProgressRequest(Math.min(context.clock.monotonicMs() - pending.startedMonotonicMs, retryMs) + 2);
  }

  /**
   * The node reports only as far as it has read itself, so the request is repeated until the check completes. The first delay is
   * the duration of the lookup, so that tables do not flood a node that is slow to respond.
   */
  #repeatProgressRequest(delayMs: number): void {
    const { clock, retryBackoff } = this.#ports.context;
    this.#cancelProgressTimer = clock.after(delayMs, () => {
      this.#reader.requestProgress();
      this.#repeatProgressRequest(Math.min(2 * delayMs, retryBackoff.maxMs));
    });
  }

  #endCheck(): void {
    this.#pending = undefined;
    this.#cancelProgressTimer();
  }

  #updateLag(update: () => void): void {
    const wasBehind = this.lag.isBehind;
    update();
    if (wasBehind || !this.lag.isBehind) return;
    this.check();
    this.#listener.onBehind();
  }

  /** Makes the table stale until a check completes. */
  #handleStall(sinceMs = this.#ports.context.clock.monotonicMs()): void {
    if (this.#hasCaughtUp) this.#updateLag(() => this.lag.handleStall(sinceMs));
  }

  /** The node adds the token's keys to the filter, so a token with other keys selects other rows. */
  #handleLogin(keyLimitsId: string): void {
    this.#keyLimitsId ??= keyLimitsId;
    if (keyLimitsId !== this.#keyLimitsId) this.#listener.onInvalid();
  }

  #handlePushEnd({ partition, isBehind, isCompacted }: Push): void {
    // Checks are too far apart for a short retention, so the node's report of compaction counts at once.
    if (isCompacted && this.#hasCaughtUp && this.#ports.context.clock.wallMs() - this.#verifiedMs >= this.#retentionMs) {
      this.#listener.onInvalid();
      return;
    }
    if (!isBehind) this.lag.handlePartitionComplete(partition);
    this.#advance();
  }

  async #read(): Promise<void> {
    while (!this.#isClosed) {
      try {
        const batch = await this.#source.next();
        if (batch === undefined) return;
        batch.partition.delivered = batch.end;
        const read = batch.records.reader();
        for (let record = read(); record !== undefined && !this.#isClosed; record = read())
          this.#listener.onRecord(rawRecord(record, batch.partition));
      } catch (error) {
        await this.#pauseOrFail(error);
      }
    }
  }

  async #pauseOrFail(error: unknown): Promise<void> {
    if (this.#isClosed) return;
    if (!(error instanceof MillraceError && error.retriable)) return this.#listener.onFailed(error);
    this.#listener.onRetry?.(error);
    this.#handleStall();
    await sleep(this.#ports.context.clock, retryMs);
  }

  /** Completes the pending check if every partition has reached its offset. */
  #advance(): void {
    if (this.#pending === undefined) return;
    const { ends, topicId, startedMs, startedMonotonicMs } = this.#pending;
    for (const [partition, end] of ends) {
      const position = this.#reader.partitions.get(partition)?.delivered;
      if (position === undefined) return;
      if (position.topicId !== topicId) {
        this.#listener.onInvalid();
        return;
      }
      if (position.offset >= end && this.lag.isComplete(partition)) ends.delete(partition);
      else return;
    }
    this.#endCheck();
    const { clock, connection } = this.#ports.context;
    const connectedMs = Math.max(this.#retentionMs, connectedRetentionMsMin);
    const elapsedMs = clock.wallMs() - this.#verifiedMs;
    const isTooLate = this.#wasDisconnected ? elapsedMs >= this.#retentionMs : this.#hasCaughtUp && elapsedMs >= connectedMs;
    if (isTooLate) {
      this.#listener.onInvalid();
      return;
    }
    // A pass that has changed nodes may have continued on a replica that was compacted further.
    if (!this.#hasCaughtUp && (elapsedMs >= this.#retentionMs || this.#wasDisconnected)) this.#startSecondPass();
    // After a slow first pass, the next check must not fail for the same reason.
    this.#verifiedMs = this.#hasCaughtUp ? startedMs : Math.max(startedMs, clock.wallMs() - connectedMs / 3);
    this.#hasCaughtUp = true;
    this.#wasDisconnected = false;
    // An isolated node may report an old end of the partition.
    if (connection.isNodeIsolated) this.lag.handleStall(startedMonotonicMs);
    else this.lag.handleCaughtUp(startedMonotonicMs);
    const nextCheckMs = this.lag.isBehind
      ? Math.max(retryMs, (connection.limits?.paceMs ?? 0) / 10)
      : Math.min(connectedMs / 3, checkIntervalMsMax);
    this.#cancelTimer = clock.after(nextCheckMs, () => this.check());
    if (this.#needsAnotherCheck) this.check();
    if (this.#secondPass === undefined) this.#listener.onCaughtUp();
  }

  #startSecondPass(): void {
    const rows = this.#listener.rowsToConfirm?.();
    if (rows === undefined || rows.isEmpty) return;
    const ignore = () => undefined;
    this.#secondPass = new TopicScan(this.#ports, this.#options, {
      onRecord: (record) => rows.confirm(record),
      onCaughtUp: () => {
        void this.#secondPass?.close();
        this.#secondPass = undefined;
        rows.deleteUnconfirmed();
        // The second pass also skips rows that were replaced meanwhile. Their new values arrive before this check completes.
        this.restartCheck();
      },
      onBehind: ignore,
      onConnectionLost: ignore,
      onInvalid: this.#listener.onInvalid,
      onFailed: this.#listener.onFailed,
    });
  }

  #handleConnectionLost(): void {
    this.#wasDisconnected = true;
    this.restartCheck();
    this.#listener.onConnectionLost();
  }

  #handleEvent({ type }: ConsumerEvent): void {
    if (type === 'topic-deleted')
      this.#listener.onFailed(new UnknownTopicError('topic-deleted', `topic '${this.#options.topic}' was deleted`));
    else if (invalidatingEvents.includes(type)) this.#listener.onInvalid();
    else if (type === 'partition-failed') this.#handleStall();
    else this.#advance();
  }
}
