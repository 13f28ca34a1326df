import { auditTopic, offsetsTopic, serviceTopics, transactionsTopic } from '@millrace/protocol/internal-topics';
import type { NewTopic } from '../../model/ports.js';
import type { MinimumReplication } from '../commands/replication-factor.js';

/** With two replicas and min.insync.replicas=2, either node's failure would stop writes, so one replica grows straight to three. */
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
