// The options of `millrace load`: the cluster, the workload and the thresholds.

import { availableParallelism } from 'node:os';
import { basename } from 'node:path';
import { formatAddress, isLoopback } from '@millrace/common/quantities';
import type { Target } from '../../load/driver.js';
import type { LoadTestOptions } from '../../load/load-test.js';
import type { MetricsSource } from '../../load/nodes.js';
import { parseOpenMessaging } from '../../load/open-messaging.js';
import { valueLayout } from '../../load/records.js';
import { Threads } from '../../load/run.js';
import {
  compressions,
  defaultWorkload,
  deliveries,
  presets,
  readsOneKey,
  recordSizes,
  type Workload,
  workloadProblem,
} from '../../load/workload.js';
import { usesTls } from '../../model/config/listeners.js';
import type { ExitReason } from '../../model/exit-codes.js';
import { bootstrapAddresses, clientOptions, type GatewayAddress, kafkaListeners, sslFilesOf } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { authorizationHeader, credentialsOf } from '../client/credentials.js';
import { kafkaLoginOf, kafkaLoginOptions } from '../client/kafka-login.js';
import { parseRecord } from '../client/pairs.js';
import { type Connection, chooseConnection } from '../client/profiles.js';
import { readFileOfOption } from '../client/secrets.js';
import type { Terminal } from '../command.js';
import type { OptionTable, OptionValues } from '../options.js';
import { UsageError } from '../usage-error.js';

export const clusterOptions = {
  ...clientOptions,
  kafka: {
    kind: 'text',
    value: 'HOST:PORT,…',
    help: "use the Kafka protocol at these listeners, with SSL:// or SASL_SSL:// in front for TLS; --bootstrap then only adds the nodes' metrics",
  },
  ...kafkaLoginOptions('sasl'),
  'topic-prefix': {
    kind: 'text',
    value: 'TEXT',
    default: 'millrace-load-',
    help: 'the beginning of the names of its topics and groups',
  },
} as const satisfies OptionTable;

export const workloadOptions = {
  preset: {
    kind: 'choice',
    choices: Object.keys(presets),
    help: 'start from a predefined workload, which the other options change',
  },
  workload: { kind: 'text', value: 'FILE', help: 'start from a workload file of the OpenMessaging Benchmark' },
  rate: {
    kind: 'text',
    value: 'N',
    help: 'records per second over all producers, or max for as many as the cluster takes (default: 10000)',
  },
  'ramp-from': {
    kind: 'count',
    value: 'N',
    min: 1,
    help: 'warm up at this rate, and raise it steadily to --rate while measuring',
  },
  duration: {
    kind: 'count',
    value: 'SECONDS',
    min: 1,
    help: 'how long to measure (default: 30, or 10 for each rate of --find-max)',
  },
  warmup: { kind: 'count', value: 'SECONDS', help: 'how long to run before measuring (default: 3)' },
  'record-size': { kind: 'size', value: 'BYTES', ...recordSizes, help: 'size of each value (default: 1KiB)' },
  'payload-file': { kind: 'text', value: 'FILE', help: 'use the lines of this text file in turn, instead of random bytes' },
  compression: {
    kind: 'choice',
    choices: ['none', ...compressions],
    help: 'how producers compress their batches (default: none)',
  },
  transactions: { kind: 'flag', help: 'write in transactions, and count a record as acknowledged when it is committed' },
  topics: { kind: 'count', value: 'N', min: 1, help: 'number of topics (default: 1)' },
  partitions: { kind: 'count', value: 'N', min: 1, help: 'partitions per topic (default: 8)' },
  'replication-factor': {
    kind: 'count',
    value: 'N',
    min: 1,
    max: 32_767,
    help: 'replicas per partition (default: 3, or the number of nodes if there are fewer)',
  },
  durability: {
    kind: 'choice',
    choices: ['fsync', 'buffered'],
    help: "whether records are synced before they are acknowledged (default: the cluster's setting)",
  },
  'topic-config': { kind: 'list', value: 'KEY=VALUE', help: 'a config of the topics' },
  producers: { kind: 'count', value: 'N', min: 1, help: 'producers per topic, each with its own connections (default: 1)' },
  subscriptions: {
    kind: 'count',
    value: 'N',
    help: 'subscriptions per topic; with 0, the records are read and checked afterwards (default: 1)',
  },
  consumers: { kind: 'count', value: 'N', min: 1, help: 'consumers per subscription (default: 1)' },
  delivery: {
    kind: 'choice',
    choices: deliveries,
    help: 'whether a subscription reads fixed partitions, is a consumer group that commits, receives one key, is a page with a table of one key, is a share group, or replies to requests (default: stream)',
  },
  keys: {
    kind: 'count',
    value: 'N',
    max: 1_000_000,
    help: 'number of distinct keys (default: none, or one for each filtered subscription or table)',
  },
  backlog: { kind: 'size', value: 'SIZE', help: 'start the consumers only when this much has been written' },
  'max-bytes': {
    kind: 'size',
    value: 'SIZE',
    help: 'stop after writing this much; 0 is no limit (default: 10GiB with --rate max, and otherwise 0)',
  },
  'batch-size': {
    kind: 'size',
    value: 'SIZE',
    min: 1,
    max: recordSizes.max,
    help: 'maximum size of a record batch (default: 64KiB)',
  },
  'linger-ms': {
    kind: 'count',
    value: 'MS',
    max: 1000,
    help: 'collect the records of this time before sending them (default: 0)',
  },
} as const satisfies OptionTable;

