import type { Admin, TransactionStatus } from '@millrace/client';
import { type ReadonlySignal, signal } from '@preact/signals';
import { type Loaded, loadFailure, loading, ready } from './loaded.js';
import { startPolling } from './polling.js';

const pollIntervalMs = 1_000;

/** Polls the cluster's open transactions. A failure replaces the list, because an old one would show wrong ages. */
export class TransactionsMonitor {
  readonly #admin: Admin;
  readonly #transactions = signal<Loaded<readonly TransactionStatus[]>>(loading);

  constructor(admin: Admin) {
    this.#admin = admin;
  }

  get transactions(): ReadonlySignal<Loaded<readonly TransactionStatus[]>> {
    return this.#transactions;
  }

  start(): () => void {
    return startPolling(pollIntervalMs, async () => {
      this.#transactions.value = await this.#admin.listTransactions().then(ready, loadFailure);
    });
  }
}
