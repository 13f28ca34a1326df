// Native code pushes records to subscribers, but quotas are kept in TypeScript. An *outlet* connects the two for one WebSocket
// connection, and so for all its *cursors*, which are its positions in partitions.
//
// Under a byte quota, native code may push only an *allowance*: bytes that were charged in advance. When it needs more, it sends
// an event. The outlet then charges the quota and adds to the allowance, or pauses the cursors while the client is over its
// quota. Native code reports the time that it spends on the connection's filters in the same way.

import type { CursorEvent } from '../../native/cursors.js';
import type { Flow } from './backpressure.js';
import type { CursorEventTarget, Cursors } from './cursors.js';

/** Native code estimates the work of matching in units of 100 ns. */
const costPerMs = 10_000;
/** An allowance is at most this multiple of the earlier ones together, so that quiet connections leave the quota to busy ones. */
const allowanceGrowth = 4;

/** Tells native code whether and how much a connection's cursors may push. */
export class Outlet implements CursorEventTarget {
  readonly id: number;
  /** Whether native code sends the pushes, and watches the socket, itself. */
  readonly isNative: boolean;
  readonly #cursors: Cursors;
  readonly #flow: Flow;
  #pushSizeMax: number | undefined;
  #filteringStepMs: number | undefined;
  #allowedSize = 0;
  #isPaused = false;

  constructor(cursors: Cursors, flow: Flow, socketNumber?: number) {
    this.id = cursors.newId(this);
    this.isNative = socketNumber !== undefined;
    this.#cursors = cursors;
    this.#flow = flow;
    cursors.native.openOutlet(this.id, socketNumber);
    this.resume();
  }

  /** Called when the socket has drained, or the quota has changed or allows pushes again. */
  resume(): void {
    const native = this.#cursors.change();
    const { quota } = this.#flow;
    const pushSizeMax = Number.isFinite(quota?.pushSizeMax) ? quota?.pushSizeMax : undefined;
    const stepMs = quota?.filteringStepMs;
    if (pushSizeMax !== this.#pushSizeMax || stepMs !== this.#filteringStepMs)
      native.setQuota(this.id, pushSizeMax, stepMs && stepMs * costPerMs);
    this.#pushSizeMax = pushSizeMax;
    this.#filteringStepMs = stepMs;
    // A request for an allowance may have gone unanswered during the pause. This makes native code repeat it.
    if (this.#isPaused) native.addAllowance(this.id, 0);
    this.#isPaused = this.#isBlocked;
    native.setPaused(this.id, this.#isPaused);
  }

  get #isBlocked(): boolean {
    return this.#flow.isBlocked && !this.isNative;
  }

  /** Called after TypeScript has sent a push. */
  onSent(): void {
    if (this.#isBlocked) this.#pause();
  }

  #pause(): void {
    if (!this.#isPaused) this.#cursors.change().setPaused(this.id, true);
    this.#isPaused = true;
  }

  /**
   * Handles a request for an allowance, or a report of time spent on filters. A client that is over its quota gets no response
   * until `resume`, not even an allowance of 0. Any call into the native outlet wakes its waiting cursors, and a table with rows
   * to send would ask again at once, in a busy loop.
   */
  onEvent({ kind, value }: CursorEvent): void {
    const { quota } = this.#flow;
    if (kind === 'matching-cost') quota?.chargeFiltering?.(value / costPerMs);
    if (quota?.mayPush(kind === 'matching-cost') === false) this.#pause();
    else if (kind === 'allowance') this.#cursors.change().addAllowance(this.id, this.#charge(value));
  }

  #charge(neededSize: number): number {
    const { quota } = this.#flow;
    quota?.chargeSent(neededSize);
    const size = neededSize + (quota?.prepay?.(allowanceGrowth * (this.#allowedSize + neededSize)) ?? 0);
    this.#allowedSize += size;
    return size;
  }

  /** The connection's subscriptions must be closed first. */
  close(): void {
    const unusedSize = this.#cursors.native.setQuota(this.id);
    if (unusedSize > 0) this.#flow.quota?.chargeSent(-unusedSize);
    this.#cursors.native.closeOutlet(this.id);
    this.#cursors.forget(this.id);
  }
}
