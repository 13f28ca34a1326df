import type { Clock } from '@millrace/common/clock';
import type { TopicDefaults } from '@millrace/protocol/topic-config';
import { metadataVersions } from '../model/cluster.js';
import { defaultGroupConfigSettings } from '../model/config/group-config.js';
import type { ControlPlaneEvents, ControlPlaneOptions } from './control-plane.js';
import type { ControllerSettings } from './controller/settings.js';
import type { MetadataLog } from './raft/host.js';

export interface SingleNode {
  readonly log: MetadataLog;
  readonly clock: Clock;
  readonly startCount: number;
  readonly shardsCount: number;
  /** The default number of partitions. */
  readonly partitions: number;
  readonly topicDefaults?: TopicDefaults;
  readonly offsetsTopic?: ControllerSettings['offsetsTopic'];
}

/** The options of a control plane that runs alone as node 1, for tests. */
export function singleNodeOptions(node: SingleNode): ControlPlaneOptions {
  const { log, clock, startCount, shardsCount, partitions, topicDefaults = {}, offsetsTopic = { configs: {} } } = node;
  return {
    log,
    clock,
    random: { bytes: (size) => crypto.getRandomValues(new Uint8Array(size)) },
    identity: { nodeId: 1, directoryId: 'directory', startCount, metadataVersions },
    description: {
      shardsCount,
      rack: undefined,
      version: '0',
      peer: undefined,
      gateway: '127.0.0.1:9080',
      kafka: [],
      topicDefaults,
    },
    settings: {
      defaults: { partitions, replicationFactor: 1, partitionsMax: 1000 },
      offsetsTopic,
      transactionsTopic: { configs: {} },
      auditTopic: { configs: {} },
      recoveryTimeoutMs: 0,
      quorumRecoveryTimeoutMs: 0,
      groupSettings: defaultGroupConfigSettings,
    },
  };
}

/** The events that concern only clusters of several nodes. */
export const singleNodeEvents: Pick<ControlPlaneEvents, 'handOver' | 'logEnds' | 'measureUsage' | 'onIsolated' | 'onLog'> = {
  logEnds: (_, done) => done([]),
  handOver: () => Promise.reject(new Error('no replica changes its shard')),
  measureUsage: (done) => done({ diskSize: 0, diskFree: 0, diskHeadroom: 0, replicas: [], drives: [] }),
  onIsolated: () => undefined,
  onLog: () => undefined,
};
