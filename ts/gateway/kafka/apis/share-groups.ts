// Handlers of the APIs that the members of a share group use, and its description.

import { failed, type Result } from '@millrace/common/result';
import { type Decoded, mapLazily } from '@millrace/protocol/kafka/field';
import {
  shareAcknowledge,
  shareFetch,
  shareGroupDescribe,
  shareGroupHeartbeat,
} from '@millrace/protocol/kafka/schema/share-groups';
import { actions } from '@millrace/protocol/security/actions';
import type { DescribedModernGroup } from '../../../model/groups/group-members.js';
import {
  type FetchedShare,
  partitionKeyOf,
  type SharedPartition,
  type ShareFetchRequest,
} from '../../../model/groups/share-records.js';
import { gatherBounded } from '../../requests/map-bounded.js';
import { type ShareSession, shareSessionEpochs } from '../share-sessions.js';
import { AuthorizedItems } from './authorized.js';
import { distinct } from './distinct.js';
import { describeModernGroup, withGroupOperations } from './group-access.js';
import { emptyIdError, formatClientHost, groupErrorOf, orUndefined } from './group-codes.js';
import { apiHandler, type Outcome, outcomeOf, type RequestContext } from './handler.js';
import {
  type Acknowledged,
  acknowledge,
  byTopic,
  invalidRequest,
  memberOf,
  partitionsIn,
  readDenials,
  sessionError,
  shareErrorOf,
} from './share-requests.js';

export const shareGroupHeartbeatHandler = apiHandler(shareGroupHeartbeat, (context, request, respond) => {
  const { groupId, memberId, memberEpoch, rackId, subscribedTopicNames } = request;
  if (groupId === '') return respond(emptyIdError('GroupId'));
  const client = {
    clientId: context.clientId ?? '',
    clientHost: formatClientHost(context.clientHost),
    rackId: orUndefined(rackId),
  };
  const heartbeat = { groupId, memberId, memberEpoch, ...client, topics: orUndefined(subscribedTopicNames) };
  context.operations.groups.send('shareHeartbeat', heartbeat, (response) => {
    if (!response.ok) return respond(groupErrorOf(response.error));
    const { assignment, sessionTimeoutMs: _sessionTimeoutMs, ...member } = response.value;
    respond({ errorCode: 0, ...member, assignment: assignment === undefined ? null : { topicPartitions: assignment } });
  });
});

export const shareGroupDescribeHandler = apiHandler(shareGroupDescribe, function* (context, request, respond) {
  const { items: groupIds } = yield* distinct(request.groupIds, (groupId) => groupId);
  gatherBounded<string, ReturnType<typeof groupResponse>>(
    groupIds,
    (groupId, done) => describeModernGroup(context, { groupId, type: 'share' }, (each) => done(groupResponse(groupId, each))),
    (groups) =>
      respond({
        groups: mapLazily(groups, (each) => withGroupOperations(context.access, request.includeAuthorizedOperations, each)),
      }),
  );
});

function groupResponse(groupId: string, described: Result<DescribedModernGroup, Outcome>) {
  if (!described.ok) return { groupId, members: [], ...described.error };
  const { state: groupState, groupEpoch, assignmentEpoch, assignor: assignorName } = described.value;
  const members = described.value.members.map(({ rackId = null, topics, assignment, ...member }) => ({
    ...member,
    rackId,
    subscribedTopicNames: topics,
    assignment: { topicPartitions: assignment.map((each) => ({ ...each, topicName: each.topic })) },
  }));
  return { errorCode: 0, groupId, groupState, groupEpoch, assignmentEpoch, assignorName, members };
}

type Request = Decoded<(typeof shareFetch)['request']['fields']>;

const recordLimitMode = 1;
const noop = () => undefined;

const lockMsOf = ({ operations }: RequestContext, { groupId }: ShareSession['member']) =>
  operations.routing.view.groupConfigOf(groupId).shareRecordLockDurationMs;

export const shareFetchHandler = apiHandler(shareFetch, (context, request, respond) => {
  const start = (): (() => void) | undefined => {
    const { shareSessionEpoch: epoch, forgottenTopicsData } = request;
    const member = memberOf(request);
    if (!member.ok) return void respond(invalidRequest(member.error));
    const added = partitionsIn(request);
    if (epoch === shareSessionEpochs.open && added.some(({ batches }) => batches.length > 0))
      return void respond(invalidRequest('A request that opens a share session cannot acknowledge records.'));
    const forgotten = forgottenTopicsData.flatMap(({ topicId, partitions }) =>
      partitions.map((partition) => ({ topicId, partition })),
    );
    const session = context.shareSessions.resolve(member.value, epoch, { added, forgotten });
    if (!session.ok) return void respond(sessionError(session.error));
    return acknowledgeAndFetch(context, session.value, request, (acknowledged, fetched) => {
      // The ACLs may have changed while the fetch waited. The locks of records that are not sent expire.
      const denial = context.access.check(actions.joinGroup(member.value.groupId));
      if (denial !== undefined) return respond({ ...outcomeOf(denial), responses: [], nodeEndpoints: [] });
      const size = fetched.reduce((sum, { result }) => sum + (result.ok ? result.value.batches.length : 0), 0);
      context.throttle?.quota.charge('consumer_byte_rate', size);
      const acquisitionLockTimeoutMs = lockMsOf(context, member.value);
      respond({ errorCode: 0, acquisitionLockTimeoutMs, ...byTopic(context, partitionResponses(acknowledged, fetched)) });
    });
  };
  context.runInOrder(() => start() ?? noop);
});

