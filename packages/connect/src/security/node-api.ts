// A Connect worker has no users or ACLs of its own. On a secured cluster, it asks the nodes through this client: to verify the
// logins of its callers, to check the permissions of a connector's owner, to record audit events, and for the key with which it
// signs configurations. ts/gateway/http/connect.ts is the other side.

import { request as httpRequest, type IncomingMessage, type RequestOptions } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import type { ConnectOptions } from '@millrace/client';
import { type CallerRejection, type ConnectStep, connectPath } from '@millrace/protocol/admin/connect';
import { messageOf, RequestError } from '../errors.js';

const attemptTimeoutMs = 10_000;
const roundCountMax = 30;
const roundDelayMs = 1_000;

/** How the worker reaches its cluster. */
export interface ClusterAddress extends Pick<ConnectOptions, 'ssl'> {
  /** The gateways' addresses, as HOST:PORT. */
  readonly gateways: readonly string[];
  readonly auth?: { readonly username: string; readonly password: string } | { readonly token: string } | undefined;
}

/** The node has rejected the worker's caller, or a connector's owner. */
export class CallerRejectedError extends RequestError {}

/** A client for the REST API of a secured cluster's nodes. It logs in with the worker's own credentials. */
export class NodeApi {
  readonly #cluster: ClusterAddress;
  readonly #group: string;
  /** The gateway that last responded. */
  #index = 0;

  constructor(cluster: ClusterAddress, group: string) {
    this.#cluster = cluster;
    this.#group = group;
  }

  /**
   * Permission checks and audit events are retried for about 30 s, to outlast a node's restart. Other calls try each gateway
   * once.
   */
  async call<Result>(step: ConnectStep, body: object): Promise<Result> {
    const roundCount = step === 'checks' || step === 'changes' ? roundCountMax : 1;
    const result = await this.#request(connectPath(this.#group, step), body, roundCount);
    const { rejection } = result as Partial<CallerRejection>;
    if (rejection !== undefined) throw new CallerRejectedError(rejection.status, rejection.message);
    return result as Result;
  }

  /** Returns the subjects that use this schema. The list is empty if the schema is unknown, or if the worker may not see it. */
  subjectsOf(schemaId: number): Promise<readonly string[]> {
    const path = `/registry/schemas/ids/${schemaId}/subjects?deleted=true`;
    return this.#request(path, undefined, roundCountMax, []) as Promise<string[]>;
  }

  /** Sends a request to each gateway in turn until one responds, for at most `roundCount` rounds. */
  async #request(path: string, body: object | undefined, roundCount: number, ifMissing?: unknown): Promise<unknown> {
    const { gateways } = this.#cluster;
    const first = this.#index;
    for (let count = 1; ; count++) {
      const index = (first + count - 1) % gateways.length;
      const { status, content } = await this.#send(gateways[index] as string, path, body)
        .then(async (response) => ({ status: response.statusCode ?? 0, content: await text(response) }))
        .catch((error: unknown) => ({ status: 0, content: messageOf(error) }));
      if (status === 200) {
        this.#index = index;
        return JSON.parse(content);
      }
      if (ifMissing !== undefined && (status === 403 || status === 404)) return ifMissing;
      if (count % gateways.length !== 0) continue;
      const isTransient = status === 0 || status === 429 || status >= 500;
      if (!isTransient || count === roundCount * gateways.length) {
        throw new RequestError(503, `the worker cannot check logins and permissions with the cluster: ${content.trim()}`);
      }
      await setTimeout(roundDelayMs);
    }
  }

  async #send(gateway: string, path: string, body: object | undefined): Promise<IncomingMessage> {
    const { ssl } = this.#cluster;
    const options = {
      ...(typeof ssl === 'object' && (ssl as RequestOptions)),
      method: body === undefined ? 'GET' : 'POST',
      headers: { 'content-type': 'application/json', ...(await this.#authorization()) },
      signal: AbortSignal.timeout(attemptTimeoutMs),
    };
    const url = `${ssl ? 'https' : 'http'}://${gateway}${path}`;
    return new Promise((resolve, reject) => {
      const request = (ssl ? httpsRequest : httpRequest)(url, options, resolve);
      // The node may have closed an idle connection just as it was used again.
      const isStale = (error: NodeJS.ErrnoException) => request.reusedSocket && error.code === 'ECONNRESET';
      request.on('error', (error) => (isStale(error) ? resolve(this.#send(gateway, path, body)) : reject(error)));
      request.end(JSON.stringify(body));
    });
  }

  async #authorization(): Promise<{ readonly authorization?: string }> {
    const { auth } = this.#cluster;
    if (auth === undefined) return {};
    if ('token' in auth) return { authorization: `Bearer ${auth.token}` };
    return { authorization: `Basic ${Buffer.from(`${auth.username}:${auth.password}`).toString('base64')}` };
  }
}
