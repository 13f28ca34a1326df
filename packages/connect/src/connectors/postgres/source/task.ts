// The change data capture task. Its invariants:
//
// 1. After every batch, replaying the topics gives the database as of `progress.position`, without the rows that a pending
//    snapshot has yet to deliver. catch-up.ts describes the one transient exception.
// 2. Only a position that the worker has committed is confirmed to PostgreSQL, even when no captured table changes.
// 3. The slot is therefore never ahead of the stored position. If it is, or if it is gone, the task fails.
// 4. The server's WAL contains everything up to the position. If a failover has lost some of it, the task fails.

import { setMaxListeners } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import type { TaskContext } from '../../../api/connector.js';
import type { SourceBatch, SourceContext } from '../../../api/source.js';
import { messageOf } from '../../../errors.js';
import { Catalog, displayName } from '../catalog.js';
import { addressOf } from '../connection-config.js';
import { Database, errorCodeOf } from '../database.js';
import { ChangeReader } from './change-reader.js';
import { checkIntervalMs, type SourceConfig } from './config.js';
import { type Change, EventWriter } from './events.js';
import { FailoverMonitor } from './failover.js';
import type { Row } from './pgoutput.js';
import { PositionTracker } from './position.js';
import { notStarted, Progress } from './progress.js';
import {
  findUnwritableTables,
  type ListedTable,
  planPublication,
  publish,
  publishGeneratedColumns,
  whyUpdatesFail,
} from './publication.js';
import { Replication } from './replication.js';
import { Slot, startOverAdvice, waitUntilReleased } from './slot.js';
import { openSnapshot, type Snapshot } from './snapshot.js';
import { SnapshotCopier } from './snapshot-copier.js';
import type { SnapshotTable } from './snapshot-table.js';
import { findProblems } from './validation.js';

// A snapshot does not survive a restart, so the remaining rows are read from a newer one. Before that, the rows that were
// already delivered catch up with the newer snapshot through the WAL. Changes to other rows are left out, because the newer
// snapshot contains their effect.

/** Reduces changes from before `snapshot` to their effect on the tables and key ranges that have been delivered. */
async function keepDelivered(changes: readonly Change[], snapshot: Snapshot, { pending }: Progress): Promise<Change[]> {
  const kept = changes.filter((change) => !pending.has(change.table.layout.oid));
  for (const [oid, progress] of pending) {
    const table = snapshot.tables.get(oid);
    if (!table?.canResume(progress)) continue;
    const own = changes.filter((change) => change.table.layout.oid === oid);
    if (own.length > 0) kept.push(...(await keepUpTo(progress.lastKey, own, table)));
  }
  return kept;
}

async function keepUpTo(lastKey: readonly string[], changes: readonly Change[], table: SnapshotTable): Promise<Change[]> {
  // The old and the new key of each change. A truncate has neither, and is always kept.
  const keys = changes.flatMap(({ table: format, before, after }) =>
    [before ?? after, after ?? before].map((row) => (row === undefined ? lastKey : format.keyOf(row))),
  );
  const inRange = await table.areAtOrBefore(keys, lastKey);
  const kept: Change[] = [];
  for (const [index, change] of changes.entries()) {
    const [wasInRange, isInRange] = inRange.slice(2 * index, 2 * index + 2);
    if (wasInRange && isInRange) kept.push({ ...change, after: await completeMovedRow(change, table) });
    else if (wasInRange) kept.push({ ...change, op: 'd', after: undefined });
    else if (isInRange) {
      const after = (await completeMovedRow(change, table))?.map((value) => value ?? null);
      kept.push({ ...change, op: 'c', before: undefined, after });
    }
  }
  return kept;
}

/**
 * When a key change moves a row into the delivered range, its unchanged TOAST values are neither in the WAL nor in the topic,
 * and the scan will not reach it. They are read from the snapshot. If the snapshot lacks the key, a later change deletes the row
 * or moves it again, which is why moves within the range are completed too.
 */
