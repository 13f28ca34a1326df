import type { Admin, GroupStatus } from '@millrace/client';
import { partitionKey, type TopicPartition } from '@millrace/protocol/ids';
import { signal } from '@preact/signals';
import { type Loaded, loadFailure, loading, ready } from './loaded.js';
import { startPolling } from './polling.js';

const pollIntervalMs = 1_000;

/** Polls one group. A failure replaces the status, because an old one would show a wrong lag. */
export class GroupMonitor {
  readonly #admin: Admin;
  readonly #groupId: string;
  readonly status = signal<Loaded<GroupStatus>>(loading);

  /** The offset of each partition that has lag, and since when the group has been at that offset. */
  #waiting: ReadonlyMap<string, { readonly offset: number | undefined; readonly sinceMs: number }> = new Map();

  constructor(admin: Admin, groupId: string) {
    this.#admin = admin;
    this.#groupId = groupId;
  }

  /** How long the partition has had lag without a change of its offset, while this monitor has been watching. */
  standstillMs(partition: TopicPartition): number {
    const nowMs = performance.now();
    return nowMs - (this.#waiting.get(partitionKey(partition))?.sinceMs ?? nowMs);
  }

  #trackWaiting(partitions: GroupStatus['partitions']): void {
    const entries = partitions.flatMap(({ offset, lag, ...partition }) => {
      const key = partitionKey(partition);
      const known = this.#waiting.get(key);
      return lag ? [[key, known && known.offset === offset ? known : { offset, sinceMs: performance.now() }] as const] : [];
    });
    this.#waiting = new Map(entries);
  }

  start(): () => void {
    return startPolling(pollIntervalMs, () => this.refresh());
  }

  /** Also called between polls after a change. */
  async refresh(): Promise<void> {
    const status = await this.#admin.describeGroup(this.#groupId).then(ready, loadFailure);
    if (status.is === 'ready') this.#trackWaiting(status.value.partitions);
    this.status.value = status;
  }
}
