// Handlers of the APIs for a share group's start offsets.

import { slicesOf } from '@millrace/common/collections';
import { ok } from '@millrace/common/result';
import { mapNested, mapStepwise } from '@millrace/common/stepwise';
import type { Failure } from '@millrace/protocol/errors';
import { mapLazily, noTopicId } from '@millrace/protocol/kafka/field';
import {
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
  describeShareGroupOffsets,
} from '@millrace/protocol/kafka/schema/share-offsets';
import { isOffset, offsetMax } from '@millrace/protocol/offset';
import { actions } from '@millrace/protocol/security/actions';
import type { GroupResponse } from '../../../model/groups/group-requests.js';
import { partitionKeyOf } from '../../../model/groups/share-records.js';
import type { DescribedShareOffset, ShareOffset } from '../../../model/groups/share-requests.js';
import { partitionsPerRequestMax } from '../../operations/groups.js';
import { listOffsets } from '../../operations/list-offsets.js';
import type { Operations } from '../../operations/operations.js';
import { gatherBounded, mapBounded } from '../../requests/map-bounded.js';
import { distinct, distinctPartitions, type RequestedPartitions } from './distinct.js';
import { groupErrorOf } from './group-codes.js';
import { apiHandler, type Outcome, outcomeOf, type RequestContext, succeeded } from './handler.js';

type GroupResult = (typeof describeShareGroupOffsets)['response']['fields']['groups']['in'][number];
type TopicResult = GroupResult['topics'][number];
/** The offsets of one topic, by partition. */
type TopicOffsets = ReadonlyMap<number, DescribedShareOffset>;

export const describeShareGroupOffsetsHandler = apiHandler(describeShareGroupOffsets, function* (context, request, respond) {
  const { items } = yield* distinct(request.groups, ({ groupId }) => groupId);
  const groups = yield* mapNested(items, function* ({ groupId, topics }) {
    const requested = topics && (yield* distinctPartitions(topics, ({ topicName: name, partitions }) => ({ name, partitions })));
    return { groupId, requested };
  });
  gatherBounded<(typeof groups)[number], GroupResult>(
    groups,
    ({ groupId, requested }, done) => describeGroup(context, groupId, requested, done),
    (described) => respond({ groups: described }),
  );
});

/** A missing group has no offsets, like a missing group in OffsetFetch. */
function describeGroup(
  { operations, access }: RequestContext,
  groupId: string,
  requested: readonly RequestedPartitions[] | null,
  done: (result: GroupResult) => void,
): void {
  const denial = access.check(actions.describeGroup(groupId));
  if (denial !== undefined) {
    done({ groupId, topics: [], ...outcomeOf(denial) });
    return;
  }
  operations.groups.send('describeShareOffsets', { groupId }, (described) => {
    if (!described.ok && described.error.error !== 'group-id-not-found')
      return done({ groupId, topics: [], ...groupErrorOf(described.error) });
    const byTopic = new Map<string, Map<number, DescribedShareOffset>>();
    for (const each of described.ok ? described.value : [])
      byTopic.set(each.topic, (byTopic.get(each.topic) ?? new Map()).set(each.partition, each));
    const stored = Array.from(byTopic, ([name, offsets]) => ({ name, partitions: [...offsets.keys()] }));
    mapBounded<RequestedPartitions, TopicResult>(
      requested ?? stored.filter(({ name }) => access.allows(actions.describeTopic(name))),
      (topic, onTopic) => {
        const hidden = access.check(actions.describeTopic(topic.name));
        if (hidden === undefined) describeTopic(operations, groupId, topic, byTopic.get(topic.name) ?? new Map(), onTopic);
        else onTopic(deniedTopic(topic, hidden));
      },
      (topics) => done({ groupId, topics, errorCode: 0 }),
    );
  });
}

function deniedTopic({ name, partitions }: RequestedPartitions, denial: Failure): TopicResult {
  const unknown = { startOffset: -1, leaderEpoch: -1, ...outcomeOf(denial) };
  return {
    topicName: name,
    topicId: noTopicId,
    partitions: partitions.map((partitionIndex) => ({ partitionIndex, ...unknown })),
  };
}

/** The lag is unknown (-1) for a partition without a start offset or without a leader. */
function describeTopic(
  { leaders, routing }: Operations,
  groupId: string,
  { name, partitions }: RequestedPartitions,
  offsets: TopicOffsets,
  done: (result: TopicResult) => void,
): void {
  const respond = (ends: ReadonlyMap<number, number>) =>
    done({
      topicName: name,
      topicId: routing.topic(name)?.topicId ?? noTopicId,
      partitions: partitions.map((partitionIndex) => {
        const { startOffset = -1, leaderEpoch = -1, finishedCount = 0 } = offsets.get(partitionIndex) ?? {};
        const end = ends.get(partitionIndex);
        const lag = end === undefined ? -1 : Math.max(0, end - startOffset - finishedCount);
        return { partitionIndex, startOffset, leaderEpoch, lag, errorCode: 0 };
      }),
    });
  const started = partitions.filter((partition) => offsets.has(partition));
  if (started.length === 0) {
    respond(new Map());
    return;
  }
  const isolation = routing.view.groupConfigOf(groupId).shareIsolationLevel;
  listOffsets(leaders, { topic: name, partitions: started, at: { at: 'end' }, isolation }, (listed) => {
    const ends = listed.ok ? listed.value.offsets : [];
    respond(new Map(ends.flatMap(({ partition, result }) => (result.ok ? [[partition, result.value.offset] as const] : []))));
  });
}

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
      const details = { group: request.groupId, topics: names };
      access.recordChange('delete-offsets', details, deleted.ok ? undefined : deleted.error.error);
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
