// Looks up the latest record of one key. It finds the ends of the partitions as a barrier does, and reads each up to there. On a
// state topic, only the key's own partition takes part, and the topic's view answers if it has reached that end.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import { filterLimits, parseFilter, type RecordFilter } from '@millrace/protocol/record-filter';
import { batchOf } from '@millrace/protocol/records/build';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import type { TopicRoute } from '../../model/ports.js';
import type { LatestRecord } from '../../native/cursors.js';
import type { Access } from '../authorization/access.js';
import type { TopicEnds } from '../partitions/ends.js';
import { Flow, type SocketWriter } from '../subscriptions/backpressure.js';
import { nativeSelection, newSelection, type Selection } from '../subscriptions/selection.js';
import type { Steps } from '../subscriptions/steps.js';
import { isTemporary, type LatestEnd, type LatestReads, PartitionPass } from './latest-reads.js';
import { TopicRead, type TopicRequest, timedOut } from './topic-read.js';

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

export interface LookupRequest extends TopicRequest {
  readonly key: Uint8Array;
  /** On a state topic, the records below this offset may be left out. */
  readonly from?: number | undefined;
  /** Looks only for the record of this conditional write. */
  readonly writeId?: string | undefined;
  /** Set if the record's batch will not be sent. */
  readonly skipsValue?: boolean;
}

type Done = (result: Result<KeyState, Failure>) => void;

export const writeIdHeader = 'write-id';

const readSize = 64 << 10;
const partitionsPerTurn = 16;

/** Returns the filter for a key that the client may read. */
export function checkReadable(access: Access, topic: string, key: Uint8Array, writeId?: string): Result<RecordFilter, Failure> {
  const headers = writeId === undefined ? [] : [{ name: writeIdHeader, value: writeId }];
  const requested = parseFilter({ keys: { keys: [key], prefixes: [] }, headers });
  return requested.ok ? access.checkFiltered(topic, requested.value, { isCurrentOnly: true }) : requested;
}

