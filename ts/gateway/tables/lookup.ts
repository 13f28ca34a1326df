// Looks up the latest committed record of one key, for the SDK's `get` and its REST equivalent, and for conditional-write.ts
// (docs/internals/keys.md).
//
// The result must include every write that was acknowledged before the lookup began. A leader that is cut off cannot promise
// that, because it does not know that it has been replaced. So every lookup syncs this node's metadata: it waits until that has
// caught up with the controller's (ts/cluster/node/metadata-sync.ts).
//
// A state topic is a compacted topic in which a key's hash fixes its partition. There the lookup asks that partition's leader
// (key-owner.ts) during the sync, which saves a round trip. Say the leader answers in leader epoch 7. If the synced metadata
// still has epoch 7, the answer counts. If it has 8, the new leader is asked.
//
// Any other topic may have the key in any partition. The lookup syncs first, and then asks the leaders where their partitions
// end. It reads each partition up to there. Of the key's last records in the partitions, the one with the newest timestamp is the
// result.
//
// A record is called hidden if it lies above the last stable offset, so that an open transaction keeps a committed read from
// reaching it. The generators (`Steps`) are like async functions that the thread can pause between steps to serve other clients.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { byteString, filterLimits, parseFilter, type RecordFilter } from '@millrace/protocol/record-filter';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import type { TopicRoute } from '../../model/ports.js';
import type { Access } from '../authorization/access.js';
import { lastStableIndex, logStartIndex, type TopicEnds } from '../partitions/ends.js';
import { overQuota } from '../partitions/key-reads.js';
import { mustWait, unconfirmed } from '../partitions/leaders.js';
import type { KeyAnswer, KeyQuestion } from '../partitions/remote-calls.js';
import { Flow, type SocketWriter } from '../subscriptions/backpressure.js';
import { filterSize, newSelection, type Selection } from '../subscriptions/selection.js';
import { type Steps, waitFor } from '../subscriptions/steps.js';
import { hiddenByTransaction } from './key-owner.js';
import { isTemporary, keyReadSize, type LatestEnd, type LatestQuery, PartitionPass } from './latest-reads.js';
import type { Tables } from './tables.js';
import { noLeader, TopicRead, type TopicRequest, timedOut } from './topic-read.js';

type PartitionRecord = NonNullable<KeyAnswer['record']> & { readonly partition: number };

export interface KeyState {
  readonly topicId: TopicId;
  /** The key's latest record, which may be a tombstone. Its batch is uncompressed, and has only that record. */
  readonly record: PartitionRecord | undefined;
  /** The leader's whole answer. Only a lookup on a state topic has one. */
  readonly answer?: KeyAnswer;
}

export interface LookupRequest extends TopicRequest, Pick<KeyQuestion, 'skipsValue' | 'writeId' | 'from'> {
  readonly key: Uint8Array;
}

type Outcome = Result<KeyState, Failure>;

/** After this many partitions, a lookup lets other connections read. */
const partitionsPerRead = 16;
/** How often a lookup waits for an open transaction that hides its key. Each wait takes 100 ms, so it gives up after 2 s. */
const hiddenWaitsMax = 20;

/** Returns the filter for a key that the client may read. */
export function checkReadable(access: Access, topic: string, key: Uint8Array): Result<RecordFilter, Failure> {
  const requested = parseFilter({ keys: { keys: [key], prefixes: [] }, headers: [] });
  return requested.ok ? access.checkFiltered(topic, requested.value, { isCurrentOnly: true }) : requested;
}

export function lookUpKey(tables: Tables, request: LookupRequest, done: (outcome: Outcome) => void): void {
  const filter = checkReadable(request.access, request.topic, request.key);
  TopicRead.start(tables.reads, { ...request, isCurrentOnly: true }, filter, (read) => lookUp(tables, read, request), done);
}

function* lookUp(tables: Tables, read: TopicRead<KeyState>, request: LookupRequest): Steps<Outcome> {
  const found = yield* findLatest(tables, read, request);
  const record = found.ok ? found.value.record : undefined;
  if (record === undefined || record.isTombstone || request.skipsValue === true) return found;
  if (record.batch === undefined) {
    const message = `the record at offset ${record.offset} has more than ${filterLimits.recordSizeMax} bytes; read it with a consumer`;
    return failed({ error: 'limit-exceeded', message });
  }
  request.flow.quota?.chargeSent(record.batch.length, 0);
  return found;
}

