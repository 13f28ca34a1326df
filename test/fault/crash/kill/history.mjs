/**
 * @typedef {object} Batch
 * @property {number} partition
 * @property {number} base
 * @property {number} last
 * @property {number} crc
 */

/**
 * @typedef {Batch & { epoch: number }} DumpedBatch
 */

/** Everything that one data directory has acknowledged or been seen to contain, across all rounds. */
export class History {
  /**
   * Acknowledged batches by partition and base offset. They must never change.
   * @type {Map<string, Batch>}
   */
  #acked = new Map();
  /**
   * The first value seen for each partition, epoch and offset.
   * @type {Map<string, string>}
   */
  #values = new Map();

  get ackedCount() {
    return this.#acked.size;
  }

  /** @param {Batch} batch */
  recordAck({ partition, base, last, crc }) {
    const key = `${partition} ${base}`;
    if (this.#acked.has(key)) throw new Error(`partition ${partition}, offset ${base} was acknowledged twice`);
    this.#acked.set(key, { partition, base, last, crc });
  }

  /**
   * Checks the current log, sorted by partition and offset, and throws if it violates a guarantee.
   * @param {readonly DumpedBatch[]} batches
   */
  check(batches) {
    this.#checkOrder(batches);
    const stored = new Map(batches.map((batch) => [`${batch.partition} ${batch.base}`, batch]));
    for (const [key, ack] of this.#acked) this.#checkKept(ack, stored.get(key));
    for (const batch of batches) this.#checkValue(batch);
  }

  /** @param {readonly DumpedBatch[]} batches */
  #checkOrder(batches) {
    /** @type {Map<number, DumpedBatch>} */
    const previous = new Map();
    for (const batch of batches) {
      const before = previous.get(batch.partition);
      const expected = before === undefined ? 0 : before.last + 1;
      if (batch.base !== expected)
        throw new Error(`partition ${batch.partition}: offset ${batch.base} where ${expected} belongs`);
      if (before !== undefined && batch.epoch < before.epoch) throw new Error(`partition ${batch.partition}: epochs go back`);
      previous.set(batch.partition, batch);
    }
  }

  /** @param {Batch} ack @param {DumpedBatch | undefined} stored */
  #checkKept(ack, stored) {
    const location = `partition ${ack.partition}, offset ${ack.base}`;
    if (stored === undefined) throw new Error(`${location} was acknowledged and is lost`);
    if (stored.last !== ack.last || stored.crc !== ack.crc) throw new Error(`${location} was acknowledged with other bytes`);
  }

  /**
   * Checks that no offset has two values in the same epoch, whether or not it was acknowledged.
   * @param {DumpedBatch} batch
   */
  #checkValue({ partition, base, last, epoch, crc }) {
    const key = `${partition} ${epoch} ${base}`;
    const value = `${last} ${crc}`;
    const known = this.#values.get(key) ?? value;
    if (known !== value)
      throw new Error(`partition ${partition}, epoch ${epoch}, offset ${base} has two values: ${known} and ${value}`);
    this.#values.set(key, value);
  }
}
