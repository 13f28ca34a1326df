// Keeps a view current. A view is the node's copy in memory of a topic's rows, which are the latest record of each key. All
// tables of the topic are served from it. A table is a client's live subscription to some of those rows, and a stream is the same
// for the newest records. tables.ts creates the views. See docs/internals/tables.md.
//
// Rust stores the rows (native/src/push/table/). Each thread with tables of the topic has a `TopicView`, but only the thread that
// opened the view first, its host, does the work below, which needs the cluster's metadata. A view that does not fit in memory is
// incomplete: it keeps only recent changes, and its tables read their other rows from disk.
//
// Following. Each partition has a feed, which delivers the new batches of one replica. If that replica goes away, a new feed
// continues at the same offset. If the log may have lost committed records, as after an unclean election, the partition's rows
// are dropped and read again.
//
// Barriers. A view that receives nothing may be current or cut off. A barrier tells the two apart: the host asks the leaders
// where their logs end. Say it starts at 12:00:00, and a partition ends at offset 702. `endBarrier` hands 702 to Rust. Once the
// view has read that far in every partition, it is current as of 12:00:00. That time is earlier (`#backdate`) if an open
// transaction hides records, or if the topic is a mirror, a copy of a topic in another cluster. Once the time is 2 s ago, the
// tables tell their clients that they are stale.

import { clockSkewMsMax } from '@millrace/common/clock';
import { Semaphore } from '@millrace/common/semaphore';
import type { HangingTransaction } from '@millrace/protocol/admin/transaction-status';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Isolation } from '@millrace/protocol/offset';
import type { DebugLog, PartitionOffsets, PartitionRoute, TopicRoute } from '../../model/ports.js';
import type { CursorEvent } from '../../native/cursors.js';
import type { CancelHandle } from '../partitions/call-queue.js';
import { lastStableIndex, logStartIndex, type TopicEnds } from '../partitions/ends.js';
import { waitKeyOf } from '../partitions/leaders.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { CursorEventTarget } from '../subscriptions/cursors.js';
import { Feed } from '../subscriptions/feed.js';
import type { OpenSubscription } from '../subscriptions/ports.js';
import { runSteps, type Steps } from '../subscriptions/steps.js';
import { isTemporary, type LatestReads, PartitionPass } from './latest-reads.js';

/** A view for tables has rows. A view for streams has the newest records that readers at that isolation level see. */
export type ViewKind = 'rows' | Isolation;

export interface ViewPorts {
  readonly reads: LatestReads;
  readonly log: DebugLog;
  /** Calls `startBarrier` and then `endBarrier` of the view, together with those of others. */
  runBarrier(view: TopicView): void;
  /** Logs which open transaction makes a topic's tables stale. */
  reportTransaction(start: HangingTransaction): void;
  onClosed(view: TopicView): void;
}

/**
 * A view stays for this long after its last table has closed. A view that has been incomplete for this long is closed too if the
 * topic may now fit in memory, so that its tables open a new one.
 */
const keptMs = 600_000;
/**
 * If a partition does not answer, a barrier is repeated every `retryMs`, because a failover usually ends soon. After `msMin` the
 * barrier goes ahead, and new tables load without that partition.
 */
const outage = { msMin: 1000, retryMs: 25 };
/**
 * How many partitions a view reads from disk at once. The key index caches its plan of which batches each read needs, and more
 * reads would evict each other's plans.
 */
const readsMax = 4;
const pageSize = 1 << 20;

const reopen: Failure = {
  error: 'overloaded',
  message: "the node has closed its view of the table's topic; open the table again",
};

/**
 * Returns a number that changes whenever a partition may have lost committed records. With several replicas that takes an unclean
 * election. A sole replica may lose records in any crash, so every new leader epoch counts.
 */
const logEpochOf = ({ replicas, uncleanEpoch = -1, leaderEpoch }: PartitionRoute) =>
  replicas.length > 1 ? uncleanEpoch : leaderEpoch;

/** A table is stale once it is this far behind (native/src/push/table/). */
const staleMs = 2000;

