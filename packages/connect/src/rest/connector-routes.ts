// The routes of Kafka Connect's REST API under /connectors. They parse requests and give responses Kafka Connect's form, and
// connectors.ts makes the changes. The last argument of a route that changes something names it in the audit log.

import { type GroupMemberStatus, version } from '@millrace/client';
import {
  type ApiResponse,
  type ConnectorSummary,
  namesUnder,
  statusKeys,
  type TargetState,
  type TaskStatus,
  taskStatusesOf,
} from '../control/status.js';
import { RequestError } from '../errors.js';
import type { StoredConnector } from '../storage/config-store.js';
import type { WorkerContext } from '../tasks/context.js';
import { Connectors } from './connectors.js';
import { configIn, objectIn, ok, type Route, type RouteRequest, route } from './router.js';

const targetStates: readonly TargetState[] = ['RUNNING', 'PAUSED', 'STOPPED'];

export function connectorRoutes(worker: WorkerContext): readonly Route[] {
  const handlers = new ConnectorHandlers(worker);
  const read = (path: string, view: (connector: StoredConnector) => unknown) =>
    route('GET', `/connectors/:name${path}`, async (request) => ok(await view(await handlers.get(request))));
  return [
    route('GET', '/', () => ok({ version, commit: 'millrace', kafka_cluster_id: worker.client.clusterId })),
    route('GET', '/connectors', (request) => handlers.list(request)),
    route('POST', '/connectors', (request) => handlers.create(request), 'create-connector'),
    read('', (connector) => handlers.info(connector)),
    read('/config', ({ config }) => config),
    read('/status', (connector) => handlers.status(connector)),
    read('/tasks', (connector) => handlers.info(connector).tasks.map((id) => ({ id, config: connector.config }))),
    read('/topics', ({ name }) => ({ [name]: { topics: handlers.topics(name) } })),
    route('DELETE', '/connectors/:name', (request) => handlers.delete(request), 'delete-connector'),
    route('PUT', '/connectors/:name/config', (request) => handlers.put(request), 'alter-connector'),
    route('PATCH', '/connectors/:name/config', (request) => handlers.patch(request), 'alter-connector'),
    route('PUT', '/connectors/:name/pause', (request) => handlers.setState(request, 'PAUSED'), 'pause-connector'),
    route('PUT', '/connectors/:name/resume', (request) => handlers.setState(request, 'RUNNING'), 'resume-connector'),
    route('PUT', '/connectors/:name/stop', (request) => handlers.setState(request, 'STOPPED'), 'stop-connector'),
    route('POST', '/connectors/:name/restart', (request) => handlers.restart(request), 'restart-connector'),
    route('GET', '/connectors/:name/tasks/:task/status', async (request) => ok(await handlers.task(request))),
    route('POST', '/connectors/:name/tasks/:task/restart', (request) => handlers.restartTask(request), 'restart-connector'),
    route('PUT', '/connectors/:name/topics/reset', (request) => handlers.resetTopics(request), 'reset-connector-topics'),
  ];
}

class ConnectorHandlers {
  readonly #worker: WorkerContext;
  readonly #connectors: Connectors;

  constructor(worker: WorkerContext) {
    this.#worker = worker;
    this.#connectors = new Connectors(worker);
  }

  get({ name, signal }: RouteRequest): Promise<StoredConnector> {
    return this.#connectors.get(name, signal);
  }

