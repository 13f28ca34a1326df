import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { crc32c } from '@millrace/protocol/records/crc32c';
import type { Admin } from '../admin/methods.js';
import { connectedAdmin } from './admin.js';
import {
  aBoolean,
  aFunction,
  aNumber,
  anObject,
  arrayOf,
  aString,
  checkArgument,
  checkOptions,
  checkRange,
  isPlainObject,
  requestTimeoutMsMax,
  rule,
  type Shape,
  timerMsMax,
} from './arguments.js';
import { invokeCallback, warn } from './callbacks.js';
import { type CodecLoaders, Codecs, defaultDecompressedSizeMax } from './compression/codec.js';
import { type Body, Connection, type Reply } from './connection/connection.js';
import { type AuthOptions, anAuthOption, CredentialSource, checkAuthOptions } from './connection/credentials.js';
import type { ConnectionRuntime } from './connection/dialer.js';
import { gatewayUrls, shuffled } from './connection/gateway-url.js';
import { anSslOption, type SslOptions } from './connection/ssl.js';
import { Subscriptions } from './connection/subscriptions.js';
import type { Dial } from './connection/transport.js';
import type { ConsumerRecord } from './consumer/batch.js';
import { Consumer } from './consumer/consumer.js';
import { type HistoryOptions, type HistoryPage, readHistory } from './consumer/history.js';
import type { ConsumerOptions } from './consumer/options.js';
import type { Context } from './context.js';
import { resolveTopics, withDeserializers } from './declaration.js';
import { ConnectionError, closedError, invalidArgument, MillraceError, moreSevere, toMillraceError } from './errors.js';
import { GroupConsumer } from './group/group-consumer.js';
import { type GroupConsumerOptions, isMemberOption } from './group/options.js';
import { ErrorLog } from './invalid-records.js';
import type { ProducerOptions } from './producer/options.js';
import { Producer } from './producer/producer.js';
import type { QueueOptions } from './queue/options.js';
import { Queue } from './queue/queue.js';
import { type ScheduledJob, type ScheduledRecord, type ScheduleOptions, Schedules } from './queue/schedule.js';
import { RecentTopics, topicWaitMs } from './recent-topics.js';
import type { ProducerRecord, RecordMetadata } from './record.js';
import { Caller, type RequestOptions, type RequestRecord } from './request/caller.js';
import type { RequestHandler, ServeOptions } from './request/serve-options.js';
import { RequestServer } from './request/server.js';
import type { Bytes } from './serde.js';
import { type GetOptions, getRecord } from './state/get.js';
import { type OrReadonly, type UpdateOptions, type Updater, Updates } from './state/update.js';
import { TableLink } from './table/link.js';
import type { TableKey, TableOptions } from './table/options.js';
import { Stream, type StreamListener, type StreamSettings } from './table/stream.js';
import { Table } from './table/table.js';
import { isDeclared, type KeyOf, type Topic, type TypeOf, type ValueOf, withNames } from './topic.js';
import { findOrCreate } from './topic-creation.js';
import type { Tracing } from './tracing.js';
import type { TransactionalProducerOptions } from './transaction/options.js';
import { TransactionalProducer } from './transaction/transactional-producer.js';

/** The gateways of one or more nodes of a cluster: an array, or one string with commas between them. */
export type GatewayAddresses = string | readonly string[];

export interface ConnectionChange {
  readonly status: 'connected' | 'reconnecting' | 'closed';
  /** Why the client is closed, or why it has no valid token to reconnect with. */
  readonly error?: Error | undefined;
}

