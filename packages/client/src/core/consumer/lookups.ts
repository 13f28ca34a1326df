import type { ListOffsetsRequest, ListOffsetsResponse } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { type Context, withRetries } from '../context.js';
import { connectionLost, fromTopicError, type MillraceError } from '../errors.js';
import { type IsolationOption, wireIsolation } from './isolation.js';
import { type StartPosition, startAt } from './positions.js';

export interface ListedOffset {
  readonly partition: number;
  readonly offset: number;
  /** Timestamp of the matching record. Set only when the offset was looked up by time. */
  readonly timestamp: number | undefined;
  readonly error: MillraceError | undefined;
}

/** Resolves `from` to an offset in each of the given partitions, or in all partitions if none are given. */
export async function listOffsets(
  context: Context,
  topic: string,
  from: StartPosition,
  partitions: readonly number[],
  options: IsolationOption,
): Promise<readonly ListedOffset[]> {
  const { offsets } = await requestOffsets(context, { topic, partitions, at: startAt(from), isolation: wireIsolation(options) });
  return offsets.map(({ partition, offset, timestampMs, error }) => ({
    partition,
    offset,
    timestamp: timestampMs ?? undefined,
    error: error === null ? undefined : fromTopicError(error, topic, partition),
  }));
}

/** The request is retried until the client's timeout. */
function requestOffsets(
  context: Context,
  request: Draft<ListOffsetsRequest> & { readonly topic: string },
): Promise<ListOffsetsResponse> {
  const { connection, recentTopics } = context;
  return withRetries(context, context.requestTimeoutMs, async (ms) => {
    const reply = await recentTopics.request(request.topic, () => connection.call({ listOffsets: request }, 'listOffsets', ms));
    // A node that is shutting down reports an error instead of waiting for a partition's leader. Retry on the next connection.
    if (connection.welcome === undefined && reply.offsets.some(({ error }) => error))
      throw connectionLost(connection.lastFailure);
    return reply;
  });
}
