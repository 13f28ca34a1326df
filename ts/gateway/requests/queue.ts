// Runs one connection's requests in order, and attributes their cost to its client. scheduler.ts decides which client runs next.
//
// - A *sender* is the key under which connections share limits, usually their user (`senderOf`).
// - A *turn* is one iteration of the event loop. A request that has used up its time continues in a later one.
// - An *element* is the unit of a request's size: one list item, or 256 bytes that are not records.
// - A *lane* is a name under which one sender's expensive operations run one at a time.
// - A *visitor* is the holder of a limited token, typically a web page.
//
// A request is first decoded with a limit of 1,000 elements, and most fit. A larger one is decoded again with its sender's own
// limit, and waits if that sender is over its quota.
//
// While a request's code runs, the module variable `running` names its queue. That is how code deep inside an operation charges
// time or yields, without a parameter for it. The variable is not set in a later callback, so operations wrap their callbacks in
// `inRequest`.

import { failed, type Result } from '@millrace/common/result';
import { advance, isStepwise, runToEnd, type Stepwise } from '@millrace/common/stepwise';
import type { Failure } from '@millrace/protocol/errors';
import { nodePrincipalName, type Principal } from '@millrace/protocol/security/principal';
import { defaultVisitorLimits } from '@millrace/protocol/security/visitor';
import type { FairQueue } from '../../security/fair-queue.js';
import type { ClientMeter } from '../quotas/client-meter.js';
import { type RequestScheduler, type RequestSettings, senderOf, smallElementsMax } from './scheduler.js';
import type { Holder } from './sender-budget.js';

/** A Kafka or WebSocket connection, or one HTTP request. */
export interface RequestSource {
  readonly protocol: 'kafka' | 'websocket' | 'http';
  /** Anonymous until the login. */
  readonly principal: Principal;
  /** The client's quotas, which are charged with the time that its requests take. */
  readonly meter: ClientMeter | undefined;
  /** Set if the elements are records, or come from the node's own services. `quota.request.element.rate` does not count them. */
  readonly isExempt?: boolean;
  /**
   * Parses a request without handling it, so it has no side effects. Gives up as soon as the request's arrays hold more than
   * `elementsMax` elements in total.
   */
  decode(bytes: Uint8Array, elementsMax: number): DecodedRequest;
  /** Whether the connection can handle its next request now. After returning false, it calls `resume` once it can. */
  mayStart?(): boolean;
  /** Closes the connection, or fails the HTTP request. */
  abort(failure: Failure): void;
}

export interface DecodedRequest {
  readonly elementsCount: number;
  /**
   * Handles the request, or rejects one that is malformed or exceeded `elementsMax`. `bytes` is valid until its handler has
   * returned.
   */
  start(): void;
}

/** Keeps a request's bytes valid, and so applies back-pressure to its socket. */
export interface ReceiveBuffer {
  release(): void;
  /** Called once the request has started or was dropped, and after `release`. */
  done?(): void;
}

interface QueuedRequest {
  bytes: Uint8Array;
  /** Releases the memory that holds `bytes`. Absent if they are valid only during the current call. */
  release: (() => void) | undefined;
  isCopy: boolean;
  readonly buffer: ReceiveBuffer | undefined;
  /** Set once the request is known to have more than `smallElementsMax` elements. */
  isLarge: boolean;
  decoded: DecodedRequest | undefined;
}

