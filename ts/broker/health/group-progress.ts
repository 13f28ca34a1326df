// Tells a stuck consumer from one that is idle or merely behind: records are waiting, and its offset stays the same.

import type { Clock } from '@millrace/common/clock';

export interface Progress {
  /** The partition in which a record has been waiting longest, if that is unusually long. */
  readonly waiting?: {
    readonly partition: number;
    readonly offset: number;
    readonly sinceMs: number;
    /** `lost` if the last member died or left while it was stuck, and `stopped` if it left in good order. */
    readonly members: 'running' | 'lost' | 'stopped';
  };
  /** No member reads the topic, and no record has arrived since this node saw the last one leave. */
  readonly isUnused?: true;
}

/**
 * A partition in which records wait for the group. `progress` is the offset, or in a queue the jobs that are finished or
 * postponed.
 */
export type Backlog = Readonly<Record<'partition' | 'offset' | 'end' | 'progress' | 'committedAtMs', number>>;

interface TimedBacklog extends Backlog {
  /** That of the first waiting record, once it has been looked up. */
  readonly timestampMs: number | undefined;
}

/** A period in which a partition's `progress` has not changed. */
interface Pause {
  readonly progress: number;
  readonly startMs: number;
  readonly startWallMs: number;
}

/** Longer than the default commit intervals of Kafka's consumers, Streams and Connect, which are at most a minute. */
const stuckAfterMs = 90_000;
/** A group still counts as running for this long, because a consumer that crashes on a record keeps leaving and joining. */
const rejoinMs = 60_000;
/** A new coordinator gives the members this long to find it and commit. */
const takeoverMs = 10_000;

/** Follows one group in one topic. */
export class GroupProgress {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly #createdMs: number;
  #memberSeenMs = Number.NEGATIVE_INFINITY;
  /** Whether the group was stuck when it last had members. */
  #wasStuck = false;
  /** The number of records that waited when the group stopped running. Undefined while it runs. */
  #leftCount: number | undefined;
  /** By partition. Undefined before the first update. */
  #pauses: ReadonlyMap<number, Pause> | undefined;
  /**
   * The lengths of each partition's last two pauses. A group that always commits rarely is stuck only after twice its usual time.
   */
  readonly #previousMs = new Map<number, readonly [number, number]>();

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallMs'>) {
    this.#clock = clock;
    this.#createdMs = clock.monotonicMs();
  }

  update(backlogs: readonly TimedBacklog[], hasMembers: boolean, isAbandoned: boolean): Progress {
    const nowMs = this.#clock.monotonicMs();
    if (hasMembers) this.#memberSeenMs = nowMs;
    // A member that starts after a break gets the full time.
    if (hasMembers && this.#leftCount !== undefined) {
      this.#pauses = new Map();
      this.#leftCount = undefined;
    }
    const overdue = this.#follow(backlogs);
    this.#wasStuck = overdue !== undefined && (hasMembers || this.#wasStuck);
    if (nowMs - this.#memberSeenMs < rejoinMs) return overdue ? { waiting: { ...overdue, members: 'running' } } : {};
    if (overdue && (isAbandoned || this.#wasStuck)) return this.#withoutMembers(backlogs, { ...overdue, members: 'lost' });
    return this.#withoutMembers(backlogs, overdue && { ...overdue, members: 'stopped' });
  }

  #withoutMembers(backlogs: readonly Backlog[], waiting: Progress['waiting']): Progress {
    const count = backlogs.reduce((sum, { end, progress }) => sum + end - progress, 0);
    this.#leftCount = Math.min(count, this.#leftCount ?? count);
    const isUnused = count === this.#leftCount;
    return { ...(isUnused && { isUnused }), ...(waiting && (waiting.members === 'lost' || !isUnused) && { waiting }) };
  }

  /**
   * Tracks how long each partition's offset has stood still. Of those over their limit, returns the one that has waited longest.
   */
  #follow(backlogs: readonly TimedBacklog[]) {
    const nowMs = this.#clock.monotonicMs();
    const paused = backlogs.map((backlog) => ({ ...backlog, pause: this.#pauseOf(backlog) }));
    const pauses = new Map(paused.map(({ partition, pause }) => [partition, pause]));
    for (const [partition, pause] of this.#pauses ?? [])
      if (pauses.get(partition) !== pause)
        this.#previousMs.set(partition, [nowMs - pause.startMs, this.#previousMs.get(partition)?.[0] ?? 0]);
    this.#pauses = pauses;
    const limitMsOf = (partition: number) => Math.max(stuckAfterMs, 2 * Math.min(...(this.#previousMs.get(partition) ?? [0])));
    const [oldest] = paused
      .filter(({ partition, timestampMs, pause }) => timestampMs !== undefined && nowMs - pause.startMs >= limitMsOf(partition))
      .sort((a, b) => a.pause.startMs - b.pause.startMs);
    if (oldest === undefined || nowMs - this.#createdMs < takeoverMs) return undefined;
    return { partition: oldest.partition, offset: oldest.offset, sinceMs: oldest.pause.startWallMs };
  }

  #pauseOf({ partition, progress, committedAtMs, timestampMs = Infinity }: TimedBacklog): Pause {
    const known = this.#pauses?.get(partition);
    if (known?.progress === progress) return known;
    const nowMs = this.#clock.monotonicMs();
    const wallMs = this.#clock.wallMs();
    // A node that has just become the coordinator has only the log to tell how long the record has waited.
    const ageMs = this.#pauses === undefined ? Math.max(0, wallMs - Math.max(committedAtMs, timestampMs)) : 0;
    return { progress, startMs: nowMs - ageMs, startWallMs: wallMs - ageMs };
  }
}
