import { auditTopic, offsetsTopic, serviceTopics, transactionsTopic } from '@millrace/protocol/internal-topics';
import type { NewTopic } from '../../model/cluster.js';
import type { GroupConfigSettings } from '../../model/config/group-config.js';
import type { BalanceSettings } from '../balance/settings.js';
import type { ClusterDefaults } from '../commands/decision.js';

/** The settings that a node applies while it is the controller. */
export interface ControllerSettings {
  readonly defaults: ClusterDefaults;
  /** Settings for creating `__consumer_offsets`. */
  readonly offsetsTopic: Omit<NewTopic, 'name'>;
  /** Settings for creating `__transaction_state`. */
  readonly transactionsTopic: Omit<NewTopic, 'name'>;
  /** Settings for creating `__audit_log`. */
  readonly auditTopic: Omit<NewTopic, 'name'>;
  /** The defaults and bounds of group configs. */
  readonly groupSettings: GroupConfigSettings;
  /** `manualBalancing` by default. */
  readonly balance?: BalanceSettings;
  /** `unclean.recovery.timeout.ms`. */
  readonly recoveryTimeoutMs: number;
  /** `controller.quorum.recovery.timeout.ms`. */
  readonly quorumRecoveryTimeoutMs: number;
}

/** The replication factor to which the controller raises an internal topic, and the setting that changes it. */
export interface MinimumReplication {
  readonly factor: number;
  readonly setting: string;
}

/**
 * With two replicas and min.insync.replicas=2, either node's failure would stop writes, so one replica grows straight to three.
 */
const replicationFactorDefault = 3;

type Settings = Readonly<Record<'offsetsTopic' | 'transactionsTopic' | 'auditTopic', Pick<NewTopic, 'replicationFactor'>>>;

/** The replication factor to which the controller raises each internal topic, by topic name. */
export function internalReplication(settings: Settings): ReadonlyMap<string, MinimumReplication> {
  const minimum = (topic: keyof Settings, setting: string) => ({
    factor: settings[topic].replicationFactor ?? replicationFactorDefault,
    setting,
  });
  return new Map([
    ...[offsetsTopic, ...serviceTopics].map(
      (name) => [name, minimum('offsetsTopic', 'offsets.topic.replication.factor')] as const,
    ),
    [transactionsTopic, minimum('transactionsTopic', 'transaction.state.log.replication.factor')],
    [auditTopic, minimum('auditTopic', 'audit.log.replication.factor')],
  ]);
}
