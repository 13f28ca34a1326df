import { type FetchedShare, partitionKeyOf, type SharedPartition } from '../../../model/share-records.js';
import type { Decoded } from '../../../wire/kafka/field.js';
import { shareFetch } from '../../../wire/kafka/schema/78-share-fetch.js';
import { type ShareSession, shareSessionEpochs } from '../share-sessions.js';
import { apiHandler, type RequestContext } from './handler.js';
import {
  type Acknowledged,
  acknowledge,
  byTopic,
  invalidRequest,
  memberOf,
  partitionsIn,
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
  const fetches = !isClosing && !isRenewAck && maxRecords > 0 && session.partitions.size > 0;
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
  const limits = { recordsMax: maxRecords, isRecordsMaxStrict: shareAcquireMode === recordLimitMode, sizeMax: maxBytes };
  const partitions = [...session.partitions.values()];
  const waitMs = hasFailure() ? 0 : maxWaitMs;
  stopWaiting = context.operations.localShares.fetch({ ...session.member, ...limits, partitions, waitMs }, (result) => {
    fetched = result;
    session.onFetched(result);
    if (acknowledged !== undefined) done(acknowledged, result);
  });
  return stopWaiting;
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
