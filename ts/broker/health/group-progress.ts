// Tells a stuck consumer from one that is idle or merely behind: it has members, records are waiting, and its offset stays the same.

import type { Clock } from '@millrace/common/clock';

export interface Progress {
  /** The partition in which a record has been waiting longest, if that is unusually long. */
  readonly stuck?: { readonly partition: number; readonly offset: number; readonly sinceMs: number };
  /** No member reads the topic, and no record has arrived since this node saw the last one leave. */
  readonly isUnused?: true;
}

/** A partition in which records wait for the group. */
interface Backlog extends Readonly<Record<'partition' | 'offset' | 'end' | 'progress' | 'committedAtMs', number>> {
  /** That of the first waiting record, once it has been looked up. */
  readonly timestampMs: number | undefined;
}

/** A period in which a partition's `progress` has not changed. */
interface Pause {
  readonly progress: number;
  /** The partition's end when the pause was first seen. */
  readonly end: number;
  readonly startMs: number;
  readonly startWallMs: number;
  /** The lengths of the two pauses before. A group that always commits rarely is stuck only after twice its usual time. */
  readonly previousMs: readonly [number, number];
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
  readonly #isQueue: boolean;
  readonly #createdMs: number;
  #memberSeenMs = Number.NEGATIVE_INFINITY;
  /** By partition. Undefined before the first update. */
  #pauses: ReadonlyMap<number, Pause> | undefined;
  #wasRunning = false;

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallMs'>, isQueue: boolean) {
    [this.#clock, this.#isQueue, this.#createdMs] = [clock, isQueue, clock.monotonicMs()];
  }

  update(backlogs: readonly Backlog[], hasMembers: boolean): Progress {
    const nowMs = this.#clock.monotonicMs();
    if (hasMembers) this.#memberSeenMs = nowMs;
    const isRunning = nowMs - this.#memberSeenMs < rejoinMs;
    const before = isRunning === this.#wasRunning ? this.#pauses : undefined;
    const paused = backlogs.map((backlog) => ({ ...backlog, pause: this.#pauseOf(backlog, before?.get(backlog.partition)) }));
    [this.#pauses, this.#wasRunning] = [new Map(paused.map(({ partition, pause }) => [partition, pause])), isRunning];
    const grown = paused.filter(({ end, pause }) => end > pause.end);
    if (!isRunning) return grown.length > 0 ? {} : { isUnused: true };
    // A queue's unfinished jobs may be postponed, so it is stuck only if newer ones wait too.
    const [oldest] = (this.#isQueue ? grown : paused)
      .filter(
        ({ timestampMs, pause }) =>
          timestampMs !== undefined && nowMs - pause.startMs >= Math.max(stuckAfterMs, 2 * Math.min(...pause.previousMs)),
      )
      .sort((a, b) => a.pause.startMs - b.pause.startMs);
    if (oldest === undefined || nowMs - this.#createdMs < takeoverMs) return {};
    return { stuck: { partition: oldest.partition, offset: oldest.offset, sinceMs: oldest.pause.startWallMs } };
  }

  #pauseOf({ progress, end, committedAtMs, timestampMs = Infinity }: Backlog, known: Pause | undefined): Pause {
    if (known?.progress === progress) return known;
    const [nowMs, wallMs] = [this.#clock.monotonicMs(), this.#clock.wallMs()];
    // A node that has just become the coordinator has only the log to tell how long the record has waited.
    const ageMs = this.#pauses === undefined ? Math.max(0, wallMs - Math.max(committedAtMs, timestampMs)) : 0;
    const previousMs = [nowMs - (known?.startMs ?? nowMs), known?.previousMs[0] ?? 0] as const;
    return { progress, end, startMs: nowMs - ageMs, startWallMs: wallMs - ageMs, previousMs };
  }
}
