// Manages connectors through the workers' topics, so that it needs only the cluster's address and login. It also runs in a browser.

import {
  AuthorizationError,
  type Client,
  type GroupMemberStatus,
  json,
  MillraceError,
  ServerError,
  type Table,
  TimeoutError,
  UnknownTopicError,
} from '@millrace/client';
import type { AdminApi } from '@millrace/protocol/admin/generated/api';
import type { FieldError } from '../api/config.js';
import {
  type ApiRequest,
  type ApiResponse,
  type Author,
  type Authors,
  type ConnectorSummary,
  namesUnder,
  type PluginSummary,
  requestLifetimeMs,
  statusKeys,
  type TaskStatus,
  taskStates,
  taskStatusesOf,
  ticketedText,
  topicsOf,
} from './status.js';

export interface ConnectorOverview
  extends Pick<ConnectorSummary, 'name' | 'type' | 'state' | 'config' | 'deletionWarning' | keyof Authors> {
  readonly tasks: readonly TaskStatus[];
  readonly topics: readonly string[];
}

export interface GroupOverview {
  readonly workerCount: number;
  readonly plugins: readonly PluginSummary[];
  readonly connectors: readonly ConnectorOverview[];
}

/** A worker has rejected a request. */
export class ConnectorRequestError extends MillraceError {
  readonly errors: readonly FieldError[];

  constructor(body: unknown) {
    const { message, errors = [] } = Object(body);
    super(errors.length > 0 ? 'invalid-config' : 'invalid-request', String(message));
    this.errors = errors;
  }
}

const responseTimeoutMs = 2 * requestLifetimeMs;

/** The HTTP method of each action, and its path after the connector's name. */
const actions = {
  pause: ['PUT', '/pause'],
  resume: ['PUT', '/resume'],
  stop: ['PUT', '/stop'],
  restart: ['POST', '/restart'],
  delete: ['DELETE', ''],
  alter: ['PATCH', '/config'],
  adopt: ['PATCH', '/config'],
  reset: ['DELETE', '/offsets'],
} as const;

export type ConnectorAction = keyof typeof actions;

export class ControlClient {
  readonly #admin: AdminApi;
  readonly #client: Client;
  readonly #group: string;
  readonly #closing = new AbortController();
  #table: Table<string, unknown> | undefined;

  /** `admin` must have the same credentials as `client`. */
  constructor(client: Client, group: string, admin: AdminApi) {
    this.#admin = admin;
    this.#client = client;
    this.#group = group;
  }

  async overview(): Promise<GroupOverview> {
    const records = await this.#statusTable();
    const workers = await this.#workers();
    const connectors = namesUnder(records, statusKeys.connector('')).map((name) => {
      const summary = records.get(statusKeys.connector(name)) as ConnectorSummary;
      const { type, state, config, deletionWarning, createdBy, changedBy } = summary;
      return {
        name,
        type,
        state,
        config,
        deletionWarning,
        ...(createdBy && changedBy && { createdBy, changedBy }),
        tasks: taskStatusesOf(summary, records, workers),
        topics: namesUnder(records, statusKeys.topic(name, '')),
      };
    });
    return { workerCount: workers.length, plugins: (records.get(statusKeys.plugins) ?? []) as PluginSummary[], connectors };
  }

  async create(name: string, config: object): Promise<void> {
    await this.#request({ method: 'POST', url: '/connectors', body: { name, config } });
  }

  async perform(action: ConnectorAction, name: string, body?: object): Promise<void> {
    const [method, path] = actions[action];
    await this.#request({ method, url: `/connectors/${encodeURIComponent(name)}${path}`, body: action === 'adopt' ? {} : body });
  }

  /** Deletes a source together with its offsets and its state in the external system. Returns the connector's report. */
  async purge(name: string): Promise<string> {
    const body = await this.#request({ method: 'DELETE', url: `/connectors/${encodeURIComponent(name)}?purge=true` });
    return String(Object(body).message);
  }

