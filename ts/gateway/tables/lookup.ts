// Looks up the latest record of one key. It finds the ends of the partitions as a barrier does, and reads each up to there. On a
// state topic, only the key's own partition takes part.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { filterLimits, parseFilter, type RecordFilter } from '@millrace/protocol/record-filter';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import type { TopicRoute } from '../../model/ports.js';
import type { LatestRecord } from '../../native/cursors.js';
import type { Access } from '../authorization/access.js';
import type { TopicEnds } from '../partitions/ends.js';
import { runningQueue } from '../requests/queue.js';
import { Flow, type SocketWriter } from '../subscriptions/backpressure.js';
import { filterSize, nativeSelection, type Selection, selectionOf } from '../subscriptions/selection.js';
import { runSteps, type Steps, waitFor } from '../subscriptions/steps.js';
import { isTemporary, type LatestEnd, type LatestReads, PartitionPass } from './latest-reads.js';

interface PartitionRecord extends LatestRecord {
  readonly partition: number;
}

export interface KeyState {
  readonly topicId: TopicId;
  /** The key's latest record, which may be a tombstone. Its batch is uncompressed, and has only that record. */
  readonly record: PartitionRecord | undefined;
  /** On a state topic: the start of the key's partition, and the offsets from which and up to which it was read. */
  readonly logStart: number;
  readonly from: number;
  readonly position: number;
}

export interface LookupRequest {
  readonly topic: string;
  readonly key: Uint8Array;
  readonly access: Access;
  /** The connection that the reads are charged to, or a `RequestFlow`. */
  readonly flow: Flow;
  /** Whether the client has stopped waiting for the result. */
  readonly isAbandoned?: (() => boolean) | undefined;
  /** On a state topic, the records below this offset may be left out. */
  readonly from?: number | undefined;
  /** Looks only for the record of this conditional write. */
  readonly writeId?: string | undefined;
  /** Set if the record's batch will not be sent. */
  readonly skipsValue?: boolean;
  /** Delays the first read. It is called after the metadata sync, so that the sync does not lengthen a turn. */
  readonly awaitTurn?: ((start: () => void) => void) | undefined;
}

type Done = (result: Result<KeyState, Failure>) => void;

export const writeIdHeader = 'write-id';

/** Below the 30 s after which the SDK gives up. The key index is built meanwhile, so a retry has less to scan. */
const timeoutMs = 25_000;
const readSize = 64 << 10;
const partitionsPerTurn = 16;
/** A smaller value is not counted against the memory for results. */
const countedSizeMin = 4096;
const timedOut: Failure = {
  error: 'overloaded',
  message: `the key was not looked up within ${timeoutMs} ms, because the topic is large or a partition has no leader; retry`,
};
const tooManyValues: Failure = {
  error: 'overloaded',
  message: "the values of this client's lookups take too much memory; retry",
};
const noLeader: Failure = { error: 'leader-not-available' };

/** Returns the filter for a key that the client may read. */
export function checkReadable(access: Access, topic: string, key: Uint8Array, writeId?: string): Result<RecordFilter, Failure> {
  const headers = writeId === undefined ? [] : [{ name: writeIdHeader, value: writeId }];
  const requested = parseFilter({ keys: { keys: [key], prefixes: [] }, headers });
  return requested.ok ? access.checkFiltered(topic, requested.value) : requested;
}

export function lookUpKey(reads: LatestReads, request: LookupRequest, done: Done): void {
  const { topic, key, access, writeId } = request;
  const filter = checkReadable(access, topic, key, writeId);
  if (!filter.ok) return void done(filter);
  // The ACLs may change while it runs.
  const recheck: Done = (result) => {
    const allowed = access.checkFiltered(topic, filter.value);
    done(allowed.ok ? result : allowed);
  };
  new Lookup(reads, request, filter.value, recheck).start();
}

/** Whether compaction may remove a key's record, during a lookup, in favor of one that was written after the ends were found. */
function mayCompactSoon({ compactionLagMs = Number.POSITIVE_INFINITY, isLogAppendTime, rules }: TopicRoute): boolean {
  return rules.needsKeys && !(isLogAppendTime && compactionLagMs > 2 * timeoutMs);
}

