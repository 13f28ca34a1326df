// Tracks which offset a group member may commit for one partition. `Ownership` (ownership.ts) creates an `OwnedPartition` when
// the partition is assigned, and the consumer registers each record or batch that it delivers as a piece of *work*.
//
// Handlers can finish out of order. Say offsets 10, 11 and 12 were delivered, and 10 and 12 have finished. `position` is 13, but
// `finished` is 11, so an automatic commit stores 11, and a crash cannot skip that record.
//
// A *handover* is the release of the partition in a rebalance. It waits for the work that is still pending.

import type { TopicId } from '@millrace/protocol/ids';
import type { BatchRecord } from '@millrace/protocol/records/iterate';
import type { StoredRecords } from '../consumer/batch.js';
import type { PartitionReader } from '../consumer/partition-reader.js';
import { isPosition, type Position, type StartPosition } from '../consumer/positions.js';

/** A record or a batch that was read for the application. */
export interface Work {
  readonly partition: OwnedPartition;
  /** Counts the partition's deliveries, from 1. */
  readonly sequence: number;
  /** The partition's position before it. */
  readonly start: Position | undefined;
  /** The record or batch itself. Undefined for a callback; see `hold`. */
  readonly content: BatchRecord | StoredRecords | undefined;
  isStarted: boolean;
}

/** An offset on its way to the coordinator. */
export interface Commit {
  readonly partition: OwnedPartition;
  readonly position: Position;
  confirm(): void;
}

/**
 * A partition for as long as one member owns it: how far it has been read, processed and committed.
 *
 * ```
 * loading ─► starting ─► reading ─► stopping ─► released
 * ```
 *
 * Its start position is looked up while it is loading, and `onPartitionsAssigned` runs while it is starting. A revocation leads
 * from any phase to stopping, and the end of the membership straight to released.
 */
export class OwnedPartition {
  readonly topic: string;
  readonly partition: number;
  readonly topicId: TopicId;
  phase: 'loading' | 'starting' | 'reading' | 'stopping' | 'released' = 'loading';
  /** Whether the application has been told that it owns the partition, and not yet that it no longer does. */
  isAnnounced = false;
  /** Set while reading. */
  reader: PartitionReader | undefined;
  /** The position while there is no reader. */
  at: Position | StartPosition = 'end';
  /** The last offset known to be committed, or else where this member started. */
  checkpoint: Position | undefined;
  readonly #controller = new AbortController();
  /** Work that a commit must not pass, in the order of delivery. It includes work that failed. */
  readonly #unfinished = new Set<Work>();
  /** Work that a handover waits for, because it is running or queued. */
  readonly #pending = new Set<Work>();
  #deliveriesCount = 0;
  #lastStartedSequence = 0;
  #lastSkippedOffset = -1;
  /** The values of `#deliveriesCount` and `finished` when the last confirmed commit was prepared. */
  #committedDeliveriesCount = 0;
  #finishedAtCommit: Position | undefined;
  #onIdle: () => void = () => undefined;

  constructor(topic: string, partition: number, topicId: TopicId) {
    this.topic = topic;
    this.partition = partition;
    this.topicId = topicId;
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** The position after the last delivered record. Undefined while it is being looked up. */
  get position(): Position | undefined {
    if (this.reader !== undefined) return this.reader.delivered;
    return isPosition(this.at) ? this.at : undefined;
  }

  /** The position before which every record has been processed. */
  get finished(): Position | undefined {
    for (const { start } of this.#unfinished) return start;
    return this.position;
  }

  /** Whether `finished` has moved since the last commit. Until it does, an offset that the application chose stays committed. */
  get hasProgress(): boolean {
    return this.finished?.offset !== this.#finishedAtCommit?.offset;
  }

  get hasUncommittedRecords(): boolean {
    return this.#deliveriesCount !== this.#committedDeliveriesCount;
  }

  /**
   * Whether a record that could not be deserialized was skipped since the last commit. A transaction should commit past it. But
   * the record has produced no output, so the transaction need not abort if the partition is lost first.
   */
  get hasUncommittedSkip(): boolean {
    return this.#lastSkippedOffset >= (this.checkpoint?.offset ?? 0);
  }

  skip(offset: number): void {
    this.#lastSkippedOffset = offset;
  }

  /** Starts over at `position`, which is the group's committed offset or the start position of a group that has none. */
  resetTo(position: Position, isCommitted: boolean): void {
    this.moveTo(position);
    this.checkpoint = position;
    this.#finishedAtCommit = isCommitted ? position : undefined;
    this.#committedDeliveriesCount = this.#deliveriesCount;
  }

  /** After a seek, earlier work no longer holds commits back, and is dropped unless it is running. */
  moveTo(at: Position | StartPosition): void {
    this.at = at;
    this.#unfinished.clear();
    this.#dropQueued();
  }

  positionAt(offset: number, leaderEpoch?: number): Position {
    return { topicId: this.topicId, offset, leaderEpoch };
  }

  prepareCommit(position: Position): Commit {
    const finished = this.finished;
    const deliveriesCount = this.#deliveriesCount;
    const confirm = () => {
      this.checkpoint = position;
      this.#finishedAtCommit = finished;
      this.#committedDeliveriesCount = deliveriesCount;
    };
    return { partition: this, position, confirm };
  }

  /** Registers the record or batch at the current position. */
  deliver(content: BatchRecord | StoredRecords): Work {
    const work = { partition: this, sequence: ++this.#deliveriesCount, start: this.position, content, isStarted: false };
    this.#unfinished.add(work);
    this.#pending.add(work);
    return work;
  }

  /** Makes a handover wait for a callback. End it with `settle`. */
  hold(): Work {
    const work = { partition: this, sequence: 0, start: undefined, content: undefined, isStarted: true };
    this.#pending.add(work);
    return work;
  }

  isPending(work: Work): boolean {
    return this.#pending.has(work);
  }

  /** Returns false if the work has been dropped, and must not start. */
  start(work: Work): boolean {
    work.isStarted = this.#pending.has(work);
    if (work.isStarted) this.#lastStartedSequence = Math.max(this.#lastStartedSequence, work.sequence);
    return work.isStarted;
  }

  settle(work: Work, isFinished: boolean): void {
    if (isFinished) this.#unfinished.delete(work);
    this.#pending.delete(work);
    if (this.#pending.size === 0) this.#onIdle();
  }

  /**
   * Delivers nothing more. Queued records are dropped, except those before a record that has started. Say 10 and 12 are queued
   * and 11 is running. 12 is dropped, but 10 must still run, or the commit could not pass 11 and the next owner would repeat it.
   */
  stop(): void {
    if (this.phase === 'stopping' || this.phase === 'released') return;
    this.phase = 'stopping';
    this.at = this.position ?? this.at;
    this.reader = undefined;
    const unstarted = [...this.#unfinished].filter(({ sequence }) => sequence > this.#lastStartedSequence);
    this.at = unstarted[0]?.start ?? this.at;
    // The position has moved back before these records, so marking them as finished does not commit them.
    for (const work of unstarted) this.settle(work, true);
  }

  /** Resolves when no work is pending, or the signal has aborted. */
  idle(): Promise<void> {
    return new Promise((resolve) => {
      this.#onIdle = resolve;
      if (this.#pending.size === 0 || this.signal.aborted) resolve();
    });
  }

  /** Stops waiting for work. Whatever finishes later is not committed. */
  abort(reason?: unknown): void {
    this.#dropQueued();
    this.#onIdle();
    this.#controller.abort(reason);
  }

  #dropQueued(): void {
    for (const work of this.#pending) if (!work.isStarted) this.settle(work, false);
  }
}
