import { formatAddress, isWildcard } from '@millrace/common/quantities';
import type { TopicId } from '@millrace/protocol/ids';
import type { ControlPlaneOptions } from '../../cluster/control-plane.js';
import type { NewTopic } from '../../model/cluster.js';
import { metadataVersions } from '../../model/cluster.js';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import { adminListenersOf } from '../../model/config/connection-config.js';
import { failureTimeoutsOf } from '../../model/config/failure-timeouts.js';
import { groupConfigSettingsOf } from '../../model/config/group-config.js';
import { adminMark, formatListener } from '../../model/config/listeners.js';
import { topicDefaultsOf } from '../../model/config/topic-defaults.js';
import type { DriveReport } from '../../model/drives.js';
import { auditStreams } from '../../model/security/audit.js';
import type { PeerTls } from '../../rpc/peer/transport.js';
import type { NodeStorage } from '../log-directory.js';
import { tcpControlNetwork } from '../peer-network.js';
import { readRecoveryRequest } from '../recovery-file.js';
import { version } from '../version.js';
import { nodePolicyOf } from './gateway-settings.js';
import { offsetsTopicSettings } from './group-settings.js';
import { transactionsTopicSettings } from './transaction-settings.js';

/** Settings of `__audit_log`. They override every default of the cluster that could lose or reject an event. */
function auditTopicSettings(config: BrokerConfig): Omit<NewTopic, 'name'> {
  return {
    partitions: auditStreams.length,
    replicationFactor: config['audit.log.replication.factor'],
    configs: {
      'cleanup.policy': 'delete',
      'retention.ms': String(90 * 24 * 3_600_000),
      'retention.bytes': String(1 << 30),
      'segment.bytes': String(64 << 20),
      'max.message.bytes': String(config['message-size-max']),
      'message.timestamp.type': 'LogAppendTime',
      durability: 'fsync',
      'unclean.leader.election.enable': 'false',
    },
  };
}

/** The control plane's options that follow from the settings and the data directory. `config` has the bound addresses. */
export function controlPlaneOptions(
  config: BrokerConfig,
  storage: NodeStorage,
  drives: readonly DriveReport[] | undefined,
  peerTls: PeerTls | undefined,
): Omit<ControlPlaneOptions, 'log' | 'clock' | 'random'> {
  const { directoryId, startCount, hasStoppedCleanly } = storage;
  const shardsCount = storage.drives.reduce((sum, drive) => sum + drive.shardsCount, 0);
  const gateways = config.gateway.map(
    (bound) => config['gateway-advertised']?.find(({ protocol }) => protocol === bound.protocol) ?? bound,
  );
  const admin = adminListenersOf(config).map(({ protocol, host, port }) => {
    const advertised = isWildcard({ host }) ? (gateways[0]?.host ?? host) : host;
    return `${adminMark}${protocol}://${formatAddress({ host: advertised, port })}`;
  });
  const peer = config.peer && (config['peer-advertised'] ?? config.peer);
  const timeouts = failureTimeoutsOf(config);
  return {
    timeouts,
    identity: {
      nodeId: config['node-id'],
      directoryId,
      startCount,
      metadataVersions: { min: metadataVersions.min, max: config['metadata-version-max'] },
    },
    description: {
      shardsCount,
      drives,
      version,
      hasStoppedCleanly,
      rack: config.rack,
      peer: peer && formatAddress(peer),
      gateway: [...gateways.map(formatListener), ...admin].join(','),
      kafka: (config['kafka-advertised'] ?? config.kafka).map(formatListener),
      topicDefaults: topicDefaultsOf(config),
      // Registering stores the node's security settings in the metadata. A node with `--dev` stores none, so that it leaves the
      // cluster as it was if its start is then refused.
      security: config['security.turn.off'] ? 'off' : config.dev ? undefined : nodePolicyOf(config),
    },
    settings: {
      offsetsTopic: offsetsTopicSettings(config),
      transactionsTopic: transactionsTopicSettings(config),
      auditTopic: auditTopicSettings(config),
      groupSettings: groupConfigSettingsOf(config),
      recoveryTimeoutMs: config['unclean.recovery.timeout.ms'],
      quorumRecoveryTimeoutMs: config['controller.quorum.recovery.timeout.ms'],
      balance: {
        leaderCheckMs: config['auto.leader.rebalance.enable']
          ? 1000 * config['leader.imbalance.check.interval.seconds']
          : undefined,
        replicaCheckMs: config['auto.replica.rebalance.enable']
          ? 1000 * config['replica.imbalance.check.interval.seconds']
          : undefined,
        limits: { throttle: config['rebalance-throttle'], movesPerNodeMax: config['rebalance-moves-per-node-max'] },
      },
      defaults: {
        partitions: config['num.partitions'],
        replicationFactor: config['default.replication.factor'],
        partitionsMax: config['partitions-max'],
        hasRemoteStorage: config['remote-storage'] !== undefined,
      },
    },
    recovered:
      drives &&
      storage.drives.flatMap(({ id: drive, directory }) =>
        directory.recoveredLogs().map(({ topicId, partition }) => ({ topicId: topicId as TopicId, partition, drive })),
      ),
    recoveryRequest: storage.drives.map(({ path }) => readRecoveryRequest(path)).find((request) => request !== undefined),
    peers: peer && {
      network: tcpControlNetwork(peerTls, timeouts.dialMs),
      quorum: (config.quorum ?? []).map(({ nodeId, address }) => ({ nodeId, address: formatAddress(address) })),
      join: config.join && formatAddress(config.join),
    },
  };
}
