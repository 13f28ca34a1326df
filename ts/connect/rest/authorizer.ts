// On a secured cluster, a REST request needs the permission that the CLI needs for the same operation: to read the status topic, or
// to write to the control topic. The worker logs in as the caller and tries it, so the cluster's ACLs and token scopes decide.

import { createHash } from 'node:crypto';
import {
  AuthenticationError,
  type AuthOptions,
  AuthorizationError,
  type Client,
  connect,
  UnknownTopicError,
} from '../../sdk/node/index.js';
import { topicsOf } from '../control/status.js';
import { BoundedCache } from '../data/values.js';
import { RequestError } from '../errors.js';
import type { WorkerContext } from '../tasks/context.js';

export type Permission = 'read' | 'write';

/** A revoked permission or login remains usable for this long. */
const grantLifetimeMs = 5_000;
const checkTimeoutMs = 15_000;

export class Authorizer {
  readonly #worker: WorkerContext;
  /** Expiry times, by a hash of the credentials and the permission. */
  readonly #grants = new BoundedCache<string, number>();

  constructor(worker: WorkerContext) {
    this.#worker = worker;
  }

  get requiresLogin(): boolean {
    return this.#worker.isSecured();
  }

  async check(authorization: string | undefined, permission: Permission): Promise<void> {
    if (!this.requiresLogin) return;
    const auth = credentialsIn(authorization ?? '');
    const key = createHash('sha256').update(`${permission} ${authorization}`).digest('base64');
    if (performance.now() < (this.#grants.get(key) ?? 0)) return;
    const client = await this.#logIn(auth);
    await this.#exercise(client, permission).finally(() => client.destroy());
    this.#grants.set(key, performance.now() + grantLifetimeMs);
  }

  async #logIn(auth: AuthOptions): Promise<Client> {
    const { gateways, ssl = false } = this.#worker.cluster;
    // The worker's client certificate is left out, so that the caller can never get the worker's identity.
    const trust = typeof ssl === 'object' && ssl.ca !== undefined ? { ca: ssl.ca } : Boolean(ssl);
    try {
      return await connect(gateways, { auth, ssl: trust, clientId: 'connect-rest', directConnections: false });
    } catch (error) {
      throw error instanceof AuthenticationError ? new RequestError(401, error.message) : error;
    }
  }

  async #exercise(client: Client, permission: Permission): Promise<void> {
    const { status, control } = topicsOf(this.#worker.group);
    const { principal } = client;
    const topic = permission === 'read' ? status : control;
    try {
      if (permission === 'read') await client.fetch({ topic, partition: 0, offset: 0, maxBytes: 1 });
      else
        await client
          .producer({ idempotent: false, deliveryTimeoutMs: checkTimeoutMs })
          .send({ topic, partition: 0, value: null });
    } catch (error) {
      if (!(error instanceof AuthorizationError || error instanceof UnknownTopicError)) throw error;
      throw new RequestError(403, `${principal} needs the ${permission} permission on the topic ${topic}`);
    }
  }
}

function credentialsIn(authorization: string): AuthOptions {
  const [, scheme = '', value = ''] = /^(basic|bearer) +(\S+)$/i.exec(authorization) ?? [];
  if (scheme.toLowerCase() === 'bearer') return { token: value };
  const [, username, password] = /^([^:]+):(.+)$/s.exec(Buffer.from(value, 'base64').toString()) ?? [];
  if (username !== undefined && password !== undefined) return { username, password };
  throw new RequestError(
    401,
    'the cluster is secured; send a user and password (Basic) or a token (Bearer) in the Authorization header',
  );
}