const overloaded: Failure = {
  error: 'overloaded',
  message: 'too many large requests of this client are waiting for their turn; send fewer or smaller ones',
};
const resultsTooLarge: Failure = {
  error: 'overloaded',
  message:
    "the responses to this client's requests take too much memory; ask for fewer groups at a time, or raise request.elements.max",
};
const tooManySerial: Failure = {
  error: 'overloaded',
  message: 'too many requests of this client concern thousands of partitions; retry later',
};
const tooManySubscribed: Failure = {
  error: 'limit-exceeded',
  message:
    "this client's connections subscribe to too many partitions or keys together; use fewer, or give the node more --memory",
};
const tooManyForVisitor: Failure = {
  error: 'limit-exceeded',
  message: "this visitor subscribes to too many partitions or keys; use fewer, or raise its token's limits.maxSubscriptions",
};
const nodeIsFull: Failure = {
  error: 'overloaded',
  message: "other clients are using all of this node's memory for subscriptions; retry later",
};
const tooMuchElsewhere: Failure = {
  error: 'quota-exceeded',
  message: 'this visitor has started too many searches or reads at once; retry later',
};
/** If a visitor's time quota would delay it for longer than this, its work that waits in `runElsewhere` fails. */
const debtMsMax = 5000;
/** A visitor's memory for each subscription that it may have. That is enough for a filtered subscription to 24 partitions. */
const sizePerSubscription = 10 << 10;
/** Starting a subscription costs time on other threads and nodes. A visitor's time quota is charged this for it in advance. */
const startMsPerPartition = 0.05;
/** A sender's operations on more partitions than this run serially, with a pause after each. */
const concurrentPartitionsMax = 128;
const serialPauseMsMax = 250;
/**
 * The bytes that each subscribed partition counts against the memory limit for subscriptions. It really takes about 320, most
 * of which is covered by the limit of the JavaScript heap.
 */
const subscribedPartitionSize = 128;
type Done<T> = (result: Result<T, Failure>) => void;
const copyOverhead = 512;

/** The queue whose request is executing right now, and the time up to which that request's CPU time has been recorded. */
let running: RequestQueue | undefined;
let chargedUntilMs = 0;

/** Starts the requests of one source in order, under the rules of `RequestScheduler`, and catches their exceptions. */
export class RequestQueue implements Holder {
  readonly #scheduler: RequestScheduler;
  readonly #source: RequestSource;
  readonly #queued: QueuedRequest[] = [];
  /** Why the first queued request has not started. */
  #state: 'ready' | 'awaiting-scheduler' | 'awaiting-source' | 'throttled' | 'closed' = 'ready';
  /** The request whose handler is executing right now. */
  #handled: QueuedRequest | undefined;
  /** Set while a handler waits for its next turn. The following requests wait for it to return. */
  #isPaused = false;
  #cancelTimer: (() => void) | undefined;
  #lastMeter: ClientMeter | undefined;
  #named: Pick<Holder, 'principal' | 'sender'> | undefined;
  #onClosed: Set<() => void> | undefined;
  #onEmpty: (() => void) | undefined;
  /**
   * The functions that end the running serial operations. An exception calls them, so that the sender's next operation can start.
   */
  #serialEnds: Set<() => void> | undefined;

  constructor(scheduler: RequestScheduler, source: RequestSource) {
    this.#scheduler = scheduler;
    this.#source = source;
  }

  get principal(): Principal {
    return this.#source.principal;
  }

