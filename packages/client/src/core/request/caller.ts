// Implements `client.request`, the calling side of request and reply over topics. A *server* (server.ts) is an application that
// reads the requests of a topic and writes the replies to another.
//
// A call has four stages. It checks that the topic has a server, subscribes to the reply topic, sends the request, and waits for
// the reply. The subscription comes first because it starts at the end of the topic, and would otherwise miss a fast reply. The
// node filters it by a header, so a client receives only its own replies.

import { aBoolean, aFunction, aName, aNumber, aSignal, checkOptions, checkRange, type Shape, timerMsMax } from '../arguments.js';
import type { ConsumerRecord } from '../consumer/batch.js';
import { Consumer } from '../consumer/consumer.js';
import { bytesOf } from '../consumer/filter.js';
import { type Context, withRetries } from '../context.js';
import { repliesOf, withDeserializers } from '../declaration.js';
import { closedError, LimitExceededError, RequestFailedError, TimeoutError, toMillraceError } from '../errors.js';
import { Producer } from '../producer/producer.js';
import { randomId } from '../random-id.js';
import {
  checkRecord,
  headerPairs,
  type KeyRequirement,
  type ProducerRecord,
  type RecordFields,
  serialize,
  serializeKey,
  serializeValue,
} from '../record.js';
import { type Deserializer, deserializersOf, type Serializer } from '../serde.js';
import { type Topic, withNames } from '../topic.js';
import { decode, defaultReplyTopic, headerNames, headerText, sendWithRetries, withPermissionHint } from './protocol.js';
import { defaultTimeoutMs } from './serve-options.js';
import { ServerCheck } from './server-check.js';

export type RequestRecord<Key, Value, T = string> = Omit<RecordFields<Key, Value, T>, 'timestamp'> & KeyRequirement<T>;

/** The serializers apply to the request, and the deserializers to the reply. */
export interface RequestOptions<Key, Value, ReplyKey, Reply> {
  /** How long to wait for the reply. A server does not start on the request after that. Default: 30 s. */
  readonly timeoutMs?: number;
  /** Aborting rejects the call with the signal's reason. A request that has been sent may still be handled. */
  readonly signal?: AbortSignal | undefined;
  /** Default: the request's topic followed by `.replies`. */
  readonly replyTopic?: Topic;
  /** Waits up to `timeoutMs` if the topic has no server, instead of failing with a `NoServerError`. Default: false. */
  readonly waitForServer?: boolean;
  readonly keySerializer?: Serializer<Key>;
  readonly valueSerializer?: Serializer<Value>;
  readonly keyDeserializer?: Deserializer<ReplyKey>;
  readonly valueDeserializer?: Deserializer<Reply>;
}

const requestShape: Shape<RequestOptions<unknown, unknown, unknown, unknown>> = {
  timeoutMs: aNumber,
  signal: aSignal,
  replyTopic: aName,
  waitForServer: aBoolean,
  keySerializer: aFunction,
  valueSerializer: aFunction,
  keyDeserializer: aFunction,
  valueDeserializer: aFunction,
};

/** A request that waits for its reply. */
interface Call {
  readonly replyTopic: string;
  stage: 'checking' | 'subscribing' | 'sending' | 'sent';
  onReply(reply: ConsumerRecord): void;
  fail(error: unknown): void;
}

interface ReplySubscription {
  /** Resolves once the subscription has its start offsets. */
  readonly subscribed: Promise<void>;
  /** Ends the subscription. Each has its own controller, because Node warns about a signal with more than ten listeners. */
  readonly closing: AbortController;
}

const callsMax = 10_000;

/**
 * Sends a client's requests and matches the replies to them.
 *
 * A correlation id is "CALLER/REQUEST", with two random parts. The client has one subscription per reply topic, for the records
 * whose correlation id starts with its own part. The second part is not a counter, because anyone who can read one reply could
 * then predict the next id, and have the server reply to it.
 */
export class Caller {
  readonly #context: Context;
  readonly #id = randomId();
  readonly #producer: Producer;
  readonly #servers: ServerCheck;
  /** Whether this client has a server for the topic, which may still be starting. */
  readonly #isServedHere: (topic: string) => boolean;
  /** By correlation id. */
  readonly #calls = new Map<string, Call>();
  /** By reply topic. */
  readonly #subscriptions = new Map<string, ReplySubscription>();

  constructor(context: Context, isServedHere: (topic: string) => boolean) {
    this.#isServedHere = isServedHere;
    this.#servers = new ServerCheck(context);
    this.#context = context;
    this.#producer = new Producer(context, { lingerMs: 0 }, () => undefined);
  }

