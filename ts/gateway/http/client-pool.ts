// Shares a limited resource among the HTTP clients of one thread: either connections, or memory for bodies.
//
// A pool has two parts. One is for *users*, which have proved who they are. A user's reservation is refused when that part is
// full. The other is for *untrusted* clients: those that are not identified yet, anonymous ones, and holders of limited tokens.
// Their reservations are never refused, because the next one may turn out to be a user's. Older ones are evicted instead.
//
// Usage is added up by address, so that one address cannot take everything. Say the users' part has room for 100 connections. One
// address can open 75. A second one can then open 18, which leaves 7 for others.

import { addToCount } from '@millrace/common/collections';
import { networkOf, siteOf } from '@millrace/protocol/security/host';
import type { ClientTransport } from '../../model/config/listeners.js';

/** A user's address may hold up to this multiple of the space that remains free, and so three quarters if it is alone. */
const shareFactor = 3;

export interface PoolLimits {
  usersSizeMax(): number;
  untrustedSizeMax(usersSize: number): number;
}

/** A connection or a request. */
export interface Holder {
  /** Closes the connection. The pool has already released what it held. */
  evict(): void;
}

/** The reservations in one part of the pool, in total and by address. */
class Holdings {
  size = 0;
  readonly sizes = new Map<string, number>();
  /** Least recently reserved first. */
  readonly entries = new Map<Holder, { readonly address: string; readonly size: number }>();

  add(holder: Holder, address: string, size: number): void {
    this.entries.set(holder, { address, size });
    this.size += size;
    addToCount(this.sizes, address, size);
  }

  remove(holder: Holder): void {
    const entry = this.entries.get(holder);
    if (entry === undefined) return;
    this.entries.delete(holder);
    this.size -= entry.size;
    addToCount(this.sizes, entry.address, -entry.size);
  }
}

export class ClientPool {
  readonly #limits: PoolLimits;
  readonly #users = new Holdings();
  readonly #untrusted = new Holdings();

  constructor(limits: PoolLimits) {
    this.#limits = limits;
  }

  /**
   * Replaces what the holder has with `size`, or returns false and changes nothing. An address that holds nothing else, or that
   * `isProxy`, may take all that is free, and any size while nothing is in use.
   */
  reserveForUser(holder: Holder, host: string, size: number, isProxy = false): boolean {
    const users = this.#users;
    const network = networkOf(host);
    const held = users.entries.get(holder)?.size ?? 0;
    const own = (users.sizes.get(network) ?? 0) - held;
    const left = this.#limits.usersSizeMax() - (users.size - held) - size;
    const fits = own <= 0 || isProxy ? left >= 0 || users.size === held : own + size <= shareFactor * left;
    if (!fits) return false;
    this.release(holder);
    users.add(holder, network, size);
    return true;
  }

  /** Replaces what the holder has with `size`, and evicts other untrusted clients if necessary. */
  reserveForUntrusted(holder: Holder, host: string, size: number): void {
    this.release(holder);
    this.makeRoom(size);
    this.#untrusted.add(holder, siteOf(host), size);
  }

  release(holder: Holder): void {
    this.#users.remove(holder);
    this.#untrusted.remove(holder);
  }

  /** Evicts untrusted clients until `size` more fits, or none is left. */
  makeRoom(size: number): void {
    const sizeMax = this.#limits.untrustedSizeMax(this.#users.size);
    while (this.#untrusted.size + size > sizeMax) {
      const victim = this.#victim();
      if (victim === undefined) return;
      this.release(victim);
      victim.evict();
    }
  }

  /**
   * Chooses the client to evict: the oldest one from the address range (`siteOf`) that holds the most. The newer half is
   * spared. A user's connections also start as untrusted, and many that open at once need time to prove who they are.
   */
  #victim(): Holder | undefined {
    const { entries, sizes, size: total } = this.#untrusted;
    let victim: Holder | undefined;
    let largest = 0;
    let passed = 0;
    for (const [holder, { address, size }] of entries) {
      const own = sizes.get(address) ?? 0;
      if (own > largest) {
        victim = holder;
        largest = own;
      }
      passed += size;
      if (passed > total / 2) break;
    }
    return victim;
  }
}

export type PoolOf = (listener: Pick<ClientTransport, 'isAdmin'>) => ClientPool;

/** The admin listener has a pool to itself. */
export function poolsByListener(limitsOf: (listener: Pick<ClientTransport, 'isAdmin'>) => PoolLimits): PoolOf {
  const admin = new ClientPool(limitsOf({ isAdmin: true }));
  const others = new ClientPool(limitsOf({}));
  return ({ isAdmin }) => (isAdmin ? admin : others);
}
