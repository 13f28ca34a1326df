// Compare-and-set for one key: writes a record only if its key is still as the client saw it (docs/internals/keys.md). The
// WebSocket and REST handlers call `writeIfUnchanged`, for example for the SDK's `update`. It needs a state topic, which is a
// compacted topic in which a key's hash fixes its partition.
//
// The condition is either "the key's latest record is at `ifOffset`" or "the key has no value". The second is checked with a
// position: an offset below which a read has seen all records of the key. If a read up to position 80 found no value, the write
// requires that the key has no record from 80 on.
//
// The leader's storage engine, its store, checks the condition as it appends. It uses a map in memory from keys to their latest
// offsets (native/src/storage/log/latest_offsets.rs). It refuses the record if the key has changed, but also if the map lacks the
// key. So a refusal is followed by a lookup. If the key has changed, that is a conflict. Otherwise the lookup has filled the map,
// and the record is appended again.
//
// A write can also meet its own record. Say it expects offset 104 and is stored at 106, but the acknowledgement is lost. The
// retry finds the key at 106. Reporting a conflict would make `update` apply its change twice. So each record has a `write-id`
// header, and the retry searches the key's newer records for its own ID.
//
// Invariants:
//
// 1. A conflict is reported only from a read of committed records, never from the store's refusal alone.
// 2. An attempt can be stored only while the key is unchanged. So at most one is stored, however late a lost one arrives, and
//    none is stored after a conflict.
// 3. If an attempt may have been stored, a change of the key is a conflict only if no newer record has the write's ID. If
//    compaction or retention may have removed that record, the outcome is reported as unknown.
//
// The generators (`Steps`) are like async functions that the thread can pause between steps to serve other clients.

import { backoffMs } from '@millrace/common/async';
import { failed, ok, type Result } from '@millrace/common/result';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import { batchOf, type NewRecord } from '@millrace/protocol/records/build';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import { actions } from '@millrace/protocol/security/actions';
import type { Durability } from '../../model/config/topic-settings.js';
import type { AppendCondition, StoredBatch, TopicRoute } from '../../model/ports.js';
import type { Access } from '../authorization/access.js';
import { checkRecordKeys, visitorCheckOf } from '../authorization/visitor-writes.js';
import type { Operations } from '../operations/operations.js';
import { forwardedWrite, type ProduceResult } from '../operations/produce.js';
import type { KeyAnswer } from '../partitions/remote-calls.js';
import type { RequestQueue } from '../requests/queue.js';
import { runSteps, type Steps, waitFor, waitMs } from '../subscriptions/steps.js';
import { writeIdHeader } from './key-owner.js';
import { isTemporary } from './latest-reads.js';
import { checkReadable, type KeyState, type LookupRequest, lookUpKey } from './lookup.js';
import type { Tables } from './tables.js';

export interface ConditionalWriteRequest extends Pick<LookupRequest, 'access' | 'flow' | 'isAbandoned'> {
  readonly topic: TopicRoute;
  readonly record: NewRecord & { readonly key: Uint8Array };
  /** The offset of the key's latest record, or `null` if the key must have no value. */
  readonly ifOffset: number | null;
  /** The position (see the header) of the client's own read of the key, and the ID of the topic that it read. */
  readonly position?: number | undefined;
  readonly topicId?: TopicId | undefined;
  readonly writeId: string;
  /** Set if an earlier request for this write may have been stored: the time since the first one. */
  readonly resentAfterMs?: number | undefined;
  readonly minDurability?: Durability | undefined;
  readonly requests: RequestQueue;
}

export type Written = Omit<StoredBatch, 'next'> & { readonly partition: number };
type Outcome = Result<Written, Failure>;

/** How long a write is retried. It is below the 30 s after which the SDK gives up on a request. */
const timeoutMs = 20_000;
const backoff = { initialMs: 1, maxMs: 100 };
/** After these errors, the record may or may not have been stored. */
const inDoubt: readonly ErrorName[] = [
  'timed-out',
  'leader-changed',
  'not-enough-replicas-after-append',
  'unconfirmed',
  'internal',
];
const isBusy: Failure = {
  error: 'overloaded',
  message:
    'the record was not stored, because an open transaction has written its key, or its replicas lag; `millrace txn list` shows transactions',
};
const isForgotten: Failure = {
  error: 'timed-out',
  retry: 'never',
  message:
    'the key has changed, and compaction or retention may have removed the record of this write; raise min.compaction.lag.ms',
};

