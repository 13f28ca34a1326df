import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { TopicId } from '../../model/ids.js';
import { kafkaErrors } from '../../wire/kafka/error-codes.js';
import { noTopicId } from '../../wire/kafka/field.js';
import { encodeRequest } from '../../wire/kafka/frames.js';
import { fetch } from '../../wire/kafka/schema/01-fetch.js';
import type { FetchRequest, FetchResponse, PartitionRequest, PartitionResponse, TopicRequest } from './fetch-session.js';
import { epochAfter, FetchSessions } from './fetch-sessions.js';

const code = (name: keyof typeof kafkaErrors) => kafkaErrors[name].code;
const none = new Uint8Array(0);
const some = new Uint8Array(1);
const largeLimits = { countMax: 100, sizeMax: 1 << 24, partitionsMin: 1 };

/** A predictable source of session ids. */
function sequentialRandom(thread = 0) {
  let next = 0;
  return {
    bytes: () => {
      next += 1;
      return new Uint8Array([0x80, thread, next >> 8, next]);
    },
  };
}

const partitionRequest = (partition: number, fetchOffset = 0): PartitionRequest => ({
  partition,
  currentLeaderEpoch: -1,
  fetchOffset,
  lastFetchedEpoch: -1,
  logStartOffset: -1,
  partitionMaxBytes: 1 << 20,
  replicaDirectoryId: noTopicId,
  highWatermark: Number.MAX_SAFE_INTEGER,
});

const topicOf = (topic: string, partitions: readonly PartitionRequest[]): TopicRequest => ({
  topic,
  topicId: noTopicId,
  partitions,
});

function fetchRequest(overrides: Partial<FetchRequest>): FetchRequest {
  return {
    clusterId: null,
    replicaId: -1,
    replicaState: { replicaId: -1, replicaEpoch: -1 },
    maxWaitMs: 500,
    minBytes: 1,
    maxBytes: 1 << 25,
    isolationLevel: 0,
    sessionId: 0,
    sessionEpoch: 0,
    topics: [],
    forgottenTopicsData: [],
    rackId: '',
    ...overrides,
  };
}

const topicsWith = (...numbers: readonly number[]) => [
  topicOf(
    't',
    numbers.map((number) => partitionRequest(number)),
  ),
];

/** Builds responses that report the same offsets for every partition. */
function responsesTo(topics: readonly TopicRequest[], fields: Partial<PartitionResponse> = {}): FetchResponse['responses'] {
  return topics.map(({ topic, topicId, partitions }) => ({
    topic,
    topicId,
    partitions: partitions.map(({ partition: partitionIndex }) => ({
      partitionIndex,
      errorCode: 0,
      highWatermark: 5,
      logStartOffset: 0,
      abortedTransactions: null,
      records: none,
      ...fields,
    })),
  }));
}

/** Wraps `FetchSessions`. Each request yields either an error code or the partitions that were read and reported. */
class Harness {
  readonly sessions: FetchSessions;
  now = 0;

  constructor(limits = largeLimits) {
    this.sessions = new FetchSessions(limits, sequentialRandom());
  }

  send(overrides: Partial<FetchRequest>, fields: Partial<PartitionResponse> = {}, isById = false) {
    const resolved = this.sessions.resolve(fetchRequest(overrides), isById, this.now);
    if (!resolved.ok) return { errorCode: resolved.error };
    const read = resolved.value.topics.map(({ topic, partitions }) => [topic, ...partitions.map(({ partition }) => partition)]);
    const {
      errorCode = 0,
      sessionId,
      responses,
    } = resolved.value.buildResponse(responsesTo(resolved.value.topics, fields), this.now);
    const returned = responses.flatMap(({ partitions }) => partitions.map(({ partitionIndex }) => partitionIndex));
    return { errorCode, sessionId, read, returned };
  }

  /** Creates a session and returns its id. */
  createSession(...numbers: readonly number[]): number {
    return this.send({ topics: topicsWith(...numbers) }).sessionId ?? 0;
  }
}

