// The schemas of the calls of a proxy connection that go to a group coordinator.

import { parseScope } from '@millrace/protocol/security/token-limits';
import type { CommitGroupOffsets, FetchGroupOffsets, ForwardedOperation, GroupOffset } from '../../model/groups/group-calls.js';
import { groupErrors } from '../../model/groups/group-errors.js';
import type { GroupOperations, GroupRejection, ListedGroup, SkipRecordRequest } from '../../model/groups/group-requests.js';
import { type CommitProgressRequest, type NextRequest, progressProblem } from '../../model/groups/request-progress.js';
import {
  archiveCauses,
  type PageSummary,
  type ParkedPage,
  pageLimits,
  type ShareState,
  type UnfinishedRange,
} from '../../model/groups/share-requests.js';
import {
  anyText,
  array,
  between,
  boolean,
  type CallTable,
  count,
  integer,
  keyIn,
  matches,
  nothing,
  object,
  offset,
  oneOf,
  optional,
  partitionName,
  refine,
  result,
  type Schema,
  text,
  topicId,
  typed,
  unchecked,
} from '../../rpc/schema.js';
import { deliveredRange } from './share-calls.js';

/** For values that the coordinator stores as they are. It validates the values that are only declared as `integer`. */
const int32 = between(0, 2 ** 31 - 1);
/** An unpaired surrogate would not survive the round trip through the log. */
const name = refine(text, (value) => !/\p{Surrogate}/u.test(value));

const group = { groupId: name };
const member = { memberId: name, memberEpoch: integer };
const client = { clientId: text, clientHost: text };
const partitions = { topicId, partitions: array(count) };
const assignment = array(object({ ...partitions, topic: text }));
const heartbeat = typed<GroupOperations['consumerHeartbeat']['request']>({
  ...group,
  ...member,
  ...client,
  instanceId: optional(name),
  rackId: optional(text),
  topics: optional(array(text)),
  regex: optional(text),
  principal: optional(
    typed({
      name: text,
      host: text,
      scope: optional(refine(unchecked, (value) => parseScope(value).ok)),
      isKafkaAnonymous: optional(boolean),
      subject: unchecked,
      visitor: unchecked,
      tokenId: unchecked,
      expiresAtMs: unchecked,
    }),
  ),
  assignor: optional(text),
  rebalanceTimeoutMs: optional(integer),
  sessionTimeoutMs: optional(int32),
  owned: optional(array(typed(partitions))),
});
const heartbeatResult = typed<GroupOperations['consumerHeartbeat']['response']>({
  ...member,
  heartbeatIntervalMs: count,
  sessionTimeoutMs: count,
  assignment: optional(assignment),
});
const summary = { ...group, type: anyText, state: anyText, protocolType: unchecked };

const shareOffset = { ...partitionName, topic: text, startOffset: offset };
const unfinishedRange = refine(
  typed<UnfinishedRange>({
    ...deliveredRange,
    deliveryCount: int32,
    delayMs: optional(int32),
    archiveCause: optional(oneOf(...archiveCauses)),
    error: optional(text),
  }),
  ({ first, last }) => matches(int32, last - first + 1),
);
const shareState = typed<ShareState>({
  nextOffset: offset,
  unfinished: array(unfinishedRange),
  leaderEpoch: optional(int32),
  writtenAtMs: optional(count),
  reclaimMs: optional(int32),
});
const pageId = between(1, 2 ** 31 - 1);
const pageSummary = refine(array(count), ({ length }) => length === 3) as Schema<PageSummary>;

const next = optional(typed<NextRequest>({ offset, leaderEpoch: optional(int32) }));

