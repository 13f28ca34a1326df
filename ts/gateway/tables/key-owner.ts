// Finds a key's latest committed record in a state topic, for lookup.ts (docs/internals/keys.md). A state topic is a compacted
// topic in which a key's hash fixes its partition, and which supports conditional writes. Each thread of a node stores some
// partitions, which are called its shard. `ask` sends the question to the thread that leads the key's partition, and `readKey`
// answers it there.
//
// The search first asks the storage engine's map from keys to their latest offsets (native/src/storage/log/latest_offsets.rs),
// which is in memory and may lack a key. If that says "at 104", one batch is read, or none if the record is cached. If it says
// only "below 100", the log and its index of keys are searched below 100, and the map keeps the result. An offset at or above the
// high watermark also needs a search, because a failover could still lose that record.
//
// An open transaction must hide only its own records. Say it began at offset 50, and another client wrote key `a` at 60. A
// committed read of the log stops at 50, and would miss that acknowledged write. So the log from 50 on is searched separately,
// without the batches of open and aborted transactions.
//
// The answer has a `position`: the key has no later record below that offset, not even one that may still commit. A conditional
// write (compare-and-set) can then require that the key has no record from there on. Say the high watermark above is 80. The
// answer is the record at 60, with position 80. If the open transaction has also written `a`, at 70, the position is only 61.
//
// Other terms:
//
// - `writeId` is the `write-id` header of a conditional write's record. After a lost acknowledgement, the writer asks for the
//   record with that ID, to learn whether it was stored. The map knows no headers, so such a question needs a search.
// - A turn (`ports.turns`) is a period in which one client updates a key while other updates of it wait. This file only reports
//   whether one is taken, as `isContended`.
//
// The generators (`Steps`) are like async functions that the thread can pause between steps to serve other clients.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { parseFilter } from '@millrace/protocol/record-filter';
import type { KeyStore, KnownKey, LatestOffset, LedPartition } from '../../native/keys.js';
import type { KeyTurns } from '../operations/key-turns.js';
import type { KeyReads } from '../partitions/key-reads.js';
import { remoteShard } from '../partitions/leaders.js';
import { callRemote, type KeyAnswer, type KeyHost, type KeyQuestion } from '../partitions/remote-calls.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { newSelection } from '../subscriptions/selection.js';
import { runSteps, type Steps, waitFor } from '../subscriptions/steps.js';
import { type LatestQuery, type LatestReads, PartitionPass } from './latest-reads.js';

export interface KeyOwnerPorts {
  /** The store of this thread's shard. */
  readonly store: KeyStore;
  /** The `KeyOwner` of each of this node's threads, by shard number. */
  readonly hosts: readonly KeyHost[];
  /** The number of this thread. */
  readonly gateway: number;
  readonly turns: Pick<KeyTurns, 'isTaken'>;
  readonly keyReads: Pick<KeyReads, 'atLeader'>;
  /** The memory for records that have been read. */
  readonly recordsSizeMax: number;
  count(source: 'known' | 'searched'): void;
}

type SearchPorts = KeyOwnerPorts & { readonly records: RecordCache };
type Done = (result: Result<KeyAnswer, Failure>) => void;
type KeyRecord = NonNullable<KeyAnswer['record']>;
type Found = Result<KeyRecord | undefined, Failure>;

export const writeIdHeader = 'write-id';

/** A search ends before the lookup that asked for it times out (topic-read.ts). */
const searchMsMax = 20_000;
/** Scanning this many bytes is charged as a millisecond. */
const scannedSizePerMs = 1 << 20;
const askAgain: Failure = { error: 'offset-not-available' };

export const hiddenByTransaction = (partition: number, offset: number): Failure => ({
  error: 'overloaded',
  message: `the key is hidden by the transaction that began at offset ${offset} of partition ${partition}; find it with \`millrace txn list\``,
});