export const testOptions = {
  'max-p99-ms': { kind: 'text', value: 'MS', help: 'exit with 6 if the p99 of the acknowledgement or end to end is higher' },
  'min-rate': { kind: 'count', value: 'N', help: 'exit with 6 if fewer records per second are acknowledged' },
  'find-max': { kind: 'flag', help: 'search for the highest rate that keeps --max-p99-ms, starting at --rate' },
  threads: {
    kind: 'count',
    value: 'N',
    min: 1,
    max: 256,
    help: 'the most threads to use (default: the number of cores, up to 8)',
  },
  machines: {
    kind: 'count',
    value: 'N',
    min: 2,
    max: 100,
    help: 'run together with other machines, N in all, that are given the same command',
  },
  'test-name': { kind: 'text', value: 'NAME', default: 'test', help: 'the name by which those machines find each other' },
  label: { kind: 'text', value: 'TEXT', help: 'the name of the result in reports (default: the system and the protocol)' },
} as const satisfies OptionTable;

type ClusterOptions = OptionValues<typeof clusterOptions>;
type Options = ClusterOptions & OptionValues<typeof workloadOptions> & OptionValues<typeof testOptions>;
export type Cluster = Pick<LoadTestOptions, 'target' | 'metrics' | 'prefix'>;

const unthrottledSizeMax = 10 * 2 ** 30;
const searchStepSeconds = 10;
const defaultThreadsMax = 8;
/** Each thread keeps its own copy of the payloads. */
const payloadLimits = { count: 100_000, size: 64 * 2 ** 20 };

/** Everything about a test except its cluster. */
export function testOf(options: Options): Omit<LoadTestOptions, keyof Cluster> {
  const { 'find-max': findsMax, 'max-p99-ms': p99Text, machines, 'test-name': testName } = options;
  const payloads = payloadsOf(options);
  const workload = workloadOf(options, payloads?.recordSize);
  const p99MsMax = p99Text === undefined ? undefined : Number(p99Text);
  if (p99MsMax !== undefined && !(p99MsMax > 0 && Number.isFinite(p99MsMax)))
    throw new UsageError(`--max-p99-ms must be a number above 0, not "${p99Text}"`);
  if (findsMax && p99MsMax === undefined)
    throw new UsageError('--find-max needs --max-p99-ms, the latency that a rate must keep');
  if (findsMax && (workload.backlogSize > 0 || workload.rampFrom !== undefined))
    throw new UsageError('--find-max cannot be used with a backlog or a ramp');
  if (options.kafka !== undefined && workload.delivery !== 'stream' && workload.delivery !== 'group')
    throw new UsageError(
      `${workload.delivery} subscriptions are measured over WebSocket only; use --bootstrap instead of --kafka`,
    );
  checkName('--test-name', testName);
  return {
    workload,
    payloads: payloads?.lines,
    findsMax,
    thresholds: { p99MsMax, rateMin: options['min-rate'] },
    threads: new Threads(options.threads ?? Math.min(availableParallelism(), defaultThreadsMax)),
    machines: machines === undefined ? undefined : { count: machines, testName },
    label: options.label,
  };
}

/** The lines of the payload file, and the mean size of the values that carry them. */
function payloadsOf({ 'payload-file': file, 'record-size': recordSize }: Options) {
  if (file === undefined) return undefined;
  if (recordSize !== undefined) throw new UsageError('--payload-file and --record-size cannot be used together');
  const lines = readFileOfOption('--payload-file', file)
    .split(/[\r\n]+/, payloadLimits.count + 2)
    .filter(Boolean);
  const size = lines.reduce((sum, line) => sum + Buffer.byteLength(line), 0);
  if (lines.length === 0 || lines.length > payloadLimits.count || size > payloadLimits.size)
    throw new UsageError(
      `the payload file ${file} must have 1 to ${payloadLimits.count} lines, and at most ${payloadLimits.size >> 20} MiB`,
    );
  return { lines, recordSize: valueLayout.payload + Math.round(size / lines.length) };
}

