import { failed, ok, type Result } from '@millrace/common/result';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { Decoded, Encodable } from '@millrace/protocol/kafka/field';
import { encodeRequest, readRequestHeader } from '@millrace/protocol/kafka/frames';
import { Reader } from '@millrace/protocol/kafka/reader';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { topicNameLengthMax } from '@millrace/protocol/topic-name';
import type { FastPath, SessionFetch } from '../../native/fast-path.js';

type FetchRequest = Decoded<typeof fetch.request.fields>;
type FetchResponse = Encodable<typeof fetch.response.fields>;
export type TopicRequest = FetchRequest['topics'][number];
export type PartitionRequest = TopicRequest['partitions'][number];
export type TopicResponse = FetchResponse['responses'][number];
export type PartitionResponse = TopicResponse['partitions'][number];

const initialEpoch = 0;
const finalEpoch = -1;
const sizePrefixLength = 4;
const notFound = failed(kafkaErrors.FETCH_SESSION_ID_NOT_FOUND.code);

/** A fetch request resolved against its session: the partitions to read and how to build the response. */
interface FetchContext {
  readonly topics: readonly TopicRequest[];
  /** Builds the response from the results for `topics`, in the same order. Call it only once. */
  buildResponse(responses: readonly TopicResponse[]): FetchResponse;
}

/**
 * TypeScript's access to a connection's fetch session (KIP-227). Native code serves most fetches by itself, and keeps the
 * session and its rules (native/src/fast_path/fetch_sessions.rs). Each request of a session may therefore be served by either
 * side.
 */
export class FetchSession {
  readonly #fastPath: FastPath;
  readonly #connection: number;

  constructor(fastPath: FastPath, connection: number) {
    this.#fastPath = fastPath;
    this.#connection = connection;
  }

  /** Returns a Kafka error code if the session rejects the request. A full request opens its session only with its response. */
  resolve(request: FetchRequest, version: number): Result<FetchContext, number> {
    if (request.sessionEpoch === initialEpoch || request.sessionEpoch === finalEpoch)
      return ok({ topics: request.topics, buildResponse: (responses) => this.#fullResponse(request, version, responses) });
    const accepted = this.#accept(request, version);
    if (!accepted.ok) return accepted;
    const reader = new Reader(accepted.value.frame);
    readRequestHeader(reader);
    const { topics } = fetch.request.decode(version, reader);
    return ok({ topics, buildResponse: (responses) => this.#recordResponse(accepted.value, responses) });
  }

  #fullResponse(request: FetchRequest, version: number, responses: readonly TopicResponse[]): FetchResponse {
    if (request.sessionEpoch === finalEpoch && request.sessionId === 0) return { sessionId: 0, responses };
    const accepted = this.#accept(request, version);
    return accepted.ok ? this.#recordResponse(accepted.value, responses) : { sessionId: 0, responses };
  }

  #accept(request: FetchRequest, version: number): Result<SessionFetch, number> {
    const { sessionId, sessionEpoch, topics, forgottenTopicsData } = request;
    // A long name that is not valid UTF-8 grows when it is decoded, and might not be encodable again.
    const hasOverlongName = [...topics, ...forgottenTopicsData].some(({ topic }) => topic.length > topicNameLengthMax);
    if (hasOverlongName) return notFound;
    // The session ignores the wait time and the sizes.
    const changes = { maxWaitMs: 0, minBytes: 0, sessionId, sessionEpoch, topics, forgottenTopicsData };
    const { bytes } = encodeRequest(fetch, version, { correlationId: 0, clientId: null }, changes);
    return this.#fastPath.acceptFetch(this.#connection, bytes.subarray(sizePrefixLength));
  }

  /** Leaves out the partitions that have nothing new for the client. */
  #recordResponse(accepted: SessionFetch, responses: readonly TopicResponse[]): FetchResponse {
    const { sessionId } = accepted;
    const all = responses.flatMap(({ partitions }) => partitions);
    if (sessionId === 0 || all.length === 0) return { sessionId, responses };
    const indexes = this.#fastPath.recordFetchResponse(this.#connection, accepted, Float64Array.from(all.flatMap(reportOf)));
    const unchanged = new Set(indexes.map((index) => all[index]));
    const changed = responses.map((topic) => ({ ...topic, partitions: topic.partitions.filter((each) => !unchanged.has(each)) }));
    return { sessionId, responses: changed.filter(({ partitions }) => partitions.length > 0) };
  }
}

/** The fields of native code's `PartitionReport`. */
function reportOf(response: PartitionResponse): readonly number[] {
  const { errorCode, highWatermark, logStartOffset = -1, records, divergingEpoch, preferredReadReplica = -1 } = response;
  const recordsSize = records instanceof Uint8Array ? records.length : (records?.size ?? 0);
  const hasContent = errorCode !== 0 || recordsSize > 0 || divergingEpoch !== undefined || preferredReadReplica >= 0;
  return [highWatermark, logStartOffset, hasContent ? 1 : 0];
}