const nothing = () => undefined;
const noSocket: SocketWriter = {
  canSendFile: false,
  send: nothing,
  bufferedSize: () => 0,
  terminate: nothing,
};

/**
 * The flow of a REST request, which has no socket for pushes. It counts the bytes that the read quota is charged with afterwards.
 */
export class RequestFlow extends Flow {
  scannedSize = 0;

  constructor() {
    super(noSocket, { onWritable: nothing, onStalled: nothing });
    const chargeSent = (size: number, scannedSize = size) => {
      this.scannedSize += Math.max(size, scannedSize);
    };
    this.quota = { pushSizeMax: Number.POSITIVE_INFINITY, mayPush: () => true, chargeSent };
  }
}

class Lookup {
  readonly #reads: LatestReads;
  readonly #request: LookupRequest;
  readonly #selection: Selection;
  readonly #queue = runningQueue();
  #done: Done | undefined;
  /** These cancel the timeout, and release what the lookup holds. */
  readonly #cleanUps: ((() => void) | undefined)[] = [];
  /** The newest record of the partitions that have been read, and the last one so far of the partition that is being read. */
  #newest: PartitionRecord | undefined;
  #last: PartitionRecord | undefined;
  #reservedSize = countedSizeMin;
  #pass = new PartitionPass(-1, 0);
  #next = 0;
  #from: number;
  #awaitTurn: LookupRequest['awaitTurn'];

  constructor(reads: LatestReads, request: LookupRequest, filter: RecordFilter, done: Done) {
    this.#reads = reads;
    this.#request = request;
    this.#selection = selectionOf(filter) as Selection;
    this.#done = done;
    this.#from = request.from ?? 0;
    this.#awaitTurn = request.awaitTurn;
  }