  get sender(): string {
    const { principal } = this;
    if (principal !== this.#named?.principal) this.#named = { principal, sender: senderOf(principal) };
    return this.#named.sender;
  }

  get isClosed(): boolean {
    return this.#state === 'closed';
  }

  /** How long the client must wait for its `request_percentage`. */
  get throttleMs(): number {
    return this.#meter?.throttle()?.delayMs ?? 0;
  }

  /** A connection gives up its quotas when it closes, but the work that it leaves behind must still be charged. */
  get #meter(): ClientMeter | undefined {
    if (this.#state !== 'closed') this.#lastMeter = this.#source.meter;
    return this.#lastMeter;
  }

  /**
   * Without a buffer, `bytes` is valid only during the call, and a request that waits is copied. To keep such copies few, it
   * starts at once if the queue is idle, even if the thread has used up this turn's time.
   */
  submit(bytes: Uint8Array, buffer?: ReceiveBuffer): void {
    const release = buffer && (() => buffer.release());
    const request: QueuedRequest = { bytes, release, buffer, isCopy: false, isLarge: false, decoded: undefined };
    this.#queued.push(request);
    if (this.#state === 'closed') this.close();
    else if (this.#state === 'ready' && !this.#isPaused && this.#queued.length === 1) {
      if (buffer === undefined || this.#scheduler.mayRunNow(this)) this.#advance();
      else this.#awaitScheduler('last');
    }
    if (this.#queued.length > 0 && (buffer === undefined || this.#state === 'throttled')) this.#copy(request);
  }

  /** Calls back once all submitted requests have started or were dropped. It replaces an earlier callback that still waits. */
  whenEmpty(callback: () => void): void {
    if (this.#isEmpty) callback();
    else this.#onEmpty = callback;
  }

  get #isEmpty(): boolean {
    return this.#state === 'closed' || (this.#queued.length === 0 && !this.#isPaused);
  }

  #reportEmpty(): void {
    const callback = this.#onEmpty;
    this.#onEmpty = undefined;
    callback?.();
  }

  resume(): void {
    if (this.#state === 'awaiting-source') this.#awaitScheduler('last');
  }

  /** Drops the requests that have not started. Those that have started run to their end. */
  close(): void {
    this.#state = 'closed';
    this.#cancelTimer?.();
    for (const request of this.#queued.splice(0)) finish(request);
    for (const callback of this.#onClosed ?? []) queueMicrotask(callback);
    this.#onClosed = undefined;
    // The callback is deferred, so that the caller can still send its last error.
    if (this.#onEmpty !== undefined) queueMicrotask(() => this.#reportEmpty());
  }

  /** For a request that would otherwise wait on after its client has gone. Returns the function that removes the callback. */
  whenClosed(callback: () => void): () => void {
    if (this.#state === 'closed') queueMicrotask(callback);
    else this.#onClosed = (this.#onClosed ?? new Set()).add(callback);
    return () => this.#onClosed?.delete(callback);
  }

  /**
   * Runs a visitor's work on a thread or a node that serves its tasks in order. Visitors are served round-robin in the queue
   * `lane`, so a user waits for only a few of their tasks. The duration is charged up to `chargedMsMax`, because it includes
   * waiting.
   */
  async runElsewhere<T>(
    lane: FairQueue,
    chargedMsMax: number,
    work: () => Promise<Result<T, Failure>>,
  ): Promise<Result<T, Failure>> {
    const { clock } = this.#scheduler.ports;
    const result = await lane.run(this.sender, async () => {
      if (this.#state === 'closed' || this.throttleMs > debtMsMax) return undefined;
      const startMs = clock.monotonicMs();
      return work().finally(() => this.chargeTime(Math.min(clock.monotonicMs() - startMs, chargedMsMax)));
    });
    return result ?? failed(tooMuchElsewhere);
  }

  #awaitScheduler(place: 'first' | 'last'): void {
    this.#state = 'awaiting-scheduler';
    this.#scheduler.add(this, () => this.#advance(), place);
  }

  #advance(): void {
    const [request] = this.#queued;
    if (request === undefined) return;
    this.#state = 'ready';
    if (this.#source.mayStart?.() === false) this.#state = 'awaiting-source';
    else this.run(() => this.#step(request));
  }

  #step(request: QueuedRequest): void {
    if (request.decoded === undefined && request.isLarge) this.#decodeLarge(request);
    else if (request.decoded !== undefined) this.#start(request, request.decoded);
    else {
      const decoded = this.#decode(request, smallElementsMax);
      request.isLarge = decoded.elementsCount > smallElementsMax;
      if (request.isLarge) this.#decodeLarge(request);
      else this.#start(request, decoded);
    }
  }

  #decode({ bytes }: QueuedRequest, elementsMax: number): DecodedRequest {
    const decoded = this.#source.decode(bytes, elementsMax);
    this.#scheduler.ports.count.decoded(Math.min(decoded.elementsCount, elementsMax));
    return decoded;
  }

  #decodeLarge(request: QueuedRequest): void {
    const scheduler = this.#scheduler;
    const { principal, isExempt } = this.#source;
    const timeThrottleMs = this.throttleMs;
    if (timeThrottleMs > 0) {
      this.#throttle(timeThrottleMs, 'request_percentage');
      return;
    }
    const { elementsMax } = scheduler.settings;
    const throttleMs = scheduler.elementQuotaOf(this.sender).debtMs;
    const exemptCount = isExempt === true && throttleMs === 0 ? elementsMax : scheduler.exemptElementsOf(principal);
    const limit = Math.min(exemptCount + (throttleMs > 0 ? 0 : scheduler.chargedElementsMax), elementsMax);
    const decoded = this.#decode(request, limit);
    if (decoded.elementsCount > limit) {
      if (throttleMs > 0) {
        this.#throttle(throttleMs, 'quota.request.element.rate');
        return;
      }
      scheduler.ports.count.limited('too-large');
    }
    // A request that will be rejected is charged too, so that its sender cannot repeat it in a loop.
    this.chargeElements(Math.min(decoded.elementsCount, limit) - exemptCount);
    request.decoded = decoded;
    if (request.release === undefined || !mustYield()) this.#start(request, decoded);
    else this.#awaitScheduler('first');
  }

  /** Charges elements to the sender's `quota.request.element.rate`. */
  chargeElements(count: number): void {
    if (count > 0) this.#scheduler.elementQuotaOf(this.sender).charge(count);
  }

  /** Charges the time that another thread has worked for the request to the client's `request_percentage`. */
  chargeTime(durationMs: number): void {
    this.#meter?.chargeTime(durationMs, this.#scheduler.isCrowded);
  }

  /** The wait can take seconds, so the requests are copied out of the receive buffers, which other clients need. */
  #throttle(delayMs: number, quota: string): void {
    const { clock, count, log } = this.#scheduler.ports;
    count.limited('delayed');
    const text = `delaying a large request, because the client has exceeded ${quota}`;
    log.info({ ...this.#logFields, delayMs: Math.ceil(delayMs) }, text, `large requests of ${this.sender}`);
    this.#state = 'throttled';
    this.#cancelTimer = clock.after(delayMs, () => this.#awaitScheduler('last'));
    for (const request of [...this.#queued]) this.#copy(request);
  }

  #copy(request: QueuedRequest): void {
    if (request.isCopy || this.#state === 'closed') return;
    const release = this.tryReserveWaiting(request.bytes.length + copyOverhead);
    if (release === undefined) {
      this.#abortOverloaded(overloaded);
      return;
    }
    request.bytes = new Uint8Array(request.bytes);
    request.release?.();
    request.release = release;
    request.isCopy = true;
  }

  #start(request: QueuedRequest, decoded: DecodedRequest): void {
    this.#queued.shift();
    this.#handle(request, decoded.start);
  }

  #handle(request: QueuedRequest, handler: () => void): void {
    this.#handled = request;
    try {
      handler();
    } finally {
      this.#handled = undefined;
      if (!this.#isPaused) finish(request);
    }
    if (this.#state !== 'ready' || this.#isPaused) return;
    if (this.#queued.length > 0) this.#awaitScheduler('last');
    else this.#reportEmpty();
  }

  /** Runs a handler that is a generator. It pauses only if the request's bytes can be kept until a later turn. */
  runHandler(handler: Stepwise<unknown>): void {
    const request = this.#handled;
    const next = advance(handler, () => request?.release !== undefined && this.mustYield);
    if (next.done) watchRequest(next.value);
    else if (request !== undefined) {
      this.#isPaused = true;
      this.continueLater(() => {
        this.#isPaused = false;
        this.#handle(request, () => this.runHandler(handler));
      });
    }
  }

  /**
   * Runs part of a request. Its time is charged to the client. An exception closes the connection instead of ending the process.
   */
  run(work: () => unknown): void {
    const outer = running;
    if (outer !== this) this.#switchTo(this);
    try {
      const result = work();
      if (result instanceof Promise) result.catch((error) => this.#onException(error));
    } catch (error) {
      this.#onException(error);
    } finally {
      if (outer !== this) this.#switchTo(outer);
    }
  }

  #switchTo(next: RequestQueue | undefined): void {
    const nowMs = this.#scheduler.ports.clock.monotonicMs();
    if (running !== undefined) {
      running.#scheduler.spend(nowMs - chargedUntilMs);
      running.#meter?.chargeStep(nowMs - chargedUntilMs, running.#scheduler.isCrowded);
    }
    running = next;
    chargedUntilMs = nowMs;
  }

  get mustYield(): boolean {
    return !this.#scheduler.hasTime(this.#scheduler.ports.clock.monotonicMs() - chargedUntilMs);
  }

  continueLater(work: () => void): void {
    this.#scheduler.add(this, () => this.run(work), 'first');
  }

  /** Reserves memory for a part of a response. If there is not enough, it closes the connection and returns `undefined`. */
  reserveResult(size: number): (() => void) | undefined {
    const release = this.tryReserveResult(size);
    if (release === undefined) this.#abortOverloaded(resultsTooLarge);
    return release;
  }

  /** Like `reserveResult`, but leaves the connection open. */
  tryReserveResult(size: number): (() => void) | undefined {
    const reserved = this.#scheduler.gathered.reserve(this, size);
    return reserved.ok ? reserved.value : undefined;
  }

  /** Reserves memory for a request that has to wait. */
  tryReserveWaiting(size: number): (() => void) | undefined {
    const reserved = this.#scheduler.waiting.reserve(this, size);
    return reserved.ok ? reserved.value : undefined;
  }

  reserveSubscribed(partitionsCount: number, filterSize = 0): Result<() => void, Failure> {
    const { visitor } = this.principal;
    const sizeMax =
      visitor && Math.max(visitor.maxSubscriptions ?? 0, defaultVisitorLimits.maxSubscriptions) * sizePerSubscription;
    const reserved = this.#scheduler.subscribed.reserve(this, partitionsCount * subscribedPartitionSize + filterSize, sizeMax);
    if (reserved.ok && visitor) this.chargeTime(partitionsCount * startMsPerPartition);
    if (reserved.ok) return reserved;
    return failed(reserved.error === 'pool' ? nodeIsFull : visitor ? tooManyForVisitor : tooManySubscribed);
  }

  /**
   * Runs an operation after the sender's earlier ones in the same lane. The next one waits for as long as this one took, unless
   * `partitionsCount` says that this one covers few partitions.
   */
  runSerially<T>(lane: string, operation: (done: Done<T>) => void, done: Done<T>, partitionsCount = Infinity): void {
    const { serialOperations, ports } = this.#scheduler;
    const start = (next: () => void) => {
      const startedMs = ports.clock.monotonicMs();
      const end = () => {
        if (this.#serialEnds?.delete(end) !== true) return;
        const pauseMs = Math.min(ports.clock.monotonicMs() - startedMs, serialPauseMsMax);
        if (pauseMs < 1 || partitionsCount <= concurrentPartitionsMax) next();
        else ports.clock.after(pauseMs, next);
      };
      this.#serialEnds = (this.#serialEnds ?? new Set()).add(end);
      const finish: Done<T> = (result) => {
        this.run(() => done(result));
        end();
      };
      if (this.#state === 'closed') finish(failed(tooManySerial));
      else this.run(() => operation(finish));
    };
    if (!serialOperations.add(`${lane} ${this.sender}`, (next) => this.#scheduler.add(this, () => start(next), 'last')))
      done(failed(tooManySerial));
  }

  /**
   * Like `run`, but waits until the thread has time left, and for the sender's waiting steps, such as those that encode a
   * response.
   */
  runWhenScheduled(work: () => void): void {
    if (this.#scheduler.mayRunNow(this)) this.run(work);
    else this.#scheduler.add(this, () => this.run(work), 'last');
  }

  #abortOverloaded(failure: Failure): void {
    this.#scheduler.ports.count.limited('overloaded');
    this.abort(failure);
  }

  #onException(error: unknown): void {
    this.#scheduler.onException(error, this.#logFields);
    this.abort({ error: 'internal' });
    for (const end of this.#serialEnds ?? []) end();
  }

  abort(failure: Failure): void {
    this.close();
    this.#source.abort(failure);
  }

  get #logFields() {
    const { protocol, principal } = this.#source;
    return { protocol, address: principal.host, principal: principal.name, subject: principal.subject };
  }
}

function finish({ release, buffer }: QueuedRequest): void {
  release?.();
  buffer?.done?.();
}

/** A queue for work that serves many clients at once. It takes turns with their requests, and is charged to none of them. */
export function nodeQueue(scheduler: RequestScheduler): RequestQueue {
  return new RequestQueue(scheduler, {
    protocol: 'websocket',
    principal: { name: nodePrincipalName, host: '' },
    meter: undefined,
    decode: () => ({ elementsCount: 0, start: () => undefined }),
    abort: () => undefined,
  });
}

export function runningQueue(): RequestQueue | undefined {
  return running;
}

/** Makes a callback part of the request that is running, if there is one. See `RequestQueue.run`. */
export function inRequest<Args extends unknown[]>(callback: (...args: Args) => unknown): (...args: Args) => void {
  const queue = running;
  return queue === undefined ? callback : (...args) => queue.run(() => callback(...args));
}

/**
 * Takes a handler's return value. A generator is run, and a promise's rejection counts as an exception of the running request.
 */
export function watchRequest(result: unknown): void {
  if (result instanceof Promise) running?.run(() => result);
  else if (isStepwise(result) && running !== undefined) running.runHandler(result);
  else if (isStepwise(result)) runToEnd(result);
}

/** Whether the running request has used up its time in this turn. A long loop must then call `continueLater`. */
export function mustYield(): boolean {
  return running?.mustYield === true;
}

export function continueLater(work: () => void): void {
  if (running === undefined) work();
  else running.continueLater(work);
}

/**
 * Runs an operation on a topic's partitions. Above `concurrentPartitionsMax` partitions, the sender's operations run serially.
 */
export function onPartitions<T>(partitionsCount: number, operation: (done: Done<T>) => void, done: Done<T>): void {
  if (running === undefined || partitionsCount <= concurrentPartitionsMax) operation(done);
  else running.runSerially('partitions', operation, done);
}

let groupOperationsCount = 0;

/**
 * Runs an operation on all offsets of a group, which may call `onPartitions`. The number of offsets is not known in advance and
 * is usually small, so a sender may run four of these operations at a time.
 */
export function onWholeGroup<T>(operation: () => Promise<Result<T, Failure>>): Promise<Result<T, Failure>> {
  return inLane(`group ${groupOperationsCount++ % 4}`, operation);
}

/** Runs an operation after the sender's earlier ones in the same lane. */
export function inLane<T>(lane: string, operation: () => Promise<Result<T, Failure>>): Promise<Result<T, Failure>> {
  const queue = running;
  if (queue === undefined) return operation();
  return new Promise((resolve) => queue.runSerially(lane, (done) => watchRequest(operation().then(done)), resolve));
}

/** Runs a generator to its end, in as many turns as it takes. */
export function runInSteps<T>(steps: Stepwise<T>, done?: (result: T) => void): void {
  const next = advance(steps, mustYield);
  if (next.done) done?.(next.value);
  else continueLater(() => runInSteps(steps, done));
}

/** The error for a request that exceeded `limit`, which is either `request.elements.max` or its sender's lower limit. */
export function tooManyElements(limit: number, { elementsMax }: Pick<RequestSettings, 'elementsMax'>): string {
  const setting = limit < elementsMax ? 'quota.request.element.rate' : 'request.elements.max';
  return `the request has more than ${limit} list items, counting every 256 bytes as one; split it, or raise ${setting}`;
}
