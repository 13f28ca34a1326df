import type { TaskContext } from '../../../api/connector.js';
import { messageOf } from '../../../errors.js';
import { type Database, errorCodeOf } from '../database.js';
import type { SourceConfig } from './config.js';
import { findUnwritableTables } from './publication.js';

/** The check locks partitions briefly. It gives up well before `deadlock_timeout`, so that it does not abort a migration. */
const lockTimeoutMs = 100;
const lockNotAvailable = '55P03';

/**
 * Reports published tables on which a migration has made the application's UPDATE and DELETE fail. PostgreSQL accepts such a
 * migration, and the connector cannot prevent it. The task keeps running, because its events are still correct.
 */
export class PublicationMonitor {
  readonly #context: TaskContext<SourceConfig>;
  readonly #database: Database;
  #problems: readonly string[] = [];

  constructor(context: TaskContext<SourceConfig>, database: Database) {
    this.#context = context;
    this.#database = database;
  }

  /** The first problem that the last check found. */
  get warning(): string | undefined {
    return this.#problems[0];
  }

  async check(): Promise<void> {
    const { config, log } = this.#context;
    await this.#database.execute(`SET lock_timeout = ${lockTimeoutMs}`);
    try {
      const problems = await findUnwritableTables(this.#database, config);
      const known = new Set(this.#problems);
      for (const problem of problems) if (!known.has(problem)) log.warn(problem);
      this.#problems = problems;
      this.#context.gauge('postgres_unwritable_tables', problems.length);
    } catch (error) {
      // A table can be locked or dropped during the check. The next check tries again.
      if (errorCodeOf(error) !== lockNotAvailable && !this.#context.signal.aborted)
        log.warn(`cannot check the replica identities of the published tables: ${messageOf(error)}`);
    }
    await this.#database.execute('RESET lock_timeout');
  }
}
