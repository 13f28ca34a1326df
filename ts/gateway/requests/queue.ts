import type { Failure } from '../../model/errors.js';
import { failed, ok, type Result } from '../../model/result.js';
import { nodePrincipalName, type Principal } from '../../model/security/principal.js';
import type { ClientMeter } from '../quotas/client-meter.js';
import { type RequestScheduler, senderOf, smallElementsMax } from './scheduler.js';

/** A Kafka or WebSocket connection, or one HTTP request. */
export interface RequestSource {
  readonly protocol: 'kafka' | 'websocket' | 'http';
  /** Anonymous until the login. */
  readonly principal: Principal;
  /** The client's quotas, which are charged with the time that its requests take. */
  readonly meter: ClientMeter | undefined;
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
   * Set if the request's array elements are records. Large numbers of those are normal, so they are not throttled as elements.
   */
  readonly isData?: boolean;
  /** Handles the request, or rejects one that could not be decoded. `bytes` is valid until it returns. */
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
  /** Gives back the memory that holds `bytes`. Absent if they are valid only during the current call. */
  release: (() => void) | undefined;
  isCopy: boolean;
  readonly buffer: ReceiveBuffer | undefined;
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
const tooManyWide: Failure = {
  error: 'overloaded',
  message: 'too many requests of this client concern thousands of partitions; retry later',
};
const tooManySubscribed: Failure = {
  error: 'limit-exceeded',
  message:
    "this client's connections subscribe to too many partitions or keys together; use fewer, or give the node more --memory",
};
/** An operation on more partitions than this is called wide. Each client runs only one wide operation at a time. */
const narrowPartitionsMax = 128;
const widePauseMsMax = 250;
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

/** Starts the requests of one source in order, under the rules of `RequestScheduler`, and contains their exceptions. */
export class RequestQueue {
  readonly #scheduler: RequestScheduler;
  readonly #source: RequestSource;
  readonly #queued: QueuedRequest[] = [];
  /** Why the first queued request has not started. */
  #state: 'ready' | 'awaiting-turn' | 'awaiting-source' | 'in-debt' | 'closed' = 'ready';
  #cancelTimer: (() => void) | undefined;
  #onEmpty: (() => void) | undefined;
  /** Ends each wide operation that is running, so that its exception does not block the sender's next one. */
  #wideEnds: Set<() => void> | undefined;

  constructor(scheduler: RequestScheduler, source: RequestSource) {
    this.#scheduler = scheduler;
    this.#source = source;
  }

  get #sender(): string {
    return senderOf(this.#source.principal);
  }

