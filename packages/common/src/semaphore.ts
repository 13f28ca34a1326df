// A weighted semaphore for asynchronous code on one thread. The broker uses it to bound the memory of fetches and socket buffers,
// and the number of concurrent repairs. With a limit of 1 it is a mutex.
//
// Say the limit is 100, and 70 are reserved. A reservation of 50 waits. A later one of 10 would fit, but waits behind it, so that
// small reservations cannot starve a large one. Releasing the 70 grants both.

interface Waiter {
  readonly size: number;
  readonly onGranted: () => void;
}

/**
 * Limits how much of a resource is in use: bytes of memory, or a number of tasks. A reservation larger than the whole limit is
 * granted when nothing else is reserved. Reservations that do not fit wait in FIFO order. That queue has no limit, so callers
 * must bound how many they add.
 */
export class Semaphore {
  readonly #sizeMax: number;
  readonly #waiting: Waiter[] = [];
  readonly #retries: (() => void)[] = [];
  #size = 0;
  #isAdmitting = false;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  /** Calls `onGranted` once `size` is reserved, possibly before returning. */
  reserve(size: number, onGranted: () => void): void {
    this.#waiting.push({ size, onGranted });
    this.#admit();
  }

  /** Reserves `size` only if that needs no wait. A caller that already holds a reservation can use this without a deadlock. */
  tryReserve(size: number): boolean {
    if (this.hasWaiting || !this.#hasCapacity(size)) return false;
    this.#size += size;
    return true;
  }

  /**
   * Calls `retry` once after a later release, so that a failed `tryReserve` can be repeated. Unlike `reserve`, this sets nothing
   * aside. That suits a caller that needs a slow read before it knows the size, or that may give up.
   */
  afterRelease(retry: () => void): void {
    this.#retries.push(retry);
  }

  /** Runs `task` while it holds a reservation of 1. The task never starts before this returns. */
  async run<T>(task: () => T | Promise<T>): Promise<T> {
    await new Promise<void>((resolve) => this.reserve(1, resolve));
    try {
      return await task();
    } finally {
      this.release(1);
    }
  }

  get freeSize(): number {
    return Math.max(0, this.#sizeMax - this.#size);
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  release(size: number): void {
    this.#size -= size;
    this.#admit();
    if (this.#retries.length === 0) return;
    // Each release wakes one `afterRelease` caller. That one may give up without reserving, and then causes no further release.
    // So the release that leaves nothing reserved wakes all of them, or the rest would wait forever.
    for (const retry of this.#retries.splice(0, this.#size === 0 ? this.#retries.length : 1)) queueMicrotask(retry);
  }

  // A granted callback may release at once and re-enter this method. The outer loop then continues, instead of recursing.
  #admit(): void {
    if (this.#isAdmitting) return;
    this.#isAdmitting = true;
    for (let first = this.#waiting[0]; first !== undefined && this.#hasCapacity(first.size); first = this.#waiting[0]) {
      this.#waiting.shift();
      this.#size += first.size;
      first.onGranted();
    }
    this.#isAdmitting = false;
  }

  #hasCapacity(size: number): boolean {
    return this.#size === 0 || this.#size + size <= this.#sizeMax;
  }
}
