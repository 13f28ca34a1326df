import type { Admin, GroupStatus } from '@millrace/client';
import { totalLagOf } from '@millrace/protocol/admin/group-status';
import { type ReadonlySignal, signal } from '@preact/signals';
import { History } from '../metrics/history.js';
import { type Loaded, loadFailure, loading, ready } from './loaded.js';
import { startPolling } from './polling.js';

const pollIntervalMs = 1_000;
const pointsMax = 900;

/** Polls one group, and tracks its lag. A failure replaces the status, because an old one would show a wrong lag. */
export class GroupMonitor {
  readonly #admin: Admin;
  readonly #groupId: string;
  readonly #status = signal<Loaded<GroupStatus>>(loading);
  readonly #lag = signal(History.of(2, pointsMax));

  constructor(admin: Admin, groupId: string) {
    this.#admin = admin;
    this.#groupId = groupId;
  }

  get status(): ReadonlySignal<Loaded<GroupStatus>> {
    return this.#status;
  }

  /** The total lag, and that of the partition with the most. */
  get lag(): ReadonlySignal<History> {
    return this.#lag;
  }

  start(): () => void {
    return startPolling(pollIntervalMs, () => this.refresh());
  }

  /** Also called between polls after a change. */
  async refresh(): Promise<void> {
    const status = await this.#admin.describeGroup(this.#groupId).then(ready, loadFailure);
    const partitions = status.is === 'ready' ? status.value.partitions : [];
    const total = totalLagOf(partitions);
    const worst = partitions.reduce((most, { lag = 0 }) => Math.max(most, lag), 0);
    this.#status.value = status;
    this.#lag.value = this.#lag.value.with(Date.now(), total === undefined ? [] : [total, worst]);
  }
}
