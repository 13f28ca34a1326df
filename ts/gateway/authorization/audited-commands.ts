import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import { allNodes } from '../../model/config/node-configs.js';
import type { ConfigChange } from '../../model/config/topic-changes.js';
import type { Access } from './access.js';

export type AuditedCommands = Pick<
  ClusterCommands,
  | 'createTopic'
  | 'deleteTopic'
  | 'addPartitions'
  | 'alterTopic'
  | 'alterGroupConfigs'
  | 'electLeaders'
  | 'alterNodeConfigs'
  | 'reassignPartitions'
  | 'moveToDrives'
>;

/** The most partitions that one event names. */
const listedMax = 10;

/**
 * Wraps the commands that several protocols share, so that each is audited as a change by this request. It authorizes nothing.
 */
export function auditedCommands(commands: ClusterCommands, access: Access): AuditedCommands {
  /** `configs` is recorded only after a success. A rejected config may be a password that was meant for another product. */
  const audit = async <T>(
    change: string,
    details: object,
    validateOnly: boolean | undefined,
    running: Promise<Result<T, Failure>>,
    configs?: ConfigChange | Readonly<Record<string, string>>,
  ) => {
    const result = await running;
    if (validateOnly) return result;
    if (result.ok) access.recordChange(change, configs === undefined ? details : { ...details, configs });
    else access.recordChange(change, details, result.error.error);
    return result;
  };
  return {
    createTopic: (topic, validateOnly) => {
      const { name, partitions, replicationFactor, configs } = topic;
      const details = { topic: name, partitions, replicationFactor };
      return audit('create-topic', details, validateOnly, commands.createTopic(topic, validateOnly), configs);
    },
    deleteTopic: (...args) => audit('delete-topic', { topic: args[0] }, false, commands.deleteTopic(...args)),
    addPartitions: (topic, partitions, validateOnly, assignments) => {
      const running = commands.addPartitions(topic, partitions, validateOnly, assignments);
      return audit('add-partitions', { topic, partitions }, validateOnly, running);
    },
    alterTopic: (topic, change, validateOnly) =>
      audit('alter-topic', { topic }, validateOnly, commands.alterTopic(topic, change, validateOnly), change),
    alterGroupConfigs: (group, change, validateOnly) =>
      audit('alter-group-configs', { group }, validateOnly, commands.alterGroupConfigs(group, change, validateOnly), change),
    alterNodeConfigs: (nodeId, change, validateOnly) => {
      const sender = { superUser: access.superUser, isUnsecured: !access.isEnforced };
      const running = commands.alterNodeConfigs(nodeId, { ...change, ...sender }, validateOnly);
      return nodeId === allNodes
        ? audit('alter-cluster-configs', {}, validateOnly, running, change)
        : audit('alter-node-configs', { nodeId }, validateOnly, running, change);
    },
    reassignPartitions: (request) => {
      const { partitions, throttle } = request;
      const details = { partitionsCount: partitions.length, partitions: partitions.slice(0, listedMax), throttle };
      return audit('reassign-partitions', details, false, commands.reassignPartitions(request));
    },
    moveToDrives: (request) =>
      audit('move-to-drives', { movesCount: request.moves.length }, false, commands.moveToDrives(request)),
    electLeaders: (request) => {
      const details = { kind: request.kind, partitionsCount: request.partitions?.length };
      return audit('elect-leaders', details, false, commands.electLeaders(request));
    },
  };
}
