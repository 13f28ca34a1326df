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
    native.setPaused(this.id, this.#isBlocked);
  }

  get #isBlocked(): boolean {
    return this.#flow.isBlocked && !this.isNative;
  }

  /** Called after TypeScript has sent a push. */
  onSent(): void {
    if (this.#isBlocked) this.#pause();
  }

  #pause(): void {
    this.#cursors.change().setPaused(this.id, true);
  }

  onEvent({ kind, value }: CursorEvent): void {
    const { quota } = this.#flow;
    if (kind === 'matching-cost') quota?.chargeFiltering?.(value / costPerMs);
    const mayPush = quota?.mayPush(kind === 'matching-cost') !== false;
    if (!mayPush) this.#pause();
    if (kind === 'allowance') this.#cursors.change().addAllowance(this.id, mayPush ? this.#charge(value) : 0);
  }

  #charge(neededSize: number): number {
    const { quota } = this.#flow;
    quota?.chargeSent(neededSize);
    const size = neededSize + (quota?.prepay?.(allowanceGrowth * (this.#allowedSize + neededSize)) ?? 0);
    this.#allowedSize += size;
    return size;
  }

  /** Its subscriptions must be closed. */
  close(): void {
    const unusedSize = this.#cursors.native.setQuota(this.id);
    if (unusedSize > 0) this.#flow.quota?.chargeSent(-unusedSize);
    this.#cursors.native.closeOutlet(this.id);
    this.#cursors.forget(this.id);
  }
}
