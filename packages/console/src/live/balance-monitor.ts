import type { DriveDescription } from '@millrace/protocol/admin/generated/api';
import type { NodeUsage } from '@millrace/protocol/admin/node-usage';
import type { ReassignmentList } from '@millrace/protocol/admin/reassignment';
import type { RebalanceStatus } from '@millrace/protocol/admin/rebalance';
import type { NodeScrubStatus } from '@millrace/protocol/admin/scrub';
import { signal } from '@preact/signals';
import { follow, poll } from './http.js';
import { type Loaded, loading } from './loaded.js';

const progressIntervalMs = 1_000;
/** Each poll makes every shard of every node list its replicas. */
const usageIntervalMs = 3_000;

/** Polls what only the cluster view shows. A failure replaces the last value, because old progress and lag would mislead. */
export class BalanceMonitor {
  readonly #usage = signal<Loaded<{ readonly nodes: readonly NodeUsage[] }>>(loading);
  readonly #drives = signal<Loaded<{ readonly drives: readonly DriveDescription[] }>>(loading);
  readonly rebalance = signal<Loaded<RebalanceStatus>>(loading);
  readonly reassignments = signal<Loaded<ReassignmentList>>(loading);
  readonly #scrub = signal<Loaded<{ readonly nodes: readonly NodeScrubStatus[] }>>(loading);

  get scrubs(): readonly NodeScrubStatus[] {
    const scrub = this.#scrub.value;
    return scrub.is === 'ready' ? scrub.value.nodes : [];
  }

  get drives(): readonly DriveDescription[] {
    const drives = this.#drives.value;
    return drives.is === 'ready' ? drives.value.drives : [];
  }

  /** Undefined if the node has not responded. */
  usageOf(nodeId: number): NodeUsage | undefined {
    const usage = this.#usage.value;
    return usage.is === 'ready' ? usage.value.nodes.find((node) => node.nodeId === nodeId) : undefined;
  }

  start(): () => void {
    const stops = [
      follow(() => poll('describeUsage'), usageIntervalMs, this.#usage),
      follow(() => poll('describeDrives'), usageIntervalMs, this.#drives),
      follow(() => poll('describeScrub'), usageIntervalMs, this.#scrub),
      follow(() => poll('describeRebalance'), progressIntervalMs, this.rebalance),
      follow(() => poll('listReassignments'), progressIntervalMs, this.reassignments),
    ];
    return () => {
      for (const stop of stops) stop();
    };
  }
}
