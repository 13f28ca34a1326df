import type { TopicId } from '../../model/ids.js';
import type { Offset } from '../../model/offset.js';
import type { Batches, Failure, PartitionDescription, PartitionOffsets, ReadResult, Tail } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import type { Deadline, Deadlines } from '../deadlines.js';
import type { RoutedPartition, Routing } from '../routing.js';
import type { TailFollower, Tails } from '../tails.js';
import { type Divergence, findCommonOffset } from './start.js';

export interface FetchRequest {
  readonly topic: string;
  readonly partition: number;
  readonly offset: Offset;
  readonly sizeMax: number;
  /** The fetch waits until this many bytes are available. */
  readonly sizeMin: number;
  readonly waitMs: number;
  readonly topicId: TopicId | undefined;
  readonly leaderEpoch: number | undefined;
}

export interface Fetched extends PartitionOffsets {
  readonly routed: RoutedPartition;
  /** Valid only while `done` runs. */
  readonly batches: Batches | undefined;
  readonly divergence: Divergence | undefined;
}

type Done = (result: Result<Fetched, Failure>) => void;

export interface FetchPorts {
  readonly routing: Routing;
  readonly tails: Tails;
  readonly deadlines: Deadlines;
  /** Maximum number of waiting fetches. Further fetches respond immediately with the available data. */
  readonly waitingMax: number;
}

/**
 * The single-partition fetch operation for WebSocket and REST clients. Reads from an offset and waits if too little data is
 * available.
 */
export class Fetch {
  readonly ports: FetchPorts;
  readonly waiting = new Set<Deadline>();

  constructor(ports: FetchPorts) {
    this.ports = ports;
  }

  get waitingCount(): number {
    return this.waiting.size;
  }

  /** Called at shutdown. Completes all waiting fetches with the available data. */
  completeAll(): void {
    for (const pending of [...this.waiting]) pending.onDeadline();
  }

  /** Starts a fetch. `done` is called once, possibly before this returns. */
  start(request: FetchRequest, done: Done): void {
    const found = this.ports.routing.find(request.topic, request.partition);
    if (!found.ok) {
      done(found);
      return;
    }
    new PendingFetch(this, found.value, request, done).start();
  }
}

class PendingFetch implements TailFollower, Deadline {
  readonly #operation: Fetch;
  readonly #routed: RoutedPartition;
  readonly #request: FetchRequest;
  readonly #done: Done;
  #isWaiting = false;
  #isReading = false;
  /** Set when the wait is over. The next read produces the response, whatever it finds. */
  #isLast = false;
  #tick: number | undefined;
  /** Bytes appended since the last read, according to tail notifications. */
  #arrivedSize = 0;
  #foundSize = 0;
  #foundEnd = 0;

  constructor(operation: Fetch, routed: RoutedPartition, request: FetchRequest, done: Done) {
    this.#operation = operation;
    this.#routed = routed;
    this.#request = request;
    this.#done = done;
  }

