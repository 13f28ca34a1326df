// The repeating jobs of one topic that were due while their author lacked the permission or the quota.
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
  /** Reads the rows that earlier schedulers have left. */
  readonly stored: Timers;
  readonly authors = new Map<string, PausedAuthor>();
  /** The authors whose jobs the next iteration tries to run. Each job stays paused until it has run. */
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

  /** Returns false if the job is not paused, or has not been loaded yet. */
  delete(position: Position, author = ''): boolean {
    const paused = this.authors.get(author);
    if (paused?.timers.delete(position) !== true) return false;
    this.#count -= 1;
    if (paused.timers.size > 0) return true;
    this.resuming.delete(paused);
    return this.authors.delete(author);
  }
}