export interface ConnectOptions {
  /** Client id, shown in the server's log. */
  readonly clientId?: string;
  /** How long `connect` keeps trying before it rejects, which may be `Infinity`. Default: 10 s. */
  readonly connectTimeoutMs?: number;
  /** Timeout for requests that do not set their own. Default: 30 s. */
  readonly requestTimeoutMs?: number;
  /**
   * How long `close` waits for a lost connection to come back so that producers can send their buffered records. Default: 5
   * s.
   */
  readonly closeTimeoutMs?: number;
  /** A batch that decompresses to more bytes than this is reported as a `CorruptDataError` and skipped. Default: 256 MiB. */
  readonly maxDecompressedBytes?: number;
  /** Backoff after every address has been tried. It starts at `initialMs` and doubles up to `maxMs`. Default: 100 ms to 5 s. */
  readonly reconnect?: { readonly initialMs?: number; readonly maxMs?: number };
  /**
   * Whether to try the addresses in a random order, which spreads clients over the nodes. Otherwise they are tried as listed.
   * Default: true in browsers and with a token.
   */
  readonly shuffleAddresses?: boolean;
  /**
   * Whether producers and consumers connect to partition leaders, at their advertised addresses. A leader that cannot be reached
   * is used through the client's own node. Default: true. Browsers ignore this and keep one connection.
   */
  readonly directConnections?: boolean;
  /**
   * Connects with TLS, as a `wss://` or `https://` address also does. In Node, an object sets the authorities to trust and a
   * client certificate. Browsers use their own.
   */
  readonly ssl?: boolean | SslOptions;
  /**
   * Logs in with a username and password, or with a JWT. Given a function for the token, the client replaces each token before it
   * expires, without reconnecting. Use TLS, because the network can otherwise read these.
   */
  readonly auth?: AuthOptions | undefined;
  /**
   * Whether to create spans, if OpenTelemetry was set up before `connect`. With `existing-traces`, only records that already have
   * trace headers get spans. Default: true.
   */
  readonly tracing?: boolean | 'existing-traces';
}

const connectShape: Shape<ConnectOptions> = {
  clientId: aString,
  connectTimeoutMs: aNumber,
  requestTimeoutMs: aNumber,
  closeTimeoutMs: aNumber,
  maxDecompressedBytes: aNumber,
  reconnect: anObject,
  shuffleAddresses: aBoolean,
  directConnections: aBoolean,
  ssl: anSslOption,
  auth: anAuthOption,
  tracing: rule("true, false or 'existing-traces'", (value) => aBoolean.test(value) || value === 'existing-traces'),
};

/** Platform services that the SDK depends on. The Node and browser entry points each supply an implementation. */
export interface Runtime extends ConnectionRuntime {
  readonly name: string;
  /** Creates a `dial` with its own TLS settings, if the platform allows that. */
  readonly dialWithSsl?: (ssl: SslOptions) => Dial;
  readonly codecs: CodecLoaders;
  readonly isBrowser?: true;
  /** The kind of connection that also connects to partition leaders, if the platform has one. */
  readonly directConnection?: typeof Connection;
  /**
   * Registers a callback for when the platform reports that the network may be back. Returns a function that unregisters
   * it.
   */
  onWake(wake: () => void): () => void;
}

const attemptTimeoutMs = 5_000;
const pingTimeoutMs = 30_000;
const retryBackoff = { initialMs: 20, maxMs: 2_000 };

/**
 * A client for one cluster. The producers, consumers and tables created from it share one connection. In Node, further
 * connections go to partition leaders.
 */
export class Client {
  readonly admin: Admin;
  /** Internal. Streams and Connect create their spans with this. Undefined without OpenTelemetry. */
  readonly tracing: Tracing | undefined;
  /** @internal */
  readonly errorLog: ErrorLog;
  readonly #context: Context;
  readonly #tableLink: TableLink;
  readonly #removeWakeListener: () => void;
  readonly #producers = new Set<{ close(): Promise<void>; destroy(): void }>();
  readonly #consumers = new Set<{ close(): Promise<void> }>();
  /** Only the request servers among them have a `topic`. */
  readonly #groupConsumers = new Set<{ readonly topic?: string; close(): Promise<void> }>();
  readonly #updates: Updates;
  readonly #schedules: Schedules;
  /** The producer behind `send`, from its first call on. */
  #sharedProducer: Producer<Bytes, Bytes> | undefined;
  #caller: Caller | undefined;
  #isClosed = false;