  /** Without a buffer, `bytes` is valid only during the call. Waiting would then take a copy, so a small request starts at once. */
  submit(bytes: Uint8Array, buffer?: ReceiveBuffer): void {
    const release = buffer && (() => buffer.release());
    const request: QueuedRequest = { bytes, release, buffer, isCopy: false, isLarge: false, decoded: undefined };
    this.#queued.push(request);
    if (this.#state === 'closed') this.close();
    else if (this.#state === 'ready' && this.#queued.length === 1) {
      if (buffer === undefined || this.#scheduler.mayRunNow(this.#sender)) this.#advance();
      else this.#awaitTurn('last');
    }
    if (this.#queued.length > 0 && (buffer === undefined || this.#state === 'in-debt')) this.#copy(request);
  }

  /** Calls back once all submitted requests have started. */
  whenEmpty(callback: () => void): void {
    if (this.#queued.length === 0) callback();
    else this.#onEmpty ??= callback;
  }

  resume(): void {
    if (this.#state === 'awaiting-source') this.#awaitTurn('last');
  }

  /** Drops the requests that have not started. Those that have started run to their end. */
  close(): void {
    this.#state = 'closed';
    this.#cancelTimer?.();
    for (const request of this.#queued.splice(0)) finish(request);
  }

  #awaitTurn(place: 'first' | 'last'): void {
    this.#state = 'awaiting-turn';
    this.#scheduler.add(this.#sender, () => this.#advance(), place);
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
      if (!request.isLarge || decoded.elementsCount > this.#scheduler.settings.elementsMax) this.#start(request, decoded);
      else this.#decodeLarge(request);
    }
  }

  #decode({ bytes }: QueuedRequest, elementsMax: number): DecodedRequest {
    const { settings, ports } = this.#scheduler;
    const decoded = this.#source.decode(bytes, elementsMax);
    ports.count.decoded(Math.min(decoded.elementsCount, elementsMax));
    if (decoded.elementsCount > settings.elementsMax) ports.count.limited('too-large');
    return decoded;
  }

  #decodeLarge(request: QueuedRequest): void {
    const scheduler = this.#scheduler;
    const { principal, meter } = this.#source;
    const delayMs = Math.max(scheduler.bucketOf(this.#sender).debtMs, meter?.throttle()?.delayMs ?? 0);
    if (delayMs > 0) {
      this.#awaitDebt(delayMs);
      return;
    }
    const decoded = this.#decode(request, scheduler.settings.elementsMax);
    if (decoded.isData !== true && !scheduler.isUsual(principal, decoded.elementsCount))
      this.chargeUnusual(decoded.elementsCount);
    request.decoded = decoded;
    if (request.release === undefined || !mustYield()) this.#start(request, decoded);
    else this.#awaitTurn('first');
  }

  chargeUnusual(elementsCount: number): void {
    if (elementsCount > smallElementsMax) this.#scheduler.bucketOf(this.#sender).charge(elementsCount);
  }

  /** The wait can take seconds, so the requests leave the receive buffers, which other clients need. */
  #awaitDebt(delayMs: number): void {
    const { clock, count, log } = this.#scheduler.ports;
    count.limited('delayed');
    const text =
      "delaying a large request, because the client's earlier ones exceeded request.unusual.elements.per.second or its quota";
    log.info({ ...this.#logFields, delayMs: Math.ceil(delayMs) }, text, `large requests of ${this.#sender}`);
    this.#state = 'in-debt';
    this.#cancelTimer = clock.after(delayMs, () => this.#awaitTurn('last'));
    for (const request of [...this.#queued]) this.#copy(request);
  }

  #copy(request: QueuedRequest): void {
    if (request.isCopy || this.#state === 'closed') return;
    const release = this.#scheduler.waiting.reserve(this.#sender, request.bytes.length + copyOverhead);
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
    try {
      decoded.start();
    } finally {
      finish(request);
    }
    if (this.#state !== 'ready') return;
    if (this.#queued.length > 0) this.#awaitTurn('last');
    else this.#onEmpty?.();
  }

  /** Runs part of a request. Its time is charged to the source, and its exception ends the source instead of the process. */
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
      running.#source.meter?.buckets.request_percentage?.charge(nowMs - chargedUntilMs);
    }
    running = next;
    chargedUntilMs = nowMs;
  }

  get mustYield(): boolean {
    return !this.#scheduler.hasTime(this.#scheduler.ports.clock.monotonicMs() - chargedUntilMs);
  }

  continueLater(work: () => void): void {
    this.#scheduler.add(this.#sender, () => this.run(work), 'first');
  }

  /** Reserves memory for a part of a response. If there is not enough, it closes the connection and returns `undefined`. */
  reserveResult(size: number): (() => void) | undefined {
    const release = this.#scheduler.gathered.reserve(this.#sender, size);
    if (release === undefined) this.#abortOverloaded(resultsTooLarge);
    return release;
  }

  reserveSubscribed(partitionsCount: number, filterSize = 0): Result<() => void, Failure> {
    const release = this.#scheduler.subscribed.reserve(this.#sender, partitionsCount * subscribedPartitionSize + filterSize);
    return release === undefined ? failed(tooManySubscribed) : ok(release);
  }

  runWide<T>(lane: string, operation: (done: Done<T>) => void, done: Done<T>): void {
    const { wideOperations, ports } = this.#scheduler;
    const start = (next: () => void) => {
      const startedMs = ports.clock.monotonicMs();
      const end = () => {
        if (this.#wideEnds?.delete(end) !== true) return;
        const pauseMs = Math.min(ports.clock.monotonicMs() - startedMs, widePauseMsMax);
        if (pauseMs < 1) next();
        else ports.clock.after(pauseMs, next);
      };
      this.#wideEnds = (this.#wideEnds ?? new Set()).add(end);
      const finish: Done<T> = (result) => {
        this.run(() => done(result));
        end();
      };
      if (this.#state === 'closed') finish(failed(tooManyWide));
      else this.run(() => operation(finish));
    };
    const sender = this.#sender;
    if (!wideOperations.add(`${lane} ${sender}`, (next) => this.#scheduler.add(sender, () => start(next), 'last')))
      done(failed(tooManyWide));
  }

  /** Calls back after the steps that continue the sender's requests, such as those that encode a response. */
  afterSteps(callback: () => void): void {
    if (this.#scheduler.mayRunNow(this.#sender)) callback();
    else this.#scheduler.add(this.#sender, callback, 'last');
  }

  #abortOverloaded(failure: Failure): void {
    this.#scheduler.ports.count.limited('overloaded');
    this.#abort(failure);
  }

  #onException(error: unknown): void {
    this.#scheduler.onException(error, this.#logFields);
    this.#abort({ error: 'internal' });
    for (const end of this.#wideEnds ?? []) end();
  }

  #abort(failure: Failure): void {
    this.close();
    this.#source.abort(failure);
  }

  get #logFields() {
    const { protocol, principal } = this.#source;
    return { protocol, address: principal.host, principal: principal.name };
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

/** Takes what a handler has returned. If that is a promise, its rejection counts as an exception of the running request. */
export function watchRequest(result: unknown): void {
  if (result instanceof Promise) running?.run(() => result);
}

/** Whether the request that is running has used up this turn. A long loop then goes on through `continueLater`. */
export function mustYield(): boolean {
  return running?.mustYield === true;
}

export function continueLater(work: () => void): void {
  if (running === undefined) work();
  else running.continueLater(work);
}

/** Runs an operation on a topic's partitions. If they are many, it waits for the other such operations of the request's sender. */
export function onPartitions<T>(partitionsCount: number, operation: (done: Done<T>) => void, done: Done<T>): void {
  if (running === undefined || partitionsCount <= narrowPartitionsMax) operation(done);
  else running.runWide('partitions', operation, done);
}

let groupOperationsCount = 0;

/**
 * The same for an operation on all offsets of a group, which may call `onPartitions`. Their number is not known in advance and
 * usually small, so four run at a time.
 */
export function onWholeGroup<T>(operation: () => Promise<Result<T, Failure>>): Promise<Result<T, Failure>> {
  const queue = running;
  if (queue === undefined) return operation();
  const lane = `group ${groupOperationsCount++ % 4}`;
  return new Promise((resolve) => queue.runWide(lane, (done) => watchRequest(operation().then(done)), resolve));
}

/** Runs a generator to its end, in as many turns as it takes. */
export function runInSteps<T>(steps: Generator<void, T>, done: (result: T) => void): void {
  let next = steps.next();
  while (!next.done && !mustYield()) next = steps.next();
  if (next.done) done(next.value);
  else continueLater(() => runInSteps(steps, done));
}

export function tooManyElements(elementsMax: number): string {
  return `the request has more than ${elementsMax} list items, counting every 256 bytes as one; split it, or raise request.elements.max`;
}
