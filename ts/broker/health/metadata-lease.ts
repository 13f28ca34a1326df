import type { Clock } from '@millrace/common/clock';

export interface MetadataLeasePorts {
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
  /** Resolves with the controller's commit index, or with `undefined` if no controller responds. */
  commitIndex(): Promise<number | undefined>;
  /** The index of the last entry that this node has sent to its gateways. */
  appliedIndex(): number;
  onRenewed(): void;
  onExpiryChanged(isExpired: boolean): void;
}

export const leaseExpired = {
  error: 'no-controller',
  message:
    'this node serves no clients, because it has not reached the controller within security.max.isolation.ms and may have missed revocations; start a majority of the voters, or repair the network to them',
} as const;

const intervalMsMax = 5_000;

/**
 * Bounds the age of the users and ACLs by which a node serves clients. The node regularly asks the controller for its commit
 * index. Once it has applied that entry, it knows every revocation from before it asked, so the lease counts from the question.
 *
 * Knowing a controller would not be enough: a learner keeps naming one that has lost its quorum, and a node that reconnects has
 * not caught up yet. The gateways enforce the lease on their own clocks, so it also ends if this thread hangs. Runs on the
 * cluster thread.
 */
export class MetadataLease {
  readonly #durationMs: number;
  readonly #ports: MetadataLeasePorts;
  /** Undefined until `start`. */
  #endMs: number | undefined;
  /** A commit index that this node has yet to apply. */
  #awaited: { readonly index: number; readonly askedAtMs: number } | undefined;
  #isAsking = false;
  #isExpired = false;
  #cancelTick: (() => void) | undefined;

  constructor(durationMs: number, ports: MetadataLeasePorts) {
    this.#durationMs = durationMs;
    this.#ports = ports;
  }

  /** Negative once the lease has expired, and undefined before `start`. */
  get remainingMs(): number | undefined {
    return this.#endMs === undefined ? undefined : this.#endMs - this.#ports.clock.monotonicMs();
  }

  /** Call when the node has caught up with the controller. */
  start(): void {
    this.#renew(this.#ports.clock.monotonicMs());
    this.#tickLater();
  }

  stop(): void {
    this.#cancelTick?.();
  }

  #tickLater(): void {
    this.#cancelTick = this.#ports.clock.after(Math.min(intervalMsMax, this.#durationMs / 4), () => {
      this.#tickLater();
      this.#review();
      if (!this.#isAsking && this.#awaited === undefined) void this.#ask();
    });
  }

  async #ask(): Promise<void> {
    const askedAtMs = this.#ports.clock.monotonicMs();
    this.#isAsking = true;
    const index = await this.#ports.commitIndex();
    this.#isAsking = false;
    if (index !== undefined) this.#awaited = { index, askedAtMs };
    this.#review();
  }

  #review(): void {
    if (this.#awaited !== undefined && this.#ports.appliedIndex() >= this.#awaited.index) this.#renew(this.#awaited.askedAtMs);
    const isExpired = (this.remainingMs ?? 0) <= 0;
    if (isExpired === this.#isExpired) return;
    this.#isExpired = isExpired;
    this.#ports.onExpiryChanged(isExpired);
  }

  #renew(fromMs: number): void {
    this.#awaited = undefined;
    this.#endMs = fromMs + this.#durationMs;
    this.#ports.onRenewed();
  }
}
