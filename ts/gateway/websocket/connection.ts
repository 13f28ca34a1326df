import type { Batches, DebugLog, Failure } from '../../model/ports.js';
import type { ClientMessage, FetchReply, ServerMessage } from '../../wire/proto/generated/messages.js';
import { type Draft, decodeClientMessage, encodeReply, encodeServerMessage, fetchReplyFrame } from '../../wire/proto/messages.js';
import { closeCodes } from '../../wire/websocket/frames.js';
import { clientName } from '../client-name.js';
import { type Frame, frameOf } from '../frame.js';
import { withBatches } from '../subscriptions/framer.js';
import { Flow, type FlowOwner, type Outlet } from '../subscriptions/outflow.js';
import type { SubscriberEvent } from '../subscriptions/ports.js';
import { ConnectionSubscriptions, type Subscriber, type Subscriptions } from '../subscriptions/subscriptions.js';
import type { Verbs } from '../verbs/verbs.js';
import type { Answering, Answers } from './answers.js';
import { wireEvent } from './messages/event.js';
import type { Exchange } from './messages/exchange.js';
import { wireError } from './messages/failure.js';
import type { RequestName } from './messages/names.js';
import { type ToldResult, wireResult } from './messages/produce.js';
import { beginRequest } from './messages/table.js';
import { closeCodeOf, type Incoming, protocolVersion, Session, type Verdict } from './session.js';

/** The socket of one connection. */
export interface Socket extends Outlet {
  /** As `send` for each of them, in one go. */
  sendAll(messages: readonly Uint8Array[]): void;
  /** What was sent goes first. */
  close(code: number, reason: string): void;
  /** Of the client; undefined: it has gone. */
  readonly address: string | undefined;
  /** When the last byte of it came; absent: `onHeard` tells. */
  heardMs?(): number;
  /** Absent: every message comes here. */
  readonly elsewhere?: Elsewhere | undefined;
}

/** Messages of the same connection that are answered without JavaScript. */
export interface Elsewhere {
  /** What is under way here, which decides whose the next message is. */
  rest(rest: Session['rest']): void;
  underWay(requestId: number): Incoming['elsewhere'];
}

/** What all connections share. */
export interface ConnectionPorts {
  readonly verbs: Verbs;
  readonly subscriptions: Subscriptions;
  readonly answers: Answers;
  /** "millrace/0.1.0" */
  readonly server: string;
  /** Bytes of answers that may lie unread before the connection is closed. */
  readonly unreadSizeMax: number;
  readonly count: ConnectionCounts;
  readonly log: DebugLog;
  onClosed(connection: Connection): void;
}

export interface ConnectionCounts {
  received(size: number): void;
  began(request: RequestName): void;
  failed(): void;
  closed(code: number): void;
}

/** One WebSocket connection: bytes to the session, its verdicts to acts. */
export class Connection implements Exchange, FlowOwner, Subscriber, Answering {
  readonly flow: Flow;
  readonly subscriptions: ConnectionSubscriptions;
  readonly #socket: Socket;
  readonly #ports: ConnectionPorts;
  readonly #session: Session;
  #answers: Uint8Array[] | undefined;
  client: string | undefined;

  constructor(socket: Socket, ports: ConnectionPorts) {
    this.#socket = socket;
    this.#ports = ports;
    this.#session = new Session(ports.verbs.limits, ports.verbs.clock.monotonicMs());
    this.flow = new Flow(socket, this);
    this.subscriptions = new ConnectionSubscriptions(ports.subscriptions, this.flow, this);
    ports.subscriptions.outflow.open(this.flow);
  }

  get verbs(): Verbs {
    return this.#ports.verbs;
  }

  /** The bytes are valid for the call only. */
  onMessage(bytes: Uint8Array, isBinary: boolean): void {
    this.#hear(bytes, isBinary);
    this.#tellRest();
  }

