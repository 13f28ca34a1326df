import { isOffset, offsetMax } from '../../../model/offset.js';
import type { ShareOffset } from '../../../model/share-requests.js';
import { noTopicId } from '../../../wire/kafka/field.js';
import { alterShareGroupOffsets } from '../../../wire/kafka/schema/91-alter-share-group-offsets.js';
import { groupErrorOf } from './group-codes.js';
import { apiHandler } from './handler.js';
import { type Outcome, outcomeOf, succeeded } from './outcome.js';

export const alterShareGroupOffsetsHandler = apiHandler(
  alterShareGroupOffsets,
  ({ operations }, { groupId, topics }, respond) => {
    const offsets: ShareOffset[] = [];
    const responses = topics.map(({ topicName, partitions }) => {
      const topic = operations.routing.topic(topicName);
      const add = (partition: number, startOffset: number): Outcome => {
        if (topic?.partitions[partition] === undefined)
          return outcomeOf({ error: topic === undefined ? 'unknown-topic' : 'unknown-partition' });
        // The decoder clamps larger values to `offsetMax`.
        if (!isOffset(startOffset) || startOffset === offsetMax)
          return outcomeOf({ error: 'invalid-request', message: `the start offset ${startOffset} is invalid` });
        offsets.push({ topic: topicName, topicId: topic.topicId, partition, startOffset });
        return succeeded;
      };
      return {
        topicName,
        topicId: topic?.topicId ?? noTopicId,
        partitions: partitions.map(({ partitionIndex, startOffset }) => ({
          partitionIndex,
          ...add(partitionIndex, startOffset),
        })),
      };
    });
    operations.groups.send('alterShareOffsets', { groupId, offsets }, (altered) =>
      respond(altered.ok ? { errorCode: 0, responses } : { ...groupErrorOf(altered.error), responses: [] }),
    );
  },
);
