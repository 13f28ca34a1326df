/** Counts what each kind of load has done, so that a run cannot pass because part of the load has stopped. */
export class Progress {
  readonly totals = new Map<string, number>();
  /** The total of each required activity when the current period began. */
  readonly #before = new Map<string, number>();

  require(...activities: readonly string[]): void {
    for (const activity of activities) this.#before.set(activity, 0);
  }

  add(activity: string): void {
    this.totals.set(activity, (this.totals.get(activity) ?? 0) + 1);
  }

  /** The required activities that have made no progress in the current period. */
  stalled(): readonly string[] {
    return [...this.#before]
      .filter(([activity, before]) => (this.totals.get(activity) ?? 0) <= before)
      .map(([activity]) => activity);
  }

  /** Starts a new period, and returns what was stalled in the one that ended. */
  endPeriod(): readonly string[] {
    const stalled = this.stalled();
    for (const activity of this.#before.keys()) this.#before.set(activity, this.totals.get(activity) ?? 0);
    return stalled;
  }
}