  async request<ReplyKey, Reply>(
    record: RequestRecord<unknown, unknown, Topic>,
    options: RequestOptions<never, never, unknown, unknown>,
  ): Promise<ConsumerRecord<ReplyKey, Reply>> {
    checkRecord('request', record);
    checkOptions('request', withNames(options), requestShape);
    const { signal, keySerializer = serializeKey } = options;
    const topic = withNames(record.topic);
    const replies = repliesOf(record.topic, options.replyTopic ?? defaultReplyTopic(topic));
    const replyTopic = withNames(replies);
    const timeoutMs = checkRange('timeoutMs', options.timeoutMs ?? defaultTimeoutMs, 1, timerMsMax);
    const key = serialize(keySerializer as Serializer<unknown>, record.key, topic);
    const value = serializeValue(record.topic, record.value, options.valueSerializer);
    signal?.throwIfAborted();
    if (this.#calls.size >= callsMax) {
      const message = `${callsMax} requests are already waiting for replies`;
      throw new LimitExceededError('buffer-full', message, true, 'await some of them before sending more');
    }
    const reply = await this.#call(Object.assign({}, record, { topic, key, value }), replyTopic, timeoutMs, options).catch(
      (error: unknown) => {
        throw withPermissionHint(error, `a caller needs write on the topic '${topic}' and read on '${replyTopic}'`);
      },
    );
    this.#servers.noteServed(topic);
    const errorMessage = headerText(reply, headerNames.errorMessage);
    if (errorMessage !== undefined)
      throw new RequestFailedError(topic, headerText(reply, headerNames.errorName) ?? 'Error', errorMessage);
    const deserializers = deserializersOf(withDeserializers(options, [replies]));
    return await decode(reply, deserializers, options, (decoded) => decoded as ConsumerRecord<ReplyKey, Reply>);
  }

  /** Rejects the calls that are waiting. */
  async close(): Promise<void> {
    for (const call of this.#calls.values()) call.fail(closedError('the client'));
    for (const { closing } of this.#subscriptions.values()) closing.abort();
    this.#producer.destroy();
  }

  #call(
    record: ProducerRecord,
    replyTopic: string,
    timeoutMs: number,
    { signal, waitForServer = false }: Pick<RequestOptions<never, never, never, never>, 'signal' | 'waitForServer'>,
  ): Promise<ConsumerRecord> {
    const { clock, connection } = this.#context;
    const id = `${this.#id}/${randomId()}`;
    const endMs = clock.monotonicMs() + timeoutMs;
    const isWaiting = () => this.#calls.has(id);
    const send = async (call: Call) => {
      const { topic } = record;
      if (!this.#servers.isKnown(topic) && !this.#isServedHere(topic)) await this.#servers.check(topic, waitForServer, isWaiting);
      if (!isWaiting()) return;
      call.stage = 'subscribing';
      await this.#subscription(replyTopic);
      call.stage = 'sending';
      // The estimate of the cluster's time is wrong after the machine has slept, until the client has reconnected.
      if (connection.welcome === undefined) await connection.opened(timerMsMax);
      if (!isWaiting()) return;
      const remainingMs = endMs - clock.monotonicMs();
      const headers = [
        ...headerPairs(record.headers),
        [headerNames.correlationId, id],
        [headerNames.replyTopic, replyTopic],
        [headerNames.deadline, String(Math.ceil(connection.clusterTimeMs + remainingMs))],
      ] as const;
      await sendWithRetries(this.#context, this.#producer, Object.assign({}, record, { headers }), remainingMs, isWaiting);
      call.stage = 'sent';
    };
    return new Promise((resolve, reject) => {
      const end =
        <T>(settle: (outcome: T) => void) =>
        (outcome: T) => {
          this.#calls.delete(id);
          cancelTimer();
          signal?.removeEventListener('abort', onAbort);
          settle(outcome);
        };
      const call: Call = { replyTopic, stage: 'checking', onReply: end(resolve), fail: end(reject) };
      const onAbort = () => call.fail(signal?.reason);
      const cancelTimer = clock.after(timeoutMs, () => call.fail(noReply(record.topic, call, timeoutMs)));
      signal?.addEventListener('abort', onAbort);
      this.#calls.set(id, call);
      send(call).catch(call.fail);
    });
  }

  #subscription(topic: string): Promise<void> {
    const known = this.#subscriptions.get(topic);
    if (known !== undefined) return known.subscribed;
    const closing = new AbortController();
    const subscribed = new Promise<void>((resolve, reject) => {
      this.#readReplies(topic, closing.signal, resolve).catch((error: unknown) => {
        // The next request subscribes again.
        this.#subscriptions.delete(topic);
        for (const call of this.#calls.values()) if (call.replyTopic === topic) call.fail(error);
        reject(error);
      });
    });
    this.#subscriptions.set(topic, { subscribed, closing });
    return subscribed;
  }

  /** Hands the replies to their calls, and rejects when the subscription ends. */
  async #readReplies(topic: string, signal: AbortSignal, onSubscribed: () => void): Promise<never> {
    const consumer = await withRetries(this.#context, timerMsMax, () => this.#subscribe(topic, signal));
    onSubscribed();
    try {
      for (;;) {
        try {
          // A reply without a call is a duplicate, or has come too late.
          for await (const reply of consumer) this.#calls.get(headerText(reply, headerNames.correlationId) ?? '')?.onReply(reply);
          throw closedError(`the subscription to '${topic}'`);
        } catch (error) {
          // The consumer continues from its position, so the calls lose no reply.
          if (!toMillraceError(error).retriable || this.#context.connection.isClosed) throw error;
        }
      }
    } finally {
      void consumer.close();
    }
  }

  async #subscribe(topic: string, signal: AbortSignal): Promise<Consumer> {
    // This creates the topic if the node allows it.
    await this.#producer.partitionCount(topic);
    const filter = { headers: [{ name: bytesOf(headerNames.correlationId), value: bytesOf(this.#id), isFirstSegment: true }] };
    const consumer = new Consumer(this.#context, { topics: [topic], signal }, { filter });
    await consumer.ready().catch((error: unknown) => {
      void consumer.close();
      throw error;
    });
    return consumer;
  }
}

function noReply(topic: string, { stage, replyTopic }: Call, timeoutMs: number): TimeoutError {
  const hint = {
    checking: `the request was not sent; check that the topic '${topic}' exists and is available`,
    subscribing: `the request was not sent; check that the topic '${replyTopic}' exists and is available`,
    sending: `the request was not acknowledged; check that the topic '${topic}' exists and is available`,
    sent: `the request may or may not have been handled; check that a server reads '${topic}' and replies to '${replyTopic}'`,
  }[stage];
  return new TimeoutError('timed-out', `request to '${topic}': no reply within ${timeoutMs} ms`, true, hint);
}
