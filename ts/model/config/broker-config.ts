// The table of all broker settings. Each setting can be given as `millrace start --NAME`, as MILLRACE_NAME
// in the environment, or by name in millrace.config.json. Later sources override earlier ones: hardware profile, file,
// environment, options. docs/generated/broker-configs.md is generated from this table.

import type { Address } from '@millrace/common/quantities';
import { authorizationSettings } from './authorization-config.js';
import { backgroundSettings } from './background-config.js';
import { balanceSettings } from './balance-config.js';
import { connectionSettings } from './connection-config.js';
import { failureTimeoutSettings } from './failure-timeouts.js';
import { groupConfigSettings } from './group-config.js';
import {
  gatewayProtocols,
  kafkaProtocols,
  type ListenerAddress,
  type ListenerProtocol,
  type PrefixedAddress,
} from './listeners.js';
import { logLevels } from './log-level.js';
import { loginSettings } from './login-config.js';
import { memberSettings } from './member-config.js';
import { auditSettings, quotaSettings } from './quota-config.js';
import { tieringSettings } from './tiering-config.js';
import { peerTlsSettings, tlsSettings } from './tls-config.js';
import { type TopicDefaultRow, topicDefaultSettings } from './topic-defaults.js';

interface WithHelp {
  readonly help: string;
}

interface WithBounds<D> extends WithHelp {
  /** Placeholder for the value in help output. Defaults to N for a count and SIZE for a size. */
  readonly value?: string;
  readonly default?: D;
  readonly min?: number;
  readonly max?: number;
}

export type SettingRow =
  | (WithHelp & { readonly kind: 'flag'; readonly default: boolean })
  | (WithHelp & { readonly kind: 'text'; readonly value: string; readonly default?: string })
  /** DIR,DIR. The value stays text, which `dataDirectories` splits. */
  | (WithHelp & { readonly kind: 'directories'; readonly value: string; readonly default: string })
  | (WithHelp & { readonly kind: 'choice'; readonly choices: readonly string[]; readonly default: string })
  /** Without `max`, the limit is that of Kafka's 32-bit settings. */
  | (WithBounds<number> & { readonly kind: 'count' })
  /** Bytes, with an optional KiB, MiB, GiB or TiB. */
  | (WithBounds<string> & { readonly kind: 'size' })
  /** HOST:PORT; port 0 picks a free one. */
  | (WithHelp & { readonly kind: 'address'; readonly default?: string })
  /** [PROTOCOL://]HOST:PORT,… An address without a protocol gets the first of `protocols`. */
  | (WithHelp & { readonly kind: 'listeners'; readonly protocols: readonly ListenerProtocol[]; readonly default: string })
  /** [PROTOCOL://]HOST:PORT,… An address without a protocol stays without one. */
  | (WithHelp & { readonly kind: 'addresses'; readonly protocols: readonly ListenerProtocol[] })
  /** A CPU list in the kernel's format: 0-3,8 */
  | (WithHelp & { readonly kind: 'cores' })
  /** Voters of the metadata quorum: 1@HOST:PORT,2@HOST:PORT. */
  | (WithHelp & { readonly kind: 'voters' })
  /** Web origins: https://HOST:PORT,https://HOST */
  | (WithHelp & { readonly kind: 'origins' })
  | TopicDefaultRow;

export const nodeIdMax = 2 ** 31 - 1;