  start(): void {
    const { topicId, leaderEpoch, offset } = this.#request;
    if (topicId !== undefined && topicId !== this.#routed.topic.topicId) {
      this.#reportDivergence('recreated');
      return;
    }
    if (leaderEpoch === undefined) {
      this.#read();
      return;
    }
    findCommonOffset(this.#routed, offset, leaderEpoch, (result) => {
      if (!result.ok) this.#done(result);
      else if (result.value < offset) this.#reportDivergence('truncated', result.value);
      else this.#read();
    });
  }

  #read(): void {
    this.#isReading = true;
    this.#arrivedSize = 0;
    const { offset, sizeMax } = this.#request;
    this.#routed.calls.call<ReadResult>(
      (port, done) => port.read(this.#routed.route.handle, offset, sizeMax, done),
      (result) => this.#onRead(result),
    );
  }

  #onRead(result: Result<ReadResult, Failure>): void {
    this.#isReading = false;
    if (!result.ok) {
      this.#stopWaiting();
      if (result.error.error === 'offset-out-of-range') {
        this.#reportDivergence('history-lost');
        return;
      }
      this.#done(result);
      return;
    }
    const { batches } = result.value;
    this.#foundSize = batches?.size ?? 0;
    this.#foundEnd = batches?.next ?? this.#request.offset;
    if (this.#isEnough(result.value) || !this.#wait()) this.#respond(result.value);
    // More data arrived during the read.
    else if (this.#arrivedSize > 0) this.#retryIfEnoughData();
  }

  #retryIfEnoughData(): void {
    if (!this.#isReading && this.#foundSize + this.#arrivedSize >= this.#request.sizeMin) this.#read();
  }

  #isEnough({ batches, highWatermark }: ReadResult): boolean {
    const { sizeMin, sizeMax } = this.#request;
    // The response is already full, so waiting could not add to it.
    const isAllThatFits = batches !== undefined && batches.next < highWatermark;
    return this.#foundSize >= Math.min(sizeMin, sizeMax) || isAllThatFits;
  }

  /** Starts or continues waiting. Returns false if the fetch must respond now. */
  #wait(): boolean {
    const { waitMs } = this.#request;
    if (this.#isLast || waitMs === 0) return false;
    if (this.#isWaiting) return true;
    const { deadlines, tails, waitingMax } = this.#operation.ports;
    if (this.#operation.waitingCount >= waitingMax) return false;
    this.#operation.waiting.add(this);
    this.#isWaiting = true;
    this.#tick = deadlines.add(waitMs, this);
    tails.follow(this.#routed, this);
    return true;
  }

  #stopWaiting(): void {
    if (!this.#isWaiting) return;
    this.#isWaiting = false;
    this.#operation.waiting.delete(this);
    this.#operation.ports.tails.unfollow(this.#routed, this);
    if (this.#tick !== undefined) this.#operation.ports.deadlines.remove(this.#tick, this);
    this.#tick = undefined;
  }

  onOpened(ends: Result<PartitionOffsets, Failure>): void {
    if (!this.#isWaiting) return;
    if (!ends.ok) {
      this.#stopWaiting();
      if (!this.#isReading) this.#done(ends);
      return;
    }
    // Pick up data that arrived between the read and the watch.
    if (ends.value.highWatermark > this.#foundEnd && !this.#isReading) this.#read();
  }

  onTail(tail: Tail): void {
    if (!this.#isWaiting) return;
    this.#arrivedSize += tail.batches?.size ?? Number.POSITIVE_INFINITY;
    this.#retryIfEnoughData();
  }

  onDeadline(): void {
    this.#stopWaiting();
    this.#isLast = true;
    if (!this.#isReading) this.#read();
  }

  #respond(result: ReadResult): void {
    this.#stopWaiting();
    const { batches, logStart, highWatermark } = result;
    this.#done(ok({ routed: this.#routed, logStart, highWatermark, batches, divergence: undefined }));
  }

  /** Handles a position that is not in this log, by responding with the offset at which to resume. */
  #reportDivergence(kind: Divergence['kind'], known?: Offset): void {
    const { offset } = this.#request;
    this.#routed.calls.call<PartitionDescription>(
      (port, done) => port.describe(this.#routed.route.handle, done),
      (result) => {
        if (!result.ok) return this.#done(result);
        const { logStart, highWatermark } = result.value;
        const divergence = divergenceOf(kind, offset, known, result.value);
        if (divergence === undefined) return this.#done(failed({ error: 'offset-out-of-range' }));
        this.#done(ok({ routed: this.#routed, logStart, highWatermark, batches: undefined, divergence }));
      },
    );
  }
}

function divergenceOf(
  kind: Divergence['kind'],
  wanted: Offset,
  known: Offset | undefined,
  { logStart }: PartitionOffsets,
): Divergence | undefined {
  if (kind === 'history-lost' && wanted >= logStart) return undefined;
  return { kind, wanted, offset: Math.max(known ?? logStart, logStart) as Offset };
}
