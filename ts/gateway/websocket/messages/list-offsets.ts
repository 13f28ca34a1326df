import { topicIdBytes } from '@millrace/protocol/ids';
import { effectiveConfig } from '@millrace/protocol/topic-config';
import { listOffsets as listOffsetsOperation } from '../../operations/list-offsets.js';
import { wireError } from './failure.js';
import type { MessageHandler } from './handler.js';
import { isolationOf, startOf } from './starts.js';

export const listOffsets: MessageHandler<'listOffsets'> = (context, requestId, { topic, partitions, at, isolation }) => {
  const start = startOf(at);
  if (!start.ok) return context.fail(requestId, start.error);
  const request = { topic, partitions, at: start.value ?? ({ at: 'end' } as const), isolation: isolationOf(isolation) };
  listOffsetsOperation(context.operations.leaders, request, (result) => {
    if (!result.ok) return context.fail(requestId, result.error);
    const offsets = result.value.offsets.map(({ partition, result: each }) =>
      each.ok ? { partition, ...each.value } : { partition, error: wireError(each.error) },
    );
    const { view } = context.operations.routing;
    const retention = effectiveConfig(view.configsOf(topic) ?? {}, 'delete.retention.ms', view.topicDefaults);
    const deleteRetentionMs = Math.min(Number(retention), Number.MAX_SAFE_INTEGER);
    context.respond(requestId, { listOffsets: { topicId: topicIdBytes(result.value.topicId), offsets, deleteRetentionMs } });
  });
};
