import type { LogRecord } from '../model/group-ports.js';
import { StoredGroup } from './group/stored-group.js';
import { decodeRecord } from './records/record.js';

/** Rebuilds groups from the records of the log. Rewritten or duplicated records do not affect the result. */
export class Replay {
  readonly #groups = new Map<string, StoredGroup>();
  #count = 0;
  #problem: string | undefined;

  get groups(): Iterable<StoredGroup> {
    return this.#groups.values();
  }

  /** The number of records applied. */
  get count(): number {
    return this.#count;
  }

  /** Describes the first unreadable record, if any. Later records were not processed. */
  get problem(): string | undefined {
    return this.#problem;
  }

  applyAll(records: readonly LogRecord[]): void {
    for (const record of records) if (this.#problem === undefined) this.#apply(record);
  }

  #apply(logged: LogRecord): void {
    const decoded = decodeRecord(logged);
    if (!decoded.ok) {
      this.#problem = `could not decode record ${this.#count}: ${decoded.error}`;
      return;
    }
    this.#count += 1;
    const record = decoded.value;
    if (record === undefined) return;
    const group = this.#groups.get(record.groupId) ?? new StoredGroup(record.groupId);
    group.apply(record);
    if (group.isEmpty) this.#groups.delete(record.groupId);
    else this.#groups.set(record.groupId, group);
  }
}
