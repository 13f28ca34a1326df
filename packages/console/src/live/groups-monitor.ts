import type { Admin, GroupStatus, GroupSummary } from '@millrace/client';
import { slicesOf } from '@millrace/common/collections';
import { signal } from '@preact/signals';
import { type Loaded, loadFailure, loading, ready } from './loaded.js';
import { startPolling } from './polling.js';

type Select = (groups: readonly GroupSummary[]) => readonly GroupSummary[];

const pollIntervalMs = 2_000;
const concurrency = 8;

/** Polls the group list, and the members and lag of the groups on screen. */
export class GroupsMonitor {
  readonly #admin: Admin;
  readonly groups = signal<Loaded<readonly GroupSummary[]>>(loading);
  readonly statuses = signal<ReadonlyMap<string, GroupStatus>>(new Map());

  constructor(admin: Admin) {
    this.#admin = admin;
  }

  /** `select` picks the groups on screen. Only they are described, because a cluster may have thousands. */
  start(select: Select): () => void {
    return startPolling(pollIntervalMs, () => this.#refresh(select));
  }

  async #refresh(select: Select): Promise<void> {
    const groups = await this.#admin.listGroups().then(ready, loadFailure);
    this.groups.value = groups;
    const shown = groups.is === 'ready' ? select(groups.value) : [];
    this.statuses.value = await describeGroups(
      this.#admin,
      shown.map(({ groupId }) => groupId),
    );
  }
}

/** Describes groups, a few at a time. It leaves out a group that cannot be described, for example because it was just deleted. */
export async function describeGroups(admin: Admin, groupIds: readonly string[]): Promise<ReadonlyMap<string, GroupStatus>> {
  const statuses = new Map<string, GroupStatus>();
  const describe = (groupId: string) => admin.describeGroup(groupId).then((status) => statuses.set(groupId, status));
  for (const slice of slicesOf(groupIds, concurrency)) await Promise.allSettled(slice.map(describe));
  return statuses;
}
