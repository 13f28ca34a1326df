// Creates, changes and deletes connectors for the REST routes. A change is only written to the configuration topic. Every worker
// reads that topic, and starts or stops its own tasks accordingly.
//
// A connector's "owner" is the principal that last saved its settings on a secured cluster, and the connector runs with that
// principal's permissions. "Grants" are the hosts, files and variables that the operator lets a connector use. A "generation" is
// one set of a connector's tasks, which a new configuration or a stop replaces. Each task is placed on a partition of the
// "control topic", and runs on the worker to which the workers' consumer group assigns that partition.

import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import type { RawConfig } from '../api/config.js';
import type { SourceOffset } from '../api/source.js';
import { connectorNameError } from '../config/common-settings.js';
import { ConnectorConfigParser } from '../config/connector-config.js';
import { redactingLogger, shownValue } from '../config/secrets.js';
import { type Validation, validateConfig } from '../config/validation.js';
import { type TargetState, type TaskPlacement, topicsOf } from '../control/status.js';
import { InvalidConfigError, messageOf, RequestError } from '../errors.js';
import type { Owner } from '../security/owners.js';
import type { StoredConnector } from '../storage/config-store.js';
import { nextGeneration, placeTasks } from '../storage/generations.js';
import { environmentOf, requireOwner, type WorkerContext } from '../tasks/context.js';
import type { RouteRequest } from './router.js';

/** The new offsets, or `reset` to delete all. */
export type OffsetChange = readonly SourceOffset[] | 'reset';

const groupTaskCountMax = 1_024;

const metadataPollMs = 50;
const metadataPollsMax = 40;

function requireConnector(name: string, connector: StoredConnector | undefined): StoredConnector {
  if (connector === undefined) throw new RequestError(404, `Connector ${name} not found`);
  return connector;
}

/**
 * Whether a caller may make the worker use a connector's stored secrets. On a secured cluster, only its owner and administrators
 * may.
 */
function mayUseSecretsOf(owner: Owner | undefined, caller: RouteRequest['caller']): boolean {
  return caller === undefined || caller.isAdministrator || caller.principal === owner?.principal;
}

/**
 * Replaces the hidden values in a configuration with the stored secrets, so that a client can send back a configuration that it
 * has read. On a secured cluster, only the owner and administrators may do that, because any other caller could send the secrets
 * elsewhere.
 */
export function withStoredSecrets(
  { owners }: WorkerContext,
  { caller, audit }: RouteRequest,
  config: RawConfig,
  stored: StoredConnector | undefined,
): RawConfig {
  if (stored === undefined) return config;
  const mayReuse = mayUseSecretsOf(owners.ownerOf(stored), caller);
  const restore = (name: string, value: string) => {
    const raw = stored.rawConfig[name];
    // Restore a value only if the shown one is really its hidden form. Otherwise a forged record in the configuration topic could
    // show one value to an administrator, who would adopt the connector with another.
    const isHidden =
      typeof raw === 'string' && raw !== value && [true, false].some((isSecret) => shownValue(raw, isSecret) === value);
    if (!isHidden || value !== stored.config[name]) return value;
    if (mayReuse) return raw;
    audit.denied.add("another owner's secret");
    throw new InvalidConfigError([{ name, message: "is a secret of the connector's previous owner; give its value again" }]);
  };
  return Object.fromEntries(Object.entries(config).map(([name, value]) => [name, restore(name, value)]));
}

/** Validates a configuration with the grants that it would have if the caller saved it. */
export function validateAs(
  worker: WorkerContext,
  { caller, audit }: RouteRequest,
  name: string,
  config: RawConfig,
): Promise<Validation> {
  return validateConfig(
    config,
    environmentOf(worker, name, caller, (grant) => audit.denied.add(grant)),
  );
}

export function notStopped(name: string): RequestError {
  return new RequestError(
    400,
    `Connector ${name} must be in the STOPPED state before its offsets can be modified; stop it first`,
  );
}

function changedMeanwhile(name: string): RequestError {
  return new RequestError(409, `Connector ${name} was changed by another request; try again`);
}

/** The operations that create, change and delete connectors. */
export class Connectors {
  readonly #worker: WorkerContext;

  constructor(worker: WorkerContext) {
    this.#worker = worker;
  }

  /** Returns a connector's latest stored state, which includes every change that any worker has acknowledged. */
  async find(name: string, signal: AbortSignal): Promise<StoredConnector | undefined> {
    await this.#worker.configs.readToEnd(signal);
    return this.#worker.configs.get(name);
  }

