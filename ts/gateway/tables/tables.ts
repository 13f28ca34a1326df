// Opens the tables of the clients that one thread serves, and keeps their views current. ../websocket/messages/subscribe.ts and
// listing.ts call `open`. See docs/internals/tables.md.
//
// - A table is a client's subscription to the latest record (the row) of each key that it selects. A stream, which wants the
//   newest records instead, is opened in the same way.
// - A view is the node's copy in memory of a topic's rows, from which all tables of that topic are served (view.ts). The thread
//   that opened it first is its host.
// - A barrier checks that a view is current. The host asks the leaders where their logs end, and the view must read that far. A
//   table whose view has had no recent barrier tells its client that it is stale.
//
// A barrier first brings this node's metadata up to date, and then calls each leading node. With 200 views, separate barriers
// would call each such node 400 times a second. So one timer calls `onTick` of all views every 500 ms, and the barriers that are
// requested in the same task start together and share those round trips.

import type { HangingTransaction } from '@millrace/protocol/admin/transaction-status';
import type { Failure } from '@millrace/protocol/errors';
import type { DebugLog, TopicRoute } from '../../model/ports.js';
import type { SharedTable } from '../../rpc/ring/shared-table.js';
import { runningQueue } from '../requests/queue.js';
import { filterSize } from '../subscriptions/selection.js';
import type { ConnectionSubscriptions, Subscriptions } from '../subscriptions/subscriptions.js';
import { KeyOwner, type KeyOwnerPorts } from './key-owner.js';
import { LatestReads } from './latest-reads.js';
import { Table, type TableRequest } from './table.js';
import { TopicView, type ViewKind, type ViewPorts } from './view.js';

/** The time between the barriers of a view that has tables. A table is stale once the last one is 2 s old. */
const tickMs = 500;
/** The memory of a table apart from its filter. */
const tableSize = 512;
/**
 * The memory that a table with `last: N` is charged for each of its N most recent rows. A visitor (the holder of a limited token,
 * typically a web page) pays more. A user may well open thousands of equal tables, which share that memory.
 */
const rankSizes = { visitor: 128, user: 32 };

const viewKinds: readonly ViewKind[] = ['rows', 'read_committed', 'read_uncommitted'];

export interface TablesPorts extends KeyOwnerPorts {
  /** For each partition that is mirrored from another cluster, the time up to which it has been copied. See `EndLookups`. */
  readonly mirrorTimes: SharedTable;
  transactionalIdAt(start: HangingTransaction): Promise<string | undefined>;
}

/** The tables of one gateway thread, and the views that serve them (decision 0189). */
export class Tables implements ViewPorts {
  readonly subscriptions: Subscriptions;
  readonly reads: LatestReads;
  readonly keys: KeyOwner;
  readonly log: DebugLog;
  readonly #ports: TablesPorts;
  /** By kind and topic name. */
  readonly #views = new Map<string, TopicView>();
  #awaitingBarrier: TopicView[] = [];
  #cancelTick: (() => void) | undefined;

  constructor(subscriptions: Subscriptions, log: DebugLog, ports: TablesPorts) {
    this.subscriptions = subscriptions;
    this.reads = new LatestReads(subscriptions, ports.mirrorTimes);
    this.keys = new KeyOwner(this.reads, ports);
    this.#ports = ports;
    this.log = log;
  }

  get count(): number {
    return [...this.#views.values()].reduce((sum, { tables }) => sum + tables.size, 0);
  }

  /** The views of which this thread is the host, and their bytes. */
  get usage(): { readonly size: number; readonly completeCount: number; readonly incompleteCount: number } {
    const { native } = this.subscriptions.cursors;
    const hosted = [...this.#views.values()].filter(({ isHost }) => isHost).map(({ id }) => native.viewStatus(id));
    const completeCount = hosted.filter(({ isComplete }) => isComplete).length;
    return {
      size: hosted.reduce((sum, { size }) => sum + size, 0),
      completeCount,
      incompleteCount: hosted.length - completeCount,
    };
  }

  /** Opens a table that has been authorized, or returns why it cannot. */
  open(request: TableRequest, owner: ConnectionSubscriptions): Failure | undefined {
    const topic = this.subscriptions.leaders.routing.topic(request.topic);
    if (topic === undefined) return { error: 'unknown-topic' };
    const rejection = owner.checkId(request.id);
    if (rejection !== undefined) return rejection;
    const { filter, last } = request.selection;
    const rankSize = runningQueue()?.principal.visitor ? rankSizes.visitor : rankSizes.user;
    const size = tableSize + filterSize(filter) + last * rankSize + request.checkpoint.length;
    const reserved = runningQueue()?.reserveSubscribed(1, size);
    if (reserved?.ok === false) return reserved.error;
    owner.add(new Table(request, this.#openView(topic, request.stream?.isolation ?? 'rows'), owner, reserved?.value));
    return undefined;
  }

  #openView(topic: TopicRoute, kind: ViewKind): TopicView {
    const view = this.#views.getOrInsertComputed(`${kind} ${topic.name}`, () => new TopicView(topic, kind, this));
    this.#scheduleTick();
    return view;
  }

  async reportTransaction(start: HangingTransaction): Promise<void> {
    const transactionalId = await this.#ports.transactionalIdAt(start);
    const text = 'the tables and streams of this topic are stale until this open transaction ends; `millrace txn abort` ends it';
    this.log.info({ ...start, transactionalId }, text);
  }

  onTopicsChanged(names: readonly string[]): void {
    for (const name of names) for (const kind of viewKinds) this.#views.get(`${kind} ${name}`)?.onTopicChanged();
  }

  close(): void {
    for (const view of [...this.#views.values()]) view.close();
    this.#cancelTick?.();
  }

  #scheduleTick(): void {
    const { clock } = this.subscriptions.leaders;
    this.#cancelTick ??= clock.after(tickMs, () => {
      this.#cancelTick = undefined;
      for (const view of [...this.#views.values()]) view.onTick(clock.monotonicMs());
      if (this.#views.size > 0) this.#scheduleTick();
    });
  }

  // Implementation of `ViewPorts`.

  onClosed(view: TopicView): void {
    this.#views.delete(`${view.kind} ${view.name}`);
  }

  runBarrier(view: TopicView): void {
    if (this.#awaitingBarrier.push(view) === 1) queueMicrotask(() => this.#runBarriers());
  }

  /** The views share one metadata sync, and one call to each leading node. */
  #runBarriers(): void {
    const { leaders } = this.subscriptions;
    const views = this.#awaitingBarrier;
    this.#awaitingBarrier = [];
    for (const view of views) view.startBarrier(leaders.clock.monotonicMs());
    const lookUp = (isSynced: boolean) => {
      for (const view of views) {
        const topic = leaders.routing.topic(view.name);
        if (isSynced && topic?.topicId === view.topicId) this.reads.ends.lookUp(topic, (ends) => view.endBarrier(ends));
        else view.endBarrier(undefined);
      }
    };
    leaders.readCurrent(
      () => lookUp(true),
      () => lookUp(false),
    );
  }
}