/** Returns the topic if the client may update this key in it. A condition reveals the key's state, so it must also be readable. */
export function findUpdatable(
  { routing }: Operations,
  access: Access,
  name: string,
  key: Uint8Array,
): Result<TopicRoute, Failure> {
  const denial =
    access.check({ ...actions.produceKeys(name), isNamedByClient: true }) ?? checkRecordKeys(access, name, [{ record: { key } }]);
  const readable = denial === undefined ? checkReadable(access, name, key) : failed(denial);
  if (!readable.ok) return readable;
  const topic = routing.topic(name);
  if (topic === undefined) return failed({ error: 'unknown-topic' });
  if (topic.rules.isStateTopic) return ok(topic);
  const message = `topic '${name}' is not a state topic, so it has no conditional writes; create it with the kind 'state'`;
  return failed({ error: 'invalid-request', message });
}

/** Writes the record if the condition holds, and retries temporary failures. The request must have passed `findUpdatable`. */
export function writeIfUnchanged(
  operations: Operations,
  tables: Tables,
  request: ConditionalWriteRequest,
  done: (outcome: Outcome) => void,
): void {
  const write = new ConditionalWrite(operations, tables, request);
  runSteps(request.requests, write.run(done), () => done(failed({ error: 'internal' })));
}

class ConditionalWrite {
  readonly #operations: Operations;
  readonly #tables: Tables;
  readonly #request: ConditionalWriteRequest;
  readonly #partition: number;
  readonly #startMs: number;
  /** The position of the latest read that found the condition met. */
  #position: number | undefined;
  /** Set once an attempt may have been stored: the lowest offset that it can have. */
  #storedFrom: number | undefined;

  constructor(operations: Operations, tables: Tables, request: ConditionalWriteRequest) {
    const { topic, record, position, ifOffset, resentAfterMs } = request;
    this.#operations = operations;
    this.#tables = tables;
    this.#request = request;
    this.#partition = partitionOfKey(record.key, topic.partitions.length);
    this.#startMs = operations.clock.monotonicMs();
    this.#position = position;
    if (resentAfterMs !== undefined) this.#storedFrom = position ?? (ifOffset ?? -1) + 1;
  }