  async get(name: string, signal: AbortSignal): Promise<StoredConnector> {
    return requireConnector(name, await this.find(name, signal));
  }

  /**
   * Validates and stores a configuration, provided that the stored one is still that of `expected`. The caller becomes the owner.
   */
  async save(
    request: RouteRequest,
    given: RawConfig,
    expected: StoredConnector | undefined,
    initialState: TargetState = 'RUNNING',
  ): Promise<StoredConnector> {
    const { configs, group, log, owners } = this.#worker;
    const { name, signal, caller, audit } = request;
    audit.change = expected === undefined ? 'create-connector' : 'alter-connector';
    const { taskCount, ...validated } = await this.#validate(request, withStoredSecrets(this.#worker, request, given, expected));
    const names = Object.keys({ ...expected?.rawConfig, ...validated.rawConfig });
    audit.settings = names.filter((setting) => validated.rawConfig[setting] !== expected?.rawConfig[setting]);
    const saved = await configs.update(name, signal, async (current): Promise<StoredConnector> => {
      if (!isDeepStrictEqual(current?.rawConfig, expected?.rawConfig)) throw changedMeanwhile(name);
      const isSame = current !== undefined && isDeepStrictEqual(current.rawConfig, validated.rawConfig);
      if (isSame && owners.ownerOf(current)?.voucher === caller?.voucher) return current;
      this.#rejectSharedResource(name, validated.exclusiveResource);
      const tasks = placeTasks(taskCount, current?.tasks ?? [], configs.all());
      await this.#addControlPartitions(tasks, signal);
      const ownership = caller && owners.assign({ name, ...validated }, caller, current);
      return { name, state: current?.state ?? initialState, tasks, ...validated, ownership, ...nextGeneration(group, current) };
    });
    log.info(`${name}: ${expected === undefined ? 'created' : 'configured'}`);
    return saved;
  }

  /** Sets the target state. Stopping a source also fences its tasks, so that none of them can commit afterwards. */
  async setState(name: string, state: TargetState, signal: AbortSignal): Promise<StoredConnector> {
    const { configs, group } = this.#worker;
    const updated = await configs.update(name, signal, (found) => {
      const current = requireConnector(name, found);
      if (current.state === state) return current;
      return { ...current, state, ...(state === 'STOPPED' && nextGeneration(group, current)) };
    });
    if (state === 'STOPPED') await configs.fenceEarlierGenerations(updated, signal);
    return updated;
  }

