// Manages the PostgreSQL source's logical replication slot: creates and drops it, and checks that it can still deliver every
// change after the connector's stored position. It also has the waits for open transactions, which task.ts and change-reader.ts
// need before they rely on a new publication or on the catalog.

import { setTimeout } from 'node:timers/promises';
import type { ConnectorContext } from '../../../api/connector.js';
import type { SourceContext } from '../../../api/source.js';
import { type Database, quoteName } from '../database.js';
import type { SourceConfig } from './config.js';
import { formatLsn, parseLsn } from './pgoutput.js';
import type { Progress } from './progress.js';
import { findDivergence, readHistory } from './timeline.js';

interface SlotState {
  readonly plugin: string | null;
  readonly database: string | null;
  readonly activePid: number | null;
  readonly isLost: boolean;
  readonly confirmedLsn: string | null;
  readonly restartLsn: string | null;
  readonly currentLsn: string;
}

const releasePollMs = 100;
const releasePollsMax = 100;

export const startOverAdvice = 'To start over with a new snapshot, stop the connector, reset its offsets and drop the slot';

export async function readSlot(database: Database, name: string): Promise<SlotState | undefined> {
  const sql = `
    SELECT plugin, database, active_pid AS "activePid", wal_status = 'lost' AS "isLost", restart_lsn AS "restartLsn",
      confirmed_flush_lsn AS "confirmedLsn", pg_current_wal_lsn() AS "currentLsn"
    FROM pg_replication_slots WHERE slot_name = $1`;
  return (await database.rows<SlotState>(sql, [name]))[0];
}

/** Whether the connector can read from an existing slot. Slot names are shared by all databases of a server. */
export function isUsableSlot(slot: SlotState, config: SourceConfig): boolean {
  return slot.plugin === 'pgoutput' && slot.database === config['database.dbname'];
}

/** Waits until no connection uses the slot. The server takes a moment to notice that the previous one has closed. */
export async function waitUntilReleased(database: Database, { config, signal }: ConnectorContext<SourceConfig>): Promise<void> {
  const name = config['slot.name'];
  for (let polls = 0; ; polls++) {
    const pid = (await readSlot(database, name))?.activePid;
    if (!pid) return;
    if (polls === releasePollsMax)
      throw new Error(`the replication slot ${name} is in use by server process ${pid}. Give each connector its own slot.name`);
    await setTimeout(releasePollMs, undefined, { signal });
  }
}

interface OpenTransaction {
  readonly id: string;
  /** The server process. A prepared transaction has none. */
  readonly pid: number | null;
}

/** Lists the server's transactions that have written something, oldest first. A new slot waits until they have ended. */
export function openTransactions(database: Database): Promise<OpenTransaction[]> {
  return database.rows<OpenTransaction>(
    `SELECT transactionid::text AS id, pid FROM pg_locks WHERE locktype = 'transactionid' AND granted ORDER BY age(transactionid) DESC`,
  );
}

/** Describes a step that waits for transactions, for the task's status. */
export function waitingFor(step: string, [oldest]: readonly OpenTransaction[]): string {
  const owner = oldest?.pid === null ? 'is in pg_prepared_xacts' : `has pid ${oldest?.pid} in pg_stat_activity`;
  return `${step}, which waits for open transactions${oldest === undefined ? '' : `; the oldest ${owner}`}`;
}

/**
 * Waits until the transactions that are open now have ended. What they wrote to a table before it was published is never sent.
 */
export async function waitForEarlierWrites(database: Database, { signal, starting }: SourceContext<SourceConfig>): Promise<void> {
  let open = await openTransactions(database);
  const ids = new Set(open.map(({ id }) => id));
  while (open.length > 0) {
    starting(waitingFor('publishing tables', open));
    await setTimeout(releasePollMs, undefined, { signal });
    open = (await openTransactions(database)).filter(({ id }) => ids.has(id));
  }
}

/**
 * Waits until other sessions see a transaction's effects. The replication stream can deliver its commit before then. With a
 * synchronous standby, the commit becomes visible only once the standby has confirmed it.
 */
export async function waitUntilVisible(database: Database, transactionId: number | null, signal: AbortSignal): Promise<void> {
  while ((await openTransactions(database)).some(({ id }) => Number(id) === transactionId))
    await setTimeout(releasePollMs, undefined, { signal });
}

