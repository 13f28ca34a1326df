// Implements `client.serve`, the server side of request and reply over topics. A caller (caller.ts) writes a request record with
// three headers: a correlation ID, the topic for the reply, and a deadline. The server runs the application's handler, and writes
// its result or error to the reply topic with the same correlation ID.
//
// This file takes each single request from its headers to its reply. The dispatcher (dispatcher.ts) reads the topic, decides
// when each request starts, and commits. A request is *abandoned* when this server leaves it unfinished for another one to run,
// for example because closing has timed out.

import { unlessAborted } from '@millrace/common/async';
import { describe, timerMsMax } from '../arguments.js';
import { invokeCallback, lazySignal, warn } from '../callbacks.js';
import type { ConsumerRecord } from '../consumer/batch.js';
import type { Context } from '../context.js';
import { repliesOf, resolveTopics } from '../declaration.js';
import { type CloseOptions, Drain } from '../drain.js';
import {
  ConnectionError,
  handlerFailed,
  LimitExceededError,
  type MillraceError,
  nameOfError,
  RecordError,
  reasonOf,
  TimeoutError,
  toMillraceError,
} from '../errors.js';
import { Producer } from '../producer/producer.js';
import { type ProducerRecord, serializeValue } from '../record.js';
import { type Deserializers, deserializersOf, type Serializer } from '../serde.js';
import { type Topic, withNames } from '../topic.js';
import { Dispatcher, type DispatcherSettings } from './dispatcher.js';
import type { RunningRequest } from './progress.js';
import {
  decode,
  defaultReplyTopic,
  headerBytes,
  headerNames,
  headerText,
  sendWithRetries,
  withPermissionHint,
} from './protocol.js';
import { type RequestHandler, type ServeOptions, serveSettings } from './serve-options.js';

/** Where the reply to a request goes, and until when. */
interface ReturnAddress {
  readonly topic: string;
  readonly partition: number | undefined;
  readonly correlationId: Uint8Array;
  /** On the cluster's clock. */
  readonly deadline: number;
}

const traceHeaders = ['traceparent', 'tracestate'];
const errorTextLengthMax = 1_000;

/**
 * Answers the requests of a topic, as a member of a consumer group. A request is committed only after its reply has been
 * acknowledged, or after `onError` has been told why it gets none. A handler therefore runs at least once.
 */
export class RequestServer {
  readonly topic: string;
  /** Resolves when the server has closed. Rejects if it had to stop, for example because it may not read the topic. */
  readonly closed: Promise<void>;
  readonly #context: Context;
  readonly #handler: RequestHandler<unknown, unknown, unknown>;
  readonly #deserializers: Deserializers;
  readonly #serializer: Serializer<unknown> | undefined;
  /** By name. */
  readonly #replyTopics: ReadonlyMap<string, Topic>;
  readonly #defaultTimeoutMs: number;
  readonly #maxTimeoutMs: number;
  readonly #handlerTimeoutMs: number;
  readonly #onError: ((error: MillraceError) => void) | undefined;
  readonly #producer: Producer;
  readonly #started = Promise.withResolvers<void>();
  readonly #failed = Promise.withResolvers<unknown>();
  readonly #closing = new AbortController();
  readonly #drain: Drain;
  #dispatcher: Dispatcher | undefined;

