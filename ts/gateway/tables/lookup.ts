// Looks up the latest record of one key. It finds the ends of the partitions as a barrier does, and reads each up to there.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { filterLimits, parseFilter, type RecordFilter } from '@millrace/protocol/record-filter';
import type { LatestRecord } from '../../native/cursors.js';
import type { Access } from '../authorization/access.js';
import type { TopicEnds } from '../partitions/ends.js';
import { runningQueue } from '../requests/queue.js';
import { Flow, type SocketWriter } from '../subscriptions/backpressure.js';
import { filterSize, nativeSelection, type Selection, selectionOf } from '../subscriptions/selection.js';
import { runSteps, type Steps, waitFor } from '../subscriptions/steps.js';
import { isTemporary, type LatestEnd, type LatestReads, PartitionPass } from './latest-reads.js';

export interface FoundRecord {
  readonly partition: number;
  /** An uncompressed batch with only that record. */
  readonly batch: Uint8Array;
}

export interface LookupRequest {
  readonly topic: string;
  readonly key: Uint8Array | string;
  readonly access: Access;
  /** The connection that the reads are charged to, or a `RequestFlow`. */
  readonly flow: Flow;
  /** Whether the client has stopped waiting for the result. */
  readonly isAbandoned?: (() => boolean) | undefined;
}

type Done = (result: Result<FoundRecord | undefined, Failure>) => void;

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

/** The result is `undefined` if the key has no record, or its latest record is a tombstone. */
export function lookUpKey(reads: LatestReads, request: LookupRequest, done: Done): void {
  const { topic, key, access } = request;
  const requested = parseFilter({ keys: { keys: [key], prefixes: [] }, headers: [] });
  const filter = requested.ok ? access.checkFiltered(topic, requested.value) : requested;
  if (!filter.ok) done(filter);
  else {
    // The ACLs may change while it runs.
    const recheck: Done = (result) => {
      const allowed = access.checkFiltered(topic, filter.value);
      done(allowed.ok ? result : allowed);
    };
    new Lookup(reads, request, filter.value, recheck).start();
  }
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

interface PartitionRecord extends LatestRecord {
  readonly partition: number;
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

  constructor(reads: LatestReads, request: LookupRequest, filter: RecordFilter, done: Done) {
    this.#reads = reads;
    this.#request = request;
    this.#selection = selectionOf(filter) as Selection;
    this.#done = done;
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
    const { flow } = this.#request;
    let ends = yield* this.#readToEnds(undefined);
    // Compaction may have removed the key's record in favor of one that was written after the ends were found.
    if (ends.ok && this.#newest === undefined && ends.value.topic.rules.needsKeys) ends = yield* this.#readToEnds(ends.value);
    if (!ends.ok) return this.#finish(ends);
    const { topic } = ends.value;
    const record = this.#newest;
    const current = this.#reads.all.leaders.routing.topic(topic.name);
    if (current?.topicId !== topic.topicId) this.#finish(failed({ error: current ? 'stale-topic-id' : 'unknown-topic' }));
    else if (record === undefined || record.isTombstone) this.#finish(ok(undefined));
    else if (record.batch === undefined) {
      const message = `the record at offset ${record.offset} has more than ${filterLimits.recordSizeMax} bytes; read it with a consumer`;
      this.#finish(failed({ error: 'limit-exceeded', message }));
    } else {
      flow.quota?.chargeSent(record.batch.length, 0);
      this.#finish(ok({ partition: record.partition, batch: record.batch }));
    }
  }

  /** Reads each partition from the end that it had `earlier`, or else from its start. */
  *#readToEnds(earlier: TopicEnds | undefined): Steps<Result<TopicEnds, Failure>> {
    const ends = yield* this.#findEnds();
    if (!ends.ok) return ends;
    const { topic, offsets } = ends.value;
    if (earlier !== undefined && earlier.topic.topicId !== topic.topicId) return ok(earlier);
    this.#pass = new PartitionPass(-1, 0);
    while (this.#pass.partition < topic.partitions.length && this.#isWanted()) {
      const read = () => this.#readSome(offsets, earlier?.offsets);
      const end = yield* this.#reads.all.readScheduler.inTurn(this.#request.flow, readSize, this.#isWanted, read);
      if (typeof end === 'object' && !isTemporary(end)) return failed(end);
      yield* this.#reads.pauseAfter(end);
    }
    return ends;
  }

  *#findEnds(): Steps<Result<TopicEnds, Failure>> {
    const { all, ends } = this.#reads;
    const lookUp = (done: (result: Result<TopicEnds, Failure>) => void) => {
      const topic = all.leaders.routing.topic(this.#request.topic);
      if (topic === undefined) done(failed({ error: 'unknown-topic' }));
      else ends.lookUp(topic, (found) => done(ok(found)));
    };
    while (this.#isWanted()) {
      const found = yield* waitFor<Result<TopicEnds, Failure>>((done) =>
        all.leaders.readCurrent(() => lookUp(done), done, filterSize(this.#selection.filter)),
      );
      if (!found.ok || !found.value.offsets.includes(-1)) return found;
      if (all.leaders.isDraining) return failed(noLeader);
      yield* this.#reads.pauseAfter(noLeader);
    }
    return failed(timedOut);
  }

  /** Reads on until a partition needs more than one scan, or the turn is over. */
  *#readSome(offsets: Float64Array, earlier: Float64Array | undefined): Steps<LatestEnd> {
    for (let count = 0; count < partitionsPerTurn && 2 * this.#pass.partition < offsets.length && this.#isWanted(); count++) {
      const until = offsets[2 * this.#pass.partition + 1] ?? 0;
      const end = this.#next < until ? yield* this.#scan(until) : 'done';
      if (end !== 'done' || this.#next < until) return end;
      // Adding partitions moves keys, and only timestamps can compare the records of different partitions.
      if (this.#last !== undefined && this.#last.timestamp >= (this.#newest?.timestamp ?? Number.NEGATIVE_INFINITY))
        this.#newest = this.#last;
      const partition = this.#pass.partition + 1;
      this.#last = undefined;
      this.#pass = new PartitionPass(partition, offsets[2 * partition] ?? 0);
      this.#next = Math.max(this.#pass.logStart, earlier?.[2 * partition + 1] ?? 0);
    }
    return 'done';
  }

  *#scan(until: number): Steps<LatestEnd> {
    const { topic, flow } = this.#request;
    const pass = this.#pass;
    const scan = this.#reads.all.cursors.native.scanForLatest(nativeSelection(this.#selection), this.#next, until, readSize);
    try {
      const query = { topic, keys: this.#selection.filter.keys, pass, sizeMax: readSize, isWanted: this.#isWanted };
      const end = yield* this.#reads.run(scan, query);
      const { next, scannedSize } = scan.progress();
      const found = scan.found();
      flow.quota?.chargeSent(0, scannedSize);
      this.#next = end === 'missed-tombstones' ? pass.logStart : next;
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