function* findLatest(tables: Tables, read: TopicRead<KeyState>, request: LookupRequest): Steps<Outcome> {
  const { leaders } = read.reads.all;
  if (leaders.routing.topic(request.topic) === undefined) {
    const synced = yield* waitFor<Result<undefined, Failure>>((done) => leaders.readCurrent(() => done(ok(undefined)), done));
    if (!synced.ok) return synced;
  }
  while (read.isWanted()) {
    const topic = leaders.routing.topic(request.topic);
    if (topic === undefined) return failed({ error: 'unknown-topic' });
    if (!topic.rules.isStateTopic) return yield* new ScanOfPartitions(read, request).run();
    // A client that has overdrawn its quota waits before the leader is asked. `true` checks its request time as well as its
    // bytes.
    const isInDebt = request.flow.quota?.mayPush(true) === false;
    const outcome = isInDebt ? failed(overQuota) : yield* askLeader(tables, read, topic, request);
    if (outcome === undefined) continue;
    if (outcome.ok || (outcome.error !== overQuota && !mustWait(outcome)) || outcome.error === unconfirmed) return outcome;
    if (leaders.isDraining) return failed(noLeader);
    yield* read.reads.pauseAfter(outcome.error);
  }
  return failed(timedOut);
}

/** Returns `undefined` if the sync has shown that the question was out of date. */
function* askLeader(
  { keys }: Tables,
  read: TopicRead<KeyState>,
  { name, topicId, partitions, keyTtlMs }: TopicRoute,
  { key, flow, skipsValue, writeId, from }: LookupRequest,
): Steps<Outcome | undefined> {
  const { leaders } = read.reads.all;
  const partition = partitionOfKey(key, partitions.length);
  const routed = leaders.find(name, partition);
  const question = { key: byteString(key), keyTtlMs, skipsValue, writeId, from };
  const ask = (done: (result: Result<KeyAnswer, Failure>) => void) =>
    routed.ok ? keys.askForClient(routed.value, question, done) : done(routed);
  const result = yield* waitFor<Result<KeyAnswer, Failure>>((done) => leaders.whileSyncing(ask, done, filterSize(read.filter)));
  if (!result.ok || !routed.ok) return result.ok ? undefined : result;
  const answer = result.value;
  flow.quota?.chargeSent(0, answer.scannedSize);
  if (!leaders.isCurrent(routed.value) || leaders.routing.topic(name)?.keyTtlMs !== keyTtlMs) return undefined;
  read.hold(answer.record?.batch?.length ?? 0);
  return ok({ topicId, record: answer.record && { ...answer.record, partition }, answer });
}

const nothing = () => undefined;

/**
 * Stands in for a `Flow`, the send state of a WebSocket connection, in a REST request. It passes messages to `onMessage` instead
 * of a socket, and counts the bytes that the caller charges to the read quota afterwards.
 */
export class RequestFlow extends Flow {
  scannedSize = 0;
  onMessage: (message: Uint8Array) => void = nothing;

  constructor() {
    const send: SocketWriter['send'] = ({ parts }) => this.onMessage(Buffer.concat(parts));
    super({ canSendFile: false, send, bufferedSize: () => 0, terminate: nothing }, { onWritable: nothing, onStalled: nothing });
    const chargeSent = (size: number, scannedSize = size) => {
      this.scannedSize += Math.max(size, scannedSize);
    };
    this.quota = { pushSizeMax: Number.POSITIVE_INFINITY, mayPush: () => true, chargeSent };
  }
}

/** The lookup on a topic that is not a state topic. It makes one pass through each partition, one after the other. */
class ScanOfPartitions {
  readonly #read: TopicRead<KeyState>;
  readonly #request: LookupRequest;
  readonly #selection: Selection;
  /** The newest record of the partitions that have been read, and the last one so far of the partition that is being read. */
  #newest: PartitionRecord | undefined;
  #last: PartitionRecord | undefined;
  #pass = new PartitionPass(-1, 0);
  #next = 0;
  /**
   * The offset at which the current partition's pass ends. It starts as the last stable offset. It rises if the key has a hidden
   * record, or if compaction may have replaced the key's record by a later one (ts/model/read-bounds.ts).
   */
  #until = 0;
  /** The hidden records below this offset have been searched. */
  #hiddenNext = 0;

  constructor(read: TopicRead<KeyState>, request: LookupRequest) {
    this.#read = read;
    this.#request = request;
    this.#selection = newSelection(read.filter);
  }