  restart(name: string, taskIds: readonly number[], signal: AbortSignal): Promise<StoredConnector> {
    return this.#worker.configs.update(name, signal, (found) => {
      const current = requireConnector(name, found);
      const tasks = current.tasks.map((task, id) =>
        taskIds.includes(id) ? { ...task, restartCount: task.restartCount + 1 } : task,
      );
      return { ...current, tasks };
    });
  }

  /**
   * Changes the offsets of a stopped source. They are written in a transaction of the configuration store, so they cannot commit
   * after another request has resumed the connector.
   */
  async changeSourceOffsets(connector: StoredConnector, change: OffsetChange, signal: AbortSignal): Promise<void> {
    const { configs, offsets } = this.#worker;
    const { name } = connector;
    await configs.fenceEarlierGenerations(connector, signal);
    const changed =
      change === 'reset' ? (await offsets.read(name, signal)).map(({ partition }) => ({ partition, offset: null })) : change;
    await configs.update(name, signal, async (found, transaction) => {
      const current = requireConnector(name, found);
      if (current.state !== 'STOPPED' || current.generation !== connector.generation) throw notStopped(name);
      await offsets.write(transaction, name, changed);
      return current;
    });
  }

  /** Deletes a connector, and keeps its offsets and its state in the external system. */
  async delete(name: string, signal: AbortSignal): Promise<void> {
    const { deletionWarning } = await this.setState(name, 'STOPPED', signal);
    await this.#remove(name, signal);
    if (deletionWarning !== undefined) this.#worker.log.warn(`${name}: ${deletionWarning}`);
  }

  /**
   * Deletes a source together with its state in the external system and its offsets, and returns the connector's report. Like a
   * task, this runs with the owner's grants. If it fails, the connector remains, so the request can be repeated.
   */
  async purge({ name, signal, caller, audit }: RouteRequest): Promise<string> {
    const stored = await this.get(name, signal);
    if (stored.type !== 'source') throw new RequestError(400, `${name} is a sink, and only a source can be purged`);
    const owner = await requireOwner(this.#worker, stored);
    if (!mayUseSecretsOf(owner, caller)) {
      audit.denied.add("another owner's secret");
      throw new RequestError(403, `only the owner of ${name} or an administrator can purge it`);
    }
    const environment = environmentOf(this.#worker, name, owner, (grant) => audit.denied.add(grant));
    const parser = new ConnectorConfigParser(stored.rawConfig, environment);
    const config = await parser.parse();
    if (config === undefined || !('source' in config)) throw new InvalidConfigError(parser.reader.errors);
    const stopped = await this.setState(name, 'STOPPED', signal);
    if (!isDeepStrictEqual(stopped.rawConfig, stored.rawConfig)) throw changedMeanwhile(name);
    const { secrets } = config;
    const log = redactingLogger(environment.log, name, secrets);
    const context = { name, config: config.own, signal, access: environment.access, log };
    const report = await config.connector.externalState?.purge(context).catch((error: unknown) => {
      throw new RequestError(500, `Connector ${name} is stopped, but cannot be purged: ${secrets.redact(messageOf(error))}`);
    });
    await this.changeSourceOffsets(stopped, 'reset', signal);
    await this.#remove(name, signal);
    return secrets.redact(`${report ?? ''} The connector's offsets were deleted.`.trimStart());
  }

  /**
   * Removes a stopped connector. Its tasks must be fenced, because a new connector of this name would not know their
   * transactional ids.
   */
  async #remove(name: string, signal: AbortSignal): Promise<void> {
    await this.#worker.configs.update(name, signal, (current) => {
      if (current !== undefined && (current.state !== 'STOPPED' || current.unfencedIds.length > 0)) throw changedMeanwhile(name);
      return undefined;
    });
    this.#worker.log.info(`${name}: deleted`);
  }

  async #validate(request: RouteRequest, given: RawConfig) {
    const { name } = request;
    const nameError = (given['name'] ?? name) === name ? connectorNameError(name) : `must be ${name}, as in the request`;
    if (nameError !== undefined) throw new InvalidConfigError([{ name: 'name', message: nameError }]);
    const rawConfig: RawConfig = { ...given, name };
    const { config, reader } = await validateAs(this.#worker, request, name, rawConfig);
    if (config === undefined) throw new InvalidConfigError(reader.errors);
    request.audit.class = config.connector.name;
    const { kind, maxTasks = kind === 'source' ? 1 : Number.POSITIVE_INFINITY } = config.connector;
    const taskCount = Math.min(config.common['tasks.max'], maxTasks);
    const resource = config.connector.exclusiveResource?.(config.own);
    const exclusiveResource = resource && { setting: resource.setting, idHash: hash('sha256', resource.id) };
    const warning = 'source' in config ? config.connector.externalState?.warning(config.own) : undefined;
    const deletionWarning = warning && config.secrets.redact(warning);
    return { type: kind, rawConfig, config: reader.shown, taskCount, exclusiveResource, deletionWarning };
  }

  #rejectSharedResource(name: string, resource: StoredConnector['exclusiveResource']): void {
    if (resource === undefined) return;
    const others = this.#worker.configs.all().filter((other) => other.name !== name);
    const owner = others.find((other) => other.exclusiveResource?.idHash === resource.idHash);
    if (owner === undefined) return;
    const message = `is already used by the connector ${owner.name}; give each connector its own`;
    throw new InvalidConfigError([{ name: resource.setting, message }]);
  }

  async #addControlPartitions(tasks: readonly TaskPlacement[], signal: AbortSignal): Promise<void> {
    const { admin } = this.#worker.client;
    const { control } = topicsOf(this.#worker.group);
    const needed = Math.max(...tasks.map(({ partition }) => partition)) + 1;
    if (needed > groupTaskCountMax)
      throw new RequestError(
        400,
        `a group of workers runs at most ${groupTaskCountMax} tasks; start workers with another --group`,
      );
    const hasEnough = async () => ((await admin.listTopics([control]))[0]?.partitions.length ?? 0) >= needed;
    if (await hasEnough()) return;
    await admin.createPartitions(control, needed).catch(async (error: unknown) => {
      // Another worker may have added them, and this worker's node may learn of that only after the controller's response.
      for (let attempt = 0; !(await hasEnough()); attempt++) {
        if (attempt === metadataPollsMax) throw error;
        await sleep(systemClock, metadataPollMs, signal);
      }
    });
  }
}
