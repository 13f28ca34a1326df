// Spans for OpenTelemetry, after its conventions for messaging and Kafka.
//
// `connect` loads this module only if the application has registered a tracer provider. The module imports nothing at run time:
// it gets the provider, the context manager and the propagator from the object in which every copy of @opentelemetry/api 1.x
// keeps them. A span's parent comes from the record's headers, so a trace continues even where the active context does not.

import type * as otel from '@opentelemetry/api';
import type { RawRecord } from './errors.js';
import type { DeliveryObserver, RecordMetadata } from './record.js';
import type { Bytes } from './serde.js';
import { version } from './version.js';

/** What the application has registered with the OpenTelemetry API. */
interface Registered {
  readonly trace: otel.TracerProvider;
  readonly context?: otel.ContextManager;
  readonly propagation?: otel.TextMapPropagator;
}

/** The fields of a consumed record that its spans need. */
type Received = Pick<RawRecord, 'topic' | 'partition' | 'offset' | 'headers'>;

interface ProcessSpan {
  /** Returns the record's headers with this span's context. */
  withSpan(record: Pick<Received, 'headers'>): Received['headers'];
  /** Marks the span as failed. The first error is kept. */
  fail(error: unknown): void;
}

type HeaderPairs = readonly (readonly [string, Bytes])[];
type Operation = keyof typeof spanKinds;

/** The API's `SpanKind` of each operation: producer, client or consumer. */
const spanKinds = { create: 3, send: 3, receive: 2, process: 4 } as const;
const errorStatus = 2;
/** The key under which the API keeps a context's span. */
const spanKey = Symbol.for('OpenTelemetry Context Key SPAN');
/** The key of the function that marks the enclosing process span as failed. */
const failKey = Symbol();
/** The number of links that OpenTelemetry's SDK keeps by default. */
const linksMax = 128;
/** W3C's limit for baggage, the longest of its headers. A longer header is not parsed. */
const headerSizeMax = 8192;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

const headerGetter: otel.TextMapGetter<HeaderPairs> = {
  keys: (headers) => headers.map(([name]) => name),
  get(headers, wanted) {
    const value = headers.filter(([name]) => name === wanted).at(-1)?.[1];
    if (value == null || value.length > headerSizeMax) return undefined;
    return typeof value === 'string' ? value : decoder.decode(value);
  },
};

const pairsOf = ({ headers }: Pick<Received, 'headers'>): HeaderPairs => headers.map(({ name, value }) => [name, value]);
const spanContextOf = (context: otel.Context) => (context.getValue(spanKey) as otel.Span | undefined)?.spanContext();
const linksTo = (spans: readonly (otel.SpanContext | undefined)[]) => spans.flatMap((context) => (context ? [{ context }] : []));

/** Returns an immutable context. The API does not register its own empty one. */
function contextWith(values: Readonly<Record<symbol, unknown>>): otel.Context {
  return {
    getValue: (key) => values[key],
    setValue: (key, value) => contextWith({ ...values, [key]: value }),
    deleteValue: (key) => contextWith({ ...values, [key]: undefined }),
  };
}

const emptyContext = contextWith({});

function markFailed(span: otel.Span, error: unknown): void {
  const { code, name = '_OTHER', message } = Object(error);
  span.setAttribute('error.type', typeof code === 'string' ? code : String(name));
  span.setStatus({ code: errorStatus, message });
}

function positionOf({ partition, offset }: Pick<RecordMetadata, 'partition' | 'offset'>): otel.Attributes {
  return { 'messaging.destination.partition.id': String(partition), 'messaging.kafka.offset': offset };
}

/** Creates the spans of one client. Streams and Connect use it too. */
export class Tracing {
  readonly #registered: Registered;
  readonly #tracer: otel.Tracer;
  readonly #clientId: string | undefined;
  /** Whether the client's producers and handlers also trace records without trace headers. */
  readonly #startsTraces: boolean;

  constructor(registered: object, clientId: string | undefined, startsTraces: boolean) {
    this.#registered = registered as Registered;
    this.#tracer = this.#registered.trace.getTracer('@millrace/client', version);
    this.#clientId = clientId;
    this.#startsTraces = startsTraces;
  }