export const brokerSettings = {
  'node-id': {
    kind: 'count',
    default: 1,
    min: 1,
    max: nodeIdMax,
    help: 'ID of this node in the cluster, recorded in the data directory.',
  },
  data: {
    kind: 'directories',
    value: 'DIR,…',
    default: './data',
    help: 'Data directories, one per drive, created if needed.',
  },
  'data-must-exist': {
    kind: 'flag',
    default: false,
    help: 'Fail instead of creating a new data directory. This guards against starting empty when the disk is not mounted. With several drives, every empty directory counts as a missing drive, so turn this off for the start that adds or replaces one.',
  },
  kafka: {
    kind: 'listeners',
    protocols: kafkaProtocols,
    default: '127.0.0.1:9092',
    help: 'Addresses to listen on for Kafka clients. Each may start with SSL://, SASL_SSL:// or SASL_PLAINTEXT://.',
  },
  'kafka-advertised': {
    kind: 'addresses',
    protocols: kafkaProtocols,
    help: 'Addresses advertised to Kafka clients. Give one for each --kafka address; port 0 means the bound port. Defaults to the bound addresses.',
  },
  gateway: {
    kind: 'listeners',
    protocols: gatewayProtocols,
    default: '127.0.0.1:9080',
    help: 'Addresses for WebSocket and HTTP; https:// means TLS.',
  },
  'gateway-advertised': {
    kind: 'addresses',
    protocols: gatewayProtocols,
    help: 'Addresses that clients use for the first --gateway address, or for the one that their prefix names. The first is advertised, and other Host headers are rejected. Port 0 means the bound port. Defaults to the bound address.',
  },
  peer: {
    kind: 'address',
    help: 'Address to listen on for other nodes. Without it, no other node can join.',
  },
  'peer-advertised': {
    kind: 'address',
    help: "Address that other nodes use to reach this one. Port 0 means the bound port. Defaults to this node's address in --quorum, or else the bound address.",
  },
  quorum: {
    kind: 'voters',
    help: 'The 1, 3 or 5 nodes that found the cluster and vote on its metadata, with their peer addresses. Give each of them the same list, at every start.',
  },
  join: {
    kind: 'address',
    help: 'Peer address of any node of the cluster to join, instead of founding one.',
  },
  ...memberSettings,
  'follower-reads': {
    kind: 'flag',
    default: true,
    help: "Send Kafka consumers to an in-sync replica in their client.rack, and serve WebSocket subscribers from this node's in-sync replicas. If false, both read from leaders.",
  },
  profile: {
    kind: 'text',
    value: 'NAME/FILE',
    help: 'Hardware profile to take default settings from. Any setting given elsewhere overrides the profile. Defaults to the profile that millrace tune wrote for the data directory, if there is one.',
  },
  shards: {
    kind: 'count',
    min: 1,
    // The shared-memory queues between threads have room for at most this many readers (ts/rpc/ring/layout.ts).
    max: 64,
    help: 'Number of data threads. Defaults to the usable cores minus one, as a multiple of the drives, and to at most one for each 64MiB of --memory.',
  },
  cores: {
    kind: 'cores',
    help: 'CPU cores to pin the shard threads to, in order. Each thread allocates memory from the NUMA node of its core. By default threads are not pinned.',
  },
  memory: {
    kind: 'size',
    min: 64 * 2 ** 20,
    help: 'Memory for buffers and caches; each shard needs about 45 MiB more. Defaults to about an eighth of the host or cgroup, up to 4GiB for each shard.',
  },
  'latest-values-memory': {
    kind: 'size',
    min: 2 ** 10,
    help: 'Memory for the latest rows of the topics that have tables, about 200 bytes for each row plus its size. It comes on top of --memory. Tables of a topic that does not fit read the key index. The leaders of state topics use up to half as much again, for the latest offsets and records of their keys. Defaults to one eighth of --memory.',
  },
  journal: {
    kind: 'size',
    default: '512MiB',
    min: 2 ** 20,
    help: 'Maximum size of the write-ahead journal of each shard.',
  },
  'journal-writes-max': {
    kind: 'count',
    default: 3,
    min: 1,
    max: 4,
    help: 'Maximum number of writes in flight per journal. A journal that has a standing backlog uses one.',
  },
  'journal-write-size-min': {
    kind: 'size',
    default: '128KiB',
    max: 8 * 2 ** 20,
    help: 'Minimum size of a journal write while others are in flight. A smaller write waits until it reaches this size or another write completes.',
  },
  'segment-writes-max': {
    kind: 'count',
    default: 16,
    min: 1,
    max: 256,
    help: 'Maximum number of direct segment writes in flight per shard. Together they hold at most this many times 256 KiB.',
  },
  'segment-preallocate-max': {
    kind: 'size',
    default: '16MiB',
    min: 2 ** 16,
    max: 2 ** 30,
    help: 'Maximum disk space that a segment preallocates at a time. Up to this limit, a segment preallocates as much as it already holds.',
  },
  'checkpoint-interval-ms': {
    kind: 'count',
    default: 10_000,
    min: 100,
    help: 'Time after which a shard with new data syncs its segments and frees its journal. Heavy writing triggers this sooner. With durability buffered, a power loss can lose the data written since the last checkpoint.',
  },
  io: {
    kind: 'choice',
    choices: ['auto', 'uring', 'fallback'],
    default: 'auto',
    help: 'File I/O backend. uring uses io_uring, and fallback uses a thread pool. auto means uring where the kernel allows it.',
  },
  'io-trace': {
    kind: 'text',
    value: 'FILE',
    help: 'For crash tests: record every disk operation of the logs in this file, with the bytes written. It slows the node, and the file grows without limit.',
  },
  'http-server': {
    kind: 'choice',
    choices: ['node', 'library'],
    default: 'node',
    help: 'HTTP server for REST, the console and health checks. node uses node:http. library uses uWebSockets.js, which refuses chunked request bodies, and needs x64 and glibc 2.38.',
  },
  'quarantine-corrupt': {
    kind: 'flag',
    default: false,
    help: 'Start even if some data is corrupt. Intact data is served, and requests for corrupt data are rejected.',
  },
  dev: {
    kind: 'flag',
    default: false,
    help: 'Logins without TLS, on loopback only, as user dev with password development.',
  },
  insecure: {
    kind: 'flag',
    default: false,
    help: 'Allow non-loopback addresses without TLS and access control. Any host that reaches such a port may be able to read, write and delete all data. See millrace init for a secured node.',
  },
  ...authorizationSettings,
  'log-level': {
    kind: 'choice',
    choices: logLevels,
    default: 'info',
    help: 'Minimum severity of log messages.',
  },
  origins: {
    kind: 'origins',
    help: 'Other web origins, such as https://shop-*.vercel.app or http://localhost:*.',
  },
  'auto.create.topics.enable': {
    kind: 'flag',
    default: true,
    help: 'Create a missing topic when a client produces to it, or asks for its metadata and allows creation.',
  },
  'num.partitions': {
    kind: 'count',
    default: 1,
    min: 1,
    max: 100_000,
    help: 'Default number of partitions for new topics.',
  },
  'default.replication.factor': {
    kind: 'count',
    min: 1,
    max: 32_767,
    help: 'Default replication factor for new topics. Defaults to 3 in a cluster of three or more nodes, and otherwise to 1.',
  },
  'partitions-max': {
    kind: 'count',
    default: 20_000,
    min: 1,
    max: 1_000_000,
    help: 'Maximum number of partition replicas on each node.',
  },
  ...connectionSettings,
  'subscriptions-max': {
    kind: 'count',
    default: 4096,
    min: 1,
    max: 1_000_000,
    help: 'Maximum number of subscriptions per WebSocket connection.',
  },
  'requests-max': {
    kind: 'count',
    default: 256,
    min: 1,
    max: 65_536,
    help: 'Maximum number of requests in flight per WebSocket connection. Kafka connections have a fixed limit of 64.',
  },
  'request.elements.max': {
    kind: 'count',
    default: 65_536,
    min: 1000,
    max: 1_000_000,
    help: 'Maximum number of list items in one request of any protocol. Every 256 bytes that are not records count as one. A Kafka response may take 512 bytes for each. Raise it if one request must name more than about 10,000 partitions.',
  },
  'quota.request.element.rate': {
    kind: 'count',
    default: 500,
    min: 1,
    max: 1_000_000_000,
    help: 'List items per second that the requests of one user or anonymous address may have. The first 1,000 of each request are exempt, plus 8 for each partition that the client may describe. One request may use 20 s of this rate, and a larger one is rejected. It does not apply to administrators, or without security.',
  },
  'message-size-max': {
    kind: 'size',
    default: '16MiB',
    min: 2 ** 20,
    max: 2 ** 30,
    help: 'Maximum size of a WebSocket message, and of a record batch over any protocol. Kafka requests are limited by socket.request.max.bytes.',
  },
  'in-flight-size-max': {
    kind: 'size',
    default: '32MiB',
    min: 2 ** 20,
    help: 'Maximum unacknowledged bytes per WebSocket connection.',
  },
  'idle-seconds-max': {
    kind: 'count',
    default: 120,
    min: 1,
    max: 86_400,
    help: 'Seconds after which an idle WebSocket connection is closed.',
  },
  'socket.request.max.bytes': {
    kind: 'size',
    default: '100MiB',
    min: 2 ** 16,
    max: 352 * 2 ** 20,
    help: 'Maximum size of a Kafka request.',
  },
  'socket.receive.buffer.bytes': {
    kind: 'size',
    min: 2 ** 12,
    max: 2 ** 30,
    help: 'Kernel receive buffer size (SO_RCVBUF) of native sockets. By default the kernel tunes it.',
  },
  'socket.send.buffer.bytes': {
    kind: 'size',
    min: 2 ** 12,
    max: 2 ** 30,
    help: 'Kernel send buffer size (SO_SNDBUF) of native sockets. By default the kernel tunes it.',
  },
  'connections.max.idle.ms': {
    kind: 'count',
    default: 600_000,
    min: 100,
    help: 'Time after which an idle Kafka connection is closed.',
  },
  'disk-full-percent': {
    kind: 'count',
    default: 95,
    min: 1,
    max: 100,
    help: 'Disk usage at which produce requests are rejected.',
  },
  'max.incremental.fetch.session.cache.slots': {
    kind: 'count',
    default: 1_000,
    min: 0,
    max: 1_000_000,
    help: 'Maximum number of incremental fetch sessions. A session remembers the partitions that a Kafka client fetches, so the client need not list them in every request.',
  },
  ...backgroundSettings,
  'offsets.topic.num.partitions': {
    kind: 'count',
    default: 16,
    min: 1,
    max: 1_000,
    help: 'Number of partitions of __consumer_offsets. Consumer groups are spread over them. It cannot be changed once the topic exists.',
  },
  'offsets.topic.replication.factor': {
    kind: 'count',
    min: 1,
    max: 32_767,
    help: 'Replication factor of __consumer_offsets, which is created when the first group needs it. By default it has one replica, and three as soon as the cluster has three nodes.',
  },
  'offsets.topic.segment.bytes': {
    kind: 'size',
    default: '8MiB',
    min: 2 ** 20,
    max: 2 ** 30,
    help: 'Segment size of __consumer_offsets. It is applied when the topic is created. The newest segment is not compacted, and a new coordinator reads all of it, so larger segments make a failover slower.',
  },
  'offsets.retention.minutes': {
    kind: 'count',
    default: 10_080,
    min: 1,
    help: 'How long to keep the offsets of a group that has no members.',
  },
  'offsets.retention.check.interval.ms': {
    kind: 'count',
    default: 600_000,
    min: 1,
    help: 'Interval between checks for expired offsets.',
  },
  'transaction.max.timeout.ms': {
    kind: 'count',
    default: 900_000,
    min: 1,
    help: 'Longest timeout that a producer may ask for. An open transaction holds back read_committed consumers until it times out.',
  },
  'transactional.id.expiration.ms': {
    kind: 'count',
    default: 604_800_000,
    min: 1,
    help: 'How long to keep a transactional ID that has no open transaction and is not used.',
  },
  'producer.id.expiration.ms': {
    kind: 'count',
    default: 86_400_000,
    min: 1,
    help: "How long a partition remembers a producer that has stopped writing to it and has no open transaction. Keep it above the producers' delivery.timeout.ms, or a late retry may be stored twice.",
  },
  'transaction.remove.expired.transaction.cleanup.interval.ms': {
    kind: 'count',
    default: 3_600_000,
    min: 1,
    help: 'Interval between checks for expired transactional IDs.',
  },
  'transaction.state.log.num.partitions': {
    kind: 'count',
    default: 16,
    min: 1,
    max: 1_000,
    help: 'Number of partitions of __transaction_state. Transactional IDs are spread over them. It cannot be changed once the topic exists.',
  },
  'transaction.state.log.replication.factor': {
    kind: 'count',
    min: 1,
    max: 32_767,
    help: 'Replication factor of __transaction_state, which is created when the first transaction needs it. By default it has one replica, and three as soon as the cluster has three nodes.',
  },
  'transaction.state.log.segment.bytes': {
    kind: 'size',
    default: '100MiB',
    min: 2 ** 20,
    max: 2 ** 30,
    help: 'Segment size of __transaction_state. It is applied when the topic is created.',
  },
  'offset.metadata.max.bytes': {
    kind: 'count',
    default: 4_096,
    min: 0,
    max: 10_000,
    help: 'Maximum length of offset commit metadata, in characters.',
  },
  'group.min.session.timeout.ms': {
    kind: 'count',
    default: 6_000,
    min: 1,
    help: 'Minimum session timeout that a group member may request.',
  },
  'group.max.session.timeout.ms': {
    kind: 'count',
    default: 1_800_000,
    min: 1,
    help: 'Maximum session timeout that a group member may request.',
  },
  'group.initial.rebalance.delay.ms': {
    kind: 'count',
    default: 3_000,
    min: 0,
    help: 'Delay before the first rebalance of an empty group. It gives more members time to join.',
  },
  'group.max.size': {
    kind: 'count',
    default: 5_000,
    min: 1,
    max: 100_000,
    help: 'Maximum number of members in a classic group.',
  },
  'group.consumer.max.size': {
    kind: 'count',
    default: 5_000,
    min: 1,
    max: 100_000,
    help: 'Maximum number of members in a consumer group (KIP-848).',
  },
  'group.share.max.size': {
    kind: 'count',
    default: 200,
    min: 1,
    max: 100_000,
    help: 'Maximum number of members in a share group.',
  },
  'group.consumer.migration.policy': {
    kind: 'choice',
    choices: ['bidirectional', 'upgrade', 'downgrade', 'disabled'],
    default: 'bidirectional',
    help: 'Whether a group that has members may be upgraded from the classic protocol to the consumer protocol, and downgraded again.',
  },
  ...tlsSettings,
  ...peerTlsSettings,
  ...loginSettings,
  ...quotaSettings,
  ...auditSettings,
  ...failureTimeoutSettings,
  ...balanceSettings,
  ...tieringSettings,
  ...groupConfigSettings,
  ...topicDefaultSettings,
} as const satisfies Readonly<Record<string, SettingRow>>;