describe('a session', () => {
  test('starts with a full request and then reports only changes', () => {
    const harness = new Harness();
    const created = harness.send({ topics: topicsWith(0, 1) });
    expect(created).toEqual({ errorCode: 0, sessionId: 1, read: [['t', 0, 1]], returned: [0, 1] });
    const next = (sessionEpoch: number, fields: Partial<PartitionResponse> = {}) =>
      harness.send({ sessionId: 1, sessionEpoch }, fields).returned;
    expect(next(1)).toEqual([]);
    expect(next(2, { highWatermark: 6 })).toEqual([0, 1]);
    expect(next(3, { highWatermark: 6 })).toEqual([]);
    expect(next(4, { highWatermark: 6, logStartOffset: 1 })).toEqual([0, 1]);
    const known = { highWatermark: 6, logStartOffset: 1 };
    expect(next(5, { ...known, records: some })).toEqual([0, 1]);
    expect(next(6, { ...known, divergingEpoch: { epoch: 1, endOffset: 3 } })).toEqual([0, 1]);
    // An error is reported for as long as it lasts, and so is the recovery from it.
    const failed = { highWatermark: -1, errorCode: 3 };
    expect(next(7, failed)).toEqual([0, 1]);
    expect(next(8, failed)).toEqual([0, 1]);
    expect(next(9, known)).toEqual([0, 1]);
    expect(next(10, known)).toEqual([]);
  });

  test('reads added partitions from their latest offsets and skips forgotten ones', () => {
    const harness = new Harness();
    const sessionId = harness.createSession(0, 1);
    const forgotten = (...partitions: readonly number[]) => [{ topic: 't', topicId: noTopicId, partitions }];
    const added = { sessionId, sessionEpoch: 1, topics: topicsWith(2), forgottenTopicsData: forgotten(0, 7) };
    expect(harness.send(added)).toMatchObject({ read: [['t', 1, 2]], returned: [2] });
    const moved = harness.sessions.resolve(
      fetchRequest({
        sessionId,
        sessionEpoch: 2,
        topics: [topicOf('t', [partitionRequest(1, 40)]), topicOf('u', [partitionRequest(0)])],
      }),
      false,
      0,
    );
    expect(
      moved.ok && moved.value.topics.map(({ topic, partitions }) => [topic, partitions.map((each) => each.fetchOffset)]),
    ).toEqual([
      ['t', [40, 0]],
      ['u', [0]],
    ]);
    expect(harness.send({ sessionId, sessionEpoch: 3, forgottenTopicsData: forgotten(1, 2) }).read).toEqual([['u', 0]]);
    // Forgetting the last partition closes the session.
    const rest = [{ topic: 'u', topicId: noTopicId, partitions: [0] }];
    expect(harness.send({ sessionId, sessionEpoch: 4, forgottenTopicsData: rest })).toMatchObject({
      errorCode: 0,
      sessionId: 0,
      read: [],
    });
    expect([harness.sessions.count, harness.sessions.size]).toEqual([0, 0]);
  });

  test.each([
    ['returned records', { records: some }],
    ['failed', { errorCode: 56 }],
  ])('moves partitions that %s in the last fetch to the end', (_what, outcome) => {
    const harness = new Harness();
    const sessionId = harness.createSession(0, 1, 2, 3);
    const orders: (readonly number[])[] = [];
    for (let sessionEpoch = 1; sessionEpoch <= 4; sessionEpoch++) {
      const resolved = harness.sessions.resolve(fetchRequest({ sessionId, sessionEpoch }), false, 0);
      if (!resolved.ok) throw new Error(`rejected with ${resolved.error}`);
      const [topic] = resolved.value.topics;
      orders.push((topic?.partitions ?? []).map(({ partition }) => partition));
      // Only the first two partitions fit in the response.
      const [first, ...others] = responsesTo(resolved.value.topics);
      const partitions = (first?.partitions ?? []).map((each, at) => (at < 2 ? { ...each, ...outcome } : each));
      resolved.value.buildResponse([{ ...first, partitions }, ...others], 0);
    }
    expect(orders).toEqual([
      [0, 1, 2, 3],
      [2, 3, 0, 1],
      [0, 1, 2, 3],
      [2, 3, 0, 1],
    ]);
  });

  test('checks the epoch, which wraps to 1 after the maximum', () => {
    const harness = new Harness();
    const sessionId = harness.createSession(0);
    expect(harness.send({ sessionId, sessionEpoch: 2 }).errorCode).toBe(code('INVALID_FETCH_SESSION_EPOCH'));
    expect(harness.send({ sessionId, sessionEpoch: -7 }).errorCode).toBe(code('INVALID_FETCH_SESSION_EPOCH'));
    expect(harness.send({ sessionId, sessionEpoch: 1 }).errorCode).toBe(0);
    expect(harness.send({ sessionId, sessionEpoch: 1 }).errorCode).toBe(code('INVALID_FETCH_SESSION_EPOCH'));
    for (let epoch = 2; epoch < 5; epoch++) expect(harness.send({ sessionId, sessionEpoch: epoch }).errorCode).toBe(0);
    expect(harness.send({ sessionId: sessionId + 1, sessionEpoch: 1 }).errorCode).toBe(code('FETCH_SESSION_ID_NOT_FOUND'));
    expect([epochAfter(1), epochAfter(0x7fffffff)]).toEqual([2, 1]);
  });

  test('uses either topic names or topic ids, not both', () => {
    const harness = new Harness();
    const id = 'a'.repeat(32) as TopicId;
    const topics = [{ topic: '', topicId: id, partitions: [partitionRequest(0)] }];
    const { sessionId } = harness.send({ topics }, {}, true);
    expect(harness.send({ sessionId: sessionId ?? 0, sessionEpoch: 1 }).errorCode).toBe(code('FETCH_SESSION_TOPIC_ID_ERROR'));
    const forgottenTopicsData = [{ topic: '', topicId: id, partitions: [0] }];
    const more = [{ topic: '', topicId: 'b'.repeat(32) as TopicId, partitions: [partitionRequest(0)] }];
    const next = harness.send({ sessionId: sessionId ?? 0, sessionEpoch: 1, forgottenTopicsData, topics: more }, {}, true);
    expect(next).toMatchObject({ errorCode: 0, returned: [0] });
  });

  test('closes when the client asks for that or sends a new full request', () => {
    const harness = new Harness();
    const first = harness.createSession(0);
    expect(harness.send({ sessionId: first, sessionEpoch: -1, topics: topicsWith(4) })).toMatchObject({
      sessionId: 0,
      returned: [4],
    });
    expect(harness.send({ sessionId: first, sessionEpoch: 1 }).errorCode).toBe(code('FETCH_SESSION_ID_NOT_FOUND'));
    const second = harness.createSession(0);
    const third = harness.send({ sessionId: second, topics: topicsWith(0) }).sessionId;
    expect([second, third, harness.sessions.count]).toEqual([2, 3, 1]);
  });

  test('fails a request that a later one has overtaken', () => {
    const harness = new Harness();
    const sessionId = harness.createSession(0);
    const [one, two] = [1, 2].map((sessionEpoch) =>
      harness.sessions.resolve(fetchRequest({ sessionId, sessionEpoch }), false, 0),
    );
    if (!one?.ok || !two?.ok) throw new Error('refused');
    const updated = responsesTo(one.value.topics, { highWatermark: 9 });
    expect(one.value.buildResponse(updated, 0)).toEqual({
      errorCode: code('INVALID_FETCH_SESSION_EPOCH'),
      sessionId,
      responses: [],
    });
    expect(two.value.buildResponse(updated, 0).responses).toHaveLength(1);
  });
});

