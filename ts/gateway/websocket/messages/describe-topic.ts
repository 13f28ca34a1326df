import { configSources } from '../../../wire/proto/enums.js';
import { describeTopic as describeTopicOperation } from '../../operations/describe-topic.js';
import type { MessageHandler } from './handler.js';
import { wireTopic } from './topics.js';

export const describeTopic: MessageHandler<'describeTopic'> = (context, requestId, { name }) => {
  const { routing, node } = context.operations;
  describeTopicOperation(routing, name, (result) => {
    if (!result.ok) return context.fail(requestId, result.error);
    const usage = result.value.partitions.map(({ partition, logStart, highWatermark, size, segmentsCount }) => ({
      partition,
      logStartOffset: logStart,
      highWatermark,
      size,
      segments: segmentsCount,
    }));
    const configs = node.configsOf(name).map((config) => ({ ...config, source: configSources[config.source] }));
    const topic = wireTopic(result.value.topic, routing.view.nodeId);
    context.respond(requestId, { describeTopic: { topic, configs, usage } });
  });
};
