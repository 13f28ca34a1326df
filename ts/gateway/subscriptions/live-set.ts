// The live subscribers of one partition: those that have caught up and receive each new batch as it is published. Each
// holds a grant, the number of bytes that may be sent to it before its credit is checked again.
// Grants are stored in one array with a cached minimum, so most publishes compare one number and touch no reader.

/** The interface through which the set calls its readers. */
export interface LiveReader {
  /** The reader's index in the set, or -1 if it is not a member. */
  liveIndex: number;
  /**
   * Refunds the `unused` bytes of the old grant and returns a new grant of at least `size` bytes. Returns 0 if the
   * reader cannot accept this publish.
   */
  renew(unused: number, size: number): number;
  /**
   * Refunds the `unused` bytes of the old grant and returns a new grant, possibly 0, for future publishes of any
   * size.
   */
  renewAhead(unused: number): number;
  /** The largest grant that `renewAhead` can return. */
  readonly aheadMax: number;
  /** Called when the reader leaves the set, with the unused bytes of its grant. */
  refund(unused: number): void;
}

export class LiveSet<Reader extends LiveReader> {
  readonly #readers: Reader[] = [];
  /** For each reader, the value of `#published` at which its grant runs out. */
  readonly #limits: number[] = [];
  /** A lower bound of `#limits`. */
  #limitMin = Number.POSITIVE_INFINITY;
  /** Bytes published so far. */
  #published = 0;

  get count(): number {
    return this.#readers.length;
  }

  get readers(): readonly Reader[] {
    return this.#readers;
  }

  add(reader: Reader): void {
    reader.liveIndex = this.#readers.length;
    this.#readers.push(reader);
    this.#limits.push(this.#published);
    this.#limitMin = Math.min(this.#limitMin, this.#published);
  }

  remove(reader: Reader): void {
    const index = reader.liveIndex;
    if (index < 0) return;
    reader.refund((this.#limits[index] ?? 0) - this.#published);
    reader.liveIndex = -1;
    const last = this.#readers.pop();
    const limit = this.#limits.pop();
    if (last === undefined || limit === undefined || last === reader) return;
    this.#readers[index] = last;
    this.#limits[index] = limit;
    last.liveIndex = index;
  }

  /** Cancels the rest of the reader's grant, and returns its size. */
  takeBackGrant({ liveIndex }: Reader): number {
    const limit = this.#limits[liveIndex];
    if (limit === undefined) return 0;
    this.#limits[liveIndex] = this.#published;
    this.#limitMin = this.#published;
    return limit - this.#published;
  }

  /** Renews grants as needed for a publish of `size` bytes. Removes and returns the readers that cannot accept it. */
  prepare(size: number): readonly Reader[] {
    const end = this.#published + size;
    if (end <= this.#limitMin) return noReaders;
    const leaving: Reader[] = [];
    let limitMin = Number.POSITIVE_INFINITY;
    for (let index = 0; index < this.#readers.length; ) {
      const reader = this.#readers[index] as Reader;
      let limit = this.#limits[index] as number;
      if (limit < end) {
        limit = this.#published + reader.renew(limit - this.#published, size);
        this.#limits[index] = limit;
      }
      if (limit < end) {
        // `renew` has already refunded the old grant, so the reader leaves with nothing to refund.
        this.#limits[index] = this.#published;
        this.remove(reader);
        leaving.push(reader);
        continue;
      }
      limitMin = Math.min(limitMin, limit);
      index += 1;
    }
    this.#limitMin = limitMin;
    return leaving;
  }

  /**
   * Returns how many bytes may be published without consulting any reader. First renews grants smaller than `sizeMin`. A
   * reader that cannot be granted more stays in the set.
   */
  grantAhead(sizeMin: number): number {
    const end = this.#published + sizeMin;
    if (end <= this.#limitMin) return this.#limitMin - this.#published;
    let limitMin = Number.POSITIVE_INFINITY;
    for (const [index, reader] of this.#readers.entries()) {
      let limit = this.#limits[index] as number;
      if (limit < end && reader.aheadMax >= sizeMin) {
        limit = this.#published + reader.renewAhead(limit - this.#published);
        this.#limits[index] = limit;
      }
      limitMin = Math.min(limitMin, limit);
    }
    this.#limitMin = limitMin;
    return limitMin - this.#published;
  }

  onPublished(size: number): void {
    this.#published += size;
  }
}

const noReaders: readonly never[] = [];