  /** Internal. Use `Client.serve`. */
  constructor(
    given: ServeOptions<unknown, unknown, unknown, Topic>,
    handler: RequestHandler<unknown, unknown, unknown>,
    context: Context,
    onClosed: () => void,
  ) {
    const options = resolveTopics<ServeOptions<unknown, unknown, unknown>>(given);
    const { from, concurrency, sessionTimeoutMs, defaultTimeoutMs, maxTimeoutMs, handlerTimeoutMs } = serveSettings(
      options,
      handler,
    );
    const { topic, group, signal, onError } = options;
    this.topic = topic;
    this.#drain = new Drain(context);
    this.#context = context;
    this.#handler = handler;
    this.#deserializers = deserializersOf(options);
    this.#serializer = options.valueSerializer;
    const replyTopics = given.replyTopics ?? [defaultReplyTopic(topic)];
    this.#replyTopics = new Map(replyTopics.map((each) => [withNames(each), repliesOf(given.topic, each)]));
    this.#defaultTimeoutMs = defaultTimeoutMs;
    this.#maxTimeoutMs = maxTimeoutMs;
    this.#handlerTimeoutMs = handlerTimeoutMs;
    this.#onError = onError;
    this.#producer = new Producer(context, { lingerMs: 0 }, () => undefined);
    const close = () => this.#closing.abort();
    signal?.addEventListener('abort', close);
    if (signal?.aborted) close();
    this.closed = this.#run(given.topic, { topic, group, from, concurrency, sessionTimeoutMs })
      .catch((error: unknown) => {
        const replies = [...this.#replyTopics.keys()].map((name) => `'${name}'`).join(', ');
        throw withPermissionHint(
          error,
          `a server needs read on the topic '${topic}' and the group '${group}', and write on ${replies}`,
        );
      })
      .finally(() => {
        signal?.removeEventListener('abort', close);
        this.#producer.destroy();
        context.errorLog.flush([topic]);
        onClosed();
      });
    this.closed.catch((error: unknown) => {
      if (onError === undefined) warn(new Error(`the server of '${topic}' has stopped: ${toMillraceError(error).message}`));
      else this.#report(error);
    });
  }

  /** Resolves once the topics exist and the server has joined its group. Rejects if it cannot start. */
  ready(): Promise<void> {
    return Promise.race([this.#started.promise, this.closed]);
  }

  /**
   * Hands the partitions to the other servers at once, and resolves when the running handlers have replied. Do not await it in a
   * handler.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    this.#drain.limit(options);
    this.#closing.abort();
    await this.closed.catch(() => undefined);
  }

  async #run(topic: Topic, settings: DispatcherSettings): Promise<void> {
    const { signal } = this.#closing;
    const onError = (error: unknown) => void (signal.aborted || this.#report(error));
    // `partitionCount` creates a missing topic, if the node allows that. The server does so because a caller may lack the
    // permission.
    const creations = [...this.#replyTopics.values()].map((each) => this.#producer.partitionCount(each).catch(onError));
    try {
      await unlessAborted(this.#producer.partitionCount(topic), signal);
      this.#dispatcher = new Dispatcher(settings, this.#context, {
        serve: this.#context.tracing?.processing(this.#serve, settings.group) ?? this.#serve,
        refuse: this.#refuse,
        onStarted: () => void Promise.all(creations).then(() => this.#started.resolve()),
        onError: this.#report,
        onFailed: this.#failed.resolve,
      });
      throw await unlessAborted(this.#failed.promise, signal);
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      await (this.#dispatcher?.close(this.#drain) ?? this.#drain.wait(Promise.resolve()));
    }
  }

  readonly #serve = async (request: ConsumerRecord, running: RunningRequest) => {
    const address = this.#returnAddress(request);
    if (address instanceof RecordError) return this.#report(address);
    const { clock, connection } = this.#context;
    const remainingMs = Math.min(address.deadline - this.#nowMs, timerMsMax);
    if (remainingMs <= 0) {
      const problem = `the request was skipped, because its deadline passed ${Math.round(-remainingMs)} ms ago`;
      return this.#report(new RecordError('timed-out', request, problem));
    }
    const controller = new AbortController();
    let isPastDeadline = false;
    const cancelTimer = clock.after(remainingMs, () => {
      isPastDeadline = true;
      running.onGivenUp = () =>
        this.#report(new RecordError('timed-out', request, 'the request is still running after its deadline'));
      controller.abort(new TimeoutError('timed-out', "the request's deadline has passed"));
    });
    const isWanted = () => !isPastDeadline && running.abandonedFor === undefined;
    let isHandled = false;
    try {
      const value = await this.#handle(request, controller, running);
      isHandled = true;
      const reply = serializeValue(this.#replyTopics.get(address.topic) as Topic, value, this.#serializer);
      await this.#reply(request, address, reply, [], isWanted);
    } catch (cause) {
      if (running.abandonedFor) return void (connection.isClosed || this.#report(leftToAnother(request, running.abandonedFor)));
      this.#report(isHandled ? replyFailed(request, cause) : handlingFailed(request, cause));
      // The caller is about to time out. An error reply could arrive just before that, and it would get that error instead.
      if (isPastDeadline) return;
      await this.#reply(request, address, null, errorHeaders(cause, isHandled), isWanted).catch((failure: unknown) => {
        if (!isHandled && !running.abandonedFor) this.#report(replyFailed(request, failure));
      });
    } finally {
      cancelTimer();
    }
  };

  readonly #refuse = async (request: ConsumerRecord) => {
    const address = this.#returnAddress(request);
    const error = new LimitExceededError('overloaded', 'too many requests of this caller are waiting; try again later');
    this.#report(new RecordError(error.code, request, 'the request was refused', { cause: error }));
    if (address instanceof RecordError || address.deadline <= this.#nowMs) return;
    await this.#reply(request, address, null, errorHeaders(error, false), () => false).catch(() => undefined);
  };

  /**
   * Runs the handler, and stops waiting for it after `handlerTimeoutMs` or when the request is abandoned. The deadline does not
   * end the wait, because a caller could then exceed `concurrency` with short deadlines.
   */
  #handle(request: ConsumerRecord, controller: AbortController, running: RunningRequest): Promise<unknown> {
    const context = lazySignal(controller);
    let cancelTimer: () => void;
    return new Promise((resolve, reject) => {
      const stop = (reason: unknown) => {
        reject(reason);
        controller.abort(reason);
      };
      running.onAbandoned = stop;
      cancelTimer = this.#context.clock.after(this.#handlerTimeoutMs, () =>
        stop(
          new TimeoutError('timed-out', `the handler has not returned within handlerTimeoutMs (${this.#handlerTimeoutMs} ms)`),
        ),
      );
      decode(request, this.#deserializers, context, (decoded) => this.#handler(decoded, context)).then(resolve, reject);
    }).finally(() => {
      cancelTimer();
      this.#dispatcher?.onHandlerEnded(!controller.signal.aborted);
    });
  }

  /**
   * A caller chooses everything in its request, and the server may write to more places than the caller may. So the reply goes
   * only to a configured topic, and only under the request's key, which the node has checked against the caller's token.
   */
  #returnAddress(request: ConsumerRecord): ReturnAddress | RecordError {
    const skipped = (why: string, hint = '') =>
      new RecordError('invalid-request', request, `the request was skipped, because ${why}`, { hint });
    const correlationId = headerBytes(request, headerNames.correlationId);
    const topic = headerText(request, headerNames.replyTopic);
    if (correlationId === undefined || topic === undefined)
      return skipped(
        `it lacks the header ${headerNames.correlationId} or ${headerNames.replyTopic}`,
        'send it with client.request',
      );
    if (!this.#replyTopics.has(topic))
      return skipped(`its reply topic ${describe(topic)} is not allowed`, 'to allow it, add it to the option replyTopics');
    const partitionBytes = headerBytes(request, headerNames.replyPartition);
    const wanted = Number(headerText(request, headerNames.deadline) ?? request.timestamp + this.#defaultTimeoutMs);
    const deadline = Math.min(wanted, request.timestamp + this.#maxTimeoutMs);
    if (Number.isNaN(deadline) || (partitionBytes?.length ?? 4) !== 4)
      return skipped(`its header ${headerNames.deadline} or ${headerNames.replyPartition} is malformed`);
    return { topic, partition: partitionBytes?.reduce((sum, byte) => sum * 256 + byte), correlationId, deadline };
  }

  #reply(
    { key, headers: requestHeaders }: ConsumerRecord,
    { topic, partition, correlationId, deadline }: ReturnAddress,
    value: Uint8Array | null,
    moreHeaders: readonly (readonly [string, string])[],
    isWanted: () => boolean,
  ): Promise<unknown> {
    // The reply stays in the request's trace, even if this process creates no spans.
    const trace = requestHeaders.flatMap(({ name, value }) => (traceHeaders.includes(name) ? [[name, value] as const] : []));
    const headers = [[headerNames.correlationId, correlationId] as const, ...moreHeaders, ...trace];
    const reply: ProducerRecord = { topic, key, value, headers, ...(partition !== undefined && { partition }) };
    return sendWithRetries(this.#context, this.#producer, reply, deadline - this.#nowMs, isWanted);
  }

  /**
   * The time against which deadlines are checked. If a majority of nodes has not confirmed the node's clock, it may be hours
   * ahead. A deadline must then have passed by the local clock too.
   */
  get #nowMs(): number {
    const { clock, connection } = this.#context;
    return connection.isTimeUnconfirmed ? Math.min(connection.clusterTimeMs, clock.wallMs()) : connection.clusterTimeMs;
  }

  /** A lost connection is not logged: the client reconnects, as it does whenever a node restarts. */
  readonly #report = (error: unknown): void => {
    this.#context.tracing?.fail(error);
    if (this.#onError !== undefined) invokeCallback(this.#onError, toMillraceError(error), this.#failed.resolve);
    else if (!(error instanceof ConnectionError)) this.#context.errorLog.add(this.topic, toMillraceError(error).message);
  };
}

/** A deserializer's error already names the request. */
function handlingFailed(request: ConsumerRecord, cause: unknown): RecordError {
  return cause instanceof RecordError && cause.headers === request.headers ? cause : handlerFailed(request, cause);
}

function errorHeaders(cause: unknown, isAboutReply: boolean) {
  const message = `${isAboutReply ? 'the reply could not be sent: ' : ''}${reasonOf(cause)}`;
  return [
    [headerNames.errorName, nameOfError(cause).slice(0, errorTextLengthMax)],
    [headerNames.errorMessage, message.slice(0, errorTextLengthMax)],
  ] as const;
}

function leftToAnother(request: ConsumerRecord, cause: MillraceError): RecordError {
  return new RecordError(cause.code, request, 'the request is left to another server', { cause });
}

function replyFailed(request: ConsumerRecord, cause: unknown): RecordError {
  return new RecordError(toMillraceError(cause).code, request, 'the reply could not be sent', { cause });
}
