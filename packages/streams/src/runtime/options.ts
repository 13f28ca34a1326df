import type { ConnectOptions, GatewayAddresses } from '@millrace/client';

export interface ApplicationOptions {
  /** Names the consumer group, and starts the names of internal topics. Instances with the same id share the work. */
  readonly applicationId: string;
  /** The gateways of the cluster. Default: `127.0.0.1:9080`. */
  readonly bootstrap?: GatewayAddresses;
  /** Default: `at-least-once`. */
  readonly guarantee?: 'at-least-once' | 'exactly-once';
  /** Default: 1 s, or 100 ms with `exactly-once`. */
  readonly commitIntervalMs?: number;
  /**
   * With `exactly-once`, the longest time between two commits, including waits for `mapAsync`. Default: the interval plus 30 s.
   */
  readonly transactionTimeoutMs?: number;
  /**
   * How long a call of `mapAsync` may take before the instance stops and its tasks move. Default: 5 min. `Infinity` turns this
   * off.
   */
  readonly maxPollIntervalMs?: number;
  /** Holds the local state. Instances may share it. Default: `./streams-state`. */
  readonly stateDirectory?: string;
  /** Estimated bytes of state that this instance keeps as objects. Default: 64 MiB. */
  readonly cacheSize?: number;
  /** How many other instances keep a copy of each task's state. Default: 0. */
  readonly standbyReplicas?: number;
  /** The partition count of output topics that do not exist yet. Default: the number of tasks that write them. */
  readonly partitions?: number;
  /** The replication factor of the topics that the application creates. Default: the cluster's. */
  readonly replicationFactor?: number;
  /** The `host:port` that serves metrics and the queries of other instances. Default: `127.0.0.1:0`, which is any free port. */
  readonly listen?: string;
  /** The `host:port` at which other instances reach this one. Default: `listen`. */
  readonly advertised?: string;
  /** Signs the queries between instances. Required unless `listen` is a loopback address. */
  readonly querySecret?: string;
  /** How long `close` waits for the last commit. Default: 30 s. */
  readonly closeTimeoutMs?: number;
  /** Options of the SDK's `connect`, such as `ssl` and `auth`. */
  readonly client?: Omit<ConnectOptions, 'clientId'>;
  /** Default: writes the messages to standard error, except those of the type `task-started`. */
  readonly onEvent?: (event: ApplicationEvent) => void;
}

export interface RestoreProgress {
  /** Changelog offsets that have been read. Some hold no record. */
  readonly restoredOffsets: number;
  readonly remainingOffsets: number;
  /** An estimate from the rate so far. */
  readonly remainingMs: number | undefined;
}

export type ApplicationEvent = { readonly message: string } & (
  | ({ readonly type: 'restoring'; readonly name: string } & RestoreProgress)
  | { readonly type: 'task-started'; readonly name: string; readonly restoredRecords: number }
  /** The work since the last commit was discarded, and will be repeated. */
  | { readonly type: 'rolled-back'; readonly error: unknown }
  /** The error policy skipped a record or wrote it to the dead-letter topic. */
  | { readonly type: 'record-failed'; readonly error: Error }
  | { readonly type: 'warning' }
);

type Optional = 'partitions' | 'replicationFactor' | 'advertised' | 'querySecret';
export type Settings = Required<Omit<ApplicationOptions, Optional>> & Pick<ApplicationOptions, Optional>;

const optionalNames: readonly string[] = ['partitions', 'replicationFactor', 'advertised', 'querySecret'] satisfies Optional[];
const minimums = {
  commitIntervalMs: 1,
  transactionTimeoutMs: 1,
  maxPollIntervalMs: 1,
  cacheSize: 0,
  standbyReplicas: 0,
  partitions: 1,
  replicationFactor: 1,
  closeTimeoutMs: 0,
} as const;

export function settingsOf(options: ApplicationOptions): Settings {
  const given = Object.fromEntries(Object.entries(options ?? {}).filter(([, value]) => value !== undefined));
  const { applicationId, guarantee = 'at-least-once' } = given;
  const { commitIntervalMs = guarantee === 'exactly-once' ? 100 : 1000 } = given;
  if (typeof applicationId !== 'string' || !/^[a-zA-Z0-9][\w.-]{0,99}$/.test(applicationId))
    throw new TypeError(
      `applicationId must be 1 to 100 letters, digits, '.', '_' or '-', but is ${JSON.stringify(applicationId)}`,
    );
  if (guarantee !== 'at-least-once' && guarantee !== 'exactly-once')
    throw new TypeError(`guarantee must be 'at-least-once' or 'exactly-once', but is ${JSON.stringify(guarantee)}`);
  const defaults: Settings = {
    applicationId,
    bootstrap: '127.0.0.1:9080',
    guarantee,
    commitIntervalMs,
    transactionTimeoutMs: commitIntervalMs + 30_000,
    maxPollIntervalMs: 300_000,
    stateDirectory: './streams-state',
    cacheSize: 64 * 1024 * 1024,
    standbyReplicas: 0,
    listen: '127.0.0.1:0',
    closeTimeoutMs: 30_000,
    client: {},
    onEvent: logTo(applicationId),
  };
  const names = [...Object.keys(defaults), ...optionalNames];
  const unknown = Object.keys(given).find((name) => !names.includes(name));
  if (unknown !== undefined) throw new TypeError(`unknown option '${unknown}'; the options are ${names.join(', ')}`);
  for (const [name, min] of Object.entries(minimums)) {
    if (name === 'maxPollIntervalMs' && given[name] === Number.POSITIVE_INFINITY) continue;
    if (name in given && !(Number.isSafeInteger(given[name]) && given[name] >= min))
      throw new RangeError(`${name} must be an integer of at least ${min}, but is ${given[name]}`);
  }
  const settings = { ...defaults, ...given };
  if (settings.transactionTimeoutMs <= commitIntervalMs)
    throw new RangeError(
      `transactionTimeoutMs (${settings.transactionTimeoutMs}) must exceed commitIntervalMs (${commitIntervalMs})`,
    );
  return settings;
}

/** Returns the default event logger. It logs at most one failed record per second, so bad input cannot flood the log. */
function logTo(applicationId: string): Settings['onEvent'] {
  let quietUntil = 0;
  return ({ type, message }) => {
    if (type === 'task-started' || (type === 'record-failed' && performance.now() < quietUntil)) return;
    if (type === 'record-failed') quietUntil = performance.now() + 1000;
    console.error(`${applicationId}: ${message}`);
  };
}
