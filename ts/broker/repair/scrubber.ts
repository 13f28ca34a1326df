// The *scrub* finds silent disk corruption while other replicas still have good copies. Without it, damage in old segments would
// show only when a consumer reads them. It reports each damaged segment as a *suspect*, which repairer.ts then restores.
//
// A background scrub is paced to finish within `log.scrub.interval.ms`, at no less than 1 MiB/s unless the rate limit is lower.
// It visits the replicas in the order of their keys, and remembers the last one, so it continues there after a restart.

import type { Clock } from '@millrace/common/clock';
import type { ReplicaUsage } from '@millrace/protocol/admin/node-usage';
import type { ScrubProgress } from '@millrace/protocol/admin/scrub';
import { type PartitionName, partitionIdKey } from '@millrace/protocol/ids';
import type { Suspect } from '../../shard/repair.js';
import { checkSizeMax, checksOf, type RunStep } from './replica-checks.js';

/** What a restart keeps of the scrub. */
export interface ScrubPosition {
  readonly completedAt?: number | undefined;
  /** The key of the last replica that the unfinished scrub has checked. */
  readonly after?: string | undefined;
}

export interface ScrubberPorts {
  readonly clock: Clock;
  readonly run: RunStep;
  /** This node's replicas. */
  replicas(): Promise<readonly ReplicaUsage[]>;
  hasOtherNodes(): boolean;
  onSuspect(suspect: Suspect): void;
  onPositionChanged(): void;
  onCompleted(progress: ScrubProgress): void;
}

export interface ScrubSettings {
  /** The longest time that a background scrub should take. 0 turns it off. */
  readonly intervalMs: number;
  /** The limit may change during a scrub. */
  bytesPerSecondMax(): number;
}

/** Before each background scrub. Damage on a node that runs alone cannot be repaired, so finding it is less urgent. */
const pauseMs = { inCluster: 20_000, alone: 10 * 60_000 };
/** The rate of a background scrub, unless that is too slow for the interval. */
const bytesPerSecondMin = 1 << 20;
/** Each step counts as at least this many bytes, so that small replicas cost no more CPU time per second than large ones. */
const stepCostMin = bytesPerSecondMin / 4;
/** A replica that is being truncated or created is tried again this many times, a second apart. */
const retriesMax = 3;

/**
 * Reads all replicas of the node from the device, one at a time, and reports the damaged segments. It does so slowly, again and
 * again, in the background, and at the maximum rate when an operator requests it.
 */
export class Scrubber {
  readonly #ports: ScrubberPorts;
  readonly #settings: ScrubSettings;
  #position: ScrubPosition;
  #progress: { -readonly [K in keyof ScrubProgress]: ScrubProgress[K] } | undefined;
  #cancelTimer: (() => void) | undefined;
  #isStopped = false;

  constructor(ports: ScrubberPorts, settings: ScrubSettings, position: ScrubPosition) {
    this.#ports = ports;
    this.#settings = settings;
    this.#position = position;
  }

  get position(): ScrubPosition {
    return this.#position;
  }

  get progress(): ScrubProgress | undefined {
    return this.#progress && { ...this.#progress };
  }

  /** Schedules the next background scrub, which continues from the position. */
  start(): void {
    if (this.#settings.intervalMs === 0 || this.#isStopped) return;
    const delayMs = this.#ports.hasOtherNodes() ? pauseMs.inCluster : pauseMs.alone;
    this.#cancelTimer = this.#ports.clock.after(delayMs, () => void this.#scrub(false));
  }

  /** Starts a scrub of all replicas now. One that is running is abandoned, because it may already have passed the damage. */
  request(): void {
    this.#position = { completedAt: this.#position.completedAt };
    void this.#scrub(true);
  }

  stop(): void {
    this.#isStopped = true;
    this.#progress = undefined;
    this.#cancelTimer?.();
  }

  async #scrub(isRequested: boolean): Promise<void> {
    this.#cancelTimer?.();
    const progress = { isRequested, checkedReplicas: 0, totalReplicas: 0, checkedBytes: 0 };
    this.#progress = progress;
    const { after = '', completedAt } = this.#position;
    const replicas = (await this.#ports.replicas()).map((replica) => ({ ...replica, key: partitionIdKey(replica) }));
    const due = replicas.filter(({ key, size }) => key > after && size > 0).sort((a, b) => (a.key < b.key ? -1 : 1));
    progress.checkedReplicas = replicas.length - due.length;
    progress.totalReplicas = replicas.length;
    const wantedRate = isRequested ? Number.POSITIVE_INFINITY : this.#backgroundRate(replicas);
    const bytesPerSecond = () => Math.min(wantedRate, this.#settings.bytesPerSecondMax());
    for (const { topicId, partition, key } of due) {
      const check = () => this.#check({ topicId, partition }, progress, bytesPerSecond);
      for (let retries = 0; !(await check()) && retries < retriesMax; retries++) await this.#sleep(1000);
      if (this.#progress !== progress) return;
      progress.checkedReplicas += 1;
      this.#position = { completedAt, after: key };
      this.#ports.onPositionChanged();
    }
    if (this.#progress !== progress) return;
    this.#position = { completedAt: this.#ports.clock.wallMs() };
    this.#progress = undefined;
    this.#ports.onCompleted(progress);
    this.start();
  }

  #backgroundRate(replicas: readonly ReplicaUsage[]): number {
    const cost = replicas.reduce((sum, { size }) => sum + size + stepCostMin, 0);
    return Math.max(bytesPerSecondMin, (1000 * cost) / this.#settings.intervalMs);
  }

  /** Returns false if the replica should be tried again. */
  async #check(name: PartitionName, progress: { checkedBytes: number }, bytesPerSecond: () => number): Promise<boolean> {
    const { run, clock, onSuspect } = this.#ports;
    let startMs = clock.monotonicMs();
    // Each step interrupts a data thread, so a slow scrub takes one every four seconds.
    for await (const { status, size, damage } of checksOf(run, name, Math.min(checkSizeMax, Math.ceil(4 * bytesPerSecond())))) {
      if (this.#progress !== progress) return true;
      if (status === 'unavailable') return false;
      if (status === 'quarantined' || damage !== undefined) onSuspect({ ...name, offset: damage?.at.segment ?? 0 });
      progress.checkedBytes += size;
      const remainingMs = () => startMs + (1000 * Math.max(size, stepCostMin)) / bytesPerSecond() - clock.monotonicMs();
      // The wait is divided, so that a raised limit applies within a second.
      while (remainingMs() > 0) await this.#sleep(Math.min(remainingMs(), 1000));
      startMs = clock.monotonicMs();
    }
    return true;
  }

  /** Never resolves if the scrub is abandoned meanwhile. */
  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      if (delayMs <= 0) resolve();
      else this.#cancelTimer = this.#ports.clock.after(Math.ceil(delayMs), resolve);
    });
  }
}
