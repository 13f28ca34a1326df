import { randomBytes } from 'node:crypto';
import { closeSync, existsSync, fsyncSync, openSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { open, type RootDatabase, type Transaction } from 'lmdb';
import { StateDatabase } from './database.js';

// STATE_DIRECTORY/APPLICATION_ID/N/        N is the lowest number that no running instance uses
//   instance/                              the lock, the instance's id and the boot marker
//   state/NAME/                            one LMDB environment for each task and each global table
//
// Commits are not synced, because the changelog is the durable copy. The page cache outlives a killed process, so the state is
// still valid after one. After a crash of the machine it may be corrupt. The boot marker detects that: it is set while unsynced
// writes may exist, and the state is discarded if it names an earlier boot.

const bootIdFile = '/proc/sys/kernel/random/boot_id';
const currentBootId = () => (existsSync(bootIdFile) ? readFileSync(bootIdFile, 'utf8').trim() : undefined);

interface Lock {
  readonly path: string;
  readonly database: RootDatabase<string, string>;
  readonly reader: Transaction;
}

/** The local state of one instance. */
export class StateDirectory {
  /** Identifies the instance across restarts. */
  readonly instanceId: string;
  /** Whether state was discarded because the machine had stopped while it was in use. */
  readonly wasDiscarded: boolean;
  readonly #lock: Lock;
  readonly #statePath: string;
  /** Whether every commit is synced. That is needed where the system has no boot id to reveal a crash. */
  readonly #isSynced: boolean;
  readonly #databases = new Map<string, StateDatabase>();
  /** When each database was first found to be unused, on the monotonic clock. */
  readonly #unusedSince = new Map<string, number>();

  static async open(applicationPath: string, bootId = currentBootId()): Promise<StateDirectory> {
    for (let number = 1; ; number++) {
      const lock = await tryLock(join(applicationPath, String(number)));
      if (lock !== undefined) return new StateDirectory(lock, bootId);
    }
  }

  private constructor(lock: Lock, bootId: string | undefined) {
    const { database, path } = lock;
    this.#lock = lock;
    this.#statePath = join(path, 'state');
    this.#isSynced = bootId === undefined;
    this.instanceId = database.get('id') ?? randomBytes(6).toString('hex');
    const marker = database.get('boot');
    this.wasDiscarded = marker !== undefined && marker !== bootId;
    if (this.wasDiscarded) {
      rmSync(this.#statePath, { recursive: true, force: true });
      sync(path);
    }
    database.transactionSync(() => {
      database.putSync('id', this.instanceId);
      if (bootId === undefined) database.removeSync('boot');
      else database.putSync('boot', bootId);
    });
  }

  /** Opens a database, or returns the one that is already open under this name. */
  database(name: string, tableNames: readonly string[]): StateDatabase {
    const database = this.#databases.get(name) ?? new StateDatabase(join(this.#statePath, name), tableNames, this.#isSynced);
    this.#databases.set(name, database);
    this.#unusedSince.delete(name);
    return database;
  }

  /**
   * Deletes the databases that have not been in use for `delayMs`. Until then, a task that returns need not restore
   * everything.
   */
  removeUnused(inUse: ReadonlySet<string>, delayMs: number): void {
    const now = performance.now();
    for (const name of this.#names()) {
      const since = inUse.has(name) ? undefined : (this.#unusedSince.get(name) ?? now);
      if (since !== undefined && now - since < delayMs) {
        this.#unusedSince.set(name, since);
        continue;
      }
      this.#unusedSince.delete(name);
      if (since === undefined) continue;
      // The library identifies an environment by its file, so the name can be used again before this one has closed.
      void this.#databases.get(name)?.close();
      this.#databases.delete(name);
      rmSync(join(this.#statePath, name), { recursive: true, force: true });
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#databases.values()].map((database) => database.close()));
    const files = this.#names().map((name) => join(this.#statePath, name, 'data.mdb'));
    for (const file of files.filter(existsSync)) sync(file);
    const { database, reader } = this.#lock;
    database.removeSync('boot');
    reader.done();
    await database.close();
  }

  #names(): readonly string[] {
    return existsSync(this.#statePath) ? readdirSync(this.#statePath) : [];
  }
}

/**
 * Node has no file locks, so the lock is an open read transaction. LMDB lists those of all processes, and drops the ones whose
 * process has died. Its write lock makes the test and the claim atomic.
 */
async function tryLock(path: string): Promise<Lock | undefined> {
  const database = open<string, string>({ path: join(path, 'instance'), encoding: 'string', overlappingSync: false });
  const reader = database.transactionSync(() => {
    database.readerCheck();
    // Each line has a process id, a thread, and a transaction id or a dash.
    return /^ *\d+ \w+ \d+$/m.test(database.readerList()) ? undefined : database.useReadTransaction();
  });
  if (reader !== undefined) return { path, database, reader };
  await database.close();
  return undefined;
}

function sync(path: string): void {
  const descriptor = openSync(path, 'r');
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
