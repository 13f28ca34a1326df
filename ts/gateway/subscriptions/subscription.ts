// The life of one WebSocket subscription, in which the node pushes a topic's batches to a client. Each partition has a *reader*
// (reader.ts), which finds its start offset and delivers its batches. This file coordinates them:
//
// 1. It opens the readers, and sends the subscribe response once they all know their start offsets. Pushes begin only after that.
//    If a partition has no leader for 5 s, `onDeadline` decides whether to start without it.
// 2. It then tells the client of each change: a partition was added or has failed, the topic was deleted or recreated, or a
//    reader's offset is no longer in the log (a *divergence*).
//
// *Credit* is the number of bytes that the client is ready to receive. Native code keeps it, and pushes to the connection's
// *outlet*.

import { failed, ok, type Result } from '@millrace/common/result';
import { mapStepwise } from '@millrace/common/stepwise';
import { type Failure, retryOf } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { PartitionOffsets, TopicRoute } from '../../model/ports.js';
import { isLeaderFailure, leaderWaitMs } from '../partitions/leader-waits.js';
import type { Routing } from '../partitions/routing.js';
import type { Divergence, Start } from '../partitions/start.js';
import type { Deadline } from '../requests/deadlines.js';
import { onPartitions, runInSteps, runningQueue } from '../requests/queue.js';
import type { Flow } from './backpressure.js';
import type { CursorEventTarget } from './cursors.js';
import type { Outlet } from './outlet.js';
import type { OpenSubscription, Push, SubscriberEvent, SubscriptionsPorts } from './ports.js';
import { Reader, type ReaderOwner } from './reader.js';
import { nativeSelection, type Selection } from './selection.js';
import type { StepQueue } from './steps.js';

interface RequestedPartition {
  readonly partition: number;
  readonly start: Start | undefined;
}

export interface SubscribeRequest {
  readonly id: number;
  readonly topic: string;
  /** Empty means all partitions. */
  readonly partitions: readonly RequestedPartition[];
  readonly start: Start;
  readonly credit: number;
  readonly includesNew: boolean;
  /** Partitions that `includesNew` leaves out, because the client reads them on other connections. */
  readonly excluded?: readonly number[];
  /** Defaults to `read_uncommitted`. */
  readonly isolation?: Isolation | undefined;
  /** If absent, the subscription gets all batches as they are stored. */
  readonly selection?: Selection | undefined;
  /**
   * Whether pushes carry the subscription id. Without it, the client tells them apart by topic and partition, so a connection
   * can subscribe to a partition only once. A `selection`, which filters or samples the records, implies it.
   */
  readonly isTagged?: boolean;
  /** Identifies the subject of the client's token, if it has one. */
  readonly subject?: string | undefined;
}

export interface Subscribed {
  readonly topicId: TopicId;
  readonly partitions: readonly ({ readonly partition: number; readonly offset: Offset } & PartitionOffsets)[];
}

/** Whether the request covers all partitions of its topic, listed or not. */
export function coversAllPartitions({ partitions, includesNew }: SubscribeRequest): boolean {
  return partitions.length === 0 || includesNew;
}

export function isTagged({ isTagged = false, selection }: Pick<SubscribeRequest, 'isTagged' | 'selection'>): boolean {
  return isTagged || selection !== undefined;
}

/** Returns the listed partitions, followed by all others if the request covers the whole topic. */
export function partitionsToRead(request: SubscribeRequest, topic: TopicRoute): readonly RequestedPartition[] {
  if (!coversAllPartitions(request)) return request.partitions;
  const named = new Set(request.partitions.map(({ partition }) => partition));
  const excluded = new Set(request.includesNew ? request.excluded : []);
  const others = topic.partitions.filter(({ partition }) => !named.has(partition) && !excluded.has(partition));
  return [...request.partitions, ...others.map(({ partition }) => ({ partition, start: undefined }))];
}

/** The interface through which subscriptions call their connection. */
export interface SubscriptionOwner {
  readonly flow: Flow;
  readonly outlet: Outlet;
  readonly routing: Routing;
  readonly ports: SubscriptionsPorts;
  readonly creditMax: number;
  push(subscription: Subscription, push: Push): void;
  emit(event: SubscriberEvent): void;
  /** Called when a subscription ends without an unsubscribe request. */
  onSubscriptionClosed(subscription: OpenSubscription): void;
}

const repeatedPartition: Failure = { error: 'invalid-request', message: 'the request lists a partition more than once' };
const cancelled: Failure = { error: 'invalid-request', message: 'the subscription was cancelled before it started' };