describe('session limits', () => {
  const old = 120_001;

  test('a full cache admits a session only by evicting one that is idle, or old and smaller', () => {
    const harness = new Harness({ countMax: 2, sizeMax: 1 << 20, partitionsMin: 1 });
    const [one, two] = [harness.createSession(0, 1), harness.createSession(0, 1, 2)];
    expect(harness.createSession(0, 1, 2, 3)).toBe(0);
    harness.now = old;
    for (const sessionId of [one, two]) harness.send({ sessionId, sessionEpoch: 1 });
    expect(harness.createSession(0)).toBe(0);
    expect(harness.createSession(0, 1, 2)).toBe(3);
    expect(harness.send({ sessionId: one, sessionEpoch: 2 }).errorCode).toBe(code('FETCH_SESSION_ID_NOT_FOUND'));
    harness.now += old;
    harness.send({ sessionId: two, sessionEpoch: 2 });
    // The third session has been idle since then.
    expect(harness.createSession(9)).toBe(4);
    expect(harness.send({ sessionId: two, sessionEpoch: 3 }).errorCode).toBe(0);
  });

  test('a session that outgrows the memory limit is closed, and none is evicted unless that frees enough', () => {
    const harness = new Harness({ countMax: 10, sizeMax: 4096, partitionsMin: 1 });
    const [one, two] = [harness.createSession(0, 1), harness.createSession(0, 1)];
    const full = harness.sessions.size;
    harness.now = old;
    for (const sessionId of [one, two]) harness.send({ sessionId, sessionEpoch: 1 });
    expect(harness.createSession(...Array.from({ length: 10 }, (_, index) => index))).toBe(0);
    expect([harness.sessions.count, harness.sessions.size]).toEqual([2, full]);
    const more = topicsWith(...Array.from({ length: 10 }, (_, index) => index));
    expect(harness.send({ sessionId: two, sessionEpoch: 2, topics: more }).errorCode).toBe(code('FETCH_SESSION_ID_NOT_FOUND'));
    expect([harness.sessions.count, harness.sessions.size]).toEqual([1, full / 2]);
    expect(harness.send({ topics: [topicOf('n'.repeat(5000), [partitionRequest(0)])] }).sessionId).toBe(0);
  });

  test('keeps no name that is too long for a topic', () => {
    const harness = new Harness();
    const topics = [topicOf('n'.repeat(250), [partitionRequest(0)])];
    expect(harness.send({ topics }).sessionId).toBe(0);
    const sessionId = harness.createSession(0);
    expect(harness.send({ sessionId, sessionEpoch: 1, topics }).errorCode).toBe(code('FETCH_SESSION_ID_NOT_FOUND'));
    expect([harness.sessions.count, harness.sessions.size]).toEqual([0, 0]);
  });

  test('creates no sessions if the cache has no slots', () => {
    expect(new Harness({ countMax: 0, sizeMax: 1 << 20, partitionsMin: 1 }).createSession(0)).toBe(0);
  });
});