  get #elapsedMs(): number {
    return this.#operations.clock.monotonicMs() - this.#startMs;
  }

  *run(done: (outcome: Outcome) => void): Steps {
    const { clock, leaders } = this.#operations;
    const { topic, topicId = topic.topicId, ifOffset, requests, isAbandoned } = this.#request;
    // The topic has been recreated since the client read the key, so the condition's offsets refer to another log.
    if (topicId !== topic.topicId) return done(failed(this.#storedFrom === undefined ? { error: 'conflict' } : isForgotten));
    // The record is normally appended at once. The key is read first in three cases: the condition is "no value" and has no
    // position yet, an earlier attempt may have been stored, or the topic's keys expire, which the store cannot see.
    const mustRead = (this.#position ?? ifOffset) === null || this.#storedFrom !== undefined || topic.keyTtlMs !== undefined;
    let outcome = mustRead ? yield* this.#readAndAppend() : yield* this.#append();
    for (let attempt = 0; !outcome.ok && isTemporary(outcome.error); attempt++) {
      if (this.#elapsedMs >= timeoutMs || leaders.isDraining || requests.isClosed || isAbandoned?.() === true) break;
      if (attempt > 0)
        yield* waitMs(
          clock,
          backoffMs(backoff, attempt, () => 1),
        );
      if (leaders.routing.topic(topic.name)?.topicId !== topicId) break;
      outcome = yield* this.#readAndAppend();
    }
    const isConflict = !outcome.ok && outcome.error.error === 'conflict';
    if (isConflict) this.#operations.produce.count.rejected('conflict');
    if (outcome.ok || isConflict || this.#storedFrom === undefined) return done(outcome);
    const { error, message = error } = outcome.error;
    const retry = isTemporary(outcome.error) ? 'later' : 'never';
    done(failed({ error: 'timed-out', retry, message: `the record may or may not have been stored: ${message}` }));
  }

  *#readAndAppend(): Steps<Outcome> {
    const state = yield* this.#lookUp({});
    if (!state.ok) return state;
    if (this.#isMet(state.value)) {
      this.#position = state.value.position;
      return yield* this.#append();
    }
    return this.#storedFrom === undefined
      ? failed(this.#conflict(state.value))
      : yield* this.#findOwn(this.#storedFrom, state.value);
  }

  #isMet({ record, logStart, highWatermark }: KeyAnswer): boolean {
    const { ifOffset } = this.#request;
    const known = this.#position;
    if (known !== undefined && (known > highWatermark || (record?.offset ?? -1) >= known)) return false;
    // If the log start has passed the position, the key may have been written after the read, and that record deleted since.
    if (ifOffset === null) return (record?.isTombstone ?? true) && (known ?? logStart) >= logStart;
    return record?.offset === ifOffset;
  }

  #conflict({ record }: KeyAnswer): Failure {
    const expected = this.#request.ifOffset === null ? 'no value' : `offset ${this.#request.ifOffset}`;
    const actual = record === undefined || record.isTombstone ? 'no value' : `offset ${record.offset}`;
    return { error: 'conflict', message: `the write expected its key to have ${expected}, but it has ${actual}` };
  }

  /** Called when the key has changed and an attempt may have been stored. Searches for this write's record from `from` on. */
  *#findOwn(from: number, state: KeyAnswer): Steps<Outcome> {
    const { topic, writeId, resentAfterMs = 0 } = this.#request;
    const found = yield* this.#lookUp({ from, writeId });
    if (!found.ok) return found;
    const { record, logStart } = found.value;
    if (record === undefined) {
      const mayBeRemoved = from < logStart || resentAfterMs + this.#elapsedMs >= (topic.compactionLagMs ?? 0);
      return failed(mayBeRemoved ? isForgotten : this.#conflict(state));
    }
    const offsets = { partition: this.#partition, base: record.offset as Offset, logStart: logStart as Offset, leaderEpoch: 0 };
    return ok({
      ...offsets,
      timestampMs: record.timestamp,
      durability: topic.durability,
      isDuplicate: true,
      isLogAppendTime: true,
    });
  }

  *#lookUp(query: Pick<LookupRequest, 'from' | 'writeId'>): Steps<Result<KeyAnswer, Failure>> {
    const { topic, record, access, flow, isAbandoned } = this.#request;
    const request = { topic: topic.name, key: record.key, access, flow, isAbandoned, skipsValue: true, ...query };
    const found = yield* waitFor<Result<KeyState, Failure>>((done) => lookUpKey(this.#tables, request, done));
    if (!found.ok) return found;
    const { answer, topicId } = found.value;
    return answer !== undefined && topicId === topic.topicId ? ok(answer) : failed({ error: 'stale-topic-id' });
  }

  *#append(): Steps<Outcome> {
    const { topic, record, ifOffset, writeId, access, minDurability } = this.#request;
    const [partition, position] = [this.#partition, this.#position];
    const kind = ifOffset === null ? 'unchanged-from' : 'latest-at';
    const keyCondition: AppendCondition = { kind, offset: (ifOffset ?? position) as Offset };
    // The ID is the first header, because the filter that searches for it examines only a limited number of headers.
    const headers = [{ name: Buffer.from(writeIdHeader), value: Buffer.from(writeId) }, ...(record.headers ?? [])];
    const entries = [{ topic: topic.name, partition, batch: batchOf([{ ...record, headers }]) }];
    const visitorCheck = visitorCheckOf(this.#operations, access, 'rest');
    const request = { ...forwardedWrite, timeoutMs, minDurability, entries, visitorCheck };
    const result = yield* waitFor<ProduceResult>((done) =>
      this.#operations.produce.start({ ...request, keyCondition }, ([first]) => done(first as ProduceResult)),
    );
    if (result.ok) return ok({ ...(result.value as StoredBatch), partition });
    if (inDoubt.includes(result.error.error)) this.#storedFrom ??= position ?? keyCondition.offset + 1;
    // `offset-conflict` is the store's refusal. It becomes a temporary error, so that `run` looks the key up (invariant 1). The
    // client sees `isBusy` only if the store keeps refusing although the key's committed state meets the condition.
    return result.error.error === 'offset-conflict' ? failed(isBusy) : result;
  }
}