export function lookUpKey(reads: LatestReads, request: LookupRequest, done: Done): void {
  const { topic, key, access, writeId } = request;
  const filter = checkReadable(access, topic, key, writeId);
  TopicRead.start(reads, { ...request, isCurrentOnly: true }, filter, (read) => new Lookup(read, request).run(), done);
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
  readonly #read: TopicRead<KeyState>;
  readonly #request: LookupRequest;
  readonly #selection: Selection;
  /** The newest record of the partitions that have been read, and the last one so far of the partition that is being read. */
  #newest: PartitionRecord | undefined;
  #last: PartitionRecord | undefined;
  /** Whether compaction has used records beyond the ends, and so may have removed the key's latest one before that was read. */
  #isOvertaken = false;
  #pass = new PartitionPass(-1, 0);
  #next = 0;
  #from: number;

  constructor(read: TopicRead<KeyState>, request: LookupRequest) {
    this.#read = read;
    this.#request = request;
    this.#selection = newSelection(read.filter);
    this.#from = request.from ?? 0;
  }

  *run(): Steps<Result<KeyState, Failure>> {
    const { flow, skipsValue } = this.#request;
    let ends = yield* this.#readToEnds(undefined);
    // A record beyond the first ends was written during the lookup, so it is new enough.
    const first = this.#newest;
    while (ends.ok && this.#isOvertaken && this.#newest === first) ends = yield* this.#readToEnds(ends.value);
    if (!ends.ok) return ends;
    const { topic, offsets } = ends.value;
    const record = this.#newest;
    const state = { topicId: topic.topicId, record, logStart: this.#pass.logStart, from: this.#from, position: offsets[1] ?? 0 };
    const failure = this.#read.checkTopic(topic);
    if (failure !== undefined) return failed(failure);
    if (record === undefined || record.isTombstone || skipsValue === true) return ok(state);
    if (record.batch === undefined) {
      const message = `the record at offset ${record.offset} has more than ${filterLimits.recordSizeMax} bytes; read it with a consumer`;
      return failed({ error: 'limit-exceeded', message });
    }
    flow.quota?.chargeSent(record.batch.length, 0);
    return ok(state);
  }

  /** Reads each partition from the end that it had `earlier`, or else from its start. */
  *#readToEnds(earlier: TopicEnds | undefined): Steps<Result<TopicEnds, Failure>> {
    const partitionOf = ({ rules, partitions }: TopicRoute) =>
      rules.isStateTopic ? partitionOfKey(this.#request.key, partitions.length) : undefined;
    this.#isOvertaken = false;
    const ends = yield* this.#read.findEnds({ partitionOf });
    if (!ends.ok) return ends;
    const { topic, first, offsets } = ends.value;
    if (earlier !== undefined && earlier.topic.topicId !== topic.topicId) return ok(earlier);
    const startPass = (index: number) => {
      this.#last = undefined;
      this.#pass = new PartitionPass(first + index, offsets[2 * index] ?? 0);
      this.#next = Math.max(this.#pass.logStart, this.#from, earlier?.offsets[2 * index + 1] ?? 0);
    };
    startPass(0);
    if (this.#readView(ends.value)) return ends;
    for (let end: LatestEnd | 'all-read' | undefined; this.#read.isWanted(); ) {
      const read = () => this.#readSome(ends.value, startPass);
      end = yield* this.#read.reads.all.readScheduler.inTurn(this.#request.flow, readSize, this.#read.isWanted, read);
      if (end === 'all-read') return ends;
      if (typeof end === 'object' && !isTemporary(end)) return failed(end);
      yield* this.#read.reads.pauseAfter(end);
    }
    return failed(timedOut);
  }

  /** Returns false if the log must be read. A conditional write always reads it, because a view forgets tombstones. */
  #readView(ends: TopicEnds): boolean {
    const { key, skipsValue } = this.#request;
    if (!ends.topic.rules.isStateTopic || skipsValue === true) return false;
    const row = this.#read.reads.rowAt(ends, key);
    if (!row || row.isTooLarge) return row === null;
    const { partition, offset, value, headers } = row;
    const timestamp = row.timestampMs ?? -1;
    const batch = batchOf([{ key, value, headers, timestamp }], { baseOffset: offset as Offset });
    this.#newest = { partition, offset, timestamp, batch, isTombstone: false };
    return true;
  }

  /** Reads on until a partition needs more than one scan, or the turn is over. */
  *#readSome({ first, offsets }: TopicEnds, startPass: (index: number) => void): Steps<LatestEnd | 'all-read'> {
    for (let count = 0; count < partitionsPerTurn && this.#read.isWanted(); count++) {
      const index = this.#pass.partition - first;
      const until = offsets[2 * index + 1] ?? 0;
      const end = this.#next < until ? yield* this.#scan(until) : 'done';
      if (end !== 'done' || this.#next < until) return end;
      // Adding partitions moves keys, and only timestamps can compare the records of different partitions.
      const [last, newest] = [this.#last, this.#newest];
      if (last && (!newest || last.partition === newest.partition || last.timestamp >= newest.timestamp)) this.#newest = last;
      if (2 * (index + 1) === offsets.length) return 'all-read';
      startPass(index + 1);
    }
    return 'done';
  }

  *#scan(until: number): Steps<LatestEnd> {
    const { topic, flow } = this.#request;
    const pass = this.#pass;
    const scan = this.#read.reads.all.cursors.native.scanForLatest(nativeSelection(this.#selection), this.#next, until, readSize);
    try {
      const { keys, headers } = this.#selection.filter;
      const query = { topic, keys, needsHistory: headers.length > 0, pass, sizeMax: readSize, isWanted: this.#read.isWanted };
      const end = yield* this.#read.reads.run(scan, query);
      const { next, scannedSize, replacedBelow } = scan.progress();
      this.#isOvertaken ||= replacedBelow > until;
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
    this.#last = record;
    this.#read.hold((record.batch?.length ?? 0) + (this.#newest?.batch?.length ?? 0));
  }
}
