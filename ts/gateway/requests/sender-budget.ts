// A memory budget of one data thread. Users and visitors have a pool each, so no number of visitors can crowd out a backend.
//
// - A user may have half of its pool. If the pool is full, the reservation fails.
// - A visitor may have a sixteenth. If the pool is full, the largest holder loses its connections, provided that it has more than
//   `protectedSize` and more than twice as much as the visitor that asks. Equal visitors therefore never replace each other.
//
// A *user* here is any client other than a *visitor*, the holder of a limited token such as a web page. Memory is counted by
// *sender*, which is all connections of one user or one visitor. scheduler.ts creates the budgets.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Principal } from '@millrace/protocol/security/principal';

export const budgetNames = ['subscriptions', 'waiting-requests', 'results', 'unsent'] as const;
export type BudgetName = (typeof budgetNames)[number];

/** Reports that a pool was full, and which client was closed or refused. */
export type OnBudgetFull = (budget: BudgetName, outcome: 'closed' | 'refused', client: Principal, heldSize: number) => void;

/** A connection, or an HTTP request. */
export interface Holder {
  readonly principal: Principal;
  /** See `senderOf`. */
  readonly sender: string;
  abort(failure: Failure): void;
}

/** The function that releases the memory, or the limit that was reached. */
export type Reservation = Result<() => void, 'sender' | 'pool'>;

interface Account {
  size: number;
  /** One entry for each reservation. */
  readonly holds: Set<{ readonly holder: Holder }>;
  /** An evicted sender gets nothing more until it has released everything. */
  isEvicted: boolean;
}

const protectedSize = 64 << 10;
const evicted: Failure = {
  error: 'overloaded',
  message:
    "the node's memory for visitors is full, and this visitor held the most; use fewer subscriptions or requests at a time",
};

export class SenderBudget {
  readonly #name: BudgetName;
  readonly #onFull: OnBudgetFull;
  readonly #users: { readonly sizeMax: number; size: number };
  readonly #visitors: { readonly sizeMax: number; size: number };
  readonly #accounts = new Map<string, Account>();
  /** The visitors that may be evicted. */
  readonly #large = new Set<Account>();

  constructor(name: BudgetName, onFull: OnBudgetFull, sizeMax: number, visitorsSizeMax = sizeMax) {
    this.#name = name;
    this.#onFull = onFull;
    this.#users = { sizeMax, size: 0 };
    this.#visitors = { sizeMax: visitorsSizeMax, size: 0 };
  }

  /** `ownSizeMax` can lower the sender's limit. */
  reserve(holder: Holder, size: number, ownSizeMax = Number.POSITIVE_INFINITY): Reservation {
    const { sender, principal } = holder;
    const isVisitor = principal.visitor !== undefined;
    const pool = isVisitor ? this.#visitors : this.#users;
    const account = this.#accounts.get(sender) ?? { size: 0, holds: new Set(), isEvicted: false };
    if (account.isEvicted) return failed('pool');
    if (account.size + size > Math.min(ownSizeMax, pool.sizeMax / (isVisitor ? 16 : 2))) return failed('sender');
    if (pool.size + size > pool.sizeMax && !(isVisitor && this.#evictLargest(2 * (account.size + size)))) {
      this.#onFull(this.#name, 'refused', principal, account.size);
      return failed('pool');
    }
    const hold = { holder };
    account.holds.add(hold);
    this.#accounts.set(sender, account);
    pool.size = pool.size + size;
    account.size = account.size + size;
    if (isVisitor && account.size > protectedSize) this.#large.add(account);
    return ok(() => {
      if (!account.holds.delete(hold)) return;
      account.size -= size;
      if (!account.isEvicted) pool.size -= size;
      if (account.size <= protectedSize) this.#large.delete(account);
      if (account.holds.size === 0) this.#accounts.delete(sender);
    });
  }

  /** The memory counts as free at once, although requests that have started may keep theirs for a moment. */
  #evictLargest(aboveSize: number): boolean {
    let largest: Account | undefined;
    for (const account of this.#large) if (account.size > (largest?.size ?? aboveSize)) largest = account;
    if (largest === undefined) return false;
    this.#large.delete(largest);
    largest.isEvicted = true;
    this.#visitors.size -= largest.size;
    const holders = [...new Set([...largest.holds].map(({ holder }) => holder))];
    this.#onFull(this.#name, 'closed', (holders[0] as Holder).principal, largest.size);
    for (const holder of holders) holder.abort(evicted);
    return true;
  }
}
