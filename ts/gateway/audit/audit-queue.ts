export interface AuditLimits {
  /** The queue takes no further event while it holds this many bytes. */
  readonly queuedSizeMax: number;
  /** Events per second from all sources together. */
  readonly perSecondMax: number;
  /**
   * Events per second from one source, so that its flood does not hide the events of others. A source is one user at one
   * address, or for failed logins the address alone (see `sourceOf`).
   */
  readonly perSourceMax: number;
}

/** The records of one partition that a thread has yet to store, and the limits on new ones. */
export class AuditQueue {
  readonly #limits: AuditLimits;
  readonly #records: Uint8Array[] = [];
  #queuedSize = 0;
  #unreportedDrops = 0;
  /** The second that the two counts below belong to. */
  #second = -1;
  #admittedCount = 0;
  readonly #admittedBySource = new Map<string, number>();

  constructor(limits: AuditLimits) {
    this.#limits = limits;
  }

  get isEmpty(): boolean {
    return this.#records.length === 0;
  }

  /** The number of dropped events that no stored `dropped` record reports yet. */
  get unreportedDrops(): number {
    return this.#unreportedDrops;
  }

  /**
   * Uses up one event of this second's limits and returns true, or returns false if the event must be dropped. It is separate
   * from `push` so that a dropped event is never encoded.
   */
  tryAdmit(source: string, nowMs: number): boolean {
    const second = Math.floor(nowMs / 1000);
    if (second !== this.#second) {
      this.#second = second;
      this.#admittedCount = 0;
      this.#admittedBySource.clear();
    }
    const { queuedSizeMax, perSecondMax, perSourceMax } = this.#limits;
    const sourceCount = this.#admittedBySource.get(source) ?? 0;
    if (this.#queuedSize >= queuedSizeMax || this.#admittedCount >= perSecondMax || sourceCount >= perSourceMax) return false;
    this.#admittedCount += 1;
    this.#admittedBySource.set(source, sourceCount + 1);
    return true;
  }

  /** Queues the record of an event that `tryAdmit` has admitted. */
  push(record: Uint8Array): void {
    this.#records.push(record);
    this.#queuedSize += record.length;
  }

  /** Returns the oldest records that fit in `batchSizeMax` bytes, but at least one if there is any. They stay queued. */
  peek(batchSizeMax: number): readonly Uint8Array[] {
    let size = 0;
    const end = this.#records.findIndex((record, index) => {
      size += record.length;
      return index > 0 && size > batchSizeMax;
    });
    return this.#records.slice(0, end < 0 ? undefined : end);
  }

  /** Removes the oldest records. */
  remove(count: number): void {
    for (const { length } of this.#records.splice(0, count)) this.#queuedSize -= length;
  }

  addDrops(count: number): void {
    this.#unreportedDrops += count;
  }

  /** Call once a record that reports `count` drops is stored. Drops during that write stay unreported. */
  markDropsReported(count: number): void {
    this.#unreportedDrops -= count;
  }
}
