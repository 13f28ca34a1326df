// Keeps the console's live record list responsive on a busy topic, by showing only some of the records. Time is divided into
// windows. If a window may show 100 records and the previous one saw 1000, this one shows every 10th record.

export interface SamplerSettings {
  readonly windowMs: number;
  /** Maximum records shown per window. */
  readonly admittedMax: number;
  /** How long `isSampling` stays true after a record was skipped, so that the indicator does not flicker. */
  readonly indicatorMs: number;
}

/**
 * Chooses which records of a stream to show. A slow stream is shown in full. A fast one is sampled at every n-th record,
 * where n comes from the previous window's rate. A sudden burst is capped by the window limit regardless of n.
 */
export class Sampler {
  readonly #settings: SamplerSettings;
  #windowStart = Number.NEGATIVE_INFINITY;
  #seen = 0;
  #admitted = 0;
  #stride = 1;
  #phase = 0;
  #skippedAt = Number.NEGATIVE_INFINITY;

  constructor(settings: SamplerSettings) {
    this.#settings = settings;
  }

  /** Whether any record was skipped recently. */
  isSampling(now: number): boolean {
    return now - this.#skippedAt < this.#settings.indicatorMs;
  }

  /** Given `count` new records, returns the ascending indices of those to show. */
  pick(count: number, now: number): readonly number[] {
    this.#advanceWindow(now);
    const picked: number[] = [];
    for (let index = 0; index < count; index++) {
      const isOnStride = this.#phase === 0;
      this.#phase = (this.#phase + 1) % this.#stride;
      if (!isOnStride || this.#admitted >= this.#settings.admittedMax) continue;
      this.#admitted++;
      picked.push(index);
    }
    this.#seen += count;
    if (picked.length < count) this.#skippedAt = now;
    return picked;
  }

  #advanceWindow(now: number): void {
    const { windowMs, admittedMax } = this.#settings;
    const windows = Math.floor((now - this.#windowStart) / windowMs);
    if (windows < 1) return;
    const isNext = windows === 1;
    this.#stride = isNext ? Math.max(1, Math.ceil(this.#seen / admittedMax)) : 1;
    this.#phase = 0;
    this.#seen = 0;
    this.#admitted = 0;
    this.#windowStart = Number.isFinite(this.#windowStart) ? this.#windowStart + windows * windowMs : now;
  }
}
