// Handlers of the APIs for committed offsets.

import { failed, ok, type Result } from '@millrace/common/result';
import { mapNested, mapStepwise, type Stepwise } from '@millrace/common/stepwise';
import type { TopicId } from '@millrace/protocol/ids';
import { type Decoded, type Encodable, mapLazily, noTopicId } from '@millrace/protocol/kafka/field';
import { offsetCommit, offsetDelete, offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import { actions } from '@millrace/protocol/security/actions';
import { commitOffsets } from '../../operations/commit-offsets.js';
import { type FetchedTopic, type FetchOffsets, fetchOffsets } from '../../operations/fetch-offsets.js';
import { deleteOffsets } from '../../operations/group-offsets.js';
import type { PartitionError } from '../../operations/partition-requests.js';
import { gatherBounded } from '../../requests/map-bounded.js';
import { runInSteps } from '../../requests/queue.js';
import { AuthorizedItems, errorPerPartition, topicDenial } from './authorized.js';
import { distinct, distinctPartitions } from './distinct.js';
import { groupCode, orUndefined, partitionCodes, partitionCommitOf, topicForResponse, topicFromRequest } from './group-codes.js';
import { apiHandler, type RequestContext } from './handler.js';

/** The last version of OffsetCommit whose request has the field `retentionTimeMs`. */
const retentionUpTo = 4;
/** The first version of OffsetCommit whose clients understand the error GROUP_ID_NOT_FOUND. */
const knowsMissingGroupsFrom = 9;
/** The first version of OffsetCommit that identifies topics by ID instead of by name. */
const commitTopicIdsFrom = 10;

export const offsetCommitHandler = apiHandler(offsetCommit, function* (context, request, respond, version) {
  const topics = yield* mapNested(request.topics, function* (topic) {
    const { name, topicId } = topicFromRequest(topic, version, commitTopicIdsFrom);
    return { name, topicId, partitions: yield* mapStepwise(topic.partitions, partitionCommitOf) };
  });
  const hasRetention = version <= retentionUpTo && request.retentionTimeMs >= 0;
  const authorized = yield* AuthorizedItems.check(topics, (topic) => topicDenial(context, actions.consume, topic));
  const commit = {
    groupId: request.groupId,
    memberId: request.memberId,
    instanceId: orUndefined(request.groupInstanceId),
    generationId: request.generationIdOrMemberEpoch,
    retentionMs: hasRetention ? request.retentionTimeMs : undefined,
    supportsGroupIdNotFound: version >= knowsMissingGroupsFrom,
    topics: authorized.allowed,
  };
  yield* commitOffsets(context.operations, commit, (ofAllowed) => {
    const outcomes = authorized.merge(ofAllowed, errorPerPartition);
    respond({
      topics: mapLazily(topics, (topic, at) => ({
        ...topicForResponse(topic),
        partitions: partitionCodes(topic.partitions, outcomes[at]),
      })),
    });
  });
});

const groupErrorFrom = 2;
const groupsFrom = 8;
const fetchTopicIdsFrom = 10;

type Request = Decoded<typeof offsetFetch.request.fields>;
type Fetched = Result<readonly FetchedTopic[], { readonly error: PartitionError }>;
type GroupResponses = NonNullable<Encodable<typeof offsetFetch.response.fields>['groups']>;

export const offsetFetchHandler = apiHandler(offsetFetch, function* (context, request, respond, version) {
  if (version >= groupsFrom) {
    yield* fetchGroups(context, request, version, (groups) => respond({ groups }));
    return;
  }
  // Versions 0 and 1 have no null topic list, so they cannot request all topics.
  const requested = {
    groupId: request.groupId,
    topics: yield* topicsIn(request.topics, version),
    requiresStable: request.requireStable,
  };
  gatherBounded<FetchOffsets, Fetched>(
    [requested],
    (group, done) => runInSteps(fetchAllowed(context, group, done)),
    ([fetched]) => {
      const { topics, errorCode } = groupResponse(fetched as Fetched);
      const fitsGroupErrorCode = errorCode === 0 || version >= groupErrorFrom;
      respond({ errorCode, topics: fitsGroupErrorCode ? topics : topicsWithError(requested.topics ?? [], errorCode) });
    },
  );
});

const duplicateGroup = failed({ error: 'invalid-request' } as const);

function* fetchGroups(
  context: RequestContext,
  { groups, requireStable }: Request,
  version: number,
  done: (groups: GroupResponses) => void,
): Stepwise {
  const { items, duplicates } = yield* distinct(groups, ({ groupId }) => groupId);
  const requests = yield* mapNested(items, function* ({ groupId, memberId, memberEpoch, topics }) {
    const member = memberId || memberEpoch >= 0 ? { memberId: memberId ?? '', memberEpoch } : undefined;
    return { groupId, member, topics: yield* topicsIn(topics, version), requiresStable: requireStable };
  });
  gatherBounded<FetchOffsets, Fetched>(
    requests,
    (request, report) =>
      duplicates.has(request.groupId) ? report(duplicateGroup) : runInSteps(fetchAllowed(context, request, report)),
    (fetched) => done(mapLazily(requests, ({ groupId }, index) => ({ groupId, ...groupResponse(fetched[index] as Fetched) }))),
  );
}

/** A request for all topics gets only those that the client may describe. */
function* fetchAllowed(context: RequestContext, request: FetchOffsets, done: (fetched: Fetched) => void): Stepwise {
  const { operations, access } = context;
  const denial = access.check(actions.describeGroup(request.groupId));
  if (denial !== undefined) {
    done(failed(denial));
    return;
  }
  const topics =
    request.topics &&
    (yield* AuthorizedItems.check(request.topics, (topic) => topicDenial(context, actions.describeTopic, topic)));
  fetchOffsets(operations, { ...request, topics: topics?.allowed }, (fetched) => {
    if (!fetched.ok) return done(fetched);
    if (topics === undefined) return done(ok(fetched.value.filter(({ name }) => access.allows(actions.describeTopic(name)))));
    const merged = topics.merge(fetched.value, (topic, { error }) => ({
      ...topic,
      partitions: topic.partitions.map((partition) => ({ partition, committed: undefined, error })),
    }));
    done(ok(merged));
  });
}

function* topicsIn(
  topics: readonly { readonly name: string; readonly topicId?: TopicId; readonly partitionIndexes: readonly number[] }[] | null,
  version: number,
): Stepwise<FetchOffsets['topics']> {
  if (topics === null) return undefined;
  return yield* distinctPartitions(topics, ({ name, topicId = noTopicId, partitionIndexes: partitions }) => {
    return { ...topicFromRequest({ name, topicId }, version, fetchTopicIdsFrom), partitions };
  });
}

function groupResponse(fetched: Fetched) {
  if (!fetched.ok) return { topics: [], errorCode: groupCode(fetched.error.error) };
  const topics = mapLazily(fetched.value, (topic) => ({
    ...topicForResponse(topic),
    partitions: mapLazily(topic.partitions, partitionResponse),
  }));
  return { topics, errorCode: 0 };
}

const noCommittedOffset = { committedOffset: -1, committedLeaderEpoch: -1, metadata: '' } as const;

function partitionResponse({ partition, committed, error }: FetchedTopic['partitions'][number]) {
  const found =
    committed === undefined
      ? noCommittedOffset
      : { committedOffset: committed.offset, committedLeaderEpoch: committed.leaderEpoch ?? -1, metadata: committed.metadata };
  return { partitionIndex: partition, ...found, errorCode: groupCode(error) };
}

/** Versions 0 and 1 have no group-level error code, so the error is repeated for each partition. */
function topicsWithError(topics: NonNullable<FetchOffsets['topics']>, errorCode: number) {
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map((partitionIndex) => ({ partitionIndex, ...noCommittedOffset, errorCode })),
  }));
}

export const offsetDeleteHandler = apiHandler(offsetDelete, function* ({ operations, access }, { groupId, topics }, respond) {
  const requested = yield* mapStepwise(topics, ({ name, partitions }) => ({
    name,
    topicId: undefined,
    partitions: partitions.map(({ partitionIndex }) => ({ partition: partitionIndex })),
  }));
  const authorized = yield* AuthorizedItems.check(requested, ({ name }) => access.check(actions.consume(name)));
  yield* deleteOffsets(operations, { groupId, topics: authorized.allowed }, (deleted) => {
    const details = { group: groupId, topics: authorized.allowed.map(({ name }) => name) };
    access.recordChange('delete-offsets', details, deleted.ok ? undefined : deleted.error.error);
    if (!deleted.ok) return respond({ errorCode: groupCode(deleted.error.error), topics: [] });
    const errors = authorized.merge(deleted.value, errorPerPartition);
    const outcomes = mapLazily(requested, ({ name, partitions }, at) => ({
      name,
      partitions: partitionCodes(partitions, errors[at]),
    }));
    respond({ errorCode: 0, topics: outcomes });
  });
});