  #tellRest(): void {
    this.#socket.elsewhere?.rest(this.#session.rest);
  }

  #hear(bytes: Uint8Array, isBinary: boolean): void {
    if (this.#session.isClosing) return;
    this.#ports.count.received(bytes.length);
    if (!isBinary) {
      this.#act(this.#session.onText());
      return;
    }
    if (bytes.length > this.verbs.limits.messageSizeMax) {
      this.#act(this.#session.onTooLarge(bytes.length));
      return;
    }
    const decoded = decodeClientMessage(bytes);
    if (!decoded.ok) {
      this.#act(this.#session.onMalformed(problems[decoded.error]));
      return;
    }
    this.#onDecoded(decoded.value, bytes.length);
  }

  #onDecoded(message: ClientMessage, size: number): void {
    const { requestId, body } = message;
    const version = body === 'hello' ? message.hello.version : undefined;
    const elsewhere = this.#socket.elsewhere?.underWay(requestId);
    const incoming = { requestId, body, size, version, elsewhere };
    const verdict = this.#session.onMessage(incoming, this.verbs.clock.monotonicMs());
    if (verdict.do === 'begin') this.#begin(message as ClientMessage & { body: RequestName });
    else if (verdict.do === 'welcome') this.#welcome(message);
    else if (verdict.do === 'refuse') this.#send({ requestId, error: wireError(verdict.failure) });
    else this.#act(verdict);
  }

  #begin(message: ClientMessage & { readonly body: RequestName }): void {
    this.#ports.count.began(message.body);
    beginRequest(this, message);
  }

  #welcome(message: ClientMessage): void {
    const { verbs, server, log } = this.#ports;
    const { requestId } = message;
    if (message.body === 'hello') this.client = clientName(message.hello.client);
    log.debug({ client: this.client }, 'a client has said hello');
    const { clusterId, nodeId } = verbs.routing.view;
    const { helloMsMax: _, ...limits } = verbs.limits;
    this.#send({
      requestId,
      welcome: { version: protocolVersion, server, clusterId, nodeId, limits, nowMs: verbs.clock.wallMs() },
    });
  }

  onDrain(): void {
    this.#ports.subscriptions.outflow.onDrain(this.flow);
  }

  onFull(): void {
    this.#ports.subscriptions.outflow.look(this.flow);
  }

  onOwing(): void {
    this.onFull();
    this.#endIfUnread();
  }

  onWritable(): void {
    this.subscriptions.onWritable();
  }

  onStalled(): void {
    const text = 'a connection is ended: it takes nothing of what it was sent, and others wait for the memory';
    this.#ports.log.info({ address: this.#socket.address }, text);
  }

  onCutOff(code: number): void {
    this.#ports.count.closed(code);
    const text = 'a connection is ended: there is not enough memory for messages in parts or frames that are not whole';
    if (code === closeCodes.tryLater) this.#ports.log.info({ address: this.#socket.address }, text);
  }

  /** The socket is closed, by whomever: nothing is sent any more. */
  onClosed(): void {
    if (this.flow.isOver) return;
    this.flow.isOver = true;
    this.subscriptions.close();
    this.#ports.subscriptions.outflow.close(this.flow);
    this.#ports.onClosed(this);
  }

  onHeard(): void {
    this.#session.onHeard(this.verbs.clock.monotonicMs());
  }

  onTime(nowMs: number): void {
    this.#act(this.#session.onTime(nowMs, () => this.#socket.heardMs?.() ?? 0));
  }

  /** The node goes down: requests under way are still answered. */
  sayGoodbye(reason: string, reconnectAfterMs: number): void {
    if (this.#session.isClosing) return;
    this.#send({ goodbye: { reason, reconnectAfterMs } });
    this.#session.onGoodbye();
    this.#tellRest();
  }

  closeForRestart(): void {
    this.#act(this.#session.onEnd());
  }

  get hasRequests(): boolean {
    return this.#session.requestsCount > 0;
  }

  /** Of a request that was begun elsewhere, and has to be explained. */
  onProduced(requestId: number, results: readonly ToldResult[]): void {
    this.answer(requestId, { produce: { results: results.map(wireResult) } });
  }

  #onAnswered(requestId: number): void {
    this.#session.onAnswered(requestId);
    this.#tellRest();
  }

  // Exchange

  answer(requestId: number, reply: Draft<ServerMessage>): void {
    this.#onAnswered(requestId);
    if (this.flow.isOver || this.#session.isClosing) return;
    const frame = encodeReply(requestId, reply);
    if (this.#answers !== undefined) this.#answers.push(frame);
    else {
      this.#answers = [frame];
      this.#ports.answers.add(this);
    }
  }

  answerAtOnce(requestId: number, reply: Draft<ServerMessage>): void {
    this.#onAnswered(requestId);
    this.#sendFrame(frameOf(encodeReply(requestId, reply)));
  }

  flush(): void {
    const answers = this.#answers;
    this.#answers = undefined;
    if (answers === undefined || this.flow.isOver) return;
    const { outflow } = this.#ports.subscriptions;
    for (const { length } of answers) outflow.adds(this.flow, length);
    this.#socket.sendAll(answers);
    outflow.look(this.flow);
    this.#endIfUnread();
  }

  fail(requestId: number, failure: Failure): void {
    this.#ports.count.failed();
    this.answer(requestId, { error: wireError(failure) });
  }

  answerFetch(requestId: number, reply: Draft<FetchReply>, batches: Batches | undefined): void {
    if (batches === undefined) {
      this.answer(requestId, { fetch: reply });
      return;
    }
    if (!this.#ports.subscriptions.outflow.hasRoom(this.flow, batches.size)) {
      this.fail(requestId, { error: 'overloaded', message: 'what was sent before is not read yet' });
      return;
    }
    this.#onAnswered(requestId);
    this.#sendFrame(withBatches(fetchReplyFrame(requestId, reply, batches.size), batches));
  }

  onEvent(event: SubscriberEvent): void {
    const currentId = this.verbs.routing.topic(this.subscriptions.nameOf(event.subscriptionId) ?? '')?.topicId;
    this.#send({ requestId: 0, event: wireEvent(event, currentId) });
  }

  #send(message: Draft<ServerMessage>): void {
    this.#sendFrame(frameOf(encodeServerMessage(message)));
  }

  #sendFrame(frame: Frame): void {
    if (this.flow.isOver || this.#session.isClosing) return;
    this.#ports.subscriptions.outflow.send(this.flow, frame);
    this.#endIfUnread();
  }

  #endIfUnread(): void {
    if (this.flow.isBlocked && this.flow.charged > this.#ports.unreadSizeMax) this.#act(this.#session.onUnread());
  }

  #act(verdict: Verdict): void {
    if (verdict.do !== 'close' || this.flow.isOver) return;
    this.#ports.count.closed(verdict.code);
    const { error: reason, message } = verdict.failure;
    this.#ports.log.debug({ code: verdict.code, reason, message }, 'a connection is closed');
    this.#flushLast();
    const error = wireError(verdict.failure);
    // Subscriptions end first: behind this error nothing is pushed.
    this.subscriptions.close();
    // One that reads nothing would keep its buffer until the library gives it up.
    if (this.flow.isBlocked && endedInSilence.has(verdict.code)) {
      this.#socket.terminate();
      return;
    }
    this.#socket.send(frameOf(encodeServerMessage({ requestId: 0, error })));
    this.#socket.close(verdict.code, verdict.failure.error);
  }

  /** What is owed goes out before the last word. */
  #flushLast(): void {
    if (this.#answers !== undefined) this.#socket.sendAll(this.#answers);
    this.#answers = undefined;
  }
}

/** Of the name that a client gives itself, what is kept. */
const endedInSilence: ReadonlySet<number> = new Set([closeCodeOf('limit-exceeded'), closeCodeOf('idle')]);

const problems = {
  malformed: 'this is no message of the protocol',
  'number-too-large': 'offsets, sizes and times are below 2^53',
} as const;
