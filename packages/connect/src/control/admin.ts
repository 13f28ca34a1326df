// Manages connectors through the workers' topics, so that it needs only the cluster's address and login. It also runs in a
// browser.

import {
  type Admin,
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
import type { FieldError } from '../api/config.js';
import {
  type ApiRequest,
  type ApiResponse,
  type Authors,
  type ConnectorSummary,
  defaultGroup,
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

/** A worker has rejected a request. If the code is `invalid-config`, `errors` has the problem with each setting. */
export class ConnectorRequestError extends MillraceError {
  readonly errors: readonly FieldError[];

  constructor(body: unknown) {
    const { message, errors = [] } = Object(body);
    super(errors.length > 0 ? 'invalid-config' : 'invalid-request', String(message));
    this.errors = errors;
  }
}

const responseTimeoutMs = 2 * requestLifetimeMs;

/**
 * Manages the connectors of one group of workers. A change resolves once a worker has stored it, and the tasks follow shortly
 * after. A change that fails with a `TimeoutError` may have been made.
 */
export class ConnectorAdmin {
  readonly #admin: Admin;
  readonly #client: Client;
  readonly #group: string;
  readonly #closing = new AbortController();
  #table: Table<string, unknown> | undefined;

  /** `admin` is an `adminClient` with the same credentials as `client`. `group` is the workers' `--group`. */
  constructor(client: Client, admin: Admin, group = defaultGroup) {
    this.#admin = admin;
    this.#client = client;
    this.#group = group;
  }

  /** Returns the plugins and connectors. Throws an `UnknownTopicError` if no worker of the group has run yet. */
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

  /** Validates the settings, which include `connector.class`, and starts the connector. */
  async create(name: string, config: object): Promise<void> {
    await this.#request({ method: 'POST', url: '/connectors', body: { name, config } });
  }

  /** Changes the given settings, and restarts the tasks. The value `null` resets a setting to its default. */
  async alter(name: string, changes: object): Promise<void> {
    await this.#change('PATCH', name, '/config', changes);
  }

  /** Makes the caller the connector's owner, so that it runs with the caller's permissions. */
  adopt(name: string): Promise<void> {
    return this.alter(name, {});
  }

  async pause(name: string): Promise<void> {
    await this.#change('PUT', name, '/pause');
  }

  /** Resumes a paused or stopped connector. */
  async resume(name: string): Promise<void> {
    await this.#change('PUT', name, '/resume');
  }

  async restart(name: string): Promise<void> {
    await this.#change('POST', name, '/restart');
  }

  /** Stops a connector, so that its offsets can be reset. */
  async stop(name: string): Promise<void> {
    await this.#change('PUT', name, '/stop');
  }

  /** Deletes a stopped connector's offsets, so that it starts from the beginning. */
  async reset(name: string): Promise<void> {
    await this.#change('DELETE', name, '/offsets');
  }

  /** Deletes a connector, and keeps its offsets and topics. */
  async delete(name: string): Promise<void> {
    await this.#change('DELETE', name, '');
  }

  /** Deletes a source together with its offsets and its state in the external system. Returns the connector's report. */
  async purge(name: string): Promise<string> {
    return String(Object(await this.#change('DELETE', name, '?purge=true')).message);
  }

  /** Stops reading the workers' status topic. The client stays open. */
  close(): void {
    this.#closing.abort();
  }

  #change(method: string, name: string, suffix: string, body?: object): Promise<unknown> {
    return this.#request({ method, url: `/connectors/${encodeURIComponent(name)}${suffix}`, body });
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
