// The memory for what tiered storage downloads from its bucket: chunks of segments, and their indexes (reader.ts).
//
// A plain LRU cache fails when there are more readers than room. Say it holds two chunks, and three consumers each need another.
// Every download would evict one that its consumer has yet to read. So a full cache first evicts the values that have been read
// to their end, and then those that were unused for 5 s or loaded 30 s ago. If there is none, the new reader must retry.

import type { Clock } from '@millrace/common/clock';
import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { remoteReadPending } from '../../model/tiering.js';

export interface Download<T> {
  readonly key: string;
  readonly size: number;
  /** Never rejects. */
  load(): Promise<Result<T, Failure>>;
}

interface Slot<T> {
  readonly size: number;
  /** While a failed download is repeated, this stays the failure. */
  result: Result<T, Failure>;
  loading: Promise<void> | undefined;
  loadedMs: number;
  usedMs: number;
  /** Set once a reader has got all that it needs from the value. */
  isConsumed: boolean;
}

/**
 * A full cache keeps a value that was used this recently, so that readers take turns instead of evicting each other's downloads.
 * A slow reader's value is protected for at most `protectedMsMax`.
 */
const protectedMs = 5000;
const protectedMsMax = 30_000;
/** A value that is unused for this long has lost its reader. */
const idleMs = 30_000;
const retryMs = 1000;
const pending = failed(remoteReadPending);

/**
 * Downloads in flight and their results, within one size limit. A download belongs to the cache and not to the request that
 * started it, so it continues however often that request times out. A single value may exceed the limit.
 */
export class DownloadCache<T> {
  readonly #clock: Clock;
  readonly #sizeMax: number;
  readonly #onEvicted: ((value: T) => void) | undefined;
  /** Least recently used first. */
  readonly #slots = new Map<string, Slot<T>>();
  #size = 0;

  constructor(clock: Clock, sizeMax: number, onEvicted?: (value: T) => void) {
    this.#onEvicted = onEvicted;
    this.#clock = clock;
    this.#sizeMax = sizeMax;
  }

  get size(): number {
    return this.#size;
  }

  /** Never waits. Fails as pending while the download runs or there is no space for it. */
  get(download: Download<T>): Result<T, Failure> {
    const nowMs = this.#clock.monotonicMs();
    const hasHadItsTime = (slot: Slot<T>) => nowMs - touchedMs(slot) >= protectedMs || nowMs - slot.loadedMs >= protectedMsMax;
    const hasSpace = () => this.#evict(download.size, isSpare) || this.#evict(download.size, hasHadItsTime);
    const slot = this.#slots.get(download.key) ?? (hasSpace() ? this.#add(download) : undefined);
    if (slot === undefined) return pending;
    this.#slots.delete(download.key);
    this.#slots.set(download.key, slot);
    slot.usedMs = nowMs;
    slot.isConsumed = false;
    if (!slot.result.ok && slot.loading === undefined && nowMs - slot.loadedMs >= retryMs) this.#load(slot, download);
    return slot.result;
  }

  /** Like `get`, but waits for a download in flight. */
  async wait(download: Download<T>): Promise<Result<T, Failure>> {
    const result = this.get(download);
    const slot = this.#slots.get(download.key);
    if (result !== pending || slot === undefined) return result;
    await slot.loading;
    return slot.result;
  }

  /** Starts a download ahead of its reader, unless it would displace a value that another reader still needs. */
  prefetch(download: Download<T>): void {
    // A quarter of the cache stays available for readers that have nothing yet.
    const needed = download.size + this.#sizeMax / 4;
    if (!this.#slots.has(download.key) && this.#evict(needed, isSpare)) this.#add(download);
  }

  markConsumed(key: string): void {
    const slot = this.#slots.get(key);
    if (slot !== undefined) slot.isConsumed = true;
  }

  /** Call periodically, to give back the memory of readers that have stopped. */
  dropIdle(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#evict(this.#sizeMax, (slot) => nowMs - touchedMs(slot) >= idleMs);
  }

  /** Returns whether `needed` bytes are free afterwards. */
  #evict(needed: number, mayEvict: (slot: Slot<T>) => boolean): boolean {
    const fits = () => this.#size === 0 || this.#size + needed <= this.#sizeMax;
    for (const [key, slot] of this.#slots) {
      if (fits()) break;
      if (slot.loading !== undefined || !mayEvict(slot)) continue;
      this.#slots.delete(key);
      this.#size -= slot.size;
      if (slot.result.ok) this.#onEvicted?.(slot.result.value);
    }
    return fits();
  }

  #add(download: Download<T>): Slot<T> {
    const slot = { size: download.size, result: pending, loading: undefined, loadedMs: 0, usedMs: 0, isConsumed: false };
    this.#slots.set(download.key, slot);
    this.#size += slot.size;
    this.#load(slot, download);
    return slot;
  }

  #load(slot: Slot<T>, download: Download<T>): void {
    slot.loading = download.load().then((result) => {
      slot.result = result;
      slot.loading = undefined;
      slot.loadedMs = this.#clock.monotonicMs();
    });
  }
}

function touchedMs({ usedMs, loadedMs }: Slot<unknown>): number {
  return Math.max(usedMs, loadedMs);
}

function isSpare({ isConsumed }: Slot<unknown>): boolean {
  return isConsumed;
}
