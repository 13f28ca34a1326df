/**
 * A point in the stream of changes. Before it lie all transactions whose commit record starts before `lsn`, and the first
 * `changes` changes of the transaction whose commit record starts at `lsn`. Changes are counted because their own LSNs are not
 * unique: COPY logs many rows in one record.
 */
export interface Position {
  readonly lsn: number;
  readonly changes: number;
}

/** Follows the position through a replication stream, which starts again at the beginning of a partly delivered transaction. */
export class PositionTracker {
  #lsn: number;
  #changes: number;
  /** The changes received in the open transaction. Undefined between transactions. */
  #received: number | undefined;
  readonly #endLsn: number;

  /** Starts at `start`. The position never advances beyond `endLsn`. */
  constructor(start: Position, endLsn: number) {
    this.#lsn = start.lsn;
    this.#changes = start.changes;
    this.#endLsn = endLsn;
  }

  get position(): Position {
    return { lsn: this.#lsn, changes: this.#changes };
  }

  get isAtEnd(): boolean {
    return this.#lsn >= this.#endLsn;
  }

  begin(commitLsn: number): void {
    this.#advance(commitLsn);
    this.#received = 0;
  }

  /** Counts a change, and returns false if it was delivered before. */
  countChange(): boolean {
    if (this.#received === undefined) throw new Error('PostgreSQL sent a change outside a transaction');
    if (++this.#received <= this.#changes) return false;
    this.#changes = this.#received;
    return true;
  }

  commit(endLsn: number): void {
    this.#advance(endLsn);
    this.#received = undefined;
  }

  /** Between transactions, a keepalive means that every commit before `lsn` has been sent. */
  keepalive(lsn: number): void {
    if (this.#received === undefined) this.#advance(lsn);
  }

  #advance(lsn: number): void {
    if (lsn <= this.#lsn) return;
    this.#lsn = Math.min(lsn, this.#endLsn);
    this.#changes = 0;
  }
}