test('a session shrinks a 1000-partition request to about 2% of its size, or to almost nothing', () => {
  const numbers = Array.from({ length: 1000 }, (_, index) => index);
  const sizeOf = (version: number, overrides: Partial<FetchRequest>) => {
    const request = fetchRequest(overrides);
    return encodeRequest(fetch, version, { correlationId: 1, clientId: 'consumer-1' }, request).size;
  };
  const sizes = (version: number) => {
    const full = sizeOf(version, { topics: topicsWith(...numbers) });
    const session = { sessionId: 7, sessionEpoch: 1 };
    return [full, sizeOf(version, { ...session, topics: topicsWith(...numbers.slice(0, 20)) }), sizeOf(version, session)];
  };
  expect(sizes(11)).toEqual([28_066, 626, 59]);
  expect(sizes(17)).toEqual([33_069, 728, 50]);
});

// Compares a session client that behaves like Java's with one that always sends full requests. After any sequence of events,
// both must fetch the same partitions and know the same offsets.

const [topicsCount, partitionsCount, recordsPerResponseMax] = [3, 4, 2];
type TopicPartition = readonly [topic: number, partition: number];
const place = fc.tuple(fc.nat(topicsCount - 1), fc.nat(partitionsCount - 1));

const step = fc.oneof(
  { weight: 6, arbitrary: fc.record({ kind: fc.constant('fetch' as const) }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant('append' as const), place }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom('subscribe', 'leave', 'seek', 'trim', 'fail', 'recover'), place }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom('rest', 'intrude', 'elsewhere', 'lose') }) },
);

interface Log {
  start: number;
  end: number;
  hasFailed: boolean;
}