const operations: CallTable<Pick<GroupOperations, ForwardedOperation>> = {
  consumerHeartbeat: { request: heartbeat, response: heartbeatResult },
  shareHeartbeat: { request: heartbeat, response: heartbeatResult },
  awaitChange: { request: typed({ ...group, ...member, waitMs: count }), response: typed({ isChanged: boolean }) },
  overview: {
    request: typed(group),
    response: typed({
      ...summary,
      assignor: text,
      groupEpoch: unchecked,
      assignmentEpoch: unchecked,
      members: array(
        typed({
          ...member,
          ...client,
          instanceId: optional(text),
          assignment,
          rackId: unchecked,
          topics: unchecked,
          regex: unchecked,
          isClassic: unchecked,
          targetAssignment: unchecked,
        }),
      ),
    }),
  },
  deleteGroup: { request: typed(group), response: nothing },
  skipRecord: {
    request: refine(
      typed<SkipRecordRequest>({ ...group, ...partitionName, topic: text, committedOffset: offset, nextOffset: offset }),
      ({ committedOffset, nextOffset }) => nextOffset > committedOffset,
    ),
    response: typed({ foundOffset: optional(offset), removedMembers: array(text) }),
  },
  commitProgress: {
    request: refine(
      typed<CommitProgressRequest>({
        ...group,
        memberId: text,
        serverId: text,
        timeoutMs: count,
        topic: text,
        topicId,
        partitions: array(typed({ partition: count, next, running: array(offset), finished: array(offset) })),
      }),
      (request) => progressProblem(request) === undefined,
    ),
    response: typed({
      partitions: array(typed({ next, abandoned: array(offset), elsewhereCount: count, lost: array(offset) })),
      isMember: boolean,
    }),
  },
  describeShareOffsets: {
    request: typed(group),
    response: array(
      typed({
        ...shareOffset,
        leaderEpoch: unchecked,
        finishedCount: count,
        dueOffset: offset,
        postponedCount: count,
        archivingCount: count,
      }),
    ),
  },
  alterShareOffsets: {
    request: typed({ ...group, offsets: array(typed(shareOffset)), isOnlyMissing: optional(oneOf(true)) }),
    response: nothing,
  },
  openShareState: {
    request: typed({ ...group, ...partitionName, leaderEpoch: int32 }),
    response: typed({ stateEpoch: count, state: optional(shareState), pages: array(pageSummary) }),
  },
  readSharePage: { request: typed({ ...group, ...partitionName, stateEpoch: count, id: pageId }), response: shareState },
  writeShareState: {
    request: typed({
      ...group,
      ...partitionName,
      stateEpoch: count,
      version: count,
      state: shareState,
      parked: optional(array(typed<ParkedPage>({ id: pageId, state: shareState }), pageLimits.perWriteMax)),
      unparkedIds: optional(array(pageId)),
    }),
    response: nothing,
  },
};

const rejection = typed<GroupRejection>({ error: keyIn(groupErrors), message: optional(text), memberId: unchecked });

/** The response to an operation is the coordinator's result, even if that is a rejection. */
export const groupOperationCalls = Object.fromEntries(
  Object.entries(operations).map(([name, { request, response }]) => [
    name,
    { request, response: result<unknown, GroupRejection>(response, rejection) },
  ]),
);

const offsets = array(
  typed<GroupOffset>({ topic: text, partition: count, offset: offset, leaderEpoch: optional(count), metadata: optional(text) }),
);
const producer = object({ transactionalId: text, producerId: integer, producerEpoch: integer });
const commit = typed<CommitGroupOffsets>({ ...group, offsets, member: optional(typed(member)), producer: optional(producer) });
const fetch = typed<FetchGroupOffsets>({
  ...group,
  topics: optional(array(typed({ topic: text, partitions: optional(array(count)) }))),
  allowsUnstable: optional(boolean),
});

export const groupCalls = {
  listGroups: {
    request: object({ request: object({ partition: count, topic: optional(text), isActive: optional(boolean) }) }),
    response: array(typed<ListedGroup>(summary)),
  },
  commitOffsets: { request: object({ request: commit }), response: nothing },
  fetchOffsets: { request: object({ request: fetch }), response: offsets },
};