async function completeMovedRow({ table: format, before, after }: Change, table: SnapshotTable): Promise<Row | undefined> {
  if (before === undefined || !after?.includes(undefined) || !format.isKeyChanged(before, after)) return after;
  const current = await table.find(format.keyOf(after));
  return format.layout.columns.map(({ name }, index) => (after[index] === undefined ? current?.[name] : after[index]));
}

/** The check locks partitions briefly. It gives up well before `deadlock_timeout`, so that it does not abort a migration. */
const lockTimeoutMs = 100;
const lockNotAvailable = '55P03';

/**
 * Reports published tables on which a migration has made the application's UPDATE and DELETE fail. PostgreSQL accepts such a
 * migration, and the connector cannot prevent it. The task keeps running, because its events are still correct.
 */
class PublicationMonitor {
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

export async function* capture(context: SourceContext<SourceConfig>): AsyncGenerator<SourceBatch> {
  const database = await Database.connect(context);
  const stopping = new AbortController();
  const signal = AbortSignal.any([context.signal, stopping.signal]);
  setMaxListeners(100, signal);
  const monitor = new FailoverMonitor({ ...context, signal }, database);
  // All further connections of this run go to the same server.
  const config = { ...context.config, 'database.hostname': addressOf(database.server) };
  const task = new CaptureTask({ ...context, config, signal }, database, monitor);
  try {
    yield* task.start();
    if (config['slot.failover'])
      monitor.run().catch((error: unknown) => {
        stopping.abort(error);
        database.close();
      });
    yield* task.run();
  } catch (error) {
    throw stopping.signal.aborted ? stopping.signal.reason : error;
  } finally {
    stopping.abort();
    database.close();
  }
}

class CaptureTask {
  readonly #context: SourceContext<SourceConfig>;
  readonly #database: Database;
  readonly #progress: Progress;
  readonly #slot: Slot;
  readonly #events: EventWriter;
  readonly #failover: FailoverMonitor;
  readonly #publication: PublicationMonitor;

  constructor(context: SourceContext<SourceConfig>, database: Database, failover: FailoverMonitor) {
    this.#context = context;
    this.#database = database;
    this.#failover = failover;
    this.#publication = new PublicationMonitor(context, database);
    this.#progress = new Progress(context);
    this.#slot = new Slot(database, context);
    this.#events = new EventWriter(context.config);
  }

