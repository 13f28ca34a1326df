import { setMaxListeners } from 'node:events';
import { partitionForKey } from '@millrace/client';
import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { messageOf } from '@millrace/common/result';
import type { GlobalTableSpec, ReadonlyStore, StoreQueries, StoreQuery, StoreRow, StoreSpec, Subtopology } from '../contract.js';
import { checkQuery, mergeRows } from '../operators/queries.js';
import { type Context, isFatal } from './context.js';
import { type Instance, instancesOf } from './instances.js';
import { sendQuery } from './query-server.js';
import { taskIdOf } from './restorer.js';
import type { TaskRunner } from './task-runner.js';

// Routes the interactive queries of `Application.query`. A store is partitioned among tasks, which run on several instances
// (processes) of the application. A query for one key goes to the task of that key's partition. Any other goes to all tasks, and
// their rows are merged. A task on another instance is found through the consumer group and asked over HTTP (query-server.ts).
// While a task is moving or restoring, its part is retried until the timeout.

/** A query is invalid, or a task that it needs was not running anywhere in time. */
export class QueryError extends Error {
  override readonly name = 'QueryError';
  /** Whether the same query may succeed later. */
  readonly retriable: boolean;

  constructor(message: string, retriable: boolean) {
    super(message);
    this.retriable = retriable;
  }
}

export interface QueryOptions {
  /** How long to wait for tasks that are moving or restoring. Default: 10 s. */
  readonly timeoutMs?: number;
}

/** The part of a query that one task answers. */
export interface TaskQuery {
  readonly store: string;
  readonly partition: number;
  readonly query: StoreQuery;
}

/** The most rows that a query without `limit` may return, because a query blocks its instance while it runs. */
const unlimitedRowsMax = 10_000;
const retryMs = 100;

/**
 * Answers queries from committed state, on whichever instance runs the task.
 * @internal Its declaration would pull in those of lmdb, which do not compile in an ES module.
 */
export class Queries {
  readonly #context: Context;
  readonly #runner: TaskRunner;
  /** The cached list of instances and their tasks. It is cleared when a query reaches the wrong instance. */
  #instances: Promise<readonly Instance[]> | undefined;

  constructor(context: Context, runner: TaskRunner) {
    this.#context = context;
    this.#runner = runner;
  }

  async run(store: string, query: StoreQuery, { timeoutMs = 10_000 }: QueryOptions): Promise<StoreRow[]> {
    checkQuery(query);
    const signal = AbortSignal.timeout(timeoutMs);
    setMaxListeners(0, signal);
    const global = this.#context.plan.globalTables.find(({ name }) => name === store);
    if (global !== undefined) return this.#runGlobal(global, query, signal);
    const { subtopology, queries } = this.#find(store);
    const count = this.#context.topics.taskCount(subtopology);
    const partitions = query.key === undefined ? [...Array(count).keys()] : [partitionForKey(queries.keyBytes(query.key), count)];
    const limited = { ...query, limit: query.limit ?? unlimitedRowsMax + 1 };
    const parts = await Promise.all(partitions.map((partition) => this.#route({ store, partition, query: limited }, signal)));
    const rows = mergeRows(queries, parts, limited.limit);
    if (query.limit === undefined && rows.length > unlimitedRowsMax)
      throw new QueryError(`more than ${unlimitedRowsMax} rows of ${store} match; narrow the query or pass a limit`, false);
    return rows;
  }

  /** Answers one task's part of a query. Returns undefined if the task is not running here. */
  runLocal({ store, partition, query }: TaskQuery): StoreRow[] | undefined {
    const { subtopology, spec, queries } = this.#find(store);
    const task = this.#runner.tasks.active.get(taskIdOf(subtopology, partition));
    const database = task?.isRunning ? task.restorer?.database : undefined;
    return database?.withSnapshot((snapshot) => {
      const range: ReadonlyStore['range'] = (from, to, limit) =>
        database
          .table(store)
          .range(from, to, limit, snapshot)
          .map(([key, bytes]) => [key, spec.decode(bytes)]);
      return queries.run({ range, get: (key) => range(key, `${key}\0`, 1)[0]?.[1] }, query);
    });
  }

  async #runGlobal(spec: GlobalTableSpec, { key }: StoreQuery, signal: AbortSignal): Promise<StoreRow[]> {
    const { globalTables } = this.#runner;
    if (key === undefined) throw new QueryError(`the global table ${spec.name} can be queried only by key`, false);
    while (!globalTables.areLoaded) {
      if (signal.aborted) throw new QueryError(`the global table ${spec.name} is still loading`, true);
      await sleep(systemClock, retryMs, signal);
    }
    const value = spec.get(globalTables.store(spec), key);
    return value === undefined ? [] : [{ key, value, timestamp: -1 }];
  }

  async #route(part: TaskQuery, signal: AbortSignal): Promise<StoreRow[]> {
    let problem = 'no instance owns it';
    while (!signal.aborted) {
      const rows =
        this.runLocal(part) ??
        (await this.#runRemote(part, signal).catch((error: unknown) => {
          if (error instanceof QueryError && !error.retriable) throw error;
          if (!signal.aborted) problem = messageOf(error);
        }));
      if (rows !== undefined) return rows;
      this.#instances = undefined;
      await sleep(systemClock, retryMs, signal);
    }
    throw new QueryError(`partition ${part.partition} of ${part.store} is unavailable: ${problem}`, true);
  }

  async #runRemote(part: TaskQuery, signal: AbortSignal): Promise<StoreRow[]> {
    const { client, settings } = this.#context;
    this.#instances ??= client.admin.describeGroup(settings.applicationId).then(instancesOf, (error: unknown) => {
      this.#instances = undefined;
      throw new QueryError(`cannot find the other instances: ${messageOf(error)}`, !isFatal(error));
    });
    const timedOut = new Promise<[]>((resolve) => signal.addEventListener('abort', () => resolve([])));
    const owner = (await Promise.race([this.#instances, timedOut])).find(({ numbers }) => numbers.includes(part.partition));
    if (owner === undefined) throw new QueryError('no instance owns it', true);
    const { status, result } = await sendQuery(settings, owner.address, part, signal);
    if (status !== 200) throw new QueryError(`the instance at ${owner.address} rejected the query: ${result}`, status === 503);
    if (result === undefined) throw new QueryError(`its task is restoring at ${owner.address}, or moving`, true);
    return result as StoreRow[];
  }

  #find(store: string): { readonly subtopology: Subtopology; readonly spec: StoreSpec; readonly queries: StoreQueries } {
    const { subtopologies, globalTables } = this.#context.plan;
    const all = subtopologies.flatMap((subtopology) =>
      subtopology.stores.flatMap((spec) => (spec.queries ? { subtopology, spec, queries: spec.queries } : [])),
    );
    const found = all.find(({ spec }) => spec.name === store);
    if (found !== undefined) return found;
    const names = [...all.map(({ spec }) => spec), ...globalTables].map(({ name }) => name).join(', ');
    throw new QueryError(`there is no store named '${store}'; the stores that can be queried are: ${names || 'none'}`, false);
  }
}
