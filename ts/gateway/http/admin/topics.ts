// Handlers of the admin API's operations that list, create, describe, change, trim and delete topics.

import { failed, ok } from '@millrace/common/result';
import { worstHealth } from '@millrace/protocol/admin/cluster-status';
import type { AdminRequest, TopicSummary } from '@millrace/protocol/admin/generated/api';
import { replicationFactorOf } from '@millrace/protocol/admin/reassignment';
import { offset } from '@millrace/protocol/offset';
import { actions } from '@millrace/protocol/security/actions';
import { growthRisk } from '@millrace/protocol/topic-kinds';
import { partitionStatus } from '../../../model/cluster-health.js';
import type { TopicRoute } from '../../../model/ports.js';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { visibleConfigs, visibleTopics } from '../../authorization/web-rules.js';
import { trimTopic } from '../../operations/delete-records.js';
import { describeTopic } from '../../operations/describe-topic.js';
import type { Start } from '../../partitions/start.js';
import { errorJson } from '../responses.js';
import { type AdminContext, type AdminHandlers, mapped, toConfigChange } from './handler.js';

function summaryOf(topic: TopicRoute, includePartitions = false): TopicSummary {
  const partitionStatuses = topic.partitions.map((route) => partitionStatus(topic, route));
  return {
    name: topic.name,
    topicId: topic.topicId,
    kind: topic.kind ?? 'events',
    durability: topic.durability,
    partitions: topic.partitions.length,
    replicationFactor: topic.partitions[0] && replicationFactorOf(topic.partitions[0]),
    minInSyncReplicas: topic.minInSyncReplicas,
    health: worstHealth(partitionStatuses),
    ...(includePartitions && { partitionStatuses }),
  };
}

export function topicSummaries({ operations, access }: AdminContext, includePartitions = false): readonly TopicSummary[] {
  return visibleTopics(access, [...operations.routing.view.topics()]).map((topic) => summaryOf(topic, includePartitions));
}

function toStart(before: AdminRequest<'trimTopic'>['before']): Start {
  if (before === 'end') return { at: 'end' };
  return 'offset' in before
    ? { at: 'offset', offset: offset(before.offset) }
    : { at: 'timestamp', timestampMs: before.timestamp };
}

/** Kafka's CreatePartitions has no way to force, so this rule is the admin API's and not the controller's. */
function refuseGrowth(topic: TopicRoute | undefined, { partitions = 0, force }: Omit<AdminRequest<'alterTopic'>, 'topic'>) {
  if (topic?.kind !== 'compacted' || partitions <= topic.partitions.length || force) return undefined;
  const message = `topic '${topic.name}' is compacted, and ${growthRisk}; to add partitions anyway, pass --force or force: true`;
  return failed({ error: 'invalid-partitions', message } as const);
}

export const topicHandlers = {
  listTopics: ({ includePartitions }, context) => ok({ topics: topicSummaries(context, includePartitions) }),
  createTopic({ name, partitions, replicationFactor, configs, validateOnly = false, includePartitions }, { operations, access }) {
    const denial = access.check(actions.createTopic(name));
    if (denial !== undefined) return failed(denial);
    const topic = {
      name,
      configs: toConfigChange({ set: configs }).set,
      ...(partitions === undefined ? {} : { partitions }),
      ...(replicationFactor === undefined ? {} : { replicationFactor }),
    };
    return mapped(auditedCommands(operations.commands, access).createTopic(topic, validateOnly), (created) =>
      summaryOf(created, includePartitions),
    );
  },
  describeTopic: ({ topic }, { operations, access }) =>
    new Promise((resolve) => {
      describeTopic(operations, topic, (result) => {
        if (!result.ok) return resolve(result);
        const partitions = result.value.topic.partitions.map((route) => {
          const { segmentsCount, ...usage } = result.value.usage.get(route.partition) ?? { segmentsCount: undefined };
          return { ...partitionStatus(result.value.topic, route), ...usage, segments: segmentsCount };
        });
        resolve(ok({ ...summaryOf(result.value.topic), partitions, configs: visibleConfigs(access, operations.node, topic) }));
      });
    }),
  async alterTopic({ topic, partitions, force, validateOnly = false, ...configs }, { operations, access }) {
    const change = toConfigChange(configs);
    const changesConfigs = Object.keys(change.set).length > 0 || change.reset.length > 0;
    const denial = access.checkAll([
      // The response describes the topic, even if nothing is changed.
      partitions === undefined ? actions.describeTopic(topic) : actions.addPartitions(topic),
      ...(changesConfigs ? [actions.alterTopicConfigs(topic)] : []),
    ]);
    if (denial !== undefined) return failed(denial);
    const commands = auditedCommands(operations.commands, access);
    if (partitions !== undefined) {
      // Validate the partition count first, so that a rejected request changes nothing.
      const validated =
        refuseGrowth(operations.routing.topic(topic), { partitions, force }) ??
        (await commands.addPartitions(topic, partitions, true));
      if (!validated.ok) return validated;
    }
    if (changesConfigs) {
      const altered = await commands.alterTopic(topic, change, validateOnly);
      if (!altered.ok) return altered;
    }
    if (partitions !== undefined && !validateOnly) {
      const grown = await commands.addPartitions(topic, partitions, false);
      if (!grown.ok) return grown;
    }
    const now = operations.routing.topic(topic);
    return now === undefined ? failed({ error: 'unknown-topic' }) : ok(summaryOf(now));
  },
  alterTopicConfigs: ({ topic, validateOnly = false, ...configs }, { operations, access }) =>
    auditedCommands(operations.commands, access).alterTopic(topic, toConfigChange(configs), validateOnly),
  createPartitions: ({ topic, partitions, force, validateOnly = false, includePartitions }, { operations, access }) =>
    refuseGrowth(operations.routing.topic(topic), { partitions, force }) ??
    mapped(auditedCommands(operations.commands, access).addPartitions(topic, partitions, validateOnly), (grown) =>
      summaryOf(grown, includePartitions),
    ),
  trimTopic: ({ topic, partitions = [], before, validateOnly = false }, { operations, access }) =>
    mapped(trimTopic(operations.leaders, access, { topic, partitions, before: toStart(before), validateOnly }), (trimmed) => ({
      partitions: trimmed.map(({ partition, result }) => ({
        partition,
        ...(result.ok ? result.value : { error: errorJson(result.error) }),
      })),
    })),
  deleteTopic: ({ topic }, { operations, access }) =>
    mapped(auditedCommands(operations.commands, access).deleteTopic(topic), (topicId) => ({ topicId })),
} satisfies Partial<AdminHandlers>;
