import { mapStepwise } from '@millrace/common/stepwise';
import type { Failure } from '@millrace/protocol/errors';
import { mapLazily, noTopicId } from '@millrace/protocol/kafka/field';
import { deleteShareGroupOffsets } from '@millrace/protocol/kafka/schema/92-delete-share-group-offsets';
import { actions } from '@millrace/protocol/security/actions';
import { distinct } from './distinct.js';
import { groupErrorOf } from './group-codes.js';
import { apiHandler } from './handler.js';
import { outcomeOf, succeeded } from './outcome.js';

const noOffsets: Failure = { error: 'unknown-topic', message: 'There is no offset information to delete.' };

export const deleteShareGroupOffsetsHandler = apiHandler(
  deleteShareGroupOffsets,
  function* ({ operations, access }, request, respond) {
    const { items: requested } = yield* distinct(request.topics, ({ topicName }) => topicName);
    const topics = yield* mapStepwise(requested, ({ topicName }) => {
      const denial = access.check(actions.consume(topicName));
      const topic = denial === undefined ? operations.routing.topic(topicName) : undefined;
      return { topicName, topicId: topic?.topicId ?? noTopicId, denial };
    });
    const topicIds = topics.map(({ topicId }) => topicId).filter((topicId) => topicId !== noTopicId);
    operations.groups.send('deleteShareOffsets', { groupId: request.groupId, topicIds }, (deleted) => {
      const names = topics.filter(({ topicId }) => topicId !== noTopicId).map(({ topicName }) => topicName);
      access.recordChange(
        'delete-offsets',
        { group: request.groupId, topics: names },
        deleted.ok ? undefined : deleted.error.error,
      );
      if (!deleted.ok) return respond({ ...groupErrorOf(deleted.error), responses: [] });
      const found = new Set(deleted.value);
      const responses = mapLazily(topics, ({ denial, ...each }) => {
        const failure: Failure = each.topicId === noTopicId ? { error: 'unknown-topic' } : noOffsets;
        return { ...each, ...(found.has(each.topicId) ? succeeded : outcomeOf(denial ?? failure)) };
      });
      respond({ errorCode: 0, responses });
    });
  },
);