/** The records that were read last, by their place in the log. A committed record never changes, so none becomes outdated. */
class RecordCache {
  readonly #records = new Map<string, KeyRecord>();
  readonly #sizeMax: number;
  #size = 0;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  get(led: LedPartition, offset: number): KeyRecord | undefined {
    return this.#records.get(placeOf(led, offset));
  }

  add(led: LedPartition, record: KeyRecord): void {
    const place = placeOf(led, record.offset);
    if (this.#records.has(place) || sizeOf(record) > this.#sizeMax / 16) return;
    this.#records.set(place, record);
    this.#size += sizeOf(record);
    if (this.#size <= this.#sizeMax) return;
    // Finding a map's first entry gets slower with each one that was deleted, so many are dropped at once.
    for (const [oldest, each] of this.#records) {
      if (this.#size <= 0.75 * this.#sizeMax) break;
      this.#records.delete(oldest);
      this.#size -= sizeOf(each);
    }
  }
}

/** The cache key includes the leader epoch, because an unclean election can put another record at an offset. */
const placeOf = ({ topicId, partition, leaderEpoch }: LedPartition, offset: number) =>
  `${topicId} ${partition} ${leaderEpoch} ${offset}`;
const sizeOf = ({ batch }: KeyRecord) => 512 + (batch?.length ?? 0);

export class KeyOwner implements KeyHost {
  readonly #reads: LatestReads;
  readonly #ports: SearchPorts;

  constructor(reads: LatestReads, ports: KeyOwnerPorts) {
    this.#reads = reads;
    this.#ports = { ...ports, records: new RecordCache(ports.recordsSizeMax) };
  }

  /** Like `ask`, for a client's request, which is queued fairly among other clients' and charged for the leader's work. */
  askForClient(routed: RoutedPartition, question: KeyQuestion, done: Done): void {
    this.#ports.keyReads.atLeader(routed, (respond) => this.ask(routed, question, respond), done);
  }

  /** Passes the question to the partition's leader, on whichever node and thread that is. */
  ask(routed: RoutedPartition, question: KeyQuestion, done: Done): void {
    const { shard, topicId, partition, leaderEpoch } = routed.route;
    const { hosts, gateway } = this.#ports;
    if (shard === remoteShard) callRemote(routed, { method: 'readKey', ...question }, done);
    else ((shard !== gateway && hosts[shard]) || this).readKey({ topicId, partition, leaderEpoch }, question, done);
  }

  readKey(led: LedPartition, question: KeyQuestion, done: Done): void {
    const search = new KeySearch(this.#reads, this.#ports, led, question);
    const run = function* () {
      done(yield* search.run());
    };
    runSteps(this.#reads.all.feedPorts.stepQueue, run(), () => done(failed({ error: 'internal' })));
  }
}

class KeySearch {
  readonly #reads: LatestReads;
  readonly #ports: SearchPorts;
  readonly #led: LedPartition;
  readonly #question: KeyQuestion;
  readonly #key: Uint8Array;
  readonly #endMs: number;
  /** The answer's position (see the header). It starts as the high watermark, and only `#searchUnstable` lowers it. */
  #position = 0;
  /**
   * The scans may have missed a record that compaction removed in favor of a newer one below this offset. Say the search ends at
   * 80, `a` is written at 90 meanwhile, and compaction removes 60. This is then at least 91, so `#search` asks the map again.
   */
  #replacedBelow = 0;
  #scannedSize = 0;
  #indexMs = 0;

  constructor(reads: LatestReads, ports: SearchPorts, led: LedPartition, question: KeyQuestion) {
    this.#reads = reads;
    this.#ports = ports;
    this.#led = led;
    this.#question = question;
    this.#key = Buffer.from(question.key, 'latin1');
    this.#endMs = reads.all.leaders.clock.monotonicMs() + searchMsMax;
  }

  *run(): Steps<Result<KeyAnswer, Failure>> {
    const { store, turns } = this.#ports;
    const { key, keyTtlMs, skipsValue, writeId } = this.#question;
    const expiredBelow = keyTtlMs === undefined ? 0 : yield* this.#findExpiry(keyTtlMs);
    const known = store.latestOf(this.#led, this.#key);
    if (known === null || expiredBelow === undefined) return failed(askAgain);
    const { latest, highWatermark } = known;
    const logStart = Math.max(known.logStart, expiredBelow);
    // `latest.end` is the offset from which the key has no record. No search is needed if all its records are deleted or expired,
    // or if the map names a committed one.
    const isKnown = latest.end <= logStart || (latest.kind !== 'unknown' && latest.end <= highWatermark && writeId === undefined);
    this.#ports.count(isKnown ? 'known' : 'searched');
    this.#position = highWatermark;
    const offset = latest.end - 1;
    let found: Found;
    if (!isKnown) found = yield* this.#search({ ...known, logStart });
    else if (offset < logStart) found = ok(undefined);
    else if (skipsValue || latest.kind === 'tombstone')
      found = ok({ offset, timestamp: -1, isTombstone: latest.kind !== 'value' });
    else found = yield* this.#readAt(offset);
    if (!found.ok) return found;
    if (found.value?.batch !== undefined && !skipsValue) this.#ports.records.add(this.#led, found.value);
    return ok({
      record: skipsValue && found.value ? { ...found.value, batch: undefined } : found.value,
      logStart,
      highWatermark,
      position: this.#position,
      isContended: turns.isTaken(this.#led.topicId, key),
      scannedSize: this.#scannedSize,
      durationMs: this.#indexMs + this.#scannedSize / scannedSizePerMs,
    });
  }

  /**
   * Returns the first offset that has not expired under `key.ttl.ms`. The third number of the answer (../partitions/ends.ts) is
   * that offset.
   */
  *#findExpiry(keyTtlMs: number): Steps<number | undefined> {
    const topic = this.#reads.all.leaders.routing.view.topicById(this.#led.topicId);
    if (topic === undefined) return undefined;
    const query = { topicId: topic.topicId, partition: this.#led.partition, keyTtlMs };
    return yield* waitFor<number | undefined>((done) => this.#reads.ends.serve([query], ([ends]) => done(ends?.[2])));
  }

  /**
   * Reads the record at an offset that the map has named. If compaction has removed it, a later record has replaced it meanwhile,
   * and the caller must ask again.
   */
  *#readAt(offset: number): Steps<Found> {
    const cached = this.#ports.records.get(this.#led, offset);
    if (cached !== undefined) return ok(cached);
    const found = yield* this.#scan(offset, offset + 1, { uncommitted: [], readSize: 1 });
    return found.ok && found.value === undefined ? failed(askAgain) : found;
  }

  *#search({ latest, logStart, lastStable, highWatermark }: KnownKey): Steps<Found> {
    const { store } = this.#ports;
    const { writeId, from = 0 } = this.#question;
    const [start, end] = [Math.max(logStart, from), Math.min(latest.end, highWatermark)];
    const unstable = yield* this.#searchUnstable(Math.max(start, lastStable), end);
    const found =
      unstable.ok && unstable.value === undefined ? yield* this.#scan(start, Math.min(end, lastStable), {}) : unstable;
    if (!found.ok) return found;
    // Compaction may have removed the record before it was read, in favor of one that was written during the search.
    const now = this.#replacedBelow > highWatermark ? store.latestOf(this.#led, this.#key) : undefined;
    if (now === null || (now?.latest.end ?? 0) > highWatermark) return failed(askAgain);
    const record = found.value;
    const learned: LatestOffset = record
      ? { kind: record.isTombstone ? 'tombstone' : 'value', end: record.offset + 1 }
      : { kind: 'unknown', end: logStart };
    if (writeId === undefined) store.learnLatest(this.#led, this.#key, learned, this.#position);
    return found;
  }

  /**
   * Searches the records above the last stable offset. It must be called in the same task as `store.latestOf`, so that the ranges
   * of uncommitted records match the offsets which that returned.
   */
  *#searchUnstable(from: number, until: number): Steps<Found> {
    if (from >= until) return ok(undefined);
    const uncommitted = this.#ports.store.uncommittedRanges(this.#led);
    // The first scan skips only aborted transactions, so `last` is the key's last record that has committed or still may. An
    // aborted transaction's range ends at its marker, below the high watermark. An open one's range ends at the high watermark.
    // `#position` has not been lowered yet and equals the high watermark, so the filter keeps just the aborted ranges.
    const last = yield* this.#scan(from, until, { uncommitted: uncommitted?.filter(({ end }) => end < this.#position) ?? [] });
    if (!last.ok || last.value === undefined) return last;
    // The store could not list the transactions, because there are too many or it would have to read a file. So it is unknown
    // whether the record that was found has committed.
    if (uncommitted === null) return failed(hiddenByTransaction(this.#led.partition, from));
    // The second scan skips open transactions too, so `found` is the key's last committed record in the range.
    const found = yield* this.#scan(from, until, { uncommitted });
    // The key's last record may still commit, so no write may rely on the key being unchanged up to here.
    if (found.ok && found.value?.offset !== last.value.offset) this.#position = Math.max(from, (found.value?.offset ?? -1) + 1);
    return found;
  }

  /** Returns the key's last record in the range. */
  *#scan(from: number, until: number, how: Pick<LatestQuery, 'uncommitted' | 'readSize'>): Steps<Found> {
    const { leaders } = this.#reads.all;
    const { writeId } = this.#question;
    const topic = leaders.routing.view.topicById(this.#led.topicId)?.name;
    const headers = writeId === undefined ? [] : [{ name: writeIdHeader, value: writeId }];
    const filter = parseFilter({ keys: { keys: [this.#key], prefixes: [] }, headers });
    if (topic === undefined || !filter.ok) return filter.ok ? failed({ error: 'unknown-topic' }) : filter;
    const selection = newSelection(filter.value);
    const pass = new PartitionPass(this.#led.partition, from);
    const isWanted = () => leaders.clock.monotonicMs() < this.#endMs;
    let record: KeyRecord | undefined;
    for (let next = from; next < until;) {
      const scanned = yield* this.#reads.scanForKey(selection, next, until, { topic, pass, isWanted, ...how });
      this.#scannedSize += scanned.scannedSize;
      this.#indexMs += scanned.indexMs;
      this.#replacedBelow = Math.max(this.#replacedBelow, scanned.replacedBelow);
      if (typeof scanned.end === 'object') return failed(scanned.end);
      if (scanned.end === 'missed-tombstones' || !isWanted()) return failed(askAgain);
      record = scanned.found ?? record;
      next = scanned.next;
    }
    return ok(record && record.offset >= pass.logStart ? record : undefined);
  }
}
