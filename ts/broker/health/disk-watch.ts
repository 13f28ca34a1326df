// Keeps a full disk from stopping the node. It polls a drive's free space every second. With a limit of 95 %, produce requests
// are rejected from 95 % usage, and accepted again below 93 %.
//
// Another program may still take the last free byte, and consumers must then be able to commit offsets. So the node holds a
// *reserve*: files that only occupy space (consumer-reserve.ts). It deletes one at a time when it needs room, and creates them
// again later. One more file, the *cleaner's part*, is lent out so that the topics of offsets and transactions can still be
// compacted.

import type { Clock } from '@millrace/common/clock';
import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { DiskSpace } from '../../native/system-files.js';

export interface DiskHeadroom extends DiskSpace {
  /** Bytes left before produce requests are rejected, or 0 while they are. */
  readonly headroomSize: number;
}

export interface DiskEvents {
  /** Called on every poll. */
  onSpace(space: DiskHeadroom): void;
  /** Called with a failure when the disk becomes full, and with `undefined` when it recovers. */
  onFull(rejection: Failure | undefined): void;
  /** Called when a part of the reserve has been released. */
  onReserveReleased(): void;
}

/** Disk space that the node holds for the time when something else has taken the last free byte. */
export interface Reserve {
  readonly partsCount: number;
  fill(partSize: number): void;
  /** Returns false if no part is left. */
  releasePart(): boolean;
  releaseCleanerPart(): void;
  /** Takes as much of `partSize` as is free. Returns false if that was not all of it. */
  fillCleanerPart(partSize: number): boolean;
}

const intervalMs = 1000;
/**
 * Once the disk is full, usage must fall this far below the threshold before produce is accepted again. Otherwise the state
 * would flip with every segment that retention deletes.
 */
const hysteresisPercent = 2;
/** Maximum backoff after an out-of-space error that free space does not explain. */
const pauseMaxMs = 60_000;
/** One and a half parts of the reserve are less than the hysteresis, so that a release lets no producer in. */
const reservePart = { sizeMax: 8 << 20, shareMax: 1 / 80 };

const advice = 'free up disk space or reduce retention';

/**
 * Monitors disk usage. Above the threshold, produce requests are rejected while deletes, retention and reads continue, so
 * there is always space for the operations that free space. If there is none, it releases the reserve a part at a time: another
 * program may take each part, so the next one waits until a write has failed. Runs on the cluster thread until `stop`.
 */
export class DiskWatch {
  readonly #clock: Clock;
  readonly #space: () => Result<DiskSpace, { readonly message: string }>;
  readonly #fullPercent: number;
  readonly #events: DiskEvents;
  readonly #reserve: Reserve;
  #isReserveFilled = false;
  /** No part of the reserve has been released since the disk became full or a write failed. */
  #needsSpace = true;
  /** The passes that are using the cleaner's part of the reserve. */
  #borrowersCount = 0;
  #isCleanerPartShort = false;
  #isFull = false;
  #pauseMs = 0;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  #cancel: (() => void) | undefined;

  constructor(
    clock: Clock,
    space: () => Result<DiskSpace, { readonly message: string }>,
    fullPercent: number,
    reserve: Reserve,
    events: DiskEvents,
  ) {
    this.#clock = clock;
    this.#space = space;
    this.#fullPercent = fullPercent;
    this.#reserve = reserve;
    this.#events = events;
  }

  start(): void {
    this.#poll();
  }

  stop(): void {
    this.#cancel?.();
  }