export interface Voter {
  readonly nodeId: number;
  readonly address: Address;
}

type ValueOf<R> = R extends { kind: 'flag' }
  ? boolean
  : R extends { kind: 'count' | 'size' }
    ? Present<R, number>
    : R extends { kind: 'address' }
      ? Present<R, Address>
      : R extends { protocols: readonly (infer P extends ListenerProtocol)[] }
        ? R extends { kind: 'listeners' }
          ? readonly [ListenerAddress<P>, ...ListenerAddress<P>[]]
          : readonly PrefixedAddress<P>[] | undefined
        : R extends { kind: 'voters' }
          ? readonly Voter[] | undefined
          : R extends { kind: 'cores' }
            ? readonly number[] | undefined
            : R extends { kind: 'origins' }
              ? readonly string[] | undefined
              : R extends { kind: 'topic-default' }
                ? string | undefined
                : R extends { choices: readonly (infer C)[] }
                  ? C
                  : Present<R, string>;

type Present<R, V> = R extends { default: unknown } ? V : V | undefined;

export type BrokerSettingName = keyof typeof brokerSettings;

export type BrokerConfig = { readonly [K in BrokerSettingName]: ValueOf<(typeof brokerSettings)[K]> };

/** Normalizes a name to kebab case: "nodeId" and "NODE_ID" become node-id, and "num.partitions" becomes num-partitions. */
export function toKebabCase(name: string): string {
  const words = /[a-z]/.test(name) ? name.replace(/([a-z0-9])([A-Z])/g, '$1-$2') : name;
  return words.toLowerCase().replace(/[._]/g, '-');
}

