import { ok } from '@millrace/common/result';
import { slicesOf } from '@millrace/common/slices';
import { mapNested, mapStepwise } from '@millrace/common/stepwise';
import { noTopicId } from '@millrace/protocol/kafka/field';
import { alterShareGroupOffsets } from '@millrace/protocol/kafka/schema/91-alter-share-group-offsets';
import { isOffset, offsetMax } from '@millrace/protocol/offset';
import { actions } from '@millrace/protocol/security/actions';
import type { GroupResponse } from '../../../model/groups/group-requests.js';
import { partitionKeyOf } from '../../../model/groups/share-records.js';
import type { ShareOffset } from '../../../model/groups/share-requests.js';
import { partitionsPerRequestMax } from '../../operations/groups.js';
import { mapBounded } from '../../operations/map-bounded.js';
import { groupErrorOf } from './group-codes.js';
import { apiHandler } from './handler.js';
import { type Outcome, outcomeOf, succeeded } from './outcome.js';

export const alterShareGroupOffsetsHandler = apiHandler(
  alterShareGroupOffsets,
  function* ({ operations, access }, { groupId, topics }, respond) {
    /** A partition that is listed twice gets its last offset. */
    const byPartition = new Map<string, ShareOffset>();
    const responses = yield* mapNested(topics, function* ({ topicName, partitions }) {
      const denial = access.check(actions.consume(topicName));
      const topic = denial === undefined ? operations.routing.topic(topicName) : undefined;
      const add = (partition: number, startOffset: number): Outcome => {
        if (denial !== undefined) return outcomeOf(denial);
        if (topic?.partitions[partition] === undefined)
          return outcomeOf({ error: topic === undefined ? 'unknown-topic' : 'unknown-partition' });
        // The decoder clamps larger values to `offsetMax`.
        if (!isOffset(startOffset) || startOffset === offsetMax)
          return outcomeOf({ error: 'invalid-request', message: `the start offset ${startOffset} is invalid` });
        const offset = { topic: topicName, topicId: topic.topicId, partition, startOffset };
        byPartition.set(partitionKeyOf(offset), offset);
        return succeeded;
      };
      return {
        topicName,
        topicId: topic?.topicId ?? noTopicId,
        partitions: yield* mapStepwise(partitions, ({ partitionIndex, startOffset }) => ({
          partitionIndex,
          ...add(partitionIndex, startOffset),
        })),
      };
    });
    const offsets = [...byPartition.values()];
    // A request without offsets still creates the group.
    const slices = offsets.length === 0 ? [[]] : slicesOf(offsets, partitionsPerRequestMax);
    const alter = (slice: readonly ShareOffset[], done: (response: GroupResponse<'alterShareOffsets'>) => void) =>
      operations.groups.send('alterShareOffsets', { groupId, offsets: slice }, done);
    mapBounded(slices, alter, (results) => {
      const altered = results.find((each) => !each.ok) ?? ok(undefined);
      const details = { group: groupId, topics: [...new Set(offsets.map(({ topic }) => topic))] };
      access.recordChange('reset-offsets', details, altered.ok ? undefined : altered.error.error);
      respond(altered.ok ? { errorCode: 0, responses } : { ...groupErrorOf(altered.error), responses: [] });
    });
  },
);
