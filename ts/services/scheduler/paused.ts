// Tracks the paused jobs of one topic in memory, for topic-jobs.ts and scheduler.ts. A repeating job is a record that the
// scheduler appends to a topic at an interval, in the name of its author, the client that scheduled it. It is paused if it is due
// while its author lacks the permission or the quota.
//
// Each job has a timer, the entry that says when it is due. The scheduler stores it as a record (a row) in its own topic, under a
// key that starts with `due` or `paused`. A timer's position is its due time, made unique.
//
// Say a deleted user had 10,000 jobs that repeat each second. Postponing each again and again would write 30,000 rows a second.
// Leaving them among the timers would hold up the jobs behind them. So each job's `due` row becomes a `paused` row, once, and the
// scheduler only asks about the author from then on. When the author may write again, each job runs once, the longest paused
// first. See docs/internals/scheduler.md.

import { endPosition, type Position, type Timer, Timers } from './timers.js';

interface PausedAuthor {
  readonly author: string;
  reason: string;
  /** Never empty, and in the order in which the jobs were paused. */
  readonly timers: Map<Position, Timer>;
}

export class PausedJobs {
  /**
   * Reads the `paused` rows from before this scheduler started, a range at a time. `TopicJobs.loadPaused` moves them to
   * `authors`.
   */
  readonly stored: Timers;
  readonly authors = new Map<string, PausedAuthor>();
  /**
   * The authors that may write again. The scheduler's next iteration tries their jobs, each of which stays paused until it runs.
   */
  readonly resuming = new Set<PausedAuthor>();
  #count = 0;

  constructor(mayHaveRows: boolean) {
    this.stored = new Timers(mayHaveRows ? 0n : endPosition);
  }

  get count(): number {
    return this.#count;
  }

  has({ author = '', position }: Timer): boolean {
    return this.authors.get(author)?.timers.has(position) === true;
  }

  /** Adds a paused job. Without a reason, as for one that was loaded from disk, its author's jobs are tried again. */
  add(timer: Timer, reason?: string): void {
    const { author = '', position } = timer;
    const paused = this.authors.get(author) ?? { author, reason: 'its author is being checked', timers: new Map() };
    if (!this.has(timer)) this.#count += 1;
    // The timers share one copy of the author's text.
    paused.timers.set(position, { ...timer, author: paused.author });
    this.authors.set(author, paused);
    this.update(author, reason);
  }

  /** Records why the author may not write. Without a reason, its jobs resume. */
  update(author: string, reason: string | undefined): void {
    const paused = this.authors.get(author);
    if (paused === undefined) return;
    paused.reason = reason ?? paused.reason;
    this.resuming[reason === undefined ? 'add' : 'delete'](paused);
  }

  /** Removes a job. Returns false if the job is not paused, or has not been loaded yet. */
  delete(position: Position, author = ''): boolean {
    const paused = this.authors.get(author);
    if (paused?.timers.delete(position) !== true) return false;
    this.#count -= 1;
    if (paused.timers.size > 0) return true;
    this.resuming.delete(paused);
    return this.authors.delete(author);
  }
}