export const environmentPrefix = 'MILLRACE_';

/** The environment variable for a setting. */
export function variableName(name: string): string {
  return environmentPrefix + toKebabCase(name).toUpperCase().replaceAll('-', '_');
}

export interface SettingDescription {
  readonly name: string;
  readonly option: string;
  readonly variable: string;
  readonly value: string;
  readonly default: string;
  /** Whether the command-line option takes no value. */
  readonly isFlag: boolean;
  readonly help: string;
}

/** Describes every setting for `--help` and the generated docs. */
export function describeSettings(): readonly SettingDescription[] {
  return Object.entries<SettingRow>(brokerSettings).map(([name, row]) => ({
    name,
    option: `--${toKebabCase(name)}`,
    variable: variableName(name),
    value: valueName(row),
    default: displayedDefault(row),
    isFlag: row.kind === 'flag' && !row.default,
    help: row.help,
  }));
}

function displayedDefault(row: SettingRow): string {
  if (row.kind === 'topic-default') return row.builtInDefault;
  return 'default' in row && row.default !== undefined ? String(row.default) : '';
}

function valueName(row: SettingRow): string {
  switch (row.kind) {
    case 'flag':
      return 'true/false';
    case 'choice':
      return row.choices.join('/');
    case 'address':
      return 'HOST:PORT';
    case 'listeners':
    case 'addresses':
      return 'HOST:PORT,…';
    case 'voters':
      return 'N@HOST:PORT,…';
    case 'cores':
      return 'N-N,N';
    case 'origins':
      return 'ORIGIN,…';
    case 'count':
      return row.value ?? 'N';
    case 'size':
      return row.value ?? 'SIZE';
    default:
      return row.value;
  }
}
