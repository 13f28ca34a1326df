// Finds the ends of all partitions of a topic: their log start and last stable offsets. The code in ../tables/ needs them to know
// how far it must read to have every acknowledged write, for each lookup of a key and each live table that a client opens.
//
// `lookUp` makes one call to each node that leads any of the partitions, and `serve` answers it there. That node reads the
// offsets from memory that its storage threads (shards) share with it. Because this is so frequent, offsets travel in flat arrays
// of numbers and are handled in plain loops.
//
// This is also where keys expire (decision 0192). With the topic config `key.ttl.ms`, timestamps rise with the offsets, so a
// leader reports the first record that is still young enough as the log start. Readers then drop the older ones as they do after
// retention.
//
// A clock that was ahead breaks that order. Say offset 10 was stamped 20:00, and after a correction offset 11 was stamped 12:00.
// A search by time would stop at offset 10 for eight hours, and no key would expire. But offset 10 was written before offset 11,
// so it has expired once that has. If the search finds a record from the future, the leader therefore looks for the last expired
// record after it. If no record follows, offset 10 expires one TTL after the leader has first seen that it is from the future.

import { clockSkewMsMax, expiryTimeOf } from '@millrace/common/clock';
import { appendTo } from '@millrace/common/collections';
import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { partitionIdKey } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import { BatchHeader } from '@millrace/protocol/records/header';
import type { FoundOffset, PartitionRoute, ReadResult, TopicRoute } from '../../model/ports.js';
import type { NativeCursors } from '../../native/cursors.js';
import type { SharedTable } from '../../rpc/ring/shared-table.js';
import type { Leaders } from './leaders.js';
import { callRemote, type EndsQuery } from './remote-calls.js';
import type { RoutedPartition } from './routing.js';

export interface TopicEnds {
  readonly topic: TopicRoute;
  /** The log start and the last stable offset of each partition. Both are -1 if its leader has not reported them. */
  readonly offsets: Float64Array;
  /**
   * The partitions that have committed records above the last stable offset, where an open transaction hides them from readers.
   * The value is the offset after the last such record.
   */
  readonly hiddenEnds: Map<number, number>;
  /**
   * For a mirror, which is a topic that is copied from another cluster: how long ago all its partitions were last known to have
   * every write of their source. It may be infinite.
   */
  sourceAgeMs: number;
}

/**
 * Where `TopicEnds.offsets` has a partition's two offsets. Rust reads the same array. The loops over all partitions that run
 * whenever a table opens do this arithmetic themselves, so that opening one makes no call for each partition.
 */
export const logStartIndex = (partition: number) => 2 * partition;
export const lastStableIndex = (partition: number) => 2 * partition + 1;
export const partitionAtIndex = (index: number) => index >> 1;

/**
 * One node's answer. It has five numbers for each partition that the node leads: its index, leader epoch, log start, last stable
 * offset, and the end of its committed records. For a mirror, one `sourceAgeMs` follows, or -1 if that is infinite.
 */
type LeaderEnds = readonly number[];
const endsLength = 5;

interface Leadership {
  /** Three numbers for each partition that this node leads: its index, its shard, and its handle in that shard's store. */
  readonly own: Uint32Array;
  /** By node ID, for each other node that leads any partition: one of those partitions, by which the call is routed. */
  readonly others: ReadonlyMap<number, number>;
}

interface Lookup extends TopicEnds {
  readonly query: EndsQuery;
  readonly callbacks: ((ends: TopicEnds) => void)[];
  unansweredCount: number;
}

/** The first record whose timestamp is at least `fromMs`. Without such a record, it is the end of the log and has no time. */
interface Unexpired extends Pick<FoundOffset, 'timestampMs'> {
  readonly offset: number;
  readonly fromMs: number;
  /** Set while that record is from the future: the end of the log when that was first seen, and the time then. */
  readonly future?: { readonly end: number; readonly seenMs: number };
}

/** Keys expire at multiples of this time, which bounds the searches of a busy partition. */
const expiryStepMs = 100;

export class EndLookups {
  readonly #leaders: Leaders;
  readonly #native: Pick<NativeCursors, 'leaderEnds'>;
  /** By `partitionIdKey`: the monotonic time up to which this node's mirror service has copied the source's writes. */
  readonly #mirrorTimes: SharedTable;
  readonly #leaderships = new WeakMap<TopicRoute | PartitionRoute, Leadership>();
  readonly #unexpired = new WeakMap<PartitionRoute, Unexpired>();
  #unsent = new Map<TopicRoute, Lookup>();

  constructor(leaders: Leaders, native: Pick<NativeCursors, 'leaderEnds'>, mirrorTimes: SharedTable) {
    this.#leaders = leaders;
    this.#mirrorTimes = mirrorTimes;
    this.#native = native;
  }

