import { topicIdBytes } from '@millrace/protocol/ids';
import type { SubscriptionEvent } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import type { SubscriberEvent } from '../../subscriptions/ports.js';
import { wireError } from './handler.js';

type EventDetail = Draft<SubscriptionEvent>;

export function wireEvent({ subscriptionId, topicId, partition, detail }: SubscriberEvent, currentId = topicId) {
  return { subscriptionId, topicId: topicIdBytes(topicId), partition, ...wireDetail(detail, topicIdBytes(currentId)) };
}

function wireDetail(detail: SubscriberEvent['detail'], currentId: Uint8Array): EventDetail {
  switch (detail.kind) {
    case 'offset-out-of-range':
      return { offsetOutOfRange: { requestedOffset: detail.requested, offset: detail.offset } };
    case 'truncated':
      return { truncated: { requestedOffset: detail.requested, offset: detail.offset } };
    // The client subscribed with a position in an earlier topic of this name. The subscription is to the current topic.
    case 'recreated':
      return { recreated: { newTopicId: currentId, offset: detail.offset } };
    case 'topic-replaced':
      return { recreated: { newTopicId: topicIdBytes(detail.topicId), offset: detail.offset } };
    case 'added':
      return { added: { offset: detail.offset } };
    case 'deleted':
      return { deleted: {} };
    case 'failed':
      return { failed: { error: wireError(detail.failure) } };
  }
}
