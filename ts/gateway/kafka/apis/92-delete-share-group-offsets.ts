import type { Failure } from '../../../model/ports.js';
import { noTopicId } from '../../../wire/kafka/field.js';
import { deleteShareGroupOffsets } from '../../../wire/kafka/schema/92-delete-share-group-offsets.js';
import { distinct } from './distinct.js';
import { groupErrorOf } from './group-codes.js';
import { apiHandler } from './handler.js';
import { outcomeOf, succeeded } from './outcome.js';

const noOffsets: Failure = { error: 'unknown-topic', message: 'There is no offset information to delete.' };

export const deleteShareGroupOffsetsHandler = apiHandler(deleteShareGroupOffsets, ({ operations }, request, respond) => {
  const topics = distinct(request.topics, ({ topicName }) => topicName).map(({ topicName }) => ({
    topicName,
    topicId: operations.routing.topic(topicName)?.topicId ?? noTopicId,
  }));
  const topicIds = topics.map(({ topicId }) => topicId).filter((topicId) => topicId !== noTopicId);
  operations.groups.send('deleteShareOffsets', { groupId: request.groupId, topicIds }, (deleted) => {
    if (!deleted.ok) return respond({ ...groupErrorOf(deleted.error), responses: [] });
    const found = new Set(deleted.value);
    const responses = topics.map((each) => {
      const failure: Failure = each.topicId === noTopicId ? { error: 'unknown-topic' } : noOffsets;
      return { ...each, ...(found.has(each.topicId) ? succeeded : outcomeOf(failure)) };
    });
    respond({ errorCode: 0, responses });
  });
});