/**
 * Finds the time as of which a view is current while open transactions hide records. Say a transaction began at offset 50, and
 * another client's write was acknowledged at 60. A barrier can only ask for offset 50, and so proves nothing new until the last
 * stable offset has passed 60.
 */
class HiddenRecords {
  /** The oldest barrier whose hidden records are not readable yet. */
  #waiting: { readonly startMs: number; readonly ends: TopicEnds['hiddenEnds']; isReported: boolean } | undefined;
  #currentMs: number | undefined;

  /**
   * Takes the ends that a barrier has found, and returns the time as of which they make the view current. `stuck` names a
   * transaction that has made the tables stale, once for each such transaction.
   */
  review({ offsets, hiddenEnds }: TopicEnds, startMs: number) {
    const stableOf = (partition: number) => offsets[lastStableIndex(partition)] as number;
    const findBlocked = () =>
      [...(this.#waiting?.ends ?? [])].find(([each, end]) => hiddenEnds.has(each) && stableOf(each) < end);
    if (findBlocked() === undefined) {
      this.#currentMs = hiddenEnds.size === 0 ? startMs : (this.#waiting?.startMs ?? this.#currentMs);
      this.#waiting = hiddenEnds.size === 0 ? undefined : { startMs, ends: hiddenEnds, isReported: false };
    }
    const [waiting, [partition] = []] = [this.#waiting, findBlocked()];
    const isStuck = waiting?.isReported === false && partition !== undefined && startMs - waiting.startMs >= staleMs;
    if (isStuck) waiting.isReported = true;
    const stuck = isStuck ? { partition, firstOffset: stableOf(partition) } : undefined;
    return { currentMs: this.#currentMs ?? Math.max(0, startMs - staleMs), stuck };
  }
}

/** One partition of a view, on its host. */
interface Partition {
  readonly pass: PartitionPass;
  logEpoch: number;
  feed: ViewFeed | undefined;
  wait: CancelHandle | undefined;
}

/**
 * This thread's part in the node's view of a topic (native/src/push/table/). On the thread that opened the view first, its host,
 * it also chooses the replica to follow for each partition, and runs the barriers.
 */
export class TopicView implements CursorEventTarget {
  readonly id: number;
  readonly name: string;
  readonly topicId: TopicId;
  readonly kind: ViewKind;
  readonly isHost: boolean;
  readonly tables = new Set<OpenSubscription>();
  readonly ports: ViewPorts;
  readonly readSlots = new Semaphore(readsMax);
  /** The partitions that cannot be read at present. */
  readonly failing = new Set<number>();
  readonly #keyTtlMs: number | undefined;
  readonly #isStateTopic: boolean;
  readonly #partitions: Partition[] = [];
  /** The route that `#partitions` were last compared with. */
  #checkedTopic: TopicRoute | undefined;
  #barrier: 'none' | 'running' | 'running-and-wanted' = 'none';
  #barrierStartMs = 0;
  readonly #hidden = new HiddenRecords();
  /** For a mirror: the time up to which it is known to have its source's writes. */
  #sourceMs: number;
  readonly #openedMs: number;
  #outageSinceMs: number | undefined;
  #usedAtMs: number;
  #incompleteSinceMs: number | undefined;
  #tickWallMs = 0;
  #isClosed = false;

  constructor({ name, topicId, keyTtlMs, rules }: TopicRoute, kind: ViewKind, ports: ViewPorts) {
    const { cursors, leaders } = ports.reads.all;
    this.id = cursors.newId(this);
    this.name = name;
    this.topicId = topicId;
    this.#keyTtlMs = keyTtlMs;
    this.#isStateTopic = rules.isStateTopic;
    this.kind = kind;
    this.isHost = cursors.native.openView(this.id, topicId, kind);
    this.ports = ports;
    this.#openedMs = leaders.clock.monotonicMs();
    this.#usedAtMs = this.#openedMs;
    this.#sourceMs = this.#openedMs - staleMs;
  }

  get #all() {
    return this.ports.reads.all;
  }

  onEvent({ kind }: CursorEvent): void {
    if (kind === 'view-closed') this.close();
    else this.#wantBarrier();
  }

  /** Called twice a second. */
  onTick(nowMs: number): void {
    if (!this.isHost && this.tables.size === 0) this.close();
    if (!this.isHost) return;
    // If the clock has jumped back, it was ahead before, and the view has dropped rows that have not really expired.
    const wallMs = this.#all.leaders.clock.wallMs();
    if (this.#keyTtlMs !== undefined && wallMs < this.#tickWallMs - clockSkewMsMax) return void this.close();
    this.#tickWallMs = wallMs;
    // Compaction does not affect the records that a view for streams has in memory, so a deleted value could stay there forever.
    // Such a view is therefore closed after `delete.retention.ms`, or `keptMs` if that is longer. Its streams open a new one.
    const erasedMs = Math.max(keptMs, this.#checkedTopic?.deleteRetentionMs ?? Number.POSITIVE_INFINITY);
    if (this.kind !== 'rows' && nowMs > this.#openedMs + erasedMs) return void this.close();
    const { hasTables, isComplete, mayFit } = this.#all.cursors.native.viewStatus(this.id);
    if (!isComplete && this.#incompleteSinceMs === undefined) {
      this.#incompleteSinceMs = nowMs;
      const text =
        'the rows of a topic are not kept in memory, so each new table reads the key index; see --latest-values-memory';
      this.ports.log.info({ topic: this.name }, text);
    }
    if (hasTables) this.#usedAtMs = nowMs;
    if (nowMs >= keptMs + Math.min(this.#usedAtMs, mayFit ? (this.#incompleteSinceMs ?? nowMs) : nowMs)) this.close();
    else if (hasTables && this.#barrier === 'none') this.#wantBarrier();
  }

  onTopicChanged(): void {
    const topic = this.#all.leaders.routing.topic(this.name);
    if (topic === undefined) this.close({ error: 'unknown-topic', message: `topic '${this.name}' was deleted` });
    // A longer TTL brings back rows that the view has dropped.
    else if (topic.topicId !== this.topicId || topic.keyTtlMs !== this.#keyTtlMs) this.close();
    // In a state topic (`rules.isStateTopic`), some clients may not see replaced values. That is decided when a table opens, so
    // all must open again if the setting changes.
    else if (topic.rules.isStateTopic !== this.#isStateTopic) this.close();
    else if (this.isHost) {
      this.#checkLogs(topic);
      if (topic.partitions.length > this.#partitions.length) this.#wantBarrier();
    }
  }

  close(failure = reopen): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const table of [...this.tables]) table.fail(failure);
    for (const partition of this.#partitions) this.#unfollow(partition);
    this.#all.cursors.change().closeView(this.id);
    this.#all.cursors.forget(this.id);
    this.ports.onClosed(this);
  }

  // Barriers. A view has one at a time.

  #wantBarrier(): void {
    if (this.#barrier === 'none') this.ports.runBarrier(this);
    this.#barrier = this.#barrier === 'none' ? 'running' : 'running-and-wanted';
  }

  startBarrier(nowMs: number): void {
    this.#barrier = 'running';
    this.#barrierStartMs = nowMs;
    if (!this.#isClosed) this.#all.cursors.native.startBarrier(this.id, nowMs);
  }

  /**
   * Takes the leaders' answers. `found` is undefined if the node could not confirm which nodes lead. `onTick` then tries again.
   */
  endBarrier(found: TopicEnds | undefined): void {
    if (this.#isClosed) return;
    const { leaders } = this.#all;
    const nowMs = leaders.clock.monotonicMs();
    const ends = found && this.#endsToReach(found);
    this.#outageSinceMs = ends?.offsets.includes(-1) ? (this.#outageSinceMs ?? nowMs) : undefined;
    if (nowMs < (this.#outageSinceMs ?? Number.NEGATIVE_INFINITY) + outage.msMin)
      return void leaders.clock.after(outage.retryMs, () => this.ports.runBarrier(this));
    // `#backdate` may date a mirror's barrier back by `staleMs`. Rust's times are unsigned and count from the start of the
    // process, so during the first 2 s that would be negative, and the barrier waits.
    if (ends?.topic.isMirror && nowMs < staleMs)
      return void leaders.clock.after(staleMs - nowMs, () => this.ports.runBarrier(this));
    const current = leaders.routing.topic(this.name);
    // The ends are of no use if a log has lost records since they were asked for.
    const isValid = ends !== undefined && current !== undefined && nameOfLogs(ends.topic) === this.#checkLogs(current);
    if (isValid) this.#setEnds(ends);
    const isWanted = this.#barrier === 'running-and-wanted' || (ends !== undefined && !isValid);
    this.#barrier = 'none';
    if (isWanted) this.#wantBarrier();
  }

  /**
   * Returns the offsets that this view must reach, with -1 for partitions that it cannot read. Other lookups share `found`, so
   * this makes a copy.
   */
  #endsToReach(found: TopicEnds): TopicEnds {
    const offsets = found.offsets.slice();
    const seesHidden = this.kind === 'read_uncommitted';
    for (const [partition, end] of seesHidden ? found.hiddenEnds : []) offsets[lastStableIndex(partition)] = end;
    for (const partition of this.failing) offsets[logStartIndex(partition)] = offsets[lastStableIndex(partition)] = -1;
    return { ...found, offsets, hiddenEnds: seesHidden ? new Map() : found.hiddenEnds };
  }

  #setEnds(ends: TopicEnds): void {
    const { topic, offsets } = ends;
    this.#backdate(ends);
    this.#all.cursors.change().endBarrier(this.id, nameOfLogs(topic), offsets);
    for (const { pass } of this.#partitions) pass.logStart = Math.max(pass.logStart, offsets[2 * pass.partition] ?? 0);
    for (const route of topic.partitions.slice(this.#partitions.length)) {
      const pass = new PartitionPass(route.partition, Math.max(0, offsets[logStartIndex(route.partition)] ?? 0));
      const partition = { pass, logEpoch: logEpochOf(route), feed: undefined, wait: undefined };
      this.#partitions.push(partition);
      if (!this.#tryFollow(partition)) this.#waitForReplica(partition);
    }
  }

  /**
   * Tells Rust if the barrier makes the view current only as of an earlier time than its start. That is so if an open transaction
   * hides acknowledged writes, or if a mirror lacks writes of its source.
   */
  #backdate(ends: TopicEnds): void {
    const startMs = this.#barrierStartMs;
    const { currentMs, stuck } = this.#hidden.review(ends, startMs);
    if (stuck !== undefined) this.ports.reportTransaction({ topic: this.name, ...stuck });
    if (!ends.topic.isMirror) return void (currentMs < startMs && this.#all.cursors.native.backdateBarrier(this.id, currentMs));
    // A partition that has not answered makes the barrier incomplete, and says nothing about its source.
    if (!ends.offsets.includes(-1)) this.#sourceMs = Math.max(this.#sourceMs, startMs - ends.sourceAgeMs);
    this.#all.cursors.native.backdateBarrier(this.id, this.#sourceMs - (startMs - currentMs), this.#sourceMs);
  }

  // Following the partitions.

  /** Reloads the partitions that may have lost records, and returns `nameOfLogs(topic)`. */
  #checkLogs(topic: TopicRoute): string {
    if (topic === this.#checkedTopic) return nameOfLogs(topic);
    this.#checkedTopic = topic;
    for (const [index, partition] of this.#partitions.entries()) {
      const logEpoch = logEpochOf(topic.partitions[index] as PartitionRoute);
      if (logEpoch !== partition.logEpoch) this.reload(index);
      partition.logEpoch = logEpoch;
    }
    return nameOfLogs(topic);
  }

  /** Drops a partition's rows and reads them again. With `givesUp`, the view becomes incomplete instead. */
  reload(index: number, givesUp = false): void {
    const partition = this.#partitions[index] as Partition;
    this.#unfollow(partition);
    this.#all.cursors.change().reloadPartition(this.id, index, givesUp);
    this.#waitForReplica(partition);
  }

  onFeedClosed(feed: ViewFeed): void {
    const partition = this.#partitions[feed.pass.partition];
    if (partition?.feed !== feed) return;
    partition.feed = undefined;
    this.#waitForReplica(partition);
  }

  #waitForReplica(partition: Partition): void {
    const key = waitKeyOf(this.name, partition.pass.partition);
    this.failing.add(partition.pass.partition);
    // The view has its own wait key, so that subscriptions do not queue behind a partition that it cannot follow.
    partition.wait = this.#all.leaders.reads.add(`view ${key}`, { resume: () => this.#tryFollow(partition) });
  }

  #tryFollow(partition: Partition): boolean {
    const found = this.#all.findReplica(this.name, partition.pass.partition);
    if (!found.ok) return false;
    partition.feed = new ViewFeed(this, found.value, partition.pass);
    this.#all.follow(partition.feed);
    return true;
  }

  #unfollow(partition: Partition): void {
    const { feed, wait } = partition;
    partition.feed = undefined;
    wait?.cancel();
    if (feed !== undefined) this.#all.release(feed);
  }
}

const logNames = new WeakMap<TopicRoute, string>();

/**
 * Returns a text that changes whenever a log of the topic may have lost records, or the keys' TTL changes. Rows, and the offsets
 * from which a client resumes after a reconnect, are valid only under the name that they were read with.
 */
function nameOfLogs(topic: TopicRoute): string {
  return logNames.getOrInsertComputed(topic, () => `${topic.topicId} ${topic.keyTtlMs} ${topic.partitions.map(logEpochOf)}`);
}

/** A feed whose batches go to a view instead of to subscribers. `#read` fetches the batches that are no longer in memory. */
class ViewFeed extends Feed {
  readonly pass: PartitionPass;
  readonly #view: TopicView;
  #hasReadFailed = false;

  constructor(view: TopicView, routed: RoutedPartition, pass: PartitionPass) {
    super(
      `view ${view.id}/${pass.partition}`,
      routed,
      view.kind === 'rows' ? 'read_committed' : view.kind,
      view.ports.reads.all.feedPorts,
    );
    this.pass = pass;
    this.#view = view;
  }

  protected override openNative(ends: PartitionOffsets): void {
    this.#view.failing.delete(this.pass.partition);
    this.ports.cursors.change().openFeed(this.id, this.partition, ends, this.#view.id);
  }

  override close(): void {
    super.close();
    this.#view.onFeedClosed(this);
  }

  override onEvent(event: CursorEvent): void {
    if (event.kind === 'feed-broken') this.#view.reload(this.pass.partition);
    else super.onEvent(event);
  }

  protected override readForAll(): void {
    if (this.#hasReadFailed) this.#view.failing.add(this.pass.partition);
    this.#view.readSlots.reserve(1, () => runSteps(this.ports.stepQueue, this.#read(), () => this.fail({ error: 'internal' })));
  }

  *#read(): Steps {
    const { pass, ports } = this;
    const { name: topic, kind, failing, readSlots, ports: viewPorts } = this.#view;
    if (!this.isOpen) return readSlots.release(1);
    const scan = ports.cursors.native.scanForFeed(this.id);
    try {
      const end = yield* viewPorts.reads.run(scan, {
        topic,
        keys: undefined,
        pass,
        sizeMax: pageSize,
        ...(kind !== 'rows' && { needsHistory: true, ignoresTombstones: true }),
        uncommitted: kind === 'read_uncommitted' ? [] : undefined,
        isWanted: () => this.isOpen,
      });
      if (!this.isOpen) return;
      if (end === 'missed-tombstones') return this.#view.reload(pass.partition);
      if (end !== 'done' && !isTemporary(end)) {
        const text = 'a view cannot read its topic, so each table will read its own rows';
        viewPorts.log.info({ topic, partition: pass.partition, reason: end.message ?? end.error }, text);
        return this.#view.reload(pass.partition, true);
      }
      this.#hasReadFailed = end !== 'done' && end.error !== 'remote-read-pending';
      if (this.#hasReadFailed) failing.add(pass.partition);
      yield* viewPorts.reads.pauseAfter(end);
      if (!this.isOpen) return;
      // The view may not need another read, as it may have skipped to the end meanwhile.
      failing.delete(pass.partition);
      ports.cursors.change().endFeedRead(this.id, false);
    } finally {
      scan.close();
      readSlots.release(1);
    }
  }
}
