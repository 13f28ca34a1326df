import type { LogMarker, LogRecord } from '../../model/groups/group-ports.js';
import { StoredGroup } from './machine/stored-group.js';
import { decodeRecord } from './records/record.js';

/** Rebuilds groups from the records and markers of the log. The result is the same however much of it has been compacted. */
export class Replay {
  readonly #groups = new Map<string, StoredGroup>();
  /** The groups that have pending offsets. */
  readonly #inTransactions = new Set<StoredGroup>();
  #count = 0;
  /** Describes the first unreadable record, if any. Later records were not processed. */
  problem: string | undefined;

  get groups(): Iterable<StoredGroup> {
    return this.#groups.values();
  }

  applyAll(records: readonly LogRecord[]): void {
    for (const record of records) if (this.problem === undefined) this.#apply(record);
  }

  applyMarker({ producerId, isCommit }: LogMarker): void {
    for (const group of this.#inTransactions) {
      if (!group.pending.hasProducer(producerId)) continue;
      group.endTransaction(producerId, isCommit);
      this.#update(group);
    }
  }

  #apply(logged: LogRecord): void {
    const decoded = decodeRecord(logged);
    if (!decoded.ok) {
      this.problem = `could not decode record ${logged.offset ?? this.#count}: ${decoded.error}`;
      return;
    }
    this.#count += 1;
    const record = decoded.value;
    if (record === undefined) return;
    const group = this.#groups.get(record.groupId) ?? new StoredGroup(record.groupId);
    if (logged.producerId === undefined || record.kind !== 'offset') group.apply(record);
    else {
      group.pending.add(logged.producerId, record);
      group.pending.settle(record, true);
    }
    this.#update(group);
  }

  #update(group: StoredGroup): void {
    if (group.isEmpty) this.#groups.delete(group.groupId);
    else this.#groups.set(group.groupId, group);
    if (group.pending.count > 0) this.#inTransactions.add(group);
    else this.#inTransactions.delete(group);
  }
}