  async list({ query, signal }: RouteRequest): Promise<ApiResponse> {
    await this.#worker.configs.readToEnd(signal);
    const connectors = this.#worker.configs.all();
    const expand = query.getAll('expand');
    if (expand.length === 0) return ok(connectors.map(({ name }) => name));
    const members = await this.#members();
    const expanded = (connector: StoredConnector) => ({
      ...(expand.includes('info') && { info: this.info(connector) }),
      ...(expand.includes('status') && { status: this.#statusOf(connector, members) }),
    });
    return ok(Object.fromEntries(connectors.map((connector) => [connector.name, expanded(connector)])));
  }

  async create(request: RouteRequest): Promise<ApiResponse> {
    const { name, config, initial_state: requested } = objectIn(request.body, 'the request');
    if (typeof name !== 'string') throw new RequestError(400, 'the request needs a "name" and a "config"');
    request.audit.connector = name;
    const state = targetStates.find((each) => each === String(requested ?? 'RUNNING').toUpperCase());
    if (state === undefined) throw new RequestError(400, `initial_state must be one of ${targetStates.join(', ')}`);
    if (await this.#connectors.find(name, request.signal)) throw new RequestError(409, `Connector ${name} already exists`);
    return {
      status: 201,
      body: this.info(await this.#connectors.save({ ...request, name }, configIn(config), undefined, state)),
    };
  }

  async put(request: RouteRequest): Promise<ApiResponse> {
    const current = await this.#connectors.find(request.name, request.signal);
    return {
      status: current ? 200 : 201,
      body: this.info(await this.#connectors.save(request, configIn(request.body), current)),
    };
  }

  /**
   * Merges the changes into the settings with their secrets hidden, so that `withStoredSecrets` decides whether the caller may
   * keep those.
   */
  async patch(request: RouteRequest): Promise<ApiResponse> {
    const current = await this.get(request);
    const config = configIn({ ...current.config, ...objectIn(request.body, 'the request') });
    return ok(this.info(await this.#connectors.save(request, config, current)));
  }

  info(stored: StoredConnector) {
    const { name, config, type, state } = stored;
    const tasks = state === 'STOPPED' ? [] : stored.tasks.map((_placement, task) => ({ connector: name, task }));
    const { createdBy, changedBy } = this.#worker.owners.authorsOf(stored);
    return { name, config, tasks, type, created_by: createdBy, changed_by: changedBy };
  }

  async delete(request: RouteRequest): Promise<ApiResponse> {
    if (request.query.get('purge') === 'true') return ok({ message: await this.#connectors.purge(request) });
    await this.#connectors.delete(request.name, request.signal);
    return { status: 204 };
  }

  async setState({ name, signal }: RouteRequest, state: TargetState): Promise<ApiResponse> {
    await this.#connectors.setState(name, state, signal);
    return { status: state === 'STOPPED' ? 204 : 202 };
  }

  /** Restarts a connector's tasks, with or without `includeTasks`, because a connector has no other running part. */
  async restart(request: RouteRequest): Promise<ApiResponse> {
    const { name, query, signal } = request;
    const onlyFailed = query.get('onlyFailed') === 'true';
    const { tasks } = await this.status(await this.get(request));
    const chosen = tasks.filter(({ state }) => !onlyFailed || state === 'FAILED' || state === 'STALLED').map(({ id }) => id);
    const restarted = await this.#connectors.restart(name, chosen, signal);
    return onlyFailed || query.get('includeTasks') === 'true'
      ? { status: 202, body: await this.status(restarted) }
      : { status: 204 };
  }

  async restartTask(request: RouteRequest): Promise<ApiResponse> {
    const { id } = await this.task(request);
    await this.#connectors.restart(request.name, [id], request.signal);
    return { status: 204 };
  }

  async task(request: RouteRequest): Promise<TaskStatus> {
    const { tasks } = await this.status(await this.get(request));
    const task = tasks.find(({ id }) => String(id) === request.task);
    if (task === undefined) throw new RequestError(404, `Task ${request.name}-${request.task} not found`);
    return task;
  }

  async status(connector: ConnectorSummary) {
    return this.#statusOf(connector, await this.#members());
  }

  topics(name: string): readonly string[] {
    return namesUnder(this.#worker.statuses.records, statusKeys.topic(name, ''));
  }

  async resetTopics(request: RouteRequest): Promise<ApiResponse> {
    const { name } = await this.get(request);
    await this.#worker.statuses.deleteUnder(statusKeys.topic(name, ''));
    return { status: 202 };
  }

  #statusOf(connector: ConnectorSummary, members: readonly GroupMemberStatus[]) {
    const { name, type } = connector;
    const tasks = taskStatusesOf(connector, this.#worker.statuses.records, members);
    // Scripts often wait for the connector's state alone, so it is not RUNNING before the tasks have started.
    const unstarted = tasks.find((task) => task.state === 'UNASSIGNED' || task.state === 'STARTING');
    const state = connector.state === 'RUNNING' ? (unstarted?.state ?? 'RUNNING') : connector.state;
    return { name, connector: { state, worker_id: tasks[0]?.worker_id || this.#worker.workerId }, tasks, type };
  }

  async #members(): Promise<readonly GroupMemberStatus[]> {
    return (await this.#worker.client.admin.describeGroup(this.#worker.group)).members;
  }
}
