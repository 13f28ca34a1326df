// The task of the PostgreSQL source, which captures changes. At its first start it creates the publication and the replication
// slot. It then repeats three steps: copy the existing rows of the tables whose snapshot is pending, stream changes from the WAL,
// and update the captured tables when a migration has changed them. `progress` holds what it stores as its offsets.
//
// Its invariants:
//
// 1. After every batch, replaying the topics gives the database as of `progress.position`, without the rows that a pending
//    snapshot has yet to deliver. The one transient exception is a large value that `completeMovedRow` fills in.
// 2. Only a position that the worker has committed is confirmed to PostgreSQL, even when no captured table changes.
// 3. The slot is therefore never ahead of the stored position. If it is, or if it is gone, the task fails.
// 4. The server's WAL contains everything up to the position. If a failover has lost some of it, the task fails.
// 5. The task is RUNNING only while it streams with no snapshot pending. Each later change to a captured table gets its own
//    event.

import { setMaxListeners } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { unlessAborted } from '@millrace/common/async';
import { formatAddress } from '@millrace/common/quantities';
import type { TaskContext } from '../../../api/connector.js';
import type { SourceBatch, SourceContext } from '../../../api/source.js';
import { messageOf } from '../../../errors.js';
import { Database, errorCodeOf } from '../database.js';
import { CapturedTables } from './captured-tables.js';
import { ChangeReader } from './change-reader.js';
import { checkIntervalMs, type SourceConfig } from './config.js';
import { type Change, EventWriter } from './events.js';
import { FailoverMonitor } from './failover.js';
import type { Row } from './pgoutput.js';
import { PositionTracker } from './position.js';
import { notStarted, Progress } from './progress.js';
import { findUnwritableTables, planPublication, planUpdate, publish, publishGeneratedColumns } from './publication.js';
import { Replication } from './replication.js';
import {
  openTransactions,
  readSlot,
  Slot,
  startOverAdvice,
  waitForEarlierWrites,
  waitingFor,
  waitUntilReleased,
} from './slot.js';
import { openSnapshot, type Snapshot } from './snapshot.js';
import { SnapshotCopier } from './snapshot-copier.js';
import type { SnapshotTable } from './snapshot-table.js';
import { findProblems } from './validation.js';

// A snapshot does not survive a restart, so the remaining rows are read from a newer one. Before that, the rows that were
// already delivered catch up with the newer snapshot through the WAL. Changes to other rows are left out, because the newer
// snapshot contains their effect.
//
// Say the keys up to 500 were delivered as of LSN 1000, and the newer snapshot is at LSN 1200. An update of key 7 at LSN 1100 is
// delivered as an event. An update of key 900 at LSN 1150 is left out, and the scan later reads that row with its new values.

