import { mapNested } from '@millrace/common/stepwise';
import type { Failure } from '@millrace/protocol/errors';
import { noTopicId } from '@millrace/protocol/kafka/field';
import { describeShareGroupOffsets } from '@millrace/protocol/kafka/schema/90-describe-share-group-offsets';
import { actions } from '@millrace/protocol/security/actions';
import type { DescribedShareOffset } from '../../../model/groups/share-requests.js';
import { listOffsets } from '../../operations/list-offsets.js';
import { gatherBounded, mapBounded } from '../../operations/map-bounded.js';
import type { Operations } from '../../operations/operations.js';
import { distinct, distinctPartitions, type RequestedPartitions } from './distinct.js';
import { groupErrorOf } from './group-codes.js';
import { apiHandler, type RequestContext } from './handler.js';
import { outcomeOf } from './outcome.js';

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