  /** Calls `enqueue` with headers that name a new send span. The span ends when the record is acknowledged or has failed. */
  send<T extends Promise<unknown> | undefined>(
    { topic, value }: { readonly topic: string; readonly value: unknown },
    headers: HeaderPairs,
    enqueue: (headers: HeaderPairs, observer?: DeliveryObserver) => T,
  ): T {
    const active = this.#active;
    const carried = this.#extract(headers);
    const activeSpan = spanContextOf(active);
    const carriedSpan = spanContextOf(carried);
    if (carriedSpan === undefined && !this.#startsTraces) return enqueue(headers);
    // A record that is passed on stays in its own trace, even if another trace is active.
    const isOtherTrace = carriedSpan !== undefined && carriedSpan.traceId !== activeSpan?.traceId;
    const parent = isOtherTrace ? carried : active;
    const attributes = { 'messaging.kafka.message.tombstone': value === null || undefined };
    const span = this.#start('send', topic, parent, attributes, linksTo(isOtherTrace ? [activeSpan] : []));
    const observer: DeliveryObserver = {
      resolve: (delivery) => span.setAttributes(positionOf(delivery)).end(),
      reject(error) {
        // A failure arrives both from the batch and from the promise of `send`.
        if (!span.isRecording()) return;
        markFailed(span, error);
        span.end();
      },
    };
    try {
      const result = enqueue(this.#inject(parent, span, headers), observer);
      result?.catch(observer.reject);
      return result;
    } catch (error) {
      observer.reject(error as Error);
      throw error;
    }
  }

  /** Records a create span for a record that is sent later, and returns the record's headers with that span's context. */
  create<Value extends Bytes>(topic: string, headers: readonly (readonly [string, Value])[] = []) {
    const parent = this.#extract(headers);
    const span = this.#start('create', topic, parent, {}, []);
    span.end();
    return this.#inject(parent, span, headers);
  }

  hasTrace(record: Received): boolean {
    return spanContextOf(this.#extract(pairsOf(record))) !== undefined;
  }

  /** Records a receive span, if the record belongs to a trace. */
  receive(record: Received, group?: string): void {
    const parent = this.#extract(pairsOf(record));
    const links = linksTo([spanContextOf(parent)]);
    const attributes = { ...positionOf(record), 'messaging.consumer.group.name': group };
    if (links.length > 0) this.#start('receive', record.topic, parent, attributes, links).end();
  }

  /** Wraps the iterator of a loop, whose body cannot be given an active span, so that each record gets a receive span. */
  receiving<T extends Received>(records: AsyncIterableIterator<T>, group?: string): AsyncIterableIterator<T> {
    const iterator: AsyncIterableIterator<T> = {
      ...records,
      next: async () => {
        const result = await records.next();
        if (!result.done) this.receive(result.value, group);
        return result;
      },
      [Symbol.asyncIterator]: () => iterator,
    };
    return iterator;
  }

  /** Wraps a handler of records, so that each call runs in a process span. */
  processing<T extends Received, Rest extends unknown[]>(handle: (record: T, ...rest: Rest) => unknown, group: string) {
    return (record: T, ...rest: Rest): unknown => {
      const work = () => handle(record, ...rest);
      return this.#startsTraces || this.hasTrace(record) ? this.process([record], group, work) : work();
    };
  }

  /**
   * Runs `work` in a process span, which ends when its result has settled. The records are one or more of a partition. The span
   * links to their traces, and is part of the trace of a single record.
   */
  process<T>(records: readonly Received[], group: string | undefined, work: (span: ProcessSpan) => T): T {
    const carried = records.slice(0, linksMax).map((record) => this.#extract(pairsOf(record)));
    const { topic, partition, offset } = records[0] as Received;
    const isBatch = records.length > 1;
    const parent = isBatch ? emptyContext : (carried[0] as otel.Context);
    const attributes = {
      ...positionOf({ partition, offset: isBatch ? undefined : offset }),
      'messaging.consumer.group.name': group,
      'messaging.batch.message_count': isBatch ? records.length : undefined,
    };
    const span = this.#start('process', topic, parent, attributes, linksTo(carried.map(spanContextOf)));
    let isFailed = false;
    const fail = (error: unknown) => {
      if (!isFailed && span.isRecording()) markFailed(span, error);
      isFailed = true;
    };
    const onValue = <Value>(value: Value) => {
      span.end();
      return value;
    };
    const onError = (error: unknown): never => {
      fail(error);
      span.end();
      throw error;
    };
    const withSpan = (record: Pick<Received, 'headers'>) =>
      this.#inject(parent, span, pairsOf(record)).map(([name, value]) => ({ name, value: value as Uint8Array | null }));
    let result: T;
    try {
      result = this.#with(parent.setValue(spanKey, span).setValue(failKey, fail), () => work({ withSpan, fail }));
    } catch (error) {
      return onError(error);
    }
    return result instanceof Promise ? (result.then(onValue, onError) as T) : onValue(result);
  }

  /** Marks the active process span as failed, for an error that its work does not throw. The first error is kept. */
  fail(error: unknown): void {
    (this.#active.getValue(failKey) as ((error: unknown) => void) | undefined)?.(error);
  }

  /** Runs `work` as part of a record's trace, without a span of its own. */
  resume<T>(record: Pick<Received, 'headers'>, work: () => T): T {
    return this.#with(this.#extract(pairsOf(record)), work);
  }

  get #active(): otel.Context {
    return this.#registered.context?.active() ?? emptyContext;
  }

  #with<T>(context: otel.Context, work: () => T): T {
    const manager = this.#registered.context;
    return manager === undefined ? work() : manager.with(context, work);
  }

  /**
   * Returns the context that the headers carry. It has nothing of the active one, whose span and baggage may be another record's.
   */
  #extract(headers: HeaderPairs): otel.Context {
    try {
      return this.#registered.propagation?.extract(emptyContext, headers, headerGetter) ?? emptyContext;
    } catch {
      // Some propagators throw on a malformed header. W3C's rule for one is to start a new trace.
      return emptyContext;
    }
  }

  /** Returns the headers with the span's context in place of any earlier one. */
  #inject<Value extends Bytes>(parent: otel.Context, span: otel.Span, headers: readonly (readonly [string, Value])[]) {
    const added = new Map<string, Uint8Array>();
    const setter = { set: (_: unknown, name: string, value: string) => added.set(name, encoder.encode(value)) };
    this.#registered.propagation?.inject(parent.setValue(spanKey, span), added, setter);
    // A tracestate is valid only with the traceparent that it came with.
    const isReplaced = (name: string) => added.has(name) || (name === 'tracestate' && added.has('traceparent'));
    return [...headers.filter(([name]) => !isReplaced(name)), ...added] as readonly (readonly [string, Value | Uint8Array])[];
  }

  #start(operation: Operation, topic: string, parent: otel.Context, own: otel.Attributes, links: otel.Link[]): otel.Span {
    const attributes = {
      'messaging.system': 'kafka',
      'messaging.operation.name': operation,
      'messaging.operation.type': operation,
      'messaging.destination.name': topic,
      'messaging.client.id': this.#clientId,
      ...own,
    };
    return this.#tracer.startSpan(`${operation} ${topic}`, { kind: spanKinds[operation], attributes, links }, parent);
  }
}
