// Serves the CLI and the console through topics. It is active on the worker that owns partition 0 of the control topic.

import { type ConsumerRecord, json } from '../../sdk/node/index.js';
import { type ApiResponse, type ConnectorSummary, requestLifetimeMs, statusKeys } from '../control/status.js';
import { bufferOf } from '../data/values.js';
import { RequestError } from '../errors.js';
import { pluginSummaries } from '../rest/plugin-routes.js';
import { errorResponse, type Router } from '../rest/router.js';
import type { WorkerContext } from '../tasks/context.js';

const responseLifetimeMs = 60_000;

export class ControlServer {
  readonly #worker: WorkerContext;
  readonly #router: Router;

  constructor(worker: WorkerContext, router: Router) {
    this.#worker = worker;
    this.#router = router;
  }

  /** Executes a request from the control topic, and writes the response to the status topic. */
  async handle({ key, value, timestamp }: ConsumerRecord): Promise<void> {
    // Records without a key are the REST API's permission checks.
    if (key === null) return;
    const response = await this.#execute(value, timestamp).catch(errorResponse);
    // The sender then sees the change no later than the response.
    await this.publishSummaries();
    const requestId = bufferOf(key).toString('utf8', 0, 64);
    await this.#worker.statuses.set(statusKeys.response(requestId), {
      ...response,
      expiresAtMs: Date.now() + responseLifetimeMs,
    });
  }

  /** Publishes the plugins and the connectors without their secrets, and deletes the records that are no longer needed. */
  async publishSummaries(): Promise<void> {
    const { configs, statuses, plugins } = this.#worker;
    const summaries = configs.all().map(
      ({ name, type, state, config, generation, tasks }): ConnectorSummary => ({
        name,
        type,
        state,
        config,
        generation,
        tasks,
      }),
    );
    const obsolete = [...statuses.records.keys()].filter((key) => this.#isObsolete(key));
    await Promise.all([
      statuses.set(statusKeys.plugins, pluginSummaries(plugins)),
      ...summaries.map((summary) => statuses.set(statusKeys.connector(summary.name), summary)),
      ...obsolete.map((key) => statuses.set(key, null)),
    ]);
  }

  async #execute(request: Uint8Array | null, sentAtMs: number): Promise<ApiResponse> {
    if (Date.now() - sentAtMs > requestLifetimeMs)
      throw new RequestError(
        408,
        "the request expired before a worker read it; if this repeats, compare the worker's clock with the cluster's",
      );
    const { method, url, body } = Object(json.deserialize(request));
    return this.#router.handle({ method: String(method), url: String(url), body });
  }

  #isObsolete(key: string): boolean {
    const { configs, statuses } = this.#worker;
    const [kind, name = '', taskId] = key.split('/');
    if (kind === 'response') return Object(statuses.records.get(key)).expiresAtMs < Date.now();
    if (kind === 'task') return configs.get(name)?.tasks[Number(taskId)] === undefined;
    return (kind === 'connector' || kind === 'topic') && configs.get(name) === undefined;
  }
}
