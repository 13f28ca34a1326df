import type { Random } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import { topicNameLengthMax } from '../../model/topic-name.js';
import { kafkaErrors } from '../../wire/kafka/error-codes.js';
import { type FetchRequest, type FetchResponse, FetchSession, sessionSizeOf, type TopicRequest } from './fetch-session.js';

// Incremental fetch sessions (KIP-227). A client that sends a full fetch request gets a session. After that, requests and
// responses carry only what has changed. The session epoch in a request says what kind it is:
//
// ```text
//  0         Full request. Closes the session it names, if any, and creates a new one if there is capacity.
// -1         Full request that creates no session. Versions that predate sessions also use this value.
//  1, 2, …   Incremental request. Rejected unless the session is at this epoch; the client then restarts with 0.
// ```
//
// A session belongs to the gateway thread that created it. The client may continue it over another connection. If the kernel
// assigns that connection to another thread, the session is unknown there and the client starts a new one, as after a broker
// restart. Session ids are random, so a collision with another client's session at the same epoch is possible but very
// unlikely. Only the principal that opened a session can continue or close it, because its responses list its topics.

/** A session idle for this long can be evicted for any new one. A session older than this can be evicted for a larger one. */
const evictionMs = 120_000;
const epochMax = 0x7fffffff;
const [initialEpoch, finalEpoch] = [0, -1];

export interface FetchSessionsLimits {
  readonly countMax: number;
  /** Fetches of fewer partitions get no session. They remain full requests, which the fast path can handle (fast-path.ts). */
  readonly partitionsMin: number;
  /** Limit on the estimated memory of all sessions, in bytes. */
  readonly sizeMax: number;
}

/** A fetch request resolved against its session: the partitions to read and how to build the response. */
export interface FetchContext {
  readonly topics: readonly TopicRequest[];
  /** Builds the response from the results for `topics`, in the same order. Call it only once. */
  buildResponse(responses: FetchResponse['responses'], nowMs: number): FetchResponse;
}

/** The fetch session cache of one gateway thread. Owned by that thread's Kafka server. */
export class FetchSessions {
  readonly #limits: FetchSessionsLimits;
  readonly #random: Random;
  /** Ordered from least to most recently used. */
  readonly #sessions = new Map<number, FetchSession>();
  #size = 0;

  constructor(limits: FetchSessionsLimits, random: Random) {
    this.#limits = limits;
    this.#random = random;
  }

