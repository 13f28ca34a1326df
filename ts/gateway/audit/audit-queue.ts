export interface AuditLimits {
  /** Maximum bytes of records that are not stored yet. */
  readonly sizeMax: number;
  readonly perSecondMax: number;
  /** The part of `perSecondMax` that one client can use, so that its flood does not hide the events of others. */
  readonly perSourceMax: number;
}

/** The records of one partition that a thread has yet to store, and the limits on new ones. */
export class AuditQueue {
  /** Events that were dropped and that no record reports yet. */
  droppedCount = 0;
  readonly #limits: AuditLimits;
  readonly #records: Uint8Array[] = [];
  #size = 0;
  #second = -1;
  #admittedCount = 0;
  readonly #admittedBySource = new Map<string, number>();

  constructor(limits: AuditLimits) {
    this.#limits = limits;
  }

  get isEmpty(): boolean {
    return this.#records.length === 0;
  }

  get isFull(): boolean {
    return this.#size >= this.#limits.sizeMax;
  }

  /** Call before encoding an event, so that a dropped one costs almost nothing. */
  admits(source: string, nowMs: number): boolean {
    const second = Math.floor(nowMs / 1000);
    if (second !== this.#second) {
      this.#second = second;
      this.#admittedCount = 0;
      this.#admittedBySource.clear();
    }
    const count = this.#admittedBySource.get(source) ?? 0;
    if (this.isFull || this.#admittedCount >= this.#limits.perSecondMax || count >= this.#limits.perSourceMax) return false;
    this.#admittedCount += 1;
    this.#admittedBySource.set(source, count + 1);
    return true;
  }

  push(record: Uint8Array): void {
    this.#records.push(record);
    this.#size += record.length;
  }

  /** The oldest records that fit in `sizeMax`, and at least one. They stay queued. */
  peek(sizeMax: number): readonly Uint8Array[] {
    let size = 0;
    const end = this.#records.findIndex((record, index) => {
      size += record.length;
      return index > 0 && size > sizeMax;
    });
    return this.#records.slice(0, end < 0 ? undefined : end);
  }

  remove(count: number): void {
    for (const { length } of this.#records.splice(0, count)) this.#size -= length;
  }
}
