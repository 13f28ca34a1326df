import { configSources } from '@millrace/protocol/proto/enums';
import { visibleConfigs } from '../../authorization/web-rules.js';
import { describeTopic as describeTopicOperation } from '../../operations/describe-topic.js';
import type { MessageHandler } from './handler.js';
import { wireTopic } from './topics.js';

export const describeTopic: MessageHandler<'describeTopic'> = (context, requestId, { name }, access) => {
  describeTopicOperation(context.operations, name, (result) => {
    if (!result.ok) return context.fail(requestId, result.error);
    const { topic } = result.value;
    const usage = topic.partitions.flatMap(({ partition }) => {
      const found = result.value.usage.get(partition);
      return found === undefined
        ? []
        : {
            ...found,
            partition,
            logStartOffset: found.logStart,
            lastStableOffset: found.lastStable,
            segments: found.segmentsCount,
          };
    });
    const configs = visibleConfigs(access, context.operations.node, name).map((config) => ({
      ...config,
      source: configSources[config.source],
    }));
    context.respond(requestId, { describeTopic: { topic: wireTopic(topic), configs, usage } });
  });
};