/** Drops the connector's slot if it exists. Returns a sentence that says what happened. */
export async function dropSlot(database: Database, context: ConnectorContext<SourceConfig>): Promise<string> {
  const name = context.config['slot.name'];
  const slot = await readSlot(database, name);
  if (slot === undefined || !isUsableSlot(slot, context.config)) return `The database has no pgoutput replication slot ${name}.`;
  await waitUntilReleased(database, context);
  await database.execute('SELECT pg_drop_replication_slot($1)', [name]);
  return `The replication slot ${name} was dropped.`;
}

/** The replication slot, which makes PostgreSQL keep the WAL that the connector has not confirmed. */
export class Slot {
  readonly #database: Database;
  readonly #context: SourceContext<SourceConfig>;
  readonly #name: string;

  constructor(database: Database, context: SourceContext<SourceConfig>) {
    this.#database = database;
    this.#context = context;
    this.#name = context.config['slot.name'];
  }

  /** Creates the slot unless it exists, and returns the LSN at which it starts. */
  async ensure(): Promise<number> {
    await waitUntilReleased(this.#database, this.#context);
    const existing = await this.#read();
    if (existing?.isLost)
      throw new Error(`the replication slot ${this.#name} has been invalidated. Drop it, or change slot.name`);
    if (existing?.confirmedLsn) return parseLsn(existing.confirmedLsn);
    this.#context.starting(waitingFor('creating the replication slot', await openTransactions(this.#database)));
    const sql = `SELECT lsn FROM pg_create_logical_replication_slot($1, 'pgoutput')`;
    return parseLsn((await this.#database.row<{ lsn: string }>(sql, [this.#name])).lsn);
  }

  async systemId(): Promise<string> {
    return (await this.#database.row<{ id: string }>('SELECT system_identifier AS id FROM pg_control_system()')).id;
  }

  /** Throws unless the slot can deliver every change after the position. PostgreSQL itself would skip ahead silently. */
  async assertNoGap({ position, systemId }: Progress): Promise<void> {
    const isSameSystem = systemId === undefined || systemId === (await this.systemId());
    const problem = isSameSystem ? gapIn(await this.#read(), position.lsn) : 'belonged to another PostgreSQL cluster';
    if (problem === undefined) return;
    const consequence = `the changes after ${formatLsn(position.lsn)} cannot be read`;
    throw new Error(`the replication slot ${this.#name} ${problem}, so ${consequence}. ${startOverAdvice}`);
  }

  /**
   * Prepares a replication connection for streaming. It throws unless the server's WAL contains everything that has been read,
   * and then records the server's timeline. The failover flag is set here, so that a slot that already exists gets it too.
   */
  async prepare(connection: Database, progress: Progress): Promise<void> {
    const history = await readHistory(connection);
    const problem = progress.timeline && findDivergence(history, progress.timeline, progress.position);
    if (problem !== undefined) throw new Error(`${problem}. ${startOverAdvice}`);
    progress.timeline = history.current;
    if (this.#context.config['slot.failover'])
      await connection.execute(`ALTER_REPLICATION_SLOT ${quoteName(this.#name)} (FAILOVER true)`);
  }

  async reportGauges(): Promise<void> {
    const slot = await this.#read();
    if (!slot?.restartLsn || !slot.confirmedLsn) return;
    const current = parseLsn(slot.currentLsn);
    this.#context.gauge('postgres_retained_wal_bytes', current - parseLsn(slot.restartLsn));
    this.#context.gauge('postgres_lag_bytes', current - parseLsn(slot.confirmedLsn));
  }

  #read(): Promise<SlotState | undefined> {
    return readSlot(this.#database, this.#name);
  }
}

function gapIn(slot: SlotState | undefined, lsn: number): string | undefined {
  if (!slot?.confirmedLsn) return 'no longer exists (after a failover, it exists only if slot.failover had synchronized it)';
  if (slot.isLost) return 'was invalidated (see max_slot_wal_keep_size)';
  if (parseLsn(slot.confirmedLsn) > lsn) return `was advanced to ${slot.confirmedLsn} or recreated by another client`;
  if (parseLsn(slot.currentLsn) < lsn)
    return `is on a server whose WAL ends at ${slot.currentLsn}, as after a restore or a failover to a standby that was behind`;
  return undefined;
}
