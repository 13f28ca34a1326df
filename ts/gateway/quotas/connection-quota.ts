// Enforces byte quotas on a connection whose requests are mostly served by native code, on the *fast path*, which cannot see the
// quota's token buckets.
//
// The connection gets an *allowance*: bytes that are charged to the bucket in advance, and that native code may then move. With a
// quota of 4 MB/s, an allowance is 1 MB. When it is used up, the next request goes to TypeScript, on the *slow path*. That calls
// `charge`, which refunds what is left of the old allowance, charges the request, and grants a new allowance if the bucket can
// spare one.

import type { Failure } from '@millrace/protocol/errors';
import type { Principal } from '@millrace/protocol/security/principal';
import type { ByteQuota, ClientMeter } from './client-meter.js';
import { type ClientLimits, noLimits, type QuotaEnforcer } from './quota-enforcer.js';

/** Sets one connection's allowance on the fast path, and returns what was left of the previous one. */
export type ReplaceAllowance = (access: 'read' | 'write', size: number) => number;

/** An allowance is the quota of this much time. */
const allowanceMs = 250;
/** Allowances come only from the upper half of a bucket, so that bytes which are never used throttle no other connection. */
const keptFraction = 0.5;
/** Exact as a float64, and more than a connection can move. */
const unlimitedSize = 2 ** 53;

const accessOf = { producer_byte_rate: 'write', consumer_byte_rate: 'read' } as const;
const byteQuotas: readonly ByteQuota[] = ['producer_byte_rate', 'consumer_byte_rate'];

export const tooManyConnections = {
  error: 'quota-exceeded',
  message:
    "this user, subject or client id has reached its max_connections quota on this node; a visitor's is limits.maxConnections of its token",
} as const satisfies Failure;

/**
 * Ties a Kafka or WebSocket connection to its quotas. Counts it against `max_connections`, and keeps its allowances on the fast
 * path (native/src/fast_path/allowances.rs).
 */
export class ConnectionQuota {
  readonly #enforcer: QuotaEnforcer;
  readonly #replaceAllowance: ReplaceAllowance | undefined;
  #client: { readonly principal: Principal; readonly clientId: string } | undefined;
  #limits = noLimits;
  #hasAllowances = false;
  #isClosed = false;

  constructor(enforcer: QuotaEnforcer, replaceAllowance: ReplaceAllowance | undefined) {
    this.#enforcer = enforcer;
    this.#replaceAllowance = replaceAllowance;
  }

  /** `undefined` if none of the connection's rates is limited. */
  get meter(): ClientMeter | undefined {
    return this.#limits.meter;
  }

  /**
   * Names the connection's client. Returns false if it has too many connections, and this one must close. That never happens if
   * `isOpen`, which says that the connection is older than the quota.
   */
  identify(principal: Principal, clientId: string, isOpen = false): boolean {
    if (this.#client?.clientId === clientId && this.#client.principal.name === principal.name) return true;
    this.#client = { principal, clientId };
    return this.#resolve(isOpen);
  }

  /** Call after the quotas have changed. Returns true if this connection's have. */
  refresh(): boolean {
    const previous = this.#limits;
    this.#resolve(true);
    return this.#limits !== previous;
  }

  /** Charges bytes that the slow path has moved, and renews the allowance for the next ones. */
  charge(quota: ByteQuota, size: number): void {
    const bucket = this.meter?.buckets[quota];
    if (bucket === undefined) return;
    this.#recall(quota);
    bucket.charge(size);
    if (this.#mayUseFastPath) this.#replaceAllowance?.(accessOf[quota], this.prepay(quota, unlimitedSize));
  }

  /** Charges an allowance of at most this size in advance, and returns its size. That is 0 if the bucket cannot spare it. */
  prepay(quota: ByteQuota, sizeMax: number): number {
    const bucket = this.meter?.buckets[quota];
    const size = Math.min(bucket?.tokensOf(allowanceMs) ?? 0, sizeMax);
    return bucket?.tryTake(size, keptFraction) === true ? size : 0;
  }

  close(): void {
    this.#isClosed = true;
    this.#release();
  }

  get #mayUseFastPath(): boolean {
    return this.#replaceAllowance !== undefined && this.#limits.needsSlowPath !== true;
  }

  #resolve(isOpen: boolean): boolean {
    if (this.#client === undefined || this.#isClosed) return true;
    const limits = this.#enforcer.limitsOf(this.#client.principal, this.#client.clientId, this.#limits);
    if (limits !== this.#limits && !this.#adopt(limits, isOpen)) return false;
    if (this.#hasAllowances || !this.#enforcer.isActive || !this.#mayUseFastPath) return true;
    this.#hasAllowances = true;
    for (const quota of byteQuotas)
      if (this.meter?.buckets[quota] === undefined) this.#replaceAllowance?.(accessOf[quota], unlimitedSize);
    return true;
  }

  #adopt(limits: ClientLimits, isOpen: boolean): boolean {
    this.#release();
    if (limits.connections?.enter(isOpen) === false) return false;
    this.#limits = limits;
    return true;
  }

  #release(): void {
    if (this.#hasAllowances) for (const quota of byteQuotas) this.#recall(quota);
    this.#hasAllowances = false;
    this.#limits.connections?.leave();
    this.#limits = noLimits;
  }

  #recall(quota: ByteQuota): void {
    const unused = this.#replaceAllowance?.(accessOf[quota], 0) ?? 0;
    if (unused > 0) this.meter?.buckets[quota]?.charge(-unused);
  }
}
