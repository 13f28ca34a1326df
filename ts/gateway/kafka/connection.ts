import type { Failure } from '@millrace/protocol/errors';
import { kafkaAnonymous, type Principal } from '@millrace/protocol/security/principal';
import type { ClientMeter } from '../quotas/client-meter.js';
import { type DecodedRequest, inRequest, RequestQueue, type RequestSource } from '../requests/queue.js';
import { type RequestScheduler, senderOf } from '../requests/scheduler.js';
import type { ApiHandler } from './apis/handler.js';
import type { BrokerCloseReason } from './close-reasons.js';
import { type ConnectionContext, type DecodedFrame, decodeFrame, dispatch } from './dispatch.js';
import { Outbox } from './outbox.js';
import { type FinishedResponse, Pipeline, type Task } from './pipeline.js';
import type { ConnectionMemory, RequestMemoryLimiter } from './request-memory.js';

/** What a connection needs from the server that owns it. */
export interface ConnectionPorts {
  readonly handlers: ReadonlyMap<number, ApiHandler>;
  readonly scheduler: RequestScheduler;
  readonly requestMemory: RequestMemoryLimiter;
  /** Called when the next request must wait, because requests in progress and unsent responses hold too much memory. */
  onPostponed(connection: KafkaConnection): void;
  /** Called for a request that gets no response, because the connection is closing. */
  onSkipped(connection: KafkaConnection): void;
  /** Called when the connection must close at once. */
  onMustAbort(connection: KafkaConnection, reason: string): void;
  /** Called when responses are ready for `collect`. */
  onResponsesReady(connection: KafkaConnection): void;
  /** Counts record bytes that were copied into memory for a response. */
  onRecordsCopied(size: number): void;
  /**
   * Called when the connection must close once its earlier responses are sent. `hasResponded` says whether the request that
   * caused this also got a response.
   */
  onMustClose(connection: KafkaConnection, reason: string, hasResponded: boolean): void;
}

/** Fixed memory overhead charged for each request, in bytes. */
const requestOverhead = 512;

/**
 * One Kafka client connection. Dispatches request frames and queues their responses in request order. Runs on the server's
 * thread.
 */
export class KafkaConnection implements RequestSource {
  readonly protocol = 'kafka';
  readonly number: number;
  readonly context: ConnectionContext;
  readonly outbox = new Outbox();
  readonly memory: ConnectionMemory;
  readonly requests: RequestQueue;
  readonly #ports: ConnectionPorts;
  readonly #pipeline = new Pipeline();
  /** Set when the socket accepted only part of a write. Nothing more is written until it is writable again. */
  isBlocked = false;
  /** Monotonic time at which the connection last became blocked. */
  blockedSinceMs = 0;
  /** Set when the connection is closing and starts no more requests. */
  isClosing = false;
  /** The reason, if the broker closed the connection. */
  closeReason: BrokerCloseReason | undefined;
  #isClosed = false;

  constructor(number: number, context: Omit<ConnectionContext, 'runInOrder'>, ports: ConnectionPorts) {
    const { settings, responseSizeMax } = ports.scheduler;
    const limits = { elementsMax: settings.elementsMax, responseSizeMax };
    this.number = number;
    this.context = { ...context, limits, runInOrder: (task) => this.#runInOrder(task) };
    this.memory = ports.requestMemory.open(() => senderOf(this.principal));
    this.requests = new RequestQueue(ports.scheduler, this);
    this.#ports = ports;
  }

  get principal(): Principal {
    return this.context.identity.principal ?? kafkaAnonymous(this.context.clientHost);
  }

  get meter(): ClientMeter | undefined {
    return this.context.throttle?.quota.meter;
  }

  #runInOrder(task: Task): void {
    let cancel: (() => void) | undefined;
    const start = inRequest(() => {
      cancel = task();
    });
    this.#pipeline.runInOrder(() => {
      start();
      return () => cancel?.();
    });
  }

  mayStart(): boolean {
    const mayStart = this.isClosing || this.#ports.requestMemory.mayStartRequest(this.memory);
    if (!mayStart) this.#ports.onPostponed(this);
    return mayStart;
  }

  decode(frame: Uint8Array, elementsMax: number): DecodedRequest {
    if (this.isClosing) return { elementsCount: 0, start: () => this.#ports.onSkipped(this) };
    const decoded = decodeFrame(this.#ports.handlers, frame, elementsMax);
    const start = () => (this.isClosing ? this.#ports.onSkipped(this) : this.#start(decoded));
    return { elementsCount: decoded.reader.elementsCount, start };
  }

  abort({ error, message = error }: Failure): void {
    if (!this.#isClosed) this.#ports.onMustAbort(this, message);
  }

  #start(decoded: DecodedFrame): void {
    const finish = this.#pipeline.add(() => this.#ports.onResponsesReady(this));
    let size = 0;
    let hasResponded = false;
    const reply = (finished: FinishedResponse) => {
      hasResponded = true;
      this.memory.add(-size);
      if (this.#isClosed) finished.sent();
      else finish(this.#chargeUntilSent(finished));
    };
    const problem = dispatch(this.context, decoded, reply, (reason) => this.close('rejected', reason, hasResponded));
    if (problem !== undefined) {
      this.close('protocol', problem);
      return;
    }
    if (hasResponded) return;
    size = requestOverhead + decoded.reader.decodedSize;
    this.memory.add(size);
  }

  /** Charges the response's encoded bytes to the connection until they have been sent. */
  #chargeUntilSent({ encoded, sent }: FinishedResponse): FinishedResponse {
    const size = encoded?.bytes.length ?? 0;
    this.memory.add(size);
    const onSent = () => {
      this.memory.add(-size);
      sent();
    };
    return { encoded, sent: onSent };
  }

  /** Stops starting requests and closes the connection. `hasResponded` says whether the last request got a response. */
  close(cause: BrokerCloseReason, reason: string, hasResponded = false): void {
    if (this.isClosing) return;
    this.isClosing = true;
    this.closeReason = cause;
    this.#ports.onMustClose(this, reason, hasResponded);
  }

  /** Moves finished responses to the outbox in request order, and returns how many it moved. */
  collect(): number {
    let count = 0;
    for (let next = this.#pipeline.next(); next !== undefined; next = this.#pipeline.next()) {
      this.outbox.add(next);
      for (const { span } of next.encoded?.gaps ?? []) this.#ports.onRecordsCopied(span.size);
      count += 1;
    }
    return count;
  }

  onClosed(): void {
    this.#isClosed = true;
    this.isClosing = true;
    this.requests.close();
    this.#pipeline.drop();
    this.outbox.clear();
    this.context.shareSessions.close();
    this.context.identity.close();
    this.context.throttle?.close();
    this.memory.close();
  }
}