  /**
   * Handles an out-of-space error below the threshold, caused by a quota, inode exhaustion or too few remaining bytes. The
   * disk counts as full until a poll finds usage well below the threshold.
   */
  noSpace(): void {
    this.#needsSpace = true;
    if (this.#isFull) return;
    this.#isFull = true;
    this.#pause();
    const space = this.#space();
    if (space.ok) this.#events.onSpace({ ...space.value, headroomSize: 0 });
    const left = space.ok ? ` (${this.#describeFreeSpace(space.value)})` : '';
    this.#events.onFull({ error: 'disk-full', message: `the log ran out of disk space${left}: ${advice}` });
  }

  /** Runs a pass over a coordinator's log. If commits have left no space for its output, it borrows that from the reserve. */
  async withRoomToCompact<T>(pass: () => Promise<T>): Promise<T> {
    const space = this.#isFull ? this.#space() : undefined;
    if (!space?.ok || space.value.freeSize >= reservePartSize(space.value) / 2) return pass();
    this.#reserve.releaseCleanerPart();
    this.#isCleanerPartShort = true;
    this.#borrowersCount++;
    try {
      return await pass();
    } finally {
      this.#borrowersCount--;
      this.#refillCleanerPart(space.value);
    }
  }

  #refillCleanerPart(space: DiskSpace): void {
    if (!this.#isCleanerPartShort || this.#borrowersCount > 0) return;
    this.#isCleanerPartShort = !this.#reserve.fillCleanerPart(reservePartSize(space));
  }

  /**
   * Polling sees only free bytes. If those do not explain the error, produce would be accepted and rejected again every
   * second, so consecutive errors back off exponentially.
   */
  #pause(): void {
    const now = this.#clock.monotonicMs();
    const isConsecutive = now - this.#pausedUntilMs <= pauseMaxMs;
    this.#pauseMs = isConsecutive ? Math.min(2 * this.#pauseMs, pauseMaxMs) : intervalMs;
    this.#pausedUntilMs = now + this.#pauseMs;
  }

  #describeFreeSpace(space: DiskSpace): string {
    const left = `${mebibytes(space.freeSize)} MiB left`;
    const isExplained = usedPercent(space) >= this.#fullPercent - hysteresisPercent;
    return isExplained ? left : `${left}; inodes (see df -i) or a quota may be exhausted`;
  }

  #poll(): void {
    this.#cancel = this.#clock.after(intervalMs, () => this.#poll());
    const space = this.#space();
    // Ignore a failed query. The same problem surfaces where the directory is used.
    if (!space.ok) return;
    const { freeSize, totalSize } = space.value;
    const percent = usedPercent(space.value);
    const threshold = this.#isFull ? this.#fullPercent - hysteresisPercent : this.#fullPercent;
    const isFull = percent >= threshold || this.#clock.monotonicMs() < this.#pausedUntilMs;
    const reservedSize = totalSize * (1 - this.#fullPercent / 100);
    const headroomSize = isFull ? 0 : Math.max(0, Math.floor(freeSize - reservedSize));
    this.#events.onSpace({ ...space.value, headroomSize });
    this.#refillCleanerPart(space.value);
    // The release waits for the next poll, by which time producers and large preallocations have stopped.
    if (isFull && this.#isFull) this.#releaseReserveIfNeeded(space.value);
    else if (!isFull) this.#fillReserve({ ...space.value, headroomSize });
    if (isFull === this.#isFull) return;
    this.#isFull = isFull;
    this.#events.onFull(isFull ? { error: 'disk-full', message: this.#fullMessage(freeSize, percent) } : undefined);
  }

  #releaseReserveIfNeeded(space: DiskSpace): void {
    if (!this.#needsSpace || space.freeSize >= reservePartSize(space) / 2) return;
    this.#needsSpace = false;
    this.#isReserveFilled = false;
    if (this.#reserve.releasePart()) this.#events.onReserveReleased();
  }

  #fillReserve(space: DiskHeadroom): void {
    this.#needsSpace = true;
    const partSize = reservePartSize(space);
    if (this.#isReserveFilled || space.headroomSize < 2 * this.#reserve.partsCount * partSize) return;
    this.#isReserveFilled = true;
    this.#reserve.fill(partSize);
  }

  #fullMessage(freeSize: number, percent: number): string {
    return `the disk is ${percent.toFixed(1)}% full (${mebibytes(freeSize)} MiB left) and the limit is ${this.#fullPercent}%: ${advice}`;
  }
}

function reservePartSize({ totalSize }: DiskSpace): number {
  return Math.min(reservePart.sizeMax, Math.floor(totalSize * reservePart.shareMax));
}

function usedPercent({ freeSize, totalSize }: DiskSpace): number {
  return 100 - (freeSize / totalSize) * 100;
}

function mebibytes(size: number): number {
  return Math.floor(size / 2 ** 20);
}
