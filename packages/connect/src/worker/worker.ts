// A Connect worker: the process that `millrace connect` runs. It serves Kafka Connect's REST API, and runs its share of the tasks
// of all connectors.
//
// Workers have no leader, and keep all shared state in topics: configurations, source offsets and statuses in three compacted
// topics, and the requests of the CLI and the console in the control topic. They consume the control topic as one consumer group.
// Each task is tied to one of its partitions, and runs on the worker that is assigned that partition. docs/internals/connect.md
// has the details.

import { type Client, connect, type GroupConsumer, type TopicPartition } from '@millrace/client';
import type { Logger } from '../api/connector.js';
import type { Plugins } from '../config/plugins.js';
import { topicsOf } from '../control/status.js';
import { connectorRoutes } from '../rest/connector-routes.js';
import { offsetRoutes } from '../rest/offset-routes.js';
import { pluginRoutes } from '../rest/plugin-routes.js';
import { Router } from '../rest/router.js';
import { type ListenOptions, RestServer } from '../rest/server.js';
import type { AccessLimits } from '../security/access.js';
import { type ClusterAddress, NodeApi } from '../security/node-api.js';
import { Owners } from '../security/owners.js';
import { CompactedTopic } from '../storage/compacted-topic.js';
import { ConfigStore } from '../storage/config-store.js';
import { OffsetStore } from '../storage/offset-store.js';
import { StatusStore } from '../storage/status-store.js';
import type { WorkerContext } from '../tasks/context.js';
import { settlesWithin } from '../waiting.js';
import { ControlServer } from './control-server.js';
import { LocalTasks } from './local-tasks.js';
import { metricsText } from './metrics.js';

export interface WorkerOptions {
  readonly group: string;
  readonly cluster: ClusterAddress;
  readonly listen: ListenOptions;
  readonly plugins: Plugins;
  readonly limits: AccessLimits;
  readonly log: Logger;
  /** Called if the worker cannot continue, for example because it may no longer read its topics. */
  readonly onFailure: (error: unknown) => void;
}

const statusIntervalMs = 1_000;
const closeTimeoutMs = 5_000;
const controlConcurrency = 8;
const controlTopicConfigs = {
  'cleanup.policy': 'delete',
  'message.timestamp.type': 'LogAppendTime',
  'retention.ms': '600000',
  'segment.ms': '600000',
};

export class ConnectWorker {
  readonly #context: WorkerContext;
  readonly #server: RestServer;
  readonly #tasks: LocalTasks;
  readonly #control: ControlServer;
  readonly #member: GroupConsumer;
  readonly #timer: NodeJS.Timeout;
  #isClosing = false;

  private constructor(context: WorkerContext, server: RestServer, onFailure: (error: unknown) => void) {
    const router = new Router(context, [...connectorRoutes(context), ...offsetRoutes(context), ...pluginRoutes(context)]);
    this.#context = context;
    this.#server = server;
    this.#tasks = new LocalTasks(context);
    this.#control = new ControlServer(context, router);
    this.#member = this.#join();
    this.#member.run({ concurrency: controlConcurrency, eachMessage: (record) => this.#control.handle(record) }).catch(onFailure);
    this.#timer = setInterval(() => this.#publish(), statusIntervalMs);
    context.configs.onChange(() => this.#publish());
    const hasJoined = () => this.#member.memberId !== undefined;
    server.serve({
      router,
      isSecured: context.isSecured,
      hasJoined,
      metrics: () => metricsText(this.#tasks.all, hasJoined()),
    });
  }

  /** Resolves once the worker has joined its group and serves requests. */
  static async start(options: WorkerOptions): Promise<ConnectWorker> {
    const { gateways, ...security } = options.cluster;
    const server = await RestServer.listen(options.listen);
    let client: Client | undefined;
    let worker: ConnectWorker | undefined;
    try {
      // With `existing-traces`, only records that have trace headers get spans. Source tasks put those on their records, so
      // writes to the workers' own topics stay untraced.
      client = await connect(gateways, { ...security, clientId: `connect-${server.address}`, tracing: 'existing-traces' });
      worker = new ConnectWorker(await openContext(client, server.address, options), server, options.onFailure);
      await worker.#member.ready();
      return worker;
    } catch (error) {
      server.close();
      await (worker?.close() ?? client?.destroy());
      throw error;
    }
  }

  get url(): string {
    return this.#server.url;
  }

  /** Stops the tasks and leaves the group, so that other workers take them over at once. */
  async close(): Promise<void> {
    this.#isClosing = true;
    clearInterval(this.#timer);
    this.#server.close();
    await this.#tasks.revoke();
    await settlesWithin(this.#context.client.close(), closeTimeoutMs);
  }

  #join(): GroupConsumer {
    const { client, group, log } = this.#context;
    const numbersOf = (partitions: readonly TopicPartition[]) => partitions.map(({ partition }) => partition);
    return client.consumer({
      group,
      topics: [topicsOf(group).control],
      from: 'beginning',
      // Repeating a request, such as a deletion, could undo a later one.
      delivery: 'at-most-once',
      // The partitions also decide which tasks run here, so one slow request must not stop them all.
      maxPollIntervalMs: Number.POSITIVE_INFINITY,
      onPartitionsAssigned: (partitions) => {
        if (!this.#isClosing) this.#tasks.assign(numbersOf(partitions), this.#member.memberId);
        this.#publish();
      },
      onPartitionsRevoked: (partitions) => this.#tasks.revoke(numbersOf(partitions)),
      onError: (error) => log.warn(`group ${group}: ${error.message}`),
    });
  }

  #publish(): void {
    this.#tasks.publishStatuses();
    // One worker is enough to publish the connectors' summaries: the one with partition 0 of the control topic.
    if (this.#tasks.owns(0)) void this.#control.publishSummaries();
  }
}

async function openContext(client: Client, workerId: string, options: WorkerOptions): Promise<WorkerContext> {
  const { group, cluster, plugins, limits, log, onFailure } = options;
  const topics = topicsOf(group);
  const isSecured = securityCheckOf(client);
  const api = new NodeApi(cluster, group);
  const owners = new Owners(api);
  if (isSecured()) await owners.loadKey();
  if (!isSecured() && !limits.paths?.length)
    log.warn("any client of the cluster can make connectors read and write this user's files; limit them with --allow-path");
  await client.admin.ensureTopic(topics.control, { partitions: 1, configs: controlTopicConfigs });
  const configs = new ConfigStore(client, await CompactedTopic.open(client, topics.configs, onFailure));
  const offsets = new OffsetStore(await CompactedTopic.open(client, topics.offsets, onFailure));
  const statuses = new StatusStore(client, await CompactedTopic.open(client, topics.status, onFailure), log);
  return { group, workerId, client, cluster, plugins, limits, api, owners, isSecured, configs, offsets, statuses, log };
}

/**
 * Returns a function that tells whether the cluster requires logins. Security can be turned on while a worker runs. Once the
 * function has returned true for a connected client, it always does.
 */
function securityCheckOf(client: Client): () => boolean {
  let isSecured: boolean | undefined;
  return () => {
    if (client.isConnected) isSecured ||= client.principal !== undefined;
    return isSecured ?? true;
  };
}