  get count(): number {
    return this.#sessions.size;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * Resolves a request against its session, or returns a Kafka error code. Requests for one session must be passed in
   * order.
   */
  resolve(request: FetchRequest, isById: boolean, nowMs: number, owner = ''): Result<FetchContext, number> {
    const { sessionId, sessionEpoch, topics } = request;
    const found = this.#sessions.get(sessionId);
    const session = found?.owner === owner ? found : undefined;
    if (sessionEpoch !== initialEpoch && sessionEpoch !== finalEpoch)
      return this.#continueSession(session, request, isById, nowMs);
    this.#close(session);
    return ok(sessionEpoch === finalEpoch ? sessionlessContext(topics) : this.#newSessionContext(topics, isById, owner));
  }

  #newSessionContext(topics: readonly TopicRequest[], isById: boolean, owner: string): FetchContext {
    return {
      topics,
      buildResponse: (responses, nowMs) => {
        const session = this.#open(topics, isById, nowMs, owner);
        session?.recordSent(responses);
        return { sessionId: session?.id ?? 0, responses };
      },
    };
  }

  /** Returns `undefined` if the fetch is too small or the cache is full. The client then keeps sending full requests. */
  #open(topics: readonly TopicRequest[], isById: boolean, nowMs: number, owner: string): FetchSession | undefined {
    const partitionsCount = topics.reduce((sum, { partitions }) => sum + partitions.length, 0);
    if (partitionsCount < Math.max(1, this.#limits.partitionsMin) || hasOverlongName(topics)) return undefined;
    if (!this.#ensureCapacity(sessionSizeOf(topics), nowMs)) return undefined;
    const session = new FetchSession(this.#newId(), isById, nowMs, owner);
    session.addOrUpdate(topics);
    this.#sessions.set(session.id, session);
    this.#size += session.size;
    return session;
  }

  #newId(): number {
    const [a = 0, b = 0, c = 0, d = 0] = this.#random.bytes(4);
    const id = ((a & 0x7f) << 24) | (b << 16) | (c << 8) | d;
    return id === 0 || this.#sessions.has(id) ? this.#newId() : id;
  }

  #continueSession(
    session: FetchSession | undefined,
    request: FetchRequest,
    isById: boolean,
    nowMs: number,
  ): Result<FetchContext, number> {
    if (session === undefined) return failed(kafkaErrors.FETCH_SESSION_ID_NOT_FOUND.code);
    if (session.epoch !== request.sessionEpoch) return failed(kafkaErrors.INVALID_FETCH_SESSION_EPOCH.code);
    if (session.isById !== isById) return failed(kafkaErrors.FETCH_SESSION_TOPIC_ID_ERROR.code);
    if (!this.#applyChanges(session, request, nowMs)) return failed(kafkaErrors.FETCH_SESSION_ID_NOT_FOUND.code);
    if (session.isEmpty) {
      this.#close(session);
      return ok(sessionlessContext([]));
    }
    const epoch = epochAfter(session.epoch);
    session.epoch = epoch;
    return ok({ topics: session.toFullRequest(), buildResponse: (responses) => incrementalResponse(session, epoch, responses) });
  }

  /** Applies the request's changes to the session. Returns false, and closes the session, if it no longer fits in the cache. */
  #applyChanges(session: FetchSession, { topics, forgottenTopicsData }: FetchRequest, nowMs: number): boolean {
    this.#sessions.delete(session.id);
    this.#size -= session.size;
    if (hasOverlongName(topics)) return false;
    session.forget(forgottenTopicsData);
    session.addOrUpdate(topics);
    session.usedMs = nowMs;
    if (!this.#ensureCapacity(session.size, nowMs)) return false;
    this.#sessions.set(session.id, session);
    this.#size += session.size;
    return true;
  }

  #close(session: FetchSession | undefined): void {
    if (session !== undefined && this.#sessions.delete(session.id)) this.#size -= session.size;
  }

  /** Makes space for a session of `size` bytes, evicting others if necessary. Evicts nothing if that would not free enough. */
  #ensureCapacity(size: number, nowMs: number): boolean {
    const { countMax, sizeMax } = this.#limits;
    if (countMax === 0 || size > sizeMax) return false;
    let [count, used] = [this.#sessions.size, this.#size];
    const fits = () => count < countMax && used + size <= sizeMax;
    if (fits()) return true;
    const evicted: FetchSession[] = [];
    for (const session of this.#evictionCandidates(size, nowMs)) {
      evicted.push(session);
      count -= 1;
      used -= session.size;
      if (fits()) break;
    }
    if (!fits()) return false;
    for (const session of evicted) this.#close(session);
    return true;
  }

  /**
   * Evictable sessions in eviction order: idle sessions, longest idle first, then old sessions smaller than `size`,
   * smallest first.
   */
  #evictionCandidates(size: number, nowMs: number): readonly FetchSession[] {
    const all = [...this.#sessions.values()];
    const isIdle = ({ usedMs }: FetchSession) => nowMs - usedMs > evictionMs;
    const smaller = all.filter((each) => !isIdle(each) && each.size < size && nowMs - each.createdMs > evictionMs);
    return [...all.filter(isIdle), ...smaller.sort((one, other) => one.size - other.size)];
  }
}

/** A session could otherwise collect long names that all have the same hash, and every fetch would look each of them up. */
function hasOverlongName(topics: readonly TopicRequest[]): boolean {
  return topics.some(({ topic }) => topic.length > topicNameLengthMax);
}

export function epochAfter(epoch: number): number {
  return epoch === epochMax ? 1 : epoch + 1;
}

function sessionlessContext(topics: readonly TopicRequest[]): FetchContext {
  return { topics, buildResponse: (responses) => ({ sessionId: 0, responses }) };
}

function incrementalResponse(session: FetchSession, epoch: number, responses: FetchResponse['responses']): FetchResponse {
  // A later request has overtaken this one, so the broker could not know the client's state after both responses.
  if (session.epoch !== epoch) {
    return { errorCode: kafkaErrors.INVALID_FETCH_SESSION_EPOCH.code, sessionId: session.id, responses: [] };
  }
  const changed = session.changesIn(responses);
  session.recordSent(changed);
  return { sessionId: session.id, responses: changed };
}