  /** Internal. Use `connect` to create a client. */
  constructor(addresses: GatewayAddresses, options: ConnectOptions, runtime: Runtime, tracing?: Tracing) {
    const requestTimeoutMs = checkRange('requestTimeoutMs', options.requestTimeoutMs ?? 30_000, 1, requestTimeoutMsMax);
    const closeTimeoutMs = checkRange('closeTimeoutMs', options.closeTimeoutMs ?? 5_000, 0, timerMsMax);
    const decompressedSizeMax = options.maxDecompressedBytes ?? defaultDecompressedSizeMax;
    const codecs = new Codecs(runtime.codecs, checkRange('maxDecompressedBytes', decompressedSizeMax, 1, 2 ** 31 - 1));
    const urls = gatewayUrls(addresses, Boolean(options.ssl));
    const settings = {
      urls:
        (options.shuffleAddresses ?? runtime.isBrowser ?? 'token' in Object(options.auth))
          ? shuffled(urls, runtime.random)
          : urls,
      client: options.clientId ?? runtime.name,
      requestTimeoutMs,
      credentials:
        options.auth && new CredentialSource(options.auth, runtime.clock, Math.min(requestTimeoutMs, attemptTimeoutMs)),
      backoff: {
        initialMs: checkRange('reconnect.initialMs', options.reconnect?.initialMs ?? 100, 0, timerMsMax),
        maxMs: checkRange('reconnect.maxMs', options.reconnect?.maxMs ?? 5_000, 0, timerMsMax),
      },
      connectTimeoutMs: attemptTimeoutMs,
      pingTimeoutMs,
    };
    const ConnectionType = (options.directConnections !== false && runtime.directConnection) || Connection;
    const connection = new ConnectionType(settings, runtime);
    const subscriptions = new Subscriptions(connection);
    const { clock, random, observe } = runtime;
    const recentTopics = new RecentTopics(clock);
    this.errorLog = new ErrorLog(clock);
    this.#context = {
      connection,
      subscriptions,
      unansweredChanges: { voidAtMs: 0 },
      clock,
      random,
      codecs,
      recentTopics,
      crc32c,
      observe,
      errorLog: this.errorLog,
      tracing,
      retryBackoff,
      requestTimeoutMs,
      closeTimeoutMs,
    };
    this.tracing = tracing;
    this.admin = connectedAdmin(this.#context, options.requestTimeoutMs);
    this.#tableLink = new TableLink(this.#context, runtime.messages);
    this.#updates = new Updates(this.#context);
    this.#schedules = new Schedules(this.#context, this.admin);
    this.#removeWakeListener = runtime.onWake(() => connection.wake());
  }

  /** The cluster id, or undefined while disconnected. */
  get clusterId(): string | undefined {
    return this.#context.connection.welcome?.clusterId;
  }

  /** The id of the node that the client is connected to, or undefined while disconnected. */
  get nodeId(): number | undefined {
    return this.#context.connection.welcome?.nodeId;
  }

  /** The name that ACLs know this client by, such as `User:alice`. Undefined while disconnected, and if security is off. */
  get principal(): string | undefined {
    return this.#context.connection.welcome?.identity?.principal;
  }

  /** @internal For the functions of `@millrace/client/low-level`. */
  get context(): Context {
    return this.#context;
  }

  /** @internal */
  get clusterTimeMs(): number {
    return this.#context.connection.clusterTimeMs;
  }

  get isConnected(): boolean {
    return this.#context.connection.welcome !== undefined;
  }

  /**
   * Calls `listener` whenever the connection opens, is lost, or is closed permanently. Returns a
   * function that removes the listener.
   */
  onConnectionChange(listener: (change: ConnectionChange) => void): () => void {
    checkArgument('onConnectionChange', 'the listener', listener, aFunction);
    const { connection } = this.#context;
    return connection.listen({
      onOpen: () => invokeCallback(listener, { status: 'connected' }),
      onLost: () => connection.isClosed || invokeCallback(listener, { status: 'reconnecting', error: connection.tokenError }),
      onEnd: (error) => invokeCallback(listener, { status: 'closed', error }),
    });
  }

  /**
   * Resolves once the client is connected. Rejects after `timeoutMs`, with a retriable `ConnectionError` or
   * `AuthenticationError`.
   */
  async waitUntilConnected(timeoutMs: number): Promise<void> {
    try {
      await this.#context.connection.opened(checkRange('timeoutMs', timeoutMs, 0, timerMsMax));
    } catch (error) {
      if (!(error instanceof MillraceError) || error.code !== 'connection-lost') throw error;
      const { lastFailure, tokenError } = this.#context.connection;
      const hint = 'check that the gateway is running at that address';
      throw (
        tokenError ??
        new ConnectionError('connection-failed', `could not connect within ${timeoutMs} ms: ${lastFailure}`, true, hint)
      );
    }
  }

  /**
   * Calls the token function now, for example because the user has joined a team. Open tables then gain and lose rows by the new
   * token's keys. After a denial, the client does this by itself.
   */
  async refreshToken(): Promise<void> {
    const { connection, requestTimeoutMs } = this.#context;
    await connection.opened(requestTimeoutMs);
    await connection.refreshToken();
    await connection.opened(requestTimeoutMs);
  }

