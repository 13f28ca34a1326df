// Lets the CLI and the console manage connectors without reaching a worker's HTTP port. A client (control/admin.ts) writes a REST
// request as a record to partition 0 of the control topic. The worker that owns that partition passes it to the router, and
// writes the response to the status topic, under the request's ID.
//
// A record does not say which principal wrote it. So on a secured cluster each request carries a "ticket": a node's short-lived
// proof that one principal sent exactly this request.

import { hash } from 'node:crypto';
import type { ConsumerRecord } from '@millrace/client';
import { bufferOf } from '@millrace/common/bytes';
import { ticketLifetimeMs } from '@millrace/protocol/admin/connect';
import { type ApiResponse, type ConnectorSummary, requestLifetimeMs, statusKeys, ticketedText } from '../control/status.js';
import { RequestError } from '../errors.js';
import { pluginSummaries } from '../rest/plugin-routes.js';
import { errorResponse, objectIn, parseBody, type Router } from '../rest/router.js';
import type { WorkerContext } from '../tasks/context.js';

const responseLifetimeMs = 2 * ticketLifetimeMs;

export class ControlServer {
  readonly #worker: WorkerContext;
  readonly #router: Router;

  constructor(worker: WorkerContext, router: Router) {
    this.#worker = worker;
    this.#router = router;
  }

  /** Executes a request from the control topic, and writes the response to the status topic. */
  async handle(record: ConsumerRecord): Promise<void> {
    if (record.key === null) return;
    const requestId = bufferOf(record.key).toString('utf8', 0, 64);
    // Ignore a request that already has a response, because a client that reads the topic could replay it. The response is kept
    // until after the request's ticket has expired.
    if (this.#worker.statuses.records.get(statusKeys.response(requestId)) !== undefined) return;
    const response = await this.#execute(requestId, record).catch(errorResponse);
    // The summaries are published first, so that a client that has the response also sees the change.
    await this.publishSummaries();
    await this.#worker.statuses.set(statusKeys.response(requestId), {
      ...response,
      expiresAtMs: Date.now() + responseLifetimeMs,
    });
  }

  /** Publishes the plugins and the connectors without their secrets, and deletes the records that are no longer needed. */
  async publishSummaries(): Promise<void> {
    const { configs, statuses, plugins, owners } = this.#worker;
    const summaries = configs.all().map((stored): ConnectorSummary => {
      const { name, type, state, config, generation, tasks, deletionWarning } = stored;
      return { name, type, state, config, generation, tasks, deletionWarning, ...owners.authorsOf(stored) };
    });
    const obsolete = [...statuses.records.keys()].filter((key) => this.#isObsolete(key));
    await Promise.all([
      statuses.set(statusKeys.plugins, pluginSummaries(plugins)),
      ...summaries.map((summary) => statuses.set(statusKeys.connector(summary.name), summary)),
      ...obsolete.map((key) => statuses.set(key, null)),
    ]);
  }

  async #execute(requestId: string, { value, headers, timestamp }: ConsumerRecord): Promise<ApiResponse> {
    if (Date.now() - timestamp > requestLifetimeMs)
      throw new RequestError(
        408,
        "the request expired before a worker read it; if this repeats, compare the worker's clock with the cluster's",
      );
    const content = bufferOf(value ?? new Uint8Array());
    const { method, url, body } = objectIn(parseBody(content), 'the request');
    const caller = await this.#router.identify(() => {
      const ticket = headers.find(({ name }) => name === 'ticket')?.value;
      if (!ticket) throw new RequestError(401, 'the request has no ticket that names its sender');
      return { ticket: bufferOf(ticket).toString(), digest: hash('sha256', ticketedText(requestId, content.toString())) };
    });
    return this.#router.handle({ method: String(method), url: String(url), body }, caller);
  }

  #isObsolete(key: string): boolean {
    const { configs, statuses } = this.#worker;
    const [kind, name = '', taskId] = key.split('/');
    if (kind === 'response') return Object(statuses.records.get(key)).expiresAtMs < Date.now();
    if (kind === 'task') return configs.get(name)?.tasks[Number(taskId)] === undefined;
    return (kind === 'connector' || kind === 'topic' || kind === 'committed') && configs.get(name) === undefined;
  }
}