  /**
   * Finds the ends of a topic. Lookups that start in the same task share their calls. Call this within `Leaders.readCurrent`,
   * which first brings this node's metadata up to date. Otherwise a deposed leader could answer, and miss acknowledged writes.
   */
  lookUp(topic: TopicRoute, done: (ends: TopicEnds) => void): void {
    if (this.#unsent.size === 0) queueMicrotask(() => this.#send());
    const known = this.#unsent.get(topic);
    if (known !== undefined) return void known.callbacks.push(done);
    const offsets = new Float64Array(2 * topic.partitions.length).fill(-1);
    const query = { topicId: topic.topicId, keyTtlMs: topic.keyTtlMs, isMirror: topic.isMirror };
    this.#unsent.set(topic, {
      topic,
      offsets,
      hiddenEnds: new Map(),
      sourceAgeMs: 0,
      query,
      callbacks: [done],
      unansweredCount: 1,
    });
  }

  /** Answers another node, with the ends of the partitions that this one leads. */
  serve(queries: readonly EndsQuery[], done: (ends: readonly LeaderEnds[]) => void): void {
    const { view } = this.#leaders.routing;
    void Promise.all(queries.map((query) => this.#ownEnds(view.topicById(query.topicId), query))).then(done);
  }

  #leadershipOf(topic: TopicRoute, only: number | undefined): Leadership {
    const scope = scopeOf(topic, only);
    const known = this.#leaderships.get(scope);
    if (known !== undefined) return known;
    const own = [];
    const others = new Map<number, number>();
    for (const { partition, leader, shard, handle } of 'partitions' in scope ? scope.partitions : [scope]) {
      if (leader !== this.#leaders.routing.view.nodeId) others.set(leader, partition);
      else if (handle >= 0) own.push(partition, shard, handle);
    }
    const leadership = { own: Uint32Array.from(own), others };
    this.#leaderships.set(scope, leadership);
    return leadership;
  }

  #send(): void {
    const unsent = this.#unsent;
    const byNode = new Map<number, Lookup[]>();
    this.#unsent = new Map();
    for (const lookup of unsent.values()) {
      const { topic, query } = lookup;
      const { others } = this.#leadershipOf(topic, query.partition);
      lookup.unansweredCount += others.size;
      for (const nodeId of others.keys()) appendTo(byNode, nodeId, lookup);
      void this.#ownEnds(topic, query).then((ends) => addAnswer(lookup, this.#leaders.routing.view.nodeId, ends));
    }
    for (const [nodeId, lookups] of byNode) {
      const done = (result: Result<readonly LeaderEnds[], Failure>) => {
        for (const [index, lookup] of lookups.entries()) addAnswer(lookup, nodeId, (result.ok && result.value[index]) || []);
      };
      const { topic, query } = lookups[0] as Lookup;
      const found = this.#leaders.find(topic.name, this.#leadershipOf(topic, query.partition).others.get(nodeId) ?? 0);
      const call = { method: 'ends', queries: lookups.map((lookup) => lookup.query) } as const;
      if (found.ok && found.value.leaderShard !== undefined) callRemote(found.value, call, done);
      else done({ ok: true, value: [] });
    }
  }

  async #ownEnds(topic: TopicRoute | undefined, query: EndsQuery): Promise<LeaderEnds> {
    if (topic === undefined) return [];
    // The age is read before the ends, so that the ends include everything that had been copied at that time.
    const age = query.isMirror ? [this.#sourceAgeMs(topic)] : [];
    return (await this.#endsOfLogs(topic, query)).concat(age);
  }

  #sourceAgeMs({ partitions }: TopicRoute): number {
    const [{ routing, clock }, times] = [this.#leaders, this.#mirrorTimes];
    const led = partitions.filter(({ leader }) => leader === routing.view.nodeId);
    const oldestMs = led.reduce(
      (min, each) => Math.min(min, times.get(times.keyOf(partitionIdKey(each)))),
      Number.POSITIVE_INFINITY,
    );
    return oldestMs === 0 ? -1 : Math.max(0, clock.monotonicMs() - oldestMs);
  }

  async #endsOfLogs(topic: TopicRoute, { partition, keyTtlMs }: EndsQuery): Promise<LeaderEnds> {
    const ends = this.#native.leaderEnds(this.#leadershipOf(topic, partition).own);
    if (keyTtlMs === undefined) return ends;
    const fromMs = Math.max(0, Math.floor((expiryTimeOf(this.#leaders.clock) - keyTtlMs) / expiryStepMs) * expiryStepMs);
    const rows = Array.from({ length: ends.length / endsLength }, async (_, index) => {
      const row = ends.slice(endsLength * index, endsLength * (index + 1));
      const [each = 0, , logStart = 0, lastStable = 0, committedEnd = 0] = row;
      const end = Math.max(lastStable, committedEnd);
      const start = await this.#findUnexpired(topic, each, fromMs, end);
      // The log start must not pass the end of what the caller reads. That is the last stable offset, except for the lookup of
      // one key (`get`), which reads beyond open transactions. Only such a lookup asks for a single partition.
      const startMax = partition === undefined ? lastStable : end;
      return start === undefined ? [] : row.with(2, Math.max(logStart, Math.min(start, startMax)));
    });
    return (await Promise.all(rows)).flat();
  }

  /**
   * Returns the first offset that has not expired, or `undefined` if the search fails. Records before the time `fromMs` have
   * expired. The result is cached, so the log is searched again only once the record that was found has expired too.
   */
  async #findUnexpired(topic: TopicRoute, partition: number, fromMs: number, end: number): Promise<number | undefined> {
    const found = this.#leaders.routing.findInTopic(topic, partition);
    if (!found.ok) return undefined;
    const { route, calls } = found.value;
    const known = this.#unexpired.get(route);
    if (known !== undefined && known.fromMs <= fromMs && (fromMs <= known.timestampMs || known.offset === end))
      return known.offset;
    const result = await new Promise<Result<FoundOffset | undefined, Failure>>((done) =>
      calls.share(
        `unexpired ${route.handle} ${fromMs}`,
        (port, respond) => port.find(route.handle, fromMs, respond, 'read_uncommitted'),
        done,
      ),
    );
    if (!result.ok) return undefined;
    const { offset = end, timestampMs = -1 } = result.value ?? {};
    const nowMs = this.#leaders.clock.wallMs();
    const futureMs = nowMs + clockSkewMsMax;
    if (fromMs === 0 || timestampMs <= futureMs) {
      this.#unexpired.set(route, { offset, timestampMs, fromMs });
      return offset;
    }
    const seen = known?.future ?? { end, seenMs: nowMs };
    // The record is from the future (see the header). What had expired before the clock was corrected stays expired.
    const skipped = Math.max(offset, known?.offset ?? 0, seen.seenMs < fromMs ? seen.end : 0);
    const future = seen.seenMs < fromMs ? { end, seenMs: nowMs } : seen;
    const start = await skipFuture(found.value, { offset: skipped, end, fromMs, futureMs });
    // With `fromMs` as its timestamp, the cached result is used until `fromMs` advances, by `expiryStepMs`.
    if (start !== undefined) this.#unexpired.set(route, { offset: start, timestampMs: fromMs, fromMs, future });
    return start;
  }
}

/**
 * Returns the offset after the last expired batch, or `offset` if none follows it. The batches from there on are first in the
 * future, then expired, and then recent, so a binary search finds it. Returns `undefined` if a read fails.
 */
async function skipFuture(
  { route, calls }: RoutedPartition,
  { offset, end, fromMs, futureMs }: Readonly<Record<'offset' | 'end' | 'fromMs' | 'futureMs', number>>,
): Promise<number | undefined> {
  let start = offset;
  for (let [low, high] = [offset, end]; low < high;) {
    const middle = Math.floor((low + high) / 2) as Offset;
    const read = await new Promise<Result<Batch | undefined, Failure>>((done) =>
      calls.call<ReadResult>(
        (port, respond) => port.read(route.handle, middle, 1, respond),
        (result) => done(result.ok ? { ok: true, value: firstBatchOf(result.value) } : result),
      ),
    );
    if (!read.ok) return undefined;
    const { next = end, timestampMs = fromMs } = read.value ?? {};
    if (timestampMs < fromMs) start = next;
    if (timestampMs < fromMs || timestampMs > futureMs) low = next;
    else high = middle;
  }
  return start;
}

type Batch = { readonly next: number; readonly timestampMs: number };

function firstBatchOf({ batches }: ReadResult): Batch | undefined {
  const header = batches && BatchHeader.parse(Buffer.concat(batches.parts));
  return header?.ok ? { next: header.value.lastOffset + 1, timestampMs: header.value.maxTimestamp } : undefined;
}

function scopeOf(topic: TopicRoute, partition: number | undefined): TopicRoute | PartitionRoute {
  return (partition !== undefined && topic.partitions[partition]) || topic;
}

/** Adds a node's answer to the lookup, except for partitions whose leader or epoch differs from this node's metadata. */
function addAnswer(lookup: Lookup, nodeId: number, ends: LeaderEnds): void {
  const ageMs = ends.length % endsLength === 0 ? 0 : (ends.at(-1) as number);
  lookup.sourceAgeMs = Math.max(lookup.sourceAgeMs, ageMs < 0 ? Number.POSITIVE_INFINITY : ageMs);
  for (let at = 0; at + endsLength <= ends.length; at += endsLength) {
    const route = lookup.topic.partitions[ends[at] as number];
    if (route?.leader !== nodeId || route.leaderEpoch !== ends[at + 1]) continue;
    const [lastStable, committedEnd] = [ends[at + 3] as number, ends[at + 4] as number];
    lookup.offsets[2 * route.partition] = ends[at + 2] as number;
    lookup.offsets[2 * route.partition + 1] = lastStable;
    if (committedEnd > lastStable) lookup.hiddenEnds.set(route.partition, committedEnd);
  }
  if (--lookup.unansweredCount === 0) for (const done of lookup.callbacks) done(lookup);
}
