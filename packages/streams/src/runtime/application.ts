import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect } from '@millrace/client';
import type { StoreQuery, StoreRow } from '../contract.js';
import type { Topology } from '../dsl/topology.js';
import { TopologyError } from '../errors.js';
import { StateDirectory } from '../state/directory.js';
import { type Context, warn } from './context.js';
import { instanceNameOf } from './guarantees.js';
import { Housekeeping } from './housekeeping.js';
import { createMetrics, type TaskStatus } from './metrics.js';
import { type ApplicationOptions, settingsOf } from './options.js';
import { Queries, QueryError, type QueryOptions, type TaskQuery } from './queries.js';
import { QueryServer } from './query-server.js';
import { watchCalls } from './stuck-calls.js';
import { TaskRunner } from './task-runner.js';
import { Topics } from './topics.js';

export interface ApplicationStatus {
  /** Identifies the instance. It stays the same across restarts with the same state directory. */
  readonly instanceId: string;
  /** The `host:port` of `/metrics` and of queries from other instances. */
  readonly address: string;
  readonly tasks: readonly TaskStatus[];
  readonly processedRecords: number;
  readonly restoredRecords: number;
  readonly commits: number;
  readonly rollbacks: number;
}

const readyPollMs = 10;

/** Starts an instance. Resolves once its topics are created and checked, and it has joined the other instances. */
export async function start(topology: Topology, options: ApplicationOptions): Promise<Application> {
  const settings = settingsOf(options);
  const { applicationId } = settings;
  const plan = topology.compile(applicationId);
  if (plan.subtopologies.length === 0)
    throw new TopologyError('the topology has only global tables; to keep a copy of a topic, use the table() of the client');
  const server = await QueryServer.listen(settings);
  let directory: StateDirectory | undefined;
  let client: Client | undefined;
  let application: Application;
  try {
    directory = await StateDirectory.open(join(settings.stateDirectory, applicationId));
    if (directory.wasDiscarded) warn({ settings }, 'rebuilding the local state, because the machine stopped while it was in use');
    const clientId = `${instanceNameOf(applicationId, directory.instanceId)}@${server.address}`;
    // With `existing-traces`, the producer creates spans only for records that have trace headers. Tasks put those on their
    // output, but not on changelog records and progress reports, which should have no spans.
    const tracing = settings.client.tracing !== false && 'existing-traces';
    client = await connect(settings.bootstrap, { ...settings.client, clientId, tracing });
    const topics = new Topics(client, plan, settings);
    await topics.prepare();
    application = new Application({ settings, plan, client, topics, directory, metrics: createMetrics(applicationId) }, server);
  } catch (error) {
    server.close();
    client?.destroy();
    await directory?.close();
    throw error;
  }
  await application.joined();
  return application;
}

/** One running instance of a topology. */
export class Application {
  /**
   * Resolves when the instance has stopped after `close`, and rejects if an error stopped it. Unless that rejection is handled,
   * Node ends the process.
   */
  readonly closed: Promise<void>;
  readonly #context: Context;
  readonly #address: string;
  readonly #runner: TaskRunner;
  readonly #housekeeping: Housekeeping;
  readonly #queries: Queries;
  /** The promise behind `closed`, for internal use. Awaiting `closed` itself would mark its rejection as handled. */
  readonly #running: Promise<void>;
  #closeTimer: NodeJS.Timeout | undefined;
  #hasStopped = false;

  /** @internal Use `start`. */
  constructor(shared: Omit<Context, 'stuckCalls'>, server: QueryServer) {
    const context = { ...shared, stuckCalls: watchCalls(shared.settings.maxPollIntervalMs, (error) => this.#runner.fail(error)) };
    this.#context = context;
    this.#address = server.address;
    this.#runner = new TaskRunner(context, () => void this.#housekeeping.review());
    this.#housekeeping = new Housekeeping(context, this.#runner);
    this.#queries = new Queries(context, this.#runner);
    server.handlers = { query: (part) => this.#queries.runLocal(part as TaskQuery), metrics: () => this.metrics() };
    this.#running = this.#run(server);
    this.closed = this.#running.then();
  }

  /** @internal */
  async joined(): Promise<void> {
    // If the consumer fails, so does the task runner.
    await Promise.race([this.#runner.assignment.consumer.ready(), this.#running]).catch(() => this.closed);
  }

  /** Resolves once the global tables are loaded and all tasks that this instance has now are running. It may have none yet. */
  async ready(): Promise<void> {
    while (!this.#hasStopped && !this.#runner.isReady) await sleep(readyPollMs);
    if (this.#hasStopped) await this.closed;
  }

  /**
   * Reads committed state from the instances that own it. Rows are ordered by serialized key, then by window. An empty query
   * returns the whole store.
   */
  async query<Key = string, Value = unknown>(
    store: string,
    query: StoreQuery = {},
    options: QueryOptions = {},
  ): Promise<StoreRow<Key, Value>[]> {
    if (this.#hasStopped) throw new QueryError('the application has stopped', false);
    return (await this.#queries.run(store, query, options)) as StoreRow<Key, Value>[];
  }

  status(): ApplicationStatus {
    const { directory, metrics } = this.#context;
    return {
      instanceId: directory.instanceId,
      address: this.#address,
      tasks: this.#runner.tasks.statuses,
      processedRecords: metrics.processed.value,
      restoredRecords: metrics.restored.value,
      commits: metrics.commits.value,
      rollbacks: metrics.rollbacks.value,
    };
  }

  /** The metrics in the Prometheus text format, as `/metrics` serves them. */
  metrics(): string {
    return this.#context.metrics.text(this.#runner.tasks.statuses);
  }

  /** Finishes asynchronous calls, commits and leaves the group. Rejects if that takes longer than `closeTimeoutMs`. */
  close(): Promise<void> {
    if (this.#hasStopped || this.#closeTimer !== undefined) return this.closed;
    const { client, settings } = this.#context;
    this.#housekeeping.stop();
    this.#runner.stop();
    this.#closeTimer = setTimeout(() => {
      const message = `the last commit took longer than closeTimeoutMs (${settings.closeTimeoutMs} ms); its work will be repeated`;
      this.#runner.fail(new Error(message));
      client.destroy();
    }, settings.closeTimeoutMs);
    return this.closed;
  }

  async #run(server: QueryServer): Promise<void> {
    const { client, directory, stuckCalls } = this.#context;
    try {
      await this.#runner.run(() => this.#housekeeping.purge());
    } finally {
      this.#hasStopped = true;
      clearTimeout(this.#closeTimer);
      stuckCalls.close();
      this.#housekeeping.stop();
      server.close();
      client.destroy();
      await directory.close();
    }
  }
}
