import type { TopicId } from '../../../model/ids.js';
import { failed, ok, type Result } from '../../../model/result.js';
import { actions } from '../../../model/security/actions.js';
import { kafkaErrors } from '../../../wire/kafka/error-codes.js';
import { type Decoded, type Encodable, noTopicId } from '../../../wire/kafka/field.js';
import { offsetFetch } from '../../../wire/kafka/schema/09-offset-fetch.js';
import { type FetchedTopic, type FetchOffsets, fetchOffsets } from '../../operations/fetch-offsets.js';
import { gatherBounded } from '../../operations/map-bounded.js';
import type { PartitionError } from '../../operations/partition-requests.js';
import { AuthorizedItems, topicDenial } from './authorized.js';
import { distinct, distinctPartitions } from './distinct.js';
import { groupCode, topicForResponse, topicFromRequest } from './group-codes.js';
import { apiHandler, type RequestContext } from './handler.js';
import { findDuplicates } from './outcome.js';

const groupErrorFrom = 2;
const groupsFrom = 8;
const topicIdsFrom = 10;

type Request = Decoded<typeof offsetFetch.request.fields>;
type Fetched = Result<readonly FetchedTopic[], { readonly error: PartitionError }>;
type GroupResponse = NonNullable<Encodable<typeof offsetFetch.response.fields>['groups']>[number];

export const offsetFetchHandler = apiHandler(offsetFetch, (context, request, respond, version) => {
  if (version >= groupsFrom) {
    fetchGroups(context, request, version, (groups) => respond({ groups }));
    return;
  }
  // Versions 0 and 1 have no null topic list, so they cannot request all topics.
  const requested = {
    groupId: request.groupId,
    topics: topicsIn(request.topics, version),
    requiresStable: request.requireStable,
  };
  gatherBounded<FetchOffsets, Fetched>(
    [requested],
    (group, done) => fetchAllowed(context, group, done),
    ([fetched]) => {
      const { topics, errorCode } = groupResponse(fetched as Fetched);
      const fitsGroupErrorCode = errorCode === 0 || version >= groupErrorFrom;
      respond({ errorCode, topics: fitsGroupErrorCode ? topics : topicsWithError(requested.topics ?? [], errorCode) });
    },
  );
});

const duplicateGroup = { topics: [], errorCode: kafkaErrors.INVALID_REQUEST.code };

function fetchGroups(
  context: RequestContext,
  { groups, requireStable }: Request,
  version: number,
  done: (groups: readonly GroupResponse[]) => void,
): void {
  const duplicates = findDuplicates(groups.map(({ groupId }) => groupId));
  gatherBounded<Request['groups'][number], GroupResponse>(
    distinct(groups, ({ groupId }) => groupId),
    ({ groupId, memberId, memberEpoch, topics }, report) => {
      const member = memberId || memberEpoch >= 0 ? { memberId: memberId ?? '', memberEpoch } : undefined;
      const requested = { groupId, member, topics: topicsIn(topics, version), requiresStable: requireStable };
      if (duplicates.has(groupId)) report({ groupId, ...duplicateGroup });
      else fetchAllowed(context, requested, (fetched) => report({ groupId, ...groupResponse(fetched) }));
    },
    done,
  );
}

/** A request for all topics gets only those that the client may describe. */
function fetchAllowed(context: RequestContext, request: FetchOffsets, done: (fetched: Fetched) => void): void {
  const { operations, access } = context;
  const denial = access.check(actions.describeGroup(request.groupId));
  if (denial !== undefined) {
    done(failed(denial));
    return;
  }
  const topics =
    request.topics && new AuthorizedItems(request.topics, (topic) => topicDenial(context, actions.describeTopic, topic));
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

function topicsIn(
  topics: readonly { readonly name: string; readonly topicId?: TopicId; readonly partitionIndexes: readonly number[] }[] | null,
  version: number,
): FetchOffsets['topics'] {
  if (topics === null) return undefined;
  const requested = topics.map(({ name, topicId = noTopicId, partitionIndexes: partitions }) => {
    return { ...topicFromRequest({ name, topicId }, version, topicIdsFrom), partitions };
  });
  return distinctPartitions(requested);
}

function groupResponse(fetched: Fetched) {
  if (!fetched.ok) return { topics: [], errorCode: groupCode(fetched.error.error) };
  const topics = fetched.value.map((topic) => ({
    ...topicForResponse(topic),
    partitions: topic.partitions.map(partitionResponse),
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