  /**
   * Sends a record, and resolves when it is acknowledged. All calls share one producer with the default options, so they are batched
   * and stay in order. Create a `producer` for other options, or for transactions.
   */
  async send<T extends Topic = string>(record: ProducerRecord<Bytes, Bytes, T>): Promise<RecordMetadata> {
    this.#checkOpen();
    this.#sharedProducer ??= this.producer();
    return await this.#sharedProducer.send(record);
  }

  producer<Key = Bytes, Value = Bytes>(options: TransactionalProducerOptions<Key, Value>): TransactionalProducer<Key, Value>;
  producer<Key = Bytes, Value = Bytes>(options?: ProducerOptions<Key, Value>): Producer<Key, Value>;
  producer<Key, Value>(options: ProducerOptions<Key, Value> | TransactionalProducerOptions<Key, Value> = {}) {
    const onClosed = (): void => void this.#producers.delete(producer);
    const producer = isTransactional(options)
      ? new TransactionalProducer(this.#context, options, onClosed)
      : new Producer(this.#context, options, onClosed);
    this.#producers.add(producer);
    return producer;
  }

  /** Joins a consumer group, whose members share the partitions of their topics and store their offsets in the cluster. */
  consumer<Key = Uint8Array | null, Value = Uint8Array | null, T extends Topic | RegExp = string>(
    options: GroupConsumerOptions<Key, Value, T>,
  ): GroupConsumer<KeyOf<T, Key>, ValueOf<T, Value>>;
  /** Reads topics without a group. The cluster does not store this consumer's position. */
  consumer<Key = Uint8Array | null, Value = Uint8Array | null, T extends Topic = string>(
    options: ConsumerOptions<Key, Value, T>,
  ): Consumer<KeyOf<T, Key>, ValueOf<T, Value>>;
  consumer<Key, Value>(options: ConsumerOptions<Key, Value, Topic> | GroupConsumerOptions<Key, Value, Topic | RegExp>) {
    this.#checkOpen();
    if (hasGroupOptions(options)) {
      const member: GroupConsumer<Key, Value> = new GroupConsumer(resolveTopics(options), this.#context, () =>
        this.#groupConsumers.delete(member),
      );
      this.#groupConsumers.add(member);
      return member;
    }
    const consumer: Consumer<Key, Value> = new Consumer(this.#context, options, {
      onClosed: () => this.#consumers.delete(consumer),
    });
    this.#consumers.add(consumer);
    return consumer;
  }

  /** Joins a share group, in which each record goes to one member at a time until it is acknowledged. */
  queue<Key = Uint8Array | null, Value = Uint8Array | null, T extends Topic = string>(
    options: QueueOptions<Key, Value, T>,
  ): Queue<KeyOf<T, Key>, ValueOf<T, Value>> {
    const queue: Queue<KeyOf<T, Key>, ValueOf<T, Value>> = new Queue(this.#context, resolveTopics(options), () =>
      this.#groupConsumers.delete(queue),
    );
    this.#groupConsumers.add(queue);
    // A worker may start before the first producer. If it cannot create a topic, the queue reports that it is missing.
    for (const topic of options.topics)
      if (isDeclared(topic)) findOrCreate(this.#context, topic, topicWaitMs).catch(() => undefined);
    return queue;
  }

  /** Has the cluster append a record to its topic when it is due. Resolves once the job is stored. */
  async schedule<Value = Bytes, T extends Topic = string>(
    record: ScheduledRecord<NoInfer<Value>, T>,
    options: ScheduleOptions<Value>,
  ): Promise<ScheduledJob> {
    this.#checkOpen();
    return this.#schedules.schedule(record as ScheduledRecord<unknown, Topic>, options);
  }

  /** Resolves with true if the job was scheduled and will not be sent again, or with false if it is unknown or has been sent. */
  async cancel(topic: Topic, id: string): Promise<boolean> {
    this.#checkOpen();
    return this.#schedules.cancel(topic, id);
  }

  /** @internal Sends one message of the protocol, for the node's services. */
  call<Name extends Body>(body: Draft<ClientMessage>, responseType: Name): Promise<Reply<Name>> {
    return this.#context.connection.call(body, responseType, this.#context.requestTimeoutMs);
  }

  /**
   * Sends a request to the servers of its topic, and resolves with the reply. Rejects with a `RequestFailedError` if the handler
   * threw, with a `NoServerError` if the topic has no server, and with a `TimeoutError` if no reply arrived in time.
   */
  async request<Key = Bytes, Value = Bytes, ReplyKey = Uint8Array | null, Reply = Uint8Array | null, T extends Topic = string>(
    record: RequestRecord<NoInfer<Key>, NoInfer<Value>, T>,
    options: RequestOptions<Key, Value, ReplyKey, Reply> = {},
  ): Promise<ConsumerRecord<KeyOf<T, ReplyKey>, TypeOf<T, 'reply', Reply>>> {
    this.#checkOpen();
    this.#caller ??= new Caller(this.#context, (topic) => [...this.#groupConsumers].some((each) => each.topic === topic));
    this.#consumers.add(this.#caller);
    return await this.#caller.request(record as RequestRecord<unknown, unknown, Topic>, options);
  }

  /** Answers the requests of a topic with what `handler` returns, until the server or the client is closed. */
  serve<Key = Uint8Array | null, Value = Uint8Array | null, Reply = Bytes, T extends Topic = string>(
    options: ServeOptions<Key, Value, Reply, T>,
    handler: NoInfer<RequestHandler<KeyOf<T, Key>, ValueOf<T, Value>, TypeOf<T, 'replyInput', Reply>>>,
  ): RequestServer {
    this.#checkOpen();
    const server: RequestServer = new RequestServer(
      options as ServeOptions<unknown, unknown, unknown, Topic>,
      handler as RequestHandler<unknown, unknown, unknown>,
      this.#context,
      () => this.#groupConsumers.delete(server),
    );
    this.#groupConsumers.add(server);
    return server;
  }

  /** Opens a live view of the latest value of each key of a topic. Await its `ready()` before reading it. */
  table<Key extends TableKey = string, Value = Uint8Array>(
    topic: Topic<Value>,
    options: TableOptions<Key, Value> = {},
  ): Table<Key, Value> {
    this.#checkOpen();
    const table: Table<Key, Value> = new Table(withNames(topic), withDeserializers(options, [topic]), this.#tableLink, () =>
      this.#consumers.delete(table),
    );
    this.#consumers.add(table);
    return table;
  }

  /** @internal Reads a topic for `useStream`. The stream fails when the client closes. */
  stream(settings: StreamSettings, listener: StreamListener): Stream {
    this.#checkOpen();
    return new Stream(this.#tableLink, settings, listener);
  }

  /** Resolves with the latest committed record of a key, or with undefined if there is none or it is a tombstone. */
  get<Key = Uint8Array, Value = Uint8Array, T extends Topic = string>(
    topic: T,
    key: string | Uint8Array,
    options?: GetOptions<Key, Value>,
  ): Promise<ConsumerRecord<T extends string ? Key : string, TypeOf<T, 'value', Value>> | undefined>;
  get(topic: Topic, key: string | Uint8Array, options: GetOptions<unknown, unknown> = {}) {
    return getRecord(this.#context, { topic: withNames(topic), key }, withDeserializers(options, [topic]));
  }

  /**
   * Reads a key of a state topic, and writes what `change` returns unless the key has changed meanwhile. In that case it starts
   * again, so `change` should have no side effects. If it throws, nothing is written. Resolves with the key's record, as `get` does.
   */
  update<
    Key = Uint8Array,
    Value = Uint8Array,
    Next = Bytes,
    T extends Topic = string,
    // Without this parameter, `status: 'closed'` in the function's result would be widened to a string.
    const Result extends OrReadonly<TypeOf<T, 'input', NoInfer<Next>>> = OrReadonly<TypeOf<T, 'input', NoInfer<Next>>>,
  >(
    topic: T,
    key: string | Uint8Array,
    change: Updater<TypeOf<T, 'value', NoInfer<Value>>, Result>,
    options?: UpdateOptions<Key, Value, Next>,
  ): Promise<ConsumerRecord<T extends string ? Key : string, TypeOf<T, 'value', Value>> | undefined>;
  async update(
    topic: Topic,
    key: string | Uint8Array,
    change: Updater<never, unknown>,
    options: UpdateOptions<unknown, unknown, never> = {},
  ) {
    this.#checkOpen();
    return this.#updates.update(topic, key, change, options);
  }

  /** Resolves with the newest committed records of a topic, or with the page before an earlier one. */
  history<Key = Uint8Array | null, Value = Uint8Array | null, T extends Topic = string>(
    topic: T,
    options?: HistoryOptions<Key, Value>,
  ): Promise<HistoryPage<KeyOf<T, Key>, ValueOf<T, Value>>>;
  history(topic: Topic, options: HistoryOptions<unknown, unknown> = {}) {
    return readHistory(this.#context, withNames(topic), withDeserializers(options, [topic]));
  }

  /**
   * Runs `work` in a span of the record's trace, as `run` does for its handler. Use it in a loop over records or batches. Without
   * OpenTelemetry, it only calls `work`.
   */
  traceRecord<T>(record: ConsumerRecord<unknown, unknown>, work: () => T): T {
    return this.tracing ? this.tracing.process([record], undefined, () => work()) : work();
  }

  /** Flushes producers, closes consumers, then closes the connection. Rejects if any records could not be sent. */
  async close(): Promise<void> {
    // Group members go first, because the handlers that they wait for may still produce.
    if (this.#groupConsumers.size > 0) await Promise.all([...this.#groupConsumers].map((member) => member.close()));
    // They share the connection, so wait for all of them even if one fails.
    const results = await Promise.allSettled(
      [this.#updates, this.#schedules, ...this.#consumers, ...this.#producers].map((one) => one.close()),
    );
    this.#disconnect();
    let failure: MillraceError | undefined;
    for (const result of results) if (result.status === 'rejected') failure = moreSevere(failure, toMillraceError(result.reason));
    if (failure !== undefined) throw failure;
  }

  /** Closes immediately without flushing. Sends that are still pending fail. */
  async destroy(): Promise<void> {
    for (const producer of [...this.#producers]) producer.destroy();
    // Close consumers before the connection, so that loops iterating over them finish without an error.
    const consumers = [...this.#groupConsumers, ...this.#consumers].map((consumer) => consumer.close());
    this.#disconnect();
    await Promise.all(consumers);
  }

  #checkOpen(): void {
    if (this.#isClosed) throw closedError('the client');
  }

  #disconnect(): void {
    this.#isClosed = true;
    this.#removeWakeListener();
    this.errorLog.flush();
    this.#context.connection.close();
  }
}

/** Whether the options ask for a group. Kafka's `groupId` counts, so that its error can name the right option. */
function hasGroupOptions<Key, Value>(options: object): options is GroupConsumerOptions<Key, Value, Topic | RegExp> {
  return isPlainObject(options) && Object.keys(options).some((name) => name.startsWith('group') || isMemberOption(name));
}

function isTransactional<Key, Value>(options: ProducerOptions<Key, Value>): options is TransactionalProducerOptions<Key, Value> {
  return isPlainObject(options) && Object.keys(options).some((name) => name.startsWith('transaction'));
}

const anAddressList = rule('a string or an array of strings', (value) => aString.test(value) || arrayOf('', aString).test(value));

export async function connectWith(addresses: GatewayAddresses, options: ConnectOptions, runtime: Runtime): Promise<Client> {
  // kafkajs takes the addresses among the options. Checking them first gives the more helpful message.
  if (isPlainObject(addresses)) checkOptions('connect', addresses, connectShape);
  checkArgument('connect', 'the address', addresses, anAddressList);
  checkOptions('connect', options, connectShape);
  checkOptions('connect', options.reconnect ?? {}, { initialMs: aNumber, maxMs: aNumber });
  if (options.auth !== undefined) checkAuthOptions(options.auth);
  const loading = loadTracing(options);
  const client = new Client(addresses, options, withSsl(runtime, options), loading && (await loading));
  try {
    await client.waitUntilConnected(
      checkRange('connectTimeoutMs', Math.min(options.connectTimeoutMs ?? 10_000, timerMsMax), 1, timerMsMax),
    );
    return client;
  } catch (error) {
    await client.close();
    throw error;
  }
}

/** Loads the code that creates spans, if the application has registered a tracer provider with the OpenTelemetry API. */
function loadTracing({ tracing = true, clientId }: ConnectOptions): Promise<Tracing | undefined> | undefined {
  const registered = Reflect.get(globalThis, Symbol.for('opentelemetry.js.api.1'));
  if (!tracing || !registered?.trace) return undefined;
  return import('./tracing.js').then(
    (module) => new module.Tracing(registered, clientId, tracing === true),
    (error) => void warn(new Error(`no spans are created: ${error}`)),
  );
}

function withSsl(runtime: Runtime, { ssl }: ConnectOptions): Runtime {
  if (typeof ssl !== 'object') return runtime;
  if (runtime.dialWithSsl === undefined) throw invalidArgument('connect: a browser uses its own certificates; set ssl to true');
  return { ...runtime, dial: runtime.dialWithSsl(ssl) };
}