  async *start(): AsyncGenerator<SourceBatch> {
    const { config } = this.#context;
    this.#repeat(() => this.#slot.reportGauges(), config['status.update.interval.ms']);
    if (this.#progress.isFirstStart) yield await this.#setUp();
    else yield* this.#resume();
    this.#repeat(() => this.#publication.check(), checkIntervalMs(config));
  }

  async *run(): AsyncGenerator<SourceBatch> {
    if (this.#progress.pending.size > 0) yield* this.#snapshot();
    this.#context.gauge('postgres_snapshot_tables_remaining', 0);
    for await (const changes of this.#changesUntil(Number.POSITIVE_INFINITY, 'streaming changes')) yield this.#batchOf(changes);
  }

  /** Creates the publication and then the slot. This order is required, because decoding reads the catalog as of each change. */
  async #setUp(): Promise<SourceBatch> {
    const { config } = this.#context;
    const problems = Object.values(await findProblems(this.#database, config));
    if (problems.length > 0) throw new Error(problems.join('; '));
    const plan = await planPublication(this.#database, config);
    await publish(this.#database, config, plan);
    await publishGeneratedColumns(this.#database, this.#context);
    this.#progress.position = { lsn: await this.#slot.ensure(), changes: 0 };
    this.#progress.systemId = await this.#slot.systemId();
    return this.#scheduleSnapshot((await planPublication(this.#database, config)).captured);
  }

  /** Checks the slot, and publishes the tables that have been created or selected since the last start. */
  async *#resume(): AsyncGenerator<SourceBatch> {
    const { config, log } = this.#context;
    await this.#slot.assertNoGap(this.#progress);
    await publishGeneratedColumns(this.#database, this.#context);
    const plan = await planPublication(this.#database, config);
    if (!plan.exists) throw new Error(`the publication ${config['publication.name']} no longer exists. ${startOverAdvice}`);
    const additions: ListedTable[] = [];
    for (const table of plan.additions) {
      const reason = table.isOwned ? whyUpdatesFail(table, plan) : 'the role does not own it';
      if (reason === undefined) additions.push(table);
      else log.warn(`${displayName(table)} is not captured, because ${reason}`);
    }
    if (additions.length === 0) return;
    // Once a table is published, the next start no longer sees it as new. Its need for a snapshot must be durable before that.
    const committed = new Promise((resolve) => {
      this.#context.onCommit(resolve);
      this.#context.signal.addEventListener('abort', resolve);
    });
    yield this.#scheduleSnapshot(additions);
    await committed;
    this.#context.signal.throwIfAborted();
    await publish(this.#database, config, { ...plan, additions });
  }

  #scheduleSnapshot(tables: readonly ListedTable[]): SourceBatch {
    if (this.#context.config['snapshot.mode'] === 'initial')
      for (const { oid } of tables) this.#progress.setTable(oid, notStarted);
    return this.#batchOf([]);
  }

  async *#snapshot(): AsyncGenerator<SourceBatch> {
    this.#context.gauge('postgres_snapshot_tables_remaining', this.#progress.pending.size);
    this.#context.heartbeat('starting a snapshot, which waits for open transactions');
    const database = await Database.connect(this.#context);
    try {
      const snapshot = await openSnapshot(database, this.#context, this.#progress);
      for await (const changes of this.#changesUntil(snapshot.lsn, 'catching up with the snapshot'))
        yield this.#batchOf(await keepDelivered(changes, snapshot, this.#progress));
      for await (const changes of new SnapshotCopier(this.#context, snapshot, this.#progress).copy())
        yield this.#batchOf(changes);
    } finally {
      database.close();
    }
  }

  /** Streams from the current position and advances it. Yields an empty list now and then if only the position has moved. */
  async *#changesUntil(endLsn: number, activity: string): AsyncGenerator<Change[]> {
    const progress = this.#progress;
    const tracker = new PositionTracker(progress.position, endLsn);
    const reader = new ChangeReader(this.#context, new Catalog(this.#database), tracker);
    await waitUntilReleased(this.#database, this.#context);
    const replication = await Replication.start(this.#context, progress.position.lsn, (connection) =>
      this.#slot.prepare(connection, progress),
    );
    try {
      // After the first message this connection holds the slot, so no other client can advance it after the check.
      let messages = await replication.next().finally(() => this.#slot.assertNoGap(progress));
      replication.startConfirming(() => progress.durableLsn);
      for (let dueMs = 0; ; messages = await replication.next()) {
        this.#database.assertConnected();
        const warning = this.#publication.warning ?? this.#failover.warning;
        this.#context.heartbeat(warning === undefined ? activity : `${activity}, but ${warning}`);
        const changes = await reader.read(messages);
        const isDue = tracker.position.lsn > progress.position.lsn && performance.now() >= dueMs;
        if (changes.length === 0 && !isDue && !tracker.isAtEnd) continue;
        progress.position = tracker.position;
        dueMs = performance.now() + this.#context.config['heartbeat.interval.ms'];
        yield changes;
        if (tracker.isAtEnd) return;
      }
    } finally {
      replication.close();
    }
  }

  #batchOf(changes: readonly Change[]): SourceBatch {
    return this.#progress.batchOf(this.#events.recordsOf(changes, Date.now()));
  }

  /** Runs `action` periodically in the background, so that it also runs while back-pressure has paused the task. */
  #repeat(action: () => Promise<void>, intervalMs: number): void {
    const loop = async () => {
      while (true) {
        await action();
        await setTimeout(intervalMs, undefined, { signal: this.#context.signal });
      }
    };
    // The loop ends with an error when the connection closes. If that happens early, the task fails too.
    loop().catch(() => undefined);
  }
}
