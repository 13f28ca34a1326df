import { Reader } from '../../wire/kafka/reader.js';
import type { ApiHandler } from './apis/handler.js';
import type { BrokerCloseReason } from './close-reasons.js';
import { type ConnectionContext, dispatch } from './dispatch.js';
import { Outbox } from './outbox.js';
import { type FinishedResponse, Pipeline } from './pipeline.js';
import type { ConnectionMemory } from './request-memory.js';

/** What a connection needs from the server that owns it. */
export interface ConnectionPorts {
  readonly handlers: ReadonlyMap<number, ApiHandler>;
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

/** A request frame that is still in its receive buffer. */
export interface ReceivedFrame {
  readonly bufferId: number;
  readonly bytes: Uint8Array;
}

/** Fixed memory overhead charged for each request, in bytes. */
const requestOverhead = 512;

/**
 * One Kafka client connection. Dispatches request frames and queues their responses in request order. Runs on the server's
 * thread.
 */
export class KafkaConnection {
  readonly number: number;
  readonly context: ConnectionContext;
  readonly outbox = new Outbox();
  readonly memory: ConnectionMemory;
  /** Frames waiting for request memory before they can start. */
  readonly postponed: ReceivedFrame[] = [];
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

  constructor(number: number, context: Omit<ConnectionContext, 'runInOrder'>, memory: ConnectionMemory, ports: ConnectionPorts) {
    this.number = number;
    this.context = { ...context, runInOrder: (task) => this.#pipeline.runInOrder(task) };
    this.memory = memory;
    this.#ports = ports;
  }

  /** Handles one request. `frame` is valid only during the call. */
  onFrame(frame: Uint8Array): void {
    const finish = this.#pipeline.add(() => this.#ports.onResponsesReady(this));
    const reader = new Reader(frame);
    let size = 0;
    let hasResponded = false;
    const reply = (finished: FinishedResponse) => {
      hasResponded = true;
      this.memory.add(-size);
      if (this.#isClosed) finished.sent();
      else finish(this.#chargeUntilSent(finished));
    };
    const problem = dispatch(this.#ports.handlers, this.context, reader, reply, (reason) =>
      this.close('rejected', reason, hasResponded),
    );
    if (problem !== undefined) {
      this.close('protocol', problem);
      return;
    }
    if (hasResponded) return;
    size = requestOverhead + reader.decodedSize;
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
    this.#pipeline.drop();
    this.outbox.clear();
    this.context.shareSessions.close();
    this.context.identity.close();
    this.context.throttle?.close();
    this.memory.close();
  }
}