/** Reduces changes from before `snapshot` to their effect on the tables and key ranges that have been delivered. */
async function keepDelivered(changes: readonly Change[], snapshot: Snapshot, { pending }: Progress): Promise<Change[]> {
  // A change from before a rename belongs to the topic of the old name, which the snapshot does not write.
  const isInSnapshot = ({ table: { layout, topic } }: Change) =>
    pending.has(layout.oid) && (snapshot.tables.get(layout.oid)?.format.topic ?? topic) === topic;
  const kept = changes.filter((change) => !isInSnapshot(change));
  for (const [oid, progress] of pending) {
    const table = snapshot.tables.get(oid);
    if (!table?.canResume(progress)) continue;
    const own = changes.filter((change) => change.table.layout.oid === oid && isInSnapshot(change));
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
 * Fills in the large (TOAST) values of a row whose key has changed. PostgreSQL does not log those that an update leaves
 * unchanged. Say the keys up to 500 are delivered, and key 900 becomes 7. The topic never had that row, and the scan will not
 * return to 7, so the values are read from the snapshot. If the snapshot lacks key 7, a later change deletes the row or moves it
 * again, say to 8. That is why moves within the delivered range are filled in too.
 */
async function completeMovedRow({ table: format, before, after }: Change, table: SnapshotTable): Promise<Row | undefined> {
  if (before === undefined || !after?.includes(undefined) || !format.isKeyChanged(before, after)) return after;
  const current = await table.find(format.keyOf(after));
  return format.layout.columns.map(({ name }, index) => (after[index] === undefined ? current?.[name] : after[index]));
}

/**
 * `PublicationMonitor.check` locks table partitions briefly. It gives up well before PostgreSQL's `deadlock_timeout`, so that it
 * does not abort a migration.
 */
const lockTimeoutMs = 100;
const lockNotAvailable = '55P03';

/**
 * Checks the catalog for the effects of migrations. It notices when the tables to capture have changed. It also reports selected
 * tables that cannot be captured, and published tables on which the application's UPDATE and DELETE now fail. The task keeps
 * running in both cases, because its events are still correct.
 */
class PublicationMonitor {
  /** Whether a check has found that the captured tables need an update. The task resets it. */
  hasFoundChanges = false;
  readonly #tables: CapturedTables;
  readonly #context: TaskContext<SourceConfig>;
  readonly #database: Database;
  #problems: readonly string[] = [];

  constructor(context: TaskContext<SourceConfig>, database: Database, tables: CapturedTables) {
    this.#tables = tables;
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
      const plan = await planUpdate(this.#database, config);
      this.hasFoundChanges ||= !plan.exists || this.#tables.differFrom(plan);
      const unwritable = findUnwritableTables(plan);
      // Without a list of tables, a publication that the user manages is the selection.
      const isSelectedBySettings =
        config['publication.autocreate.mode'] === 'filtered' || config['table.include.list'].length > 0;
      const problems = [...(isSelectedBySettings ? plan.uncaptured : []).map(({ problem }) => problem), ...unwritable];
      const known = new Set(this.#problems);
      for (const problem of problems) if (!known.has(problem)) log.warn(problem);
      this.#problems = problems;
      this.#context.gauge('postgres_unwritable_tables', unwritable.length);
    } catch (error) {
      // A table can be locked or dropped during the check. The next check tries again.
      if (errorCodeOf(error) !== lockNotAvailable && !this.#context.signal.aborted)
        log.warn(`cannot check the catalog for new tables and changed replica identities: ${messageOf(error)}`);
    }
    await this.#database.execute('RESET lock_timeout');
  }
}

export async function* capture(context: SourceContext<SourceConfig>): AsyncGenerator<SourceBatch> {
  context.starting('connecting to the database');
  const database = await Database.connect(context);
  const stopping = new AbortController();
  const signal = AbortSignal.any([context.signal, stopping.signal]);
  setMaxListeners(100, signal);
  const monitor = new FailoverMonitor({ ...context, signal }, database);
  // All further connections of this run go to the same server.
  const config = { ...context.config, 'database.hostname': formatAddress(database.server) };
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

const publishing = 'publishing tables, which waits for locks on them';

class CaptureTask {
  readonly #context: SourceContext<SourceConfig>;
  readonly #database: Database;
  readonly #progress: Progress;
  readonly #slot: Slot;
  readonly #events: EventWriter;
  readonly #failover: FailoverMonitor;
  readonly #tables: CapturedTables;
  readonly #publication: PublicationMonitor;

  constructor(context: SourceContext<SourceConfig>, database: Database, failover: FailoverMonitor) {
    this.#context = context;
    this.#database = database;
    this.#failover = failover;
    this.#progress = new Progress(context);
    this.#tables = new CapturedTables(context, database, this.#progress);
    this.#publication = new PublicationMonitor(context, database, this.#tables);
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
    const hasFoundChanges = () => this.#publication.hasFoundChanges;
    while (true) {
      if (this.#progress.pending.size > 0) yield* this.#snapshot();
      this.#context.gauge('postgres_snapshot_tables_remaining', 0);
      for await (const changes of this.#changesUntil(Number.POSITIVE_INFINITY, 'streaming changes', hasFoundChanges))
        yield this.#batchOf(changes);
      yield* this.#updateTables();
    }
  }

  /** Creates the publication and then the slot. This order is required, because decoding reads the catalog as of each change. */
  async #setUp(): Promise<SourceBatch> {
    const { config } = this.#context;
    const problems = Object.values(await findProblems(this.#database, config));
    if (problems.length > 0) throw new Error(problems.join('; '));
    const plan = await planPublication(this.#database, config);
    this.#context.starting(publishing);
    await publish(this.#database, config, plan);
    await publishGeneratedColumns(this.#database, this.#context);
    // A new slot waits for earlier writes by itself.
    if ((await readSlot(this.#database, config['slot.name'])) !== undefined)
      await waitForEarlierWrites(this.#database, this.#context);
    this.#progress.position = { lsn: await this.#slot.ensure(), changes: 0 };
    this.#progress.systemId = await this.#slot.systemId();
    const current = await planUpdate(this.#database, config);
    if (config['snapshot.mode'] === 'initial') for (const { oid } of current.captured) this.#progress.setTable(oid, notStarted);
    await this.#tables.update({ ...current, captured: current.captured.filter((table) => table.isPublished) });
    return this.#batchOf([]);
  }

  async *#resume(): AsyncGenerator<SourceBatch> {
    await this.#slot.assertNoGap(this.#progress);
    await publishGeneratedColumns(this.#database, this.#context);
    yield* this.#updateTables();
  }

  /** Publishes the tables that have been created, renamed or selected since the last update, and schedules their snapshots. */
  async *#updateTables(): AsyncGenerator<SourceBatch> {
    const { config, signal } = this.#context;
    // These statements may wait for locks, so they cannot share a connection with the monitor, which sets a short lock_timeout.
    const database = await Database.connect(this.#context);
    try {
      const plan = await planUpdate(database, config);
      if (!plan.exists) throw new Error(`the publication ${config['publication.name']} no longer exists. ${startOverAdvice}`);
      if (this.#tables.differFrom(plan)) {
        this.#context.starting(publishing);
        await this.#tables.update(plan);
        this.#progress.awaitsEarlierWrites ||= plan.additions.length > 0;
        // `update` has scheduled snapshots for tables that are not published yet. After `publish`, a restarted task could no
        // longer tell which those were, so the offsets must be committed first.
        const batch = this.#batchOf([]);
        const committed = this.#progress.whenCommitted(batch);
        yield batch;
        await unlessAborted(committed, signal);
      }
      await publish(database, config, plan);
      if (this.#progress.awaitsEarlierWrites) await waitForEarlierWrites(database, this.#context);
      this.#progress.awaitsEarlierWrites = false;
      this.#publication.hasFoundChanges = false;
    } finally {
      database.close();
    }
  }

  async *#snapshot(): AsyncGenerator<SourceBatch> {
    this.#context.gauge('postgres_snapshot_tables_remaining', this.#progress.pending.size);
    this.#context.starting(waitingFor('starting a snapshot', await openTransactions(this.#database)));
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

  /**
   * Streams from the current position and advances it, until `endLsn` or until `shouldStop` returns true. Yields an empty list
   * now and then if only the position has moved.
   */
  async *#changesUntil(endLsn: number, activity: string, shouldStop = () => false): AsyncGenerator<Change[]> {
    const progress = this.#progress;
    const tracker = new PositionTracker(progress.position, endLsn);
    const reader = new ChangeReader(this.#context, this.#database, this.#tables, tracker);
    await waitUntilReleased(this.#database, this.#context);
    const replication = await Replication.start(this.#context, progress.position.lsn, (connection) =>
      this.#slot.prepare(connection, progress),
    );
    try {
      // After the first message this connection holds the slot, so no other client can advance it after the check.
      let messages = await replication.next().finally(() => this.#slot.assertNoGap(progress));
      replication.startConfirming(() => progress.durableLsn);
      for (let dueMs = 0; !shouldStop(); messages = await replication.next()) {
        this.#database.assertConnected();
        const warning = this.#publication.warning ?? this.#failover.warning;
        const report = progress.pending.size > 0 ? this.#context.starting : this.#context.heartbeat;
        report(warning === undefined ? activity : `${activity}, but ${warning}`);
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