function workloadOf(options: Options, recordSize = options['record-size']): Workload {
  const base = baseWorkload(options);
  const findsMax = options['find-max'];
  const givenRate = options.rate === undefined ? base.rate : rateOf(options.rate);
  const rate = findsMax && givenRate === 0 ? defaultWorkload.rate : givenRate;
  const subscriptions = options.subscriptions ?? base.subscriptions;
  const delivery = options.delivery ?? base.delivery;
  const partitions = options.partitions ?? base.partitions;
  const workload: Workload = {
    ...base,
    rate,
    subscriptions,
    delivery,
    partitions,
    durationSeconds: options.duration ?? (findsMax ? searchStepSeconds : base.durationSeconds),
    warmupSeconds: options.warmup ?? (findsMax ? defaultWorkload : base).warmupSeconds,
    recordSize: recordSize ?? base.recordSize,
    payloadFile: options['payload-file'] && basename(options['payload-file']),
    compression: compressions.find((name) => name === options.compression),
    isTransactional: options.transactions,
    rampFrom: options['ramp-from'],
    topics: options.topics ?? base.topics,
    replicationFactor: options['replication-factor'],
    durability: options.durability,
    topicConfigs: parseRecord('topic-config', options['topic-config']),
    producers: options.producers ?? base.producers,
    consumers: options.consumers ?? (delivery === 'stream' ? Math.min(base.consumers, partitions) : base.consumers),
    keys: options.keys ?? (readsOneKey(delivery) ? subscriptions : base.keys),
    backlogSize: options.backlog ?? base.backlogSize,
    sizeMax: options['max-bytes'] ?? (rate === 0 && options.workload === undefined ? unthrottledSizeMax : 0),
    batchSize: options['batch-size'] ?? base.batchSize,
    lingerMs: options['linger-ms'] ?? base.lingerMs,
  };
  const problem = workloadProblem(workload);
  if (problem !== undefined) throw new UsageError(problem);
  return workload;
}

function baseWorkload({ preset, workload: file }: Options): Workload {
  if (preset !== undefined && file !== undefined) throw new UsageError('--preset and --workload cannot be used together');
  if (preset !== undefined) return { ...defaultWorkload, ...presets[preset as keyof typeof presets], name: preset };
  if (file === undefined) return defaultWorkload;
  const parsed = parseOpenMessaging(readFileOfOption('--workload', file), basename(file));
  if (!parsed.ok) throw new UsageError(`cannot use the workload file ${file}: ${parsed.error}`);
  return parsed.value;
}

function rateOf(text: string): number {
  if (text === 'max') return 0;
  if (/^[1-9]\d{0,9}$/.test(text)) return Number(text);
  throw new UsageError(`--rate must be a number of records per second, or max, not "${text}"`);
}

function checkName(option: string, text: string): string {
  if (/^[a-zA-Z0-9][\w.-]{0,99}$/.test(text)) return text;
  throw new UsageError(
    `${option} must be 1 to 100 letters, digits, dots, underscores or hyphens, and begin with a letter or digit`,
  );
}

/** Runs `use` with the cluster that the options name. */
export async function withCluster(
  options: ClusterOptions,
  terminal: Terminal,
  use: (cluster: Cluster) => Promise<ExitReason>,
): Promise<ExitReason> {
  const prefix = checkName('--topic-prefix', options['topic-prefix']);
  if (options.kafka === undefined)
    return withGateway(options, terminal, (address, others) => {
      const gateways = gatewaysOf([address, ...others], address.auth);
      return use({ target: gateways, metrics: gateways, prefix });
    });
  const connection = chooseConnection(options);
  const auth = await credentialsOf(options, connection, terminal);
  const target = kafkaTarget(connection, options, auth, terminal);
  const hasGateways = (options.bootstrap ?? options.profile) !== undefined;
  return use({ target, metrics: hasGateways ? gatewaysOf(bootstrapAddresses(options, connection), auth) : undefined, prefix });
}

function gatewaysOf(addresses: readonly GatewayAddress[], auth: GatewayAddress['auth']): MetricsSource {
  return {
    protocol: 'websocket',
    bootstrap: addresses.map(formatAddress),
    ssl: addresses[0]?.ssl ?? false,
    auth,
    headers: authorizationHeader(auth),
  };
}

function kafkaTarget(connection: Connection, options: ClusterOptions, auth: GatewayAddress['auth'], terminal: Terminal): Target {
  const addresses = kafkaListeners('--kafka', connection.kafka ?? '');
  // A protocol in the address decides. Without one, the options and the environment do.
  const protocol = addresses.find((address) => address.protocol)?.protocol;
  const login = protocol === undefined || protocol.startsWith('SASL') ? auth : undefined;
  if (login !== undefined && 'token' in login)
    throw new UsageError('--kafka logs in with --user and a password, not with a token');
  const files = sslFilesOf(options, connection);
  const ssl = (protocol === undefined ? Object.keys(files).length > 0 : usesTls(protocol)) ? files : undefined;
  const sasl = kafkaLoginOf('sasl', options, login, ssl !== undefined);
  if (protocol?.startsWith('SASL') && sasl === undefined) throw new UsageError(`a ${protocol} listener needs --user`);
  if (sasl?.mechanism.startsWith('SCRAM') === false && ssl === undefined && !addresses.every(({ host }) => isLoopback(host)))
    terminal.error(
      'millrace: warning: the password or token is sent without TLS, so the network can read it; use a SASL_SSL:// address\n',
    );
  return { protocol: 'kafka', bootstrap: addresses.map(formatAddress), ssl, sasl };
}