  close(): void {
    this.#closing.abort();
  }

  async #request(request: ApiRequest): Promise<unknown> {
    const table = await this.#statusTable();
    if ((await this.#workers()).length === 0)
      throw new ServerError(
        'invalid-request',
        `no worker of the group ${this.#group} is running; start one with millrace connect`,
      );
    const id = crypto.getRandomValues(new Uint32Array(4)).join('-');
    await this.#send(id, request);
    const { status, body } = await responseIn(table, statusKeys.response(id));
    if (status >= 300) throw new ConnectorRequestError(body);
    return body;
  }

  async #send(id: string, request: ApiRequest): Promise<void> {
    const topic = topicsOf(this.#group).control;
    const value = JSON.stringify(request);
    const headers = this.#client.principal === undefined ? {} : { ticket: await this.#ticketFor(ticketedText(id, value)) };
    const producer = this.#client.producer({ deliveryTimeoutMs: requestLifetimeMs });
    try {
      await producer.send({ topic, partition: 0, key: id, value, headers });
    } catch (error) {
      if (!(error instanceof AuthorizationError)) throw error;
      throw new AuthorizationError(error.code, `changing connectors needs the write permission on the topic ${topic}`);
    } finally {
      producer.destroy();
    }
  }

  async #ticketFor(request: string): Promise<string> {
    return (await this.#admin.issueConnectTicket({ group: this.#group, request })).ticket;
  }

  async #statusTable(): Promise<Table<string, unknown>> {
    if (this.#table === undefined || this.#table.status === 'closed') {
      const { status } = topicsOf(this.#group);
      if ((await this.#client.admin.listTopics([status])).length === 0)
        throw new UnknownTopicError(
          'unknown-topic',
          `no worker of the group ${this.#group} has run yet, or you may not read the topic ${status}`,
        );
      this.#table = this.#client.table(status, { valueDeserializer: json.deserialize, signal: this.#closing.signal });
      // A failure closes the table, and `ready` reports it.
      this.#table.on('error', () => undefined);
    }
    await this.#table.ready();
    return this.#table;
  }

  async #workers(): Promise<readonly GroupMemberStatus[]> {
    try {
      return (await this.#client.admin.describeGroup(this.#group)).members;
    } catch (error) {
      if (error instanceof MillraceError && error.code === 'group-id-not-found') return [];
      throw error;
    }
  }
}

function responseIn(table: Table<string, unknown>, key: string): Promise<ApiResponse> {
  return new Promise((resolve, reject) => {
    const finish = () => {
      clearTimeout(timer);
      stopListening();
      if (table.has(key)) resolve(table.get(key) as ApiResponse);
      else
        reject(
          new TimeoutError('timed-out', `no worker responded within ${responseTimeoutMs} ms; check whether the change was made`),
        );
    };
    const timer = setTimeout(finish, responseTimeoutMs);
    const stopListening = table.on('change', (change) => change.key === key && finish());
    if (table.has(key)) finish();
  });
}

/** The state of the task that most needs attention, or else the connector's own. */
export function overallState({ state, tasks }: ConnectorOverview): string {
  if (state !== 'RUNNING') return state;
  return taskStates.findLast((each) => each !== 'RUNNING' && tasks.some((task) => task.state === each)) ?? state;
}

export function describeAuthor({ principal, host, time }: Author): string {
  return `${principal} from ${host} at ${time}`;
}

export function totalOf({ tasks }: ConnectorOverview, count: 'records' | 'dead_letters'): number {
  return tasks.reduce((sum, task) => sum + task[count], 0);
}

/** What a task is doing, and its gauges. */
export function activityOf({ activity, gauges }: TaskStatus): string {
  const values = Object.entries(gauges).map(([name, value]) => `${name}=${value}`);
  return [...(activity ? [activity] : []), ...values].join(', ');
}
