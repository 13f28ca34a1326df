// Drives a view: the node's copy in memory of a topic's latest rows. Rust stores the rows (native/src/push/table/). This file
// does the parts that need the cluster's metadata, on the thread that opened the view first, its host. See
// docs/internals/tables.md.
//
// Following. Each partition has a feed from one replica. If that replica goes away, a new feed continues at the same offset. If
// the log may have lost committed records, as after an unclean election, the partition's rows are dropped and read again.
//
// Barriers. A view that receives nothing may be current or cut off, so the host asks the leaders where their logs end. Say it
// starts at 12:00:00, and a partition ends at offset 702. `endBarrier` hands 702 to Rust. Once the view has read that far in
// every partition, it is current as of 12:00:00. Open transactions and mirrors make that time earlier (`#backdate`).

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
 * A view stays for this long after its last table. An incomplete one is loaded again after the same time, if it may fit by then.
 */
const keptMs = 600_000;
/** A failover usually ends sooner, so only a longer outage lets new tables load without the partition. */
const outage = { msMin: 1000, retryMs: 25 };
/** More partitions at once would push each other's plans out of the key index's memory. */
const readsMax = 4;
const pageSize = 1 << 20;

const reopen: Failure = {
  error: 'overloaded',
  message: "the node has closed its view of the table's topic; open the table again",
};

/** Changes when a partition may have lost committed records. A sole replica may do so in any crash. */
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

  /** `stuck` is set once for each transaction that makes the tables stale. */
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
    // A clock that was ahead has expired rows that are still there.
    const wallMs = this.#all.leaders.clock.wallMs();
    if (this.#keyTtlMs !== undefined && wallMs < this.#tickWallMs - clockSkewMsMax) return void this.close();
    this.#tickWallMs = wallMs;
    // Compaction does not reach the records in memory, so an erased value could stay in them for good.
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
    // Whether a table hides the past is decided when it opens.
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

  /** Without a result, the node could not confirm who leads the partitions. The next tick tries again. */
  endBarrier(found: TopicEnds | undefined): void {
    if (this.#isClosed) return;
    const { leaders } = this.#all;
    const nowMs = leaders.clock.monotonicMs();
    const ends = found && this.#endsToReach(found);
    this.#outageSinceMs = ends?.offsets.includes(-1) ? (this.#outageSinceMs ?? nowMs) : undefined;
    if (nowMs < (this.#outageSinceMs ?? Number.NEGATIVE_INFINITY) + outage.msMin)
      return void leaders.clock.after(outage.retryMs, () => this.ports.runBarrier(this));
    // Native code has no time before the start of the process, to which it could date the barrier back.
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

  /** Returns a copy, because other lookups share the ends. */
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
    for (const { pass } of this.#partitions) pass.logStart = Math.max(pass.logStart, offsets[logStartIndex(pass.partition)] ?? 0);
    for (const route of topic.partitions.slice(this.#partitions.length)) {
      const pass = new PartitionPass(route.partition, Math.max(0, offsets[logStartIndex(route.partition)] ?? 0));
      const partition = { pass, logEpoch: logEpochOf(route), feed: undefined, wait: undefined };
      this.#partitions.push(partition);
      if (!this.#tryFollow(partition)) this.#waitForReplica(partition);
    }
  }

  /**
   * A barrier covers fewer writes than were acknowledged before its start if a transaction hides some, or a mirror lacks some.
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

  /** Reloads the partitions that may have lost records, and returns the name of the topic's logs. */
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

/** Identifies the logs of a topic, so that neither a checkpoint nor a row is used after one has lost records. */
function nameOfLogs(topic: TopicRoute): string {
  const name = logNames.get(topic) ?? `${topic.topicId} ${topic.keyTtlMs} ${topic.partitions.map(logEpochOf)}`;
  logNames.set(topic, name);
  return name;
}

/** A feed whose batches go to a view. It has no readers. */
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
