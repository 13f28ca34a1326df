import type { MessageHandler } from './handler.js';

export const describeNode: MessageHandler<'describeNode'> = (context, requestId) => {
  const { node, routing, counts } = context.operations;
  const reasons = node.notReadyReasons();
  context.respond(requestId, {
    describeNode: {
      nodeId: routing.view.nodeId,
      version: node.version,
      uptimeMs: Math.floor(node.uptimeMs()),
      isReady: reasons.length === 0,
      reasons,
      shards: routing.shards.length,
      ...counts(),
      dataSize: node.dataSize(),
      diskFree: node.diskFree(),
    },
  });
};