class Scenario {
  readonly #threads = [0, 1].map(
    (thread) => new FetchSessions({ countMax: 2, sizeMax: 9000, partitionsMin: 1 }, sequentialRandom(thread)),
  );
  readonly #logs = Array.from({ length: topicsCount }, () =>
    Array.from({ length: partitionsCount }, (): Log => ({ start: 0, end: 0, hasFailed: false })),
  );
  readonly #isById: boolean;
  #thread = 0;
  #now = 0;
  // Client state.
  readonly #positions = new Map<string, number>();
  readonly #known = new Map<string, readonly number[]>();
  #session: { id: number; epoch: number } = { id: 0, epoch: 0 };
  #sent = new Map<string, number>();

  constructor(isById: boolean) {
    this.#isById = isById;
  }

  run({ kind, place: at = [0, 0] }: { readonly kind: string; readonly place?: TopicPartition }): void {
    const log = this.#logAt(...at);
    const key = at.join('/');
    if (kind === 'fetch') this.#fetch();
    else if (kind === 'append') log.end += 1;
    else if (kind === 'subscribe' && !this.#positions.has(key)) this.#positions.set(key, log.end);
    else if (kind === 'leave') this.#positions.delete(key);
    else if (kind === 'seek' && this.#positions.has(key)) this.#positions.set(key, log.start);
    else if (kind === 'trim') log.start = Math.min(log.start + 1, log.end);
    else if (kind === 'fail' || kind === 'recover') log.hasFailed = kind === 'fail';
    else if (kind === 'rest') this.#now += 120_001;
    else if (kind === 'intrude') this.#createCompetingSession();
    else if (kind === 'elsewhere') this.#thread = 1 - this.#thread;
    // A response was lost, so the client's next request closes its session and starts a new one.
    else if (kind === 'lose') this.#session = { id: this.#session.id, epoch: 0 };
  }

  #logAt(topic: number, partition: number): Log {
    return this.#logs[topic]?.[partition] as Log;
  }

  /** Another client creates a session and competes for the cache. */
  #createCompetingSession(): void {
    const resolved = this.#sessions.resolve(fetchRequest({ topics: topicsWith(0, 1, 2) }), false, this.#now);
    if (resolved.ok) resolved.value.buildResponse(responsesTo(resolved.value.topics), this.#now);
  }

  get #sessions(): FetchSessions {
    return this.#threads[this.#thread] as FetchSessions;
  }

  #nameOf(topic: number) {
    const id = String(topic + 1).repeat(32) as TopicId;
    return this.#isById ? { topic: '', topicId: id } : { topic: `t${topic}`, topicId: noTopicId };
  }

  #named<T>(places: Iterable<readonly [string, number]>, of: (partition: number, offset: number) => T) {
    return Array.from({ length: topicsCount }, (_, topic) => {
      const own = [...places].filter(([key]) => key.startsWith(`${topic}/`));
      return { ...this.#nameOf(topic), partitions: own.map(([key, offset]) => of(Number(key.split('/')[1]), offset)) };
    }).filter(({ partitions }) => partitions.length > 0);
  }

  #fetch(): void {
    const { id: sessionId, epoch: sessionEpoch } = this.#session;
    const isFull = sessionEpoch === 0;
    const changed = [...this.#positions].filter(([key, offset]) => isFull || this.#sent.get(key) !== offset);
    const gone = isFull ? [] : [...this.#sent].filter(([key]) => !this.#positions.has(key));
    // If the client drops a partition and adds it back between two fetches, the broker never learns of it and does not
    // resend its offsets.
    for (const [key] of isFull ? [...this.#known] : gone) this.#known.delete(key);
    const topics = this.#named(changed, partitionRequest);
    const forgottenTopicsData = this.#named(gone, (partition) => partition);
    const request = fetchRequest({ sessionId, sessionEpoch, topics, forgottenTopicsData });
    this.#sent = new Map(this.#positions);
    const resolved = this.#sessions.resolve(request, this.#isById, this.#now);
    expect(this.#sessions.count).toBeLessThanOrEqual(2);
    expect(this.#sessions.size).toBeLessThanOrEqual(9000);
    if (!resolved.ok) {
      // The only possible error is an unknown session. A full request is never rejected.
      expect([isFull, resolved.error]).toEqual([false, code('FETCH_SESSION_ID_NOT_FOUND')]);
      this.#session = { id: 0, epoch: 0 };
      return;
    }
    const wanted = resolved.value.topics.flatMap((topic) =>
      topic.partitions.map(({ partition, fetchOffset }) => [this.#keyOf(topic, partition), fetchOffset] as const),
    );
    expect([...wanted].sort()).toEqual([...this.#positions].sort());
    const fullResponses = this.#read(resolved.value.topics);
    this.#receive(resolved.value.buildResponse(fullResponses, this.#now), fullResponses, isFull);
  }

  #keyOf(
    { topic, topicId }: { readonly topic?: string | undefined; readonly topicId?: TopicId | undefined },
    partition: number,
  ): string {
    return `${this.#isById ? Number(topicId?.[0]) - 1 : Number(topic?.slice(1))}/${partition}`;
  }

  /** Reads from the model logs. Only a few records fit in each response. */
  #read(topics: readonly TopicRequest[]): FetchResponse['responses'] {
    let left = recordsPerResponseMax;
    return topics.map(({ partitions, ...name }) => ({
      ...name,
      partitions: partitions.map(({ partition, fetchOffset }): PartitionResponse => {
        const [topic = 0] = this.#keyOf(name, partition).split('/').map(Number);
        const { start, end, hasFailed } = this.#logAt(topic, partition);
        const failure = { partitionIndex: partition, highWatermark: -1, abortedTransactions: null, records: none };
        if (hasFailed) return { ...failure, errorCode: code('KAFKA_STORAGE_ERROR') };
        if (fetchOffset < start) return { ...failure, errorCode: code('OFFSET_OUT_OF_RANGE') };
        const hasRecords = fetchOffset < end && left > 0;
        if (hasRecords) left -= 1;
        const found = { highWatermark: end, logStartOffset: start, records: hasRecords ? some : none };
        return { ...failure, errorCode: 0, ...found };
      }),
    }));
  }

  #receive({ sessionId = 0, responses }: FetchResponse, all: FetchResponse['responses'], isFull: boolean): void {
    for (const { partitions, ...name } of responses)
      for (const returned of partitions) this.#learn(this.#keyOf(name, returned.partitionIndex), returned);
    // The client must know exactly what a full response would have given it.
    for (const { partitions, ...name } of all) {
      for (const { partitionIndex, errorCode, highWatermark, logStartOffset = -1 } of partitions) {
        expect(this.#known.get(this.#keyOf(name, partitionIndex))).toEqual([errorCode, highWatermark, logStartOffset]);
      }
    }
    if (sessionId === 0) this.#session = { id: 0, epoch: 0 };
    else this.#session = { id: sessionId, epoch: isFull ? 1 : this.#session.epoch + 1 };
  }

  #learn(key: string, { errorCode, highWatermark, logStartOffset = -1, records }: PartitionResponse): void {
    this.#known.set(key, [errorCode, highWatermark, logStartOffset]);
    const position = this.#positions.get(key) ?? 0;
    if (errorCode === code('OFFSET_OUT_OF_RANGE')) this.#positions.set(key, highWatermark < 0 ? position + 1 : highWatermark);
    else if (records instanceof Uint8Array && records.length > 0) this.#positions.set(key, position + 1);
  }
}

test.each([false, true])(
  'a session client fetches and learns the same as a sessionless one in random scenarios (ids: %s)',
  (isById) => {
    const property = fc.property(fc.array(step, { minLength: 1, maxLength: 120, size: 'max' }), (steps) => {
      const scenario = new Scenario(isById);
      for (const each of steps) scenario.run(each);
    });
    fc.assert(property, { numRuns: 150 });
  },
);

test('another principal can neither continue nor close a session', () => {
  const sessions = new FetchSessions(largeLimits, sequentialRandom());
  const opened = sessions.resolve(fetchRequest({ topics: [topicOf('a', [partitionRequest(0)])] }), false, 0, 'User:alice');
  const { sessionId = 0 } = opened.ok ? opened.value.buildResponse([], 0) : {};
  const resolve = (sessionEpoch: number, owner: string) =>
    sessions.resolve(fetchRequest({ sessionId, sessionEpoch }), false, 0, owner);
  expect(resolve(1, 'User:bob')).toEqual({ ok: false, error: code('FETCH_SESSION_ID_NOT_FOUND') });
  resolve(-1, 'User:bob');
  expect(resolve(1, 'User:alice')).toMatchObject({ value: { topics: [{ topic: 'a' }] } });
});
