import { balanceSettings } from '../model/config/balance-config.js';
import { type BrokerSettingName, toKebabCase } from '../model/config/broker-config.js';
import { failureTimeoutSettings } from '../model/config/failure-timeouts.js';
import { loginSettings } from '../model/config/login-config.js';
import { peerTlsSettings, tlsSettings } from '../model/config/tls-config.js';
import { topicDefaultSettings } from '../model/config/topic-defaults.js';
import type { HelpSection } from './command.js';

type Name = BrokerSettingName | 'config' | 'log-dirs';

const common = (title: string, names: readonly Name[]): HelpSection => ({ title, options: names.map(toKebabCase) });
const advanced = (title: string, names: readonly Name[]): HelpSection => ({ ...common(title, names), isAdvanced: true });

const commonTopicDefaults: readonly Name[] = ['log.retention.ms', 'log.retention.bytes'];
const otherTopicDefaults = (Object.keys(topicDefaultSettings) as Name[]).filter((name) => !commonTopicDefaults.includes(name));

/** The headings of `millrace start --help`. */
export const startSections: readonly HelpSection[] = [
  common('Node', ['data', 'config', 'node-id', 'shards', 'memory']),
  common('Network', ['kafka', 'kafka-advertised', 'gateway', 'gateway-advertised', 'origins', 'dev', 'insecure']),
  common('Cluster', ['peer', 'quorum', 'join']),
  common('Topics', ['num.partitions', 'auto.create.topics.enable', ...commonTopicDefaults]),
  advanced('Public gateways', ['admin-gateway', 'trusted-proxies']),
  advanced('Logging', ['log-level']),
  advanced('Data directory', [
    'log-dirs',
    'data-must-exist',
    'disk-full-percent',
    'quarantine-corrupt',
    'log.scrub.interval.ms',
    'log.scrub.io.max.bytes.per.second',
  ]),
  advanced('Replication', [
    'rack',
    'follower-reads',
    'metadata-version-max',
    'peer-advertised',
    'default.replication.factor',
    'unclean.recovery.timeout.ms',
    'controller.quorum.recovery.timeout.ms',
    'clock.max.skew.ms',
  ]),
  advanced('Failure detection', Object.keys(failureTimeoutSettings) as Name[]),
  advanced('Balancing', Object.keys(balanceSettings) as Name[]),
  advanced('TLS', Object.keys(tlsSettings) as Name[]),
  advanced('TLS between nodes', Object.keys(peerTlsSettings) as Name[]),
  advanced('Login', Object.keys(loginSettings) as Name[]),
  advanced('Limits', [
    'partitions-max',
    'connections-max',
    'connections-per-address-max',
    'subscriptions-max',
    'requests-max',
    'request.elements.max',
    'quota.request.element.rate',
    'message-size-max',
    'in-flight-size-max',
    'idle-seconds-max',
    'socket.request.max.bytes',
    'connections.max.idle.ms',
    'max.incremental.fetch.session.cache.slots',
  ]),
  advanced('Consumer groups', [
    'group.initial.rebalance.delay.ms',
    'group.min.session.timeout.ms',
    'group.max.session.timeout.ms',
    'group.max.size',
    'offsets.retention.minutes',
    'offsets.retention.check.interval.ms',
    'offsets.topic.num.partitions',
    'offsets.topic.replication.factor',
    'offsets.topic.segment.bytes',
    'offset.metadata.max.bytes',
  ]),
  advanced('Transactions', [
    'transaction.max.timeout.ms',
    'transactional.id.expiration.ms',
    'producer.id.expiration.ms',
    'transaction.remove.expired.transaction.cleanup.interval.ms',
    'transaction.state.log.num.partitions',
    'transaction.state.log.replication.factor',
    'transaction.state.log.segment.bytes',
  ]),
  advanced('Topic defaults', otherTopicDefaults),
  advanced('Storage tuning', [
    'profile',
    'journal',
    'io',
    'io-trace',
    'journal-writes-max',
    'journal-write-size-min',
    'segment-writes-max',
    'segment-preallocate-max',
    'checkpoint-interval-ms',
  ]),
  advanced('CPU and network tuning', ['cores', 'http-server', 'socket.receive.buffer.bytes', 'socket.send.buffer.bytes']),
];