  start(): void {
    const { leaders, feedPorts } = this.#reads.all;
    const giveUp = () => this.#finish(failed(timedOut));
    this.#cleanUps.push(leaders.clock.after(timeoutMs, giveUp), this.#queue?.whenClosed(giveUp));
    runSteps(this.#queue ?? feedPorts.turns, this.#run(), () => this.#finish(failed({ error: 'internal' })));
  }

  readonly #isWanted = () => {
    if (this.#request.isAbandoned?.() === true) this.#finish(failed(timedOut));
    return this.#done !== undefined;
  };

  *#run(): Steps {
    const { flow, skipsValue } = this.#request;
    let ends = yield* this.#readToEnds(undefined);
    if (ends.ok && this.#newest === undefined && mayCompactSoon(ends.value.topic)) ends = yield* this.#readToEnds(ends.value);
    if (!ends.ok) return this.#finish(ends);
    const { topic, offsets } = ends.value;
    const record = this.#newest;
    const state = { topicId: topic.topicId, record, logStart: this.#pass.logStart, from: this.#from, position: offsets[1] ?? 0 };
    const current = this.#reads.all.leaders.routing.topic(topic.name);
    if (current?.topicId !== topic.topicId) this.#finish(failed({ error: current ? 'stale-topic-id' : 'unknown-topic' }));
    else if (record === undefined || record.isTombstone || skipsValue === true) this.#finish(ok(state));
    else if (record.batch === undefined) {
      const message = `the record at offset ${record.offset} has more than ${filterLimits.recordSizeMax} bytes; read it with a consumer`;
      this.#finish(failed({ error: 'limit-exceeded', message }));
    } else {
      flow.quota?.chargeSent(record.batch.length, 0);
      this.#finish(ok(state));
    }
  }

  /** Reads each partition from the end that it had `earlier`, or else from its start. */
  *#readToEnds(earlier: TopicEnds | undefined): Steps<Result<TopicEnds, Failure>> {
    const ends = yield* this.#findEnds();
    if (!ends.ok) return ends;
    const { topic, first, offsets } = ends.value;
    if (earlier !== undefined && earlier.topic.topicId !== topic.topicId) return ok(earlier);
    const startPass = (index: number) => {
      this.#last = undefined;
      this.#pass = new PartitionPass(first + index, offsets[2 * index] ?? 0);
      this.#next = Math.max(this.#pass.logStart, this.#from, earlier?.offsets[2 * index + 1] ?? 0);
    };
    startPass(0);
    for (let end: LatestEnd | 'all-read' | undefined; this.#isWanted(); ) {
      const read = () => this.#readSome(ends.value, startPass);
      end = yield* this.#reads.all.readScheduler.inTurn(this.#request.flow, readSize, this.#isWanted, read);
      if (end === 'all-read') return ends;
      if (typeof end === 'object' && !isTemporary(end)) return failed(end);
      yield* this.#reads.pauseAfter(end);
    }
    return failed(timedOut);
  }

  *#findEnds(): Steps<Result<TopicEnds, Failure>> {
    const { all, ends } = this.#reads;
    const lookUp = (done: (result: Result<TopicEnds, Failure>) => void) => {
      const topic = all.leaders.routing.topic(this.#request.topic);
      if (topic === undefined) return done(failed({ error: 'unknown-topic' }));
      const partition = topic.rules.isStateTopic ? partitionOfKey(this.#request.key, topic.partitions.length) : undefined;
      ends.lookUp(topic, (found) => done(ok(found)), partition);
    };
    while (this.#isWanted()) {
      const awaitTurn = this.#awaitTurn ?? ((start) => start());
      this.#awaitTurn = undefined;
      const found = yield* waitFor<Result<TopicEnds, Failure>>((done) =>
        all.leaders.readCurrent(() => awaitTurn(() => lookUp(done)), done, filterSize(this.#selection.filter)),
      );
      if (!found.ok || !found.value.offsets.includes(-1)) return found;
      if (all.leaders.isDraining) return failed(noLeader);
      yield* this.#reads.pauseAfter(noLeader);
    }
    return failed(timedOut);
  }

  /** Reads on until a partition needs more than one scan, or the turn is over. */
  *#readSome({ first, offsets }: TopicEnds, startPass: (index: number) => void): Steps<LatestEnd | 'all-read'> {
    for (let count = 0; count < partitionsPerTurn && this.#isWanted(); count++) {
      const index = this.#pass.partition - first;
      const until = offsets[2 * index + 1] ?? 0;
      const end = this.#next < until ? yield* this.#scan(until) : 'done';
      if (end !== 'done' || this.#next < until) return end;
      // Adding partitions moves keys, and only timestamps can compare the records of different partitions.
      if (this.#last !== undefined && this.#last.timestamp >= (this.#newest?.timestamp ?? Number.NEGATIVE_INFINITY))
        this.#newest = this.#last;
      if (2 * (index + 1) === offsets.length) return 'all-read';
      startPass(index + 1);
    }
    return 'done';
  }

  *#scan(until: number): Steps<LatestEnd> {
    const { topic, flow } = this.#request;
    const pass = this.#pass;
    const scan = this.#reads.all.cursors.native.scanForLatest(nativeSelection(this.#selection), this.#next, until, readSize);
    try {
      const { keys, headers } = this.#selection.filter;
      const query = { topic, keys, needsHistory: headers.length > 0, pass, sizeMax: readSize, isWanted: this.#isWanted };
      const end = yield* this.#reads.run(scan, query);
      const { next, scannedSize } = scan.progress();
      const found = scan.found();
      flow.quota?.chargeSent(0, scannedSize);
      this.#next = end === 'missed-tombstones' ? pass.logStart : next;
      if (end === 'missed-tombstones') this.#from = 0;
      if (found !== null) this.#keep({ ...found, partition: pass.partition });
      if (end === 'missed-tombstones' || (this.#last?.offset ?? 0) < pass.logStart) this.#last = undefined;
      return end;
    } finally {
      scan.close();
    }
  }

  /** A large value is held until the other partitions have been read, or until a later record replaces it. */
  #keep(record: PartitionRecord): void {
    const missingSize = (record.batch?.length ?? 0) + (this.#newest?.batch?.length ?? 0) - this.#reservedSize;
    this.#last = record;
    if (missingSize <= 0 || this.#queue === undefined || this.#done === undefined) return;
    const release = this.#queue.tryReserveResult(missingSize);
    this.#reservedSize += missingSize;
    this.#cleanUps.push(release);
    if (release === undefined) this.#finish(failed(tooManyValues));
  }

  #finish(result: Parameters<Done>[0]): void {
    const done = this.#done;
    this.#done = undefined;
    for (const cleanUp of this.#cleanUps.splice(0)) cleanUp?.();
    done?.(result);
  }
}
