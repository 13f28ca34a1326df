// The state that a Connect worker passes to its parts. `WorkerContext` lasts as long as the worker, and `Attempt` for one run of
// a task. A connector's "owner" is the principal that last saved its settings, whose ACLs limit its topics. Its "grants" are the
// hosts, files and variables that the operator allows with the worker's `--allow-*` options.

import type { Client } from '@millrace/client';
import type { ConfigOf, Fields } from '../api/config.js';
import type { TaskContext } from '../api/connector.js';
import type { ConfigEnvironment } from '../config/connector-config.js';
import { NotGrantedError } from '../errors.js';
import { type AccessLimits, AccessPolicy } from '../security/access.js';
import type { NodeApi } from '../security/node-api.js';
import { adoptionAdvice, type Owner, type Owners } from '../security/owners.js';
import { OwnerPermissions } from '../security/permissions.js';
import type { ConfigStore, StoredConnector } from '../storage/config-store.js';
import type { OffsetStore } from '../storage/offset-store.js';
import type { StatusStore } from '../storage/status-store.js';
import type { TaskHealth } from './health.js';

/** What the parts of one worker share. */
export interface WorkerContext extends Omit<ConfigEnvironment, 'access' | 'permissions'> {
  readonly limits: AccessLimits;
  readonly api: NodeApi;
  readonly owners: Owners;
  readonly workerId: string;
  readonly client: Client;
  readonly configs: ConfigStore;
  readonly offsets: OffsetStore;
  readonly statuses: StatusStore;
  /** Whether the cluster requires logins. */
  isSecured(): boolean;
}

/** Returns the owner with whose permissions a stored connector runs, or undefined without security. Throws if it has none. */
export async function requireOwner({ owners, isSecured }: WorkerContext, stored: StoredConnector): Promise<Owner | undefined> {
  if (!isSecured()) return undefined;
  await owners.loadKey();
  const owner = owners.ownerOf(stored);
  if (owner !== undefined) return owner;
  throw new NotGrantedError(
    'the connector has no owner, because it was saved without security or not by these workers; ' +
      `its settings and offsets are kept: ${adoptionAdvice(stored.name)}`,
  );
}

/** Returns the grants and permissions of one connector. `owner` is undefined only without security. */
export function environmentOf(
  { group, plugins, cluster, limits, api, log }: WorkerContext,
  connector: string,
  owner: Owner | undefined,
  onDenied: (grant: string) => void = () => undefined,
): ConfigEnvironment {
  const access = new AccessPolicy(limits, { connector, owner: owner?.principal, onDenied });
  return {
    group,
    plugins,
    cluster,
    log,
    access,
    permissions: new OwnerPermissions(owner && { api, connector, owner, onDenied }),
  };
}

/** One run of a task, from its start until it fails or stops. */
export interface Attempt<Config> {
  readonly worker: WorkerContext;
  readonly stored: StoredConnector;
  readonly config: Config;
  readonly context: TaskContext<ConfigOf<Fields>>;
  readonly health: TaskHealth;
  readonly permissions: OwnerPermissions;
  /** The size of a source's batches. It outlasts the attempt, and shrinks when the task meets a topic with a lower limit. */
  readonly batching: { sizeMax: number };
  /** Reports the first failure, and aborts `context.signal`. */
  fail(error: unknown): void;
  /** Aborts `context.signal`, and starts the task again without counting a failure. */
  restart(): void;
  /** Records that the task has read or written a topic. */
  useTopic(topic: string): void;
}

export interface TaskRunner {
  /** Resolves when the task has finished, or has stopped after its signal aborted. */
  run(): Promise<void>;
  /** Releases the producer or consumer, even if the connector's code is stuck. */
  destroy(): void;
}