/** Returns the id of the native subscription, whose events go to `target`. */
export function openNative(
  request: Pick<SubscribeRequest, 'id' | 'credit' | 'selection' | 'subject' | 'isTagged'>,
  { ports: { cursors }, outlet, creditMax }: SubscriptionOwner,
  target?: CursorEventTarget,
): number {
  const id = cursors.newId(target);
  const { credit, selection, subject } = request;
  const client = subject === undefined ? `connection ${outlet.id}` : `subject ${subject}`;
  const spec = { outlet: outlet.id, number: request.id, isTagged: isTagged(request), credit, creditMax, client };
  cursors.native.openSubscription(id, spec, selection && nativeSelection(selection));
  return id;
}

/** One subscription on a connection. Holds one reader per partition. */
export class Subscription implements OpenSubscription, ReaderOwner, Deadline {
  readonly id: number;
  readonly name: string;
  readonly isolation: Isolation;
  readonly selection: Selection | undefined;
  readonly isTagged: boolean;
  readonly stepQueue: StepQueue | undefined;
  readonly nativeId: number;
  readonly outlet: Outlet;
  isStarted = false;
  /** Gives back the memory that its partitions are charged with. */
  release: (() => void) | undefined;
  #isClosed = false;
  readonly #owner: SubscriptionOwner;
  readonly #includesNew: boolean;
  readonly #excluded: readonly number[] | undefined;
  // An array is enough, because there is usually one reader and lookups by partition are rare.
  #readers: Reader[] = [];
  /**
   * The partitions that have no reader yet, while the subscription waits to open. `onPartitions` makes one client's
   * subscriptions of more than 128 partitions open one at a time.
   */
  #unopened: readonly RequestedPartition[] | undefined;
  #topicId: TopicId;
  /** The readers that the subscribe response waits for. */
  #starting: Set<Reader> | undefined;
  /** Set while the subscribe response waits for a leader. */
  #leaderWait: { readonly tick: number; failure: Failure } | undefined;
  /** The partitions that the subscribe request names. Cleared when it has its response. */
  #named: readonly RequestedPartition[] | undefined;
  #pendingDivergences: { readonly reader: Reader; readonly divergence: Divergence }[] | undefined;
  #added: Set<Reader> | undefined;
  /** Partitions that failed. They are not added again, because the client may have subscribed to them separately. */
  #failed: Set<number> | undefined;
  #done: ((result: Result<Subscribed, Failure>) => void) | undefined;

  constructor(request: SubscribeRequest, topic: TopicRoute, owner: SubscriptionOwner) {
    this.id = request.id;
    this.name = topic.name;
    this.isolation = request.isolation ?? 'read_uncommitted';
    this.selection = request.selection;
    this.isTagged = isTagged(request);
    this.stepQueue = runningQueue();
    this.outlet = owner.outlet;
    this.nativeId = openNative(request, owner);
    this.#owner = owner;
    this.#topicId = topic.topicId;
    this.#includesNew = request.includesNew;
    this.#excluded = request.excluded;
  }

  get flow(): Flow {
    return this.#owner.flow;
  }

  get partitions(): readonly { readonly partition: number }[] {
    return this.#unopened ?? this.#readers;
  }

