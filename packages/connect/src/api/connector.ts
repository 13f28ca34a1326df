// What source and sink connectors have in common.

import type { LookupFunction } from 'node:net';
import type { ConfigOf, ConfigProblems, Fields } from './config.js';

/** The worker removes secrets from each message, and adds the names of the connector and the task. */
export interface Logger {
  info(message: string): void;
  warn(message: string): void;
}

/** The limits that the worker's operator has set. Each method throws if access is not allowed. */
export interface Access {
  /** Returns the absolute path with symbolic links resolved. Open that path. The file need not exist. */
  path(path: string): Promise<string>;
  /**
   * Checks a host name or address before the connector connects to it. Pass the result to the socket as its `lookup` option,
   * which checks the addresses that a name resolves to.
   */
  host(host: string, port?: number): LookupFunction;
  /** Checks an S3 bucket before the connector uses the worker's own AWS credentials for it. */
  bucket(name: string): void;
}

export interface ConnectorContext<Config> {
  /** The name that the user gave to the connector. */
  readonly name: string;
  readonly config: Config;
  /** Aborted when the work must stop. Every wait must end then. Errors thrown after that are ignored. */
  readonly signal: AbortSignal;
  readonly log: Logger;
  readonly access: Access;
}

export interface TaskContext<Config> extends ConnectorContext<Config> {
  /** From 0 to `taskCount - 1`. Tasks divide the work by this number. */
  readonly taskId: number;
  readonly taskCount: number;
  /**
   * Reports that the task is healthy although it moves no records: it has just found that there is nothing to read, or has
   * finished a step of long work. A source that neither yields nor calls this for `stall.timeout.ms` is reported as stalled.
   * `activity` appears in the task's status.
   */
  heartbeat(activity?: string): void;
  /**
   * Sets a value that appears in the task's status and as the metric `millrace_connect_task_NAME`. Use snake_case with a unit.
   */
  gauge(name: string, value: number): void;
}

export interface ConnectorDefinition<Declared extends Fields> {
  /** The value of `connector.class` that selects this connector. */
  readonly name: string;
  /** Other accepted values of `connector.class`, such as the name of a Java class. */
  readonly aliases?: readonly string[];
  readonly version?: string;
  readonly description: string;
  /** A setting that neither the connector nor the worker declares is rejected. */
  readonly config: Declared;
  /** This connector's defaults for the worker's settings, such as `value.converter`. */
  readonly defaults?: Readonly<Record<string, string>>;
  /** The most tasks that can share the work, whatever `tasks.max` says. The default is 1 for a source and no limit for a sink. */
  readonly maxTasks?: number;
  /**
   * Identifies something that only one connector may use, such as a replication slot. If another connector of the group has the
   * same `id`, the worker rejects the configuration with an error for `setting`.
   */
  exclusiveResource?(config: ConfigOf<Declared>): { readonly setting: string; readonly id: string };
  /** Checks settings against each other and against the external system. It runs once every setting is valid by itself. */
  validate?(context: ConnectorContext<ConfigOf<Declared>>): Promise<ConfigProblems<Declared>> | ConfigProblems<Declared>;
}