  *run(): Steps<Outcome> {
    const ends = yield* this.#read.findEnds();
    if (!ends.ok) return ends;
    const { topic, hiddenEnds } = ends.value;
    const { reads, isWanted } = this.#read;
    this.#startPass(ends.value, 0);
    for (let waitsCount = 0; isWanted();) {
      const end = yield* reads.all.readScheduler.whenScheduled(this.#request.flow, keyReadSize, isWanted, () =>
        this.#readSome(ends.value),
      );
      if (end === 'all-read') {
        const failure = this.#read.checkTopic(topic);
        return failure === undefined ? ok({ topicId: topic.topicId, record: this.#newest }) : failed(failure);
      }
      if (typeof end === 'object' && !isTemporary(end)) return failed(end);
      const { partition } = this.#pass;
      const isHidden = typeof end === 'object' && end.error === 'offset-not-available' && hiddenEnds.has(partition);
      if (isHidden && ++waitsCount > hiddenWaitsMax) return failed(hiddenByTransaction(partition, this.#next));
      yield* reads.pauseAfter(end);
    }
    return failed(timedOut);
  }

  #startPass({ offsets }: TopicEnds, partition: number): void {
    this.#last = undefined;
    this.#pass = new PartitionPass(partition, offsets[logStartIndex(partition)] ?? 0);
    this.#next = this.#pass.logStart;
    this.#until = this.#hiddenNext = offsets[lastStableIndex(partition)] ?? 0;
  }

  /** Reads on until a partition needs more than one scan, or `partitionsPerRead` have been read. */
  *#readSome(ends: TopicEnds): Steps<LatestEnd | 'all-read'> {
    for (let count = 0; count < partitionsPerRead && this.#read.isWanted(); count++) {
      const [{ partition }, until] = [this.#pass, this.#until];
      const committedEnd = ends.hiddenEnds.get(partition) ?? ends.offsets[lastStableIndex(partition)] ?? 0;
      if (this.#hiddenNext < committedEnd) return yield* this.#scanHidden(committedEnd);
      const end = this.#next < until ? yield* this.#scan(committedEnd) : 'done';
      if (end !== 'done' || this.#next < until) return end;
      // Compaction has moved the end. Read on at once: after a wait in the scheduler, it could have moved again.
      if (this.#next < this.#until) continue;
      // Adding partitions moves keys, and only timestamps can compare the records of different partitions.
      const [last, newest] = [this.#last, this.#newest];
      if (last && (!newest || last.timestamp >= newest.timestamp)) this.#newest = last;
      if (partition + 1 === ends.topic.partitions.length) return 'all-read';
      this.#startPass(ends, partition + 1);
    }
    return 'done';
  }

  /** Searches the hidden records for the key. If it has one, `#until` moves past it, so the pass waits for the transaction. */
  *#scanHidden(committedEnd: number): Steps<LatestEnd> {
    const { end, found, next, replacedBelow } = yield* this.#scanRange(this.#hiddenNext, committedEnd, {
      uncommitted: [],
      ignoresTombstones: true,
    });
    this.#hiddenNext = next;
    this.#until = Math.max(this.#until, replacedBelow, (found?.offset ?? -1) + 1);
    return end;
  }

  *#scan(committedEnd: number): Steps<LatestEnd> {
    const pass = this.#pass;
    const { end, found, next, replacedBelow } = yield* this.#scanRange(this.#next, this.#until, {});
    this.#next = end === 'missed-tombstones' ? pass.logStart : next;
    if (found !== undefined) this.#keep({ ...found, partition: pass.partition });
    if (end === 'missed-tombstones' || (this.#last?.offset ?? 0) < pass.logStart) this.#last = undefined;
    // A record at or above `committedEnd` was written during the lookup, so no replacement of it needs to be found.
    if ((this.#last?.offset ?? -1) < committedEnd) this.#until = Math.max(this.#until, replacedBelow);
    return end;
  }

  *#scanRange(from: number, until: number, how: Pick<LatestQuery, 'uncommitted' | 'ignoresTombstones'>) {
    const [{ topic, flow }, { reads, isWanted }] = [this.#request, this.#read];
    const scanned = yield* reads.scanForKey(this.#selection, from, until, { topic, pass: this.#pass, isWanted, ...how });
    flow.quota?.chargeSent(0, scanned.scannedSize);
    return scanned;
  }

  /** Keeps a record as the partition's last so far, and reserves memory for it and for the newest of the earlier partitions. */
  #keep(record: PartitionRecord): void {
    this.#last = record;
    this.#read.hold((record.batch?.length ?? 0) + (this.#newest?.batch?.length ?? 0));
  }
}
