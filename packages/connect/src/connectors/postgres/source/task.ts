// The change data capture task. Its invariants:
//
// 1. After every batch, replaying the topics gives the database as of `progress.position`, without the rows that a pending
//    snapshot has yet to deliver. catch-up.ts describes the one transient exception.
// 2. Only a position that the worker has committed is confirmed to PostgreSQL, even when no captured table changes.
// 3. The slot is therefore never ahead of the stored position. If it is, or if it is gone, the task fails.
// 4. The server's WAL contains everything up to the position. If a failover has lost some of it, the task fails.

import { setMaxListeners } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import type { SourceBatch, SourceContext } from '../../../api/source.js';
import { Catalog, displayName } from '../catalog.js';
import { addressOf } from '../connection-config.js';
import { Database } from '../database.js';
import { keepDelivered } from './catch-up.js';
import { ChangeReader } from './change-reader.js';
import { checkIntervalMs, type SourceConfig } from './config.js';
import { type Change, EventWriter } from './events.js';
import { FailoverMonitor } from './failover.js';
import { PositionTracker } from './position.js';
import { notStarted, Progress } from './progress.js';
import { type ListedTable, planPublication, publish, publishGeneratedColumns, whyUpdatesFail } from './publication.js';
import { PublicationMonitor } from './publication-monitor.js';
import { Replication } from './replication.js';
import { Slot, startOverAdvice, waitUntilReleased } from './slot.js';
import { openSnapshot } from './snapshot.js';
import { SnapshotCopier } from './snapshot-copier.js';
import { findProblems } from './validation.js';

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