/** The fetch does not wait for the acknowledgements to become durable, but the response does. */
function acknowledgeAndFetch(
  context: RequestContext,
  session: ShareSession,
  request: Request,
  done: (acknowledged: readonly Acknowledged[], fetched: readonly FetchedShare[]) => void,
): () => void {
  const { maxRecords, maxBytes, maxWaitMs, shareAcquireMode, isRenewAck, shareSessionEpoch } = request;
  const isClosing = shareSessionEpoch === shareSessionEpochs.close;
  const quotaSizeMax = context.throttle?.fetchSizeMax ?? Number.POSITIVE_INFINITY;
  const fetches = !isClosing && !isRenewAck && maxRecords > 0 && quotaSizeMax > 0 && session.partitions.size > 0;
  let acknowledged: readonly Acknowledged[] | undefined;
  let fetched: readonly FetchedShare[] | undefined = fetches ? undefined : [];
  let stopWaiting: () => void = noop;
  const hasFailure = () => acknowledged?.some(({ failure }) => failure !== undefined) === true;
  acknowledge(context, session.member, request, (outcomes) => {
    acknowledged = outcomes;
    if (isClosing) session.end(() => done(outcomes, []));
    else if (fetched !== undefined) done(outcomes, fetched);
    else if (hasFailure()) stopWaiting();
  });
  if (!fetches) return noop;
  const limits = {
    recordsMax: maxRecords,
    isRecordsMaxStrict: shareAcquireMode === recordLimitMode,
    sizeMax: Math.min(maxBytes, quotaSizeMax),
  };
  const partitions = [...session.partitions.values()];
  const waitMs = hasFailure() ? 0 : maxWaitMs;
  stopWaiting = fetchAllowed(context, { ...session.member, ...limits, partitions, waitMs }, (result) => {
    fetched = result;
    session.onFetched(result);
    if (acknowledged !== undefined) done(acknowledged, result);
  });
  return stopWaiting;
}

/**
 * Fetches the partitions that the client may read. It does not wait for records if a partition is denied, and stops waiting if
 * an ACL change denies one.
 */
function fetchAllowed(
  context: RequestContext,
  request: ShareFetchRequest,
  done: (fetched: readonly FetchedShare[]) => void,
): () => void {
  const { access, operations } = context;
  if (!access.isEnforced) return operations.localShares.fetch(request, done);
  const { allowed: partitions, denied } = new AuthorizedItems(request.partitions, request.partitions.map(readDenials(context)));
  const topics = partitions.flatMap(({ topicId }) => operations.routing.view.topicById(topicId)?.name ?? []);
  const stopWatching = access.watch(
    () => [actions.joinGroup(request.groupId), ...topics.map(actions.consume)],
    () => stop(),
  );
  const waitMs = denied.length > 0 ? 0 : request.waitMs;
  const stop = operations.localShares.fetch({ ...request, partitions, waitMs }, (fetched) => {
    stopWatching();
    const denialOf = readDenials(context);
    const revoked = new AuthorizedItems(partitions, partitions.map(denialOf)).denied;
    const failures = [...denied, ...revoked].map(({ item, denial }) => ({ ...item, result: failed(denial) }));
    done([...fetched.filter((each) => denialOf(each) === undefined), ...failures]);
  });
  return stop;
}

const none = new Uint8Array(0);

/** The response has only the partitions with acknowledgements, records or an error. */
function partitionResponses(acknowledged: readonly Acknowledged[], fetched: readonly FetchedShare[]) {
  const failures = new Map(acknowledged.map((each) => [partitionKeyOf(each), each.failure]));
  const results = new Map(fetched.map((each) => [partitionKeyOf(each), each.result]));
  return [...acknowledged, ...fetched].map((key: SharedPartition) => {
    const result = results.get(partitionKeyOf(key));
    const { ranges = [], batches = none } = result?.ok === true ? result.value : {};
    const acknowledgeError = shareErrorOf(failures.get(partitionKeyOf(key)));
    const response = {
      ...shareErrorOf(result?.ok === false ? result.error : undefined),
      acknowledgeErrorCode: acknowledgeError.errorCode,
      acknowledgeErrorMessage: acknowledgeError.errorMessage,
      records: batches,
      acquiredRecords: ranges.map(({ first, last, deliveryCount }) => ({ firstOffset: first, lastOffset: last, deliveryCount })),
    };
    return [key, response] as const;
  });
}

export const shareAcknowledgeHandler = apiHandler(shareAcknowledge, (context, request, respond) => {
  const start = () => {
    const member = memberOf(request);
    if (!member.ok) return respond(invalidRequest(member.error));
    const session = context.shareSessions.resolve(member.value, request.shareSessionEpoch);
    if (!session.ok) return respond(sessionError(session.error));
    acknowledge(context, member.value, request, (outcomes) => {
      const acquisitionLockTimeoutMs = lockMsOf(context, member.value);
      const partitions = outcomes.map((each) => [each, shareErrorOf(each.failure)] as const);
      const finish = () => respond({ errorCode: 0, acquisitionLockTimeoutMs, ...byTopic(context, partitions) });
      if (request.shareSessionEpoch === shareSessionEpochs.close) session.value.end(finish);
      else finish();
    });
  };
  // Each request must carry the session's next epoch. A ShareFetch starts only once the connection's earlier responses are
  // sent, so this request must wait likewise, or it could overtake one and be rejected.
  context.runInOrder(() => {
    start();
    return () => undefined;
  });
});
