import { ABORT, type Database, open, type RootDatabase, type Transaction } from 'lmdb';
import { Table } from './table.js';

/** How much of a topic partition a table reflects. */
export interface Checkpoint {
  readonly topicId: string;
  /** The next offset to read. */
  readonly offset: number;
  /** When the table was last up to date. If that is longer ago than `delete.retention.ms`, it may have missed tombstones. */
  readonly currentAtMs: number;
}

/**
 * The tables of one task, with their checkpoints, in one LMDB environment. The first write opens an LMDB transaction, which stays
 * open until `commit` or `rollBack`. So the files always hold the tables as they were at their checkpoints.
 */
export class StateDatabase {
  readonly #root: RootDatabase;
  readonly #tables = new Map<string, Table>();
  readonly #checkpoints: Database<Checkpoint, string>;
  #endWrite: ((result: unknown) => void) | undefined;

  /** Without `isSynced`, commits survive the process but not the machine. */
  constructor(path: string, tableNames: readonly string[], isSynced: boolean) {
    this.#root = open({ path, noSubdir: false, maxDbs: tableNames.length + 1, noSync: !isSynced, overlappingSync: false });
    this.#checkpoints = this.#root.openDB({ name: 'checkpoints', encoding: 'json' });
    for (const name of tableNames) {
      const database = this.#root.openDB<Uint8Array, Buffer>({
        name: `table ${name}`,
        encoding: 'binary',
        keyEncoding: 'binary',
      });
      this.#tables.set(name, new Table(database, () => this.#beginWrite()));
    }
  }

  table(name: string): Table {
    const table = this.#tables.get(name);
    if (table === undefined) throw new Error(`the task has no store named '${name}'`);
    return table;
  }

  checkpoint(table: string, partition: number): Checkpoint | undefined {
    return this.#checkpoints.get(`${table} ${partition}`);
  }

  setCheckpoint(table: string, partition: number, checkpoint: Checkpoint): void {
    this.#beginWrite();
    this.#checkpoints.putSync(`${table} ${partition}`, checkpoint);
  }

  /** Empties every table and removes the checkpoints. */
  clear(): void {
    this.#beginWrite();
    this.#checkpoints.clearSync();
    for (const table of this.#tables.values()) table.clear();
  }

  commit(): void {
    this.#end(undefined);
  }

  rollBack(): void {
    this.#end(ABORT);
  }

  /** Calls `read` with a snapshot of the last commit. */
  withSnapshot<T>(read: (snapshot: Transaction) => T): T {
    const snapshot = this.#root.useReadTransaction();
    try {
      return read(snapshot);
    } finally {
      snapshot.done();
    }
  }

  close(): Promise<void> {
    this.rollBack();
    return this.#root.close();
  }

  #beginWrite(): void {
    if (this.#endWrite !== undefined) return;
    // The library ends the transaction when the callback's promise resolves. With a real promise, that would happen a little
    // later.
    const then = (end: (result: unknown) => void) => {
      this.#endWrite = end;
    };
    this.#root.transactionSync(() => ({ then }));
  }

  #end(result: unknown): void {
    const end = this.#endWrite;
    this.#endWrite = undefined;
    end?.(result);
  }
}
