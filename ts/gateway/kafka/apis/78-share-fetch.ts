import { failed } from '@millrace/common/result';
import type { Decoded } from '@millrace/protocol/kafka/field';
import { shareFetch } from '@millrace/protocol/kafka/schema/78-share-fetch';
import { actions } from '@millrace/protocol/security/actions';
import {
  type FetchedShare,
  partitionKeyOf,
  type SharedPartition,
  type ShareFetchRequest,
} from '../../../model/groups/share-records.js';
import { type ShareSession, shareSessionEpochs } from '../share-sessions.js';
import { AuthorizedItems } from './authorized.js';
import { apiHandler, type RequestContext } from './handler.js';
import { outcomeOf } from './outcome.js';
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

type Request = Decoded<(typeof shareFetch)['request']['fields']>;

const recordLimitMode = 1;
const noop = () => undefined;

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
      const acquisitionLockTimeoutMs = context.operations.routing.view.groupConfigOf(
        member.value.groupId,
      ).shareRecordLockDurationMs;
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

/** Fetches the partitions that the client may read. A denial ends the wait, also one that begins during it. */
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
