// The test kit runs a connector in the test's own process, without a cluster or a worker.

import type { ConfigOf, ConfigProblems, Fields, RawConfig } from '../api/config.js';
import type { ConnectorDefinition, TaskContext } from '../api/connector.js';
import { ConfigReader } from '../config/config-reader.js';
import { Secrets } from '../config/secrets.js';
import { InvalidConfigError } from '../errors.js';
import { AccessPolicy } from '../security/access.js';

export interface TestOptions {
  /** The connector's name. Default: `test`. */
  readonly name?: string;
  readonly taskId?: number;
  readonly taskCount?: number;
}

/** What a task under test has reported. */
export class TaskObservations {
  readonly log: string[] = [];
  readonly gauges = new Map<string, number>();
  heartbeatCount = 0;
  /** The activity that a source last reported with `context.starting()`. A heartbeat clears it. */
  starting: string | undefined;
}

const access = new AccessPolicy();

/** Parses a plugin's own settings as a worker does, and throws if any is invalid. */
export async function parseSettings<Declared extends Fields>(fields: Declared, settings: RawConfig): Promise<ConfigOf<Declared>> {
  const reader = new ConfigReader(settings, new Secrets(access));
  const config = await reader.read(fields, 'Connector');
  reader.rejectUndeclared();
  if (reader.errors.length > 0) throw new InvalidConfigError(reader.errors);
  return config;
}

/** Returns what a worker would report about the connector's own settings. The result is empty if they are valid. */
export async function validateSettings<Declared extends Fields>(
  connector: ConnectorDefinition<Declared>,
  settings: RawConfig,
): Promise<ConfigProblems> {
  try {
    const config = await parseSettings(connector.config, settings);
    return (await connector.validate?.(testContext(config, {}, new AbortController().signal, new TaskObservations()))) ?? {};
  } catch (error) {
    if (!(error instanceof InvalidConfigError)) throw error;
    return Object.fromEntries(error.errors.map(({ name, message }) => [name, message]));
  }
}

export function testContext<Config>(
  config: Config,
  options: TestOptions,
  signal: AbortSignal,
  observed: TaskObservations,
): TaskContext<Config> {
  const { name = 'test', taskId = 0, taskCount = 1 } = options;
  const write = (message: string) => void observed.log.push(message);
  return {
    name,
    config,
    taskId,
    taskCount,
    signal,
    access,
    log: { info: write, warn: write },
    heartbeat() {
      observed.heartbeatCount++;
      observed.starting = undefined;
    },
    gauge: (gauge, value) => void observed.gauges.set(gauge, value),
  };
}