  /**
   * Starts the subscription. `done` is called once, possibly synchronously, when all start offsets are resolved or one of
   * them fails.
   */
  open(request: SubscribeRequest, topic: TopicRoute, done: (result: Result<Subscribed, Failure>) => void): void {
    let respond: typeof done | undefined = done;
    const respondOnce: typeof done = (result) => {
      const first = respond;
      respond = undefined;
      if (first !== undefined && !result.ok && this.#unopened !== undefined) this.#failStart(result.error);
      first?.(result);
    };
    this.#done = respondOnce;
    this.#unopened = partitionsToRead(request, topic);
    onPartitions(
      this.#unopened.length,
      (onOpened) => {
        const requested = this.#unopened;
        if (requested === undefined) return onOpened(failed(cancelled));
        this.#unopened = undefined;
        this.#done = onOpened;
        this.#openNow(request, this.#owner.routing.topic(this.name) ?? topic, requested);
      },
      respondOnce,
    );
  }

  #openNow(request: SubscribeRequest, topic: TopicRoute, requested: readonly RequestedPartition[]): void {
    const hasRepeats = new Set(requested.map(({ partition }) => partition)).size < requested.length;
    const failure = hasRepeats ? repeatedPartition : this.#openAll(request, topic, requested);
    if (failure !== undefined) {
      this.#failStart(failure);
      return;
    }
    this.#named = request.partitions;
    this.#starting = new Set(this.#readers);
    if (this.#readers.length === 0) this.#start();
    else this.#owner.ports.leaders.inRound(() => runInSteps(mapStepwise([...this.#readers], (reader) => reader.open())));
  }

  advance(): void {
    for (const reader of [...this.#readers]) reader.advance();
  }

  flush(): void {
    runInSteps(mapStepwise([...this.#readers], (reader) => reader.flush()));
  }

  push(push: Push): void {
    if (!this.#isClosed) this.#owner.push(this, push);
  }

  /** Closes the subscription. If it has not started yet, its pending subscribe request fails. */
  close(): void {
    const done = this.#done;
    this.#done = undefined;
    this.#stopStarting();
    const readers = this.#readers;
    this.#readers = [];
    this.#isClosed = true;
    for (const reader of readers) reader.close();
    this.#owner.ports.cursors.native.closeSubscription(this.nativeId);
    done?.(failed(cancelled));
  }

  /** Ends the subscription, and reports the failure for each of its partitions, or for partition 0 if it has none. */
  fail(failure: Failure): void {
    if (!this.isStarted) {
      this.#failStart(failure);
      return;
    }
    const partitions = this.#readers.map((reader) => ({ partition: reader.partition, topicId: this.#topicIdOf(reader) }));
    if (partitions.length === 0) partitions.push({ partition: 0, topicId: this.#topicId });
    this.close();
    this.#owner.onSubscriptionClosed(this);
    for (const each of partitions) this.#owner.emit({ subscriptionId: this.id, ...each, detail: { kind: 'failed', failure } });
  }

  // Callbacks from readers.

  onStarted(reader: Reader, divergence: Divergence | undefined): void {
    if (this.isStarted) {
      const isNew = this.#added?.delete(reader) === true;
      if (isNew) this.#emit(reader.partition, { kind: 'added', offset: reader.next });
      else if (divergence !== undefined) this.notifyDivergence(reader, divergence);
      else if (reader.topicId !== this.#topicIdOf(reader)) this.#emitRecreated(reader);
      reader.advance();
      return;
    }
    if (divergence !== undefined) {
      this.#pendingDivergences ??= [];
      this.#pendingDivergences.push({ reader, divergence });
    }
    this.#starting?.delete(reader);
    if (this.#starting?.size === 0) this.#start();
  }

  onWaitingForLeader(failure: Failure): void {
    if (this.isStarted) return;
    this.#leaderWait = { tick: this.#leaderWait?.tick ?? this.#owner.ports.deadlines.add(leaderWaitMs, this), failure };
  }

  /**
   * Some partitions still have no leader. The subscribe response must give each partition's start offset, and a guess could
   * skip records. So it is sent now only if each waiting partition either has its offset in the request, or can be announced
   * later as an added partition, which is read from its beginning. Otherwise the request fails.
   */
  onDeadline(): void {
    const failure = this.#leaderWait?.failure;
    if (failure === undefined) return;
    const named = new Set(this.#named?.map(({ partition }) => partition));
    const unknown = [...(this.#starting ?? [])].filter((reader) => this.#givenOffsetOf(reader) === undefined);
    const canBeAdded = ({ partition, start }: Reader) => this.#includesNew && !named.has(partition) && start?.at === 'beginning';
    if (unknown.length === this.#readers.length || !unknown.every(canBeAdded)) {
      this.#failStart(failure);
      return;
    }
    this.#added = new Set(unknown);
    this.#start();
  }

  /** The offset at which a reader that has not started will start, if that is known without its leader. */
  #givenOffsetOf({ start }: Reader): Offset | undefined {
    if (start?.at === 'offset') return start.offset;
    if (start?.at !== 'position') return undefined;
    return (start.position.topicId ?? this.#topicId) === this.#topicId ? start.position.offset : undefined;
  }

  onFailed(reader: Reader, failure: Failure): void {
    if (!this.isStarted) {
      this.#failStart(failure);
      return;
    }
    this.#readers = this.#readers.filter((each) => each !== reader);
    this.#failed ??= new Set();
    this.#failed.add(reader.partition);
    this.#emit(reader.partition, { kind: 'failed', failure });
  }

  notifyDivergence(reader: Reader, divergence: Divergence): void {
    this.#emit(reader.partition, divergence);
  }

  /** Called when this topic has changed in the cluster view. */
  onTopicChanged(): void {
    const topic = this.#owner.routing.topic(this.name);
    if (topic === undefined) this.#onDeleted();
    else if (topic.topicId !== this.#topicId) this.#onRecreated(topic);
    else if (this.#includesNew && this.isStarted) this.#addNew(topic);
  }

  #start(): void {
    const done = this.#done;
    this.#done = undefined;
    this.isStarted = true;
    this.#stopStarting();
    const partitions = this.#readers
      .filter((reader) => this.#added?.has(reader) !== true)
      .map((reader) => {
        const offset = this.#givenOffsetOf(reader) ?? reader.next;
        const { logStart = 0 as Offset, highWatermark = offset, lastStable = offset } = reader.ends ?? {};
        return { partition: reader.partition, offset, logStart, highWatermark, lastStable };
      });
    done?.(ok({ topicId: this.#topicId, partitions }));
    for (const { reader, divergence } of this.#pendingDivergences ?? []) this.#emit(reader.partition, divergence);
    this.#pendingDivergences = undefined;
    // Partitions may have been added while the start offsets were being resolved.
    const topic = this.#includesNew ? this.#owner.routing.topic(this.name) : undefined;
    if (topic !== undefined && topic.topicId === this.#topicId) this.#addNew(topic);
    this.advance();
  }

  #stopStarting(): void {
    if (this.#leaderWait !== undefined) this.#owner.ports.deadlines.remove(this.#leaderWait.tick, this);
    this.#leaderWait = undefined;
    this.#unopened = undefined;
    this.#starting = undefined;
    this.#named = undefined;
  }

  #failStart(failure: Failure): void {
    const done = this.#done;
    this.#done = undefined;
    this.close();
    this.#owner.onSubscriptionClosed(this);
    done?.(failed(failure));
  }

  #openAll(request: SubscribeRequest, topic: TopicRoute, requested: readonly RequestedPartition[]): Failure | undefined {
    let unopened: Failure | undefined;
    for (const [index, { partition, start }] of requested.entries()) {
      const failure = this.#openReader(topic, partition, start ?? request.start);
      if (failure === undefined) continue;
      const isNamed = index < request.partitions.length;
      // A partition that is not created yet, for example because the disk is full, is added once it comes online. Any other
      // failure must be returned now, or the client would never learn of it.
      if (isNamed || !request.includesNew || retryOf(failure) !== 'later') return failure;
      unopened = failure;
    }
    return this.#readers.length === 0 ? unopened : undefined;
  }

  #openReader(topic: TopicRoute, partition: number, start: Start): Failure | undefined {
    const found = this.#owner.ports.leaders.findInTopic(topic, partition);
    if (!found.ok && !isLeaderFailure(found.error)) return found.error;
    this.#readers.push(new Reader(this, topic, partition, start, this.#owner.ports));
    return undefined;
  }

  #addNew(topic: TopicRoute): void {
    const known = new Set([
      ...this.#readers.map(({ partition }) => partition),
      ...(this.#failed ?? []),
      ...(this.#excluded ?? []),
    ]);
    for (const { partition } of topic.partitions) {
      // Sending an event or the subscribe response can close the connection.
      if (this.#isClosed) return;
      if (known.has(partition) || this.#openReader(topic, partition, { at: 'beginning' }) !== undefined) continue;
      const reader = this.#readers.at(-1) as Reader;
      this.#added ??= new Set();
      this.#added.add(reader);
      reader.open();
    }
  }

  #onDeleted(): void {
    if (!this.isStarted) {
      this.#failStart({ error: 'unknown-topic' });
      return;
    }
    this.#emit(0, { kind: 'deleted' });
    this.close();
    this.#owner.onSubscriptionClosed(this);
  }

  /**
   * Handles a topic that was deleted and recreated within one view change. The readers restart, and each notifies the
   * client once it has its new start offset.
   */
  #onRecreated(topic: TopicRoute): void {
    if (!this.isStarted) {
      this.#failStart({ error: 'stale-topic-id' });
      return;
    }
    this.#recreation = { from: this.#topicId, readers: new Set(this.#readers) };
    for (const reader of [...this.#readers]) reader.restart(topic);
    this.#topicId = topic.topicId;
    this.#failed = undefined;
    if (this.#includesNew) this.#addNew(topic);
  }

  #recreation: { readonly from: TopicId; readonly readers: Set<Reader> } | undefined;

  /** The topic id that the client currently knows for this reader. */
  #topicIdOf(reader: Reader): TopicId {
    return this.#recreation?.readers.has(reader) === true ? this.#recreation.from : this.#topicId;
  }

  #emitRecreated(reader: Reader): void {
    const { topicId } = reader;
    this.#emit(reader.partition, { kind: 'topic-replaced', topicId, offset: reader.next });
    this.#recreation?.readers.delete(reader);
  }

  #emit(partition: number, detail: SubscriberEvent['detail']): void {
    const reader = this.#readers.find((each) => each.partition === partition);
    const topicId = reader === undefined ? this.#topicId : this.#topicIdOf(reader);
    this.#owner.emit({ subscriptionId: this.id, topicId, partition, detail });
  }
}
