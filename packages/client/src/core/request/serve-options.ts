import {
  aFunction,
  aName,
  aNumber,
  arrayOf,
  aSignal,
  checkArgument,
  checkedLater,
  checkOptions,
  checkRange,
  required,
  type Shape,
  timerMsMax,
} from '../arguments.js';
import type { ConsumerRecord } from '../consumer/batch.js';
import { type StartPosition, startAt } from '../consumer/positions.js';
import type { MillraceError } from '../errors.js';
import { checkSessionTimeout, concurrencyMax } from '../group/options.js';
import type { Deserializer, Serializer } from '../serde.js';
import type { Topic } from '../topic.js';

/** The deserializers apply to requests, and the serializer to replies. */
export interface ServeOptions<Key, Value, Reply, T = string> {
  readonly topic: T;
  /** The id of a consumer group. Its servers share the topic's partitions. */
  readonly group: string;
  /** How many requests are handled at once, in no particular order. Default: 100. */
  readonly concurrency?: number;
  /** The only topics that a request may name for its reply. Default: `topic` followed by `.replies`. */
  readonly replyTopics?: readonly Topic[];
  /** The deadline of a request that has none, such as one from Spring, counted from its timestamp. Default: 30 s. */
  readonly defaultTimeoutMs?: number;
  /** A later deadline than this after the request's timestamp is cut to it. Default: 5 minutes, or a longer timeout here. */
  readonly maxTimeoutMs?: number;
  /**
   * A request fails if its handler has not returned after this long, and no longer counts towards `concurrency`. Default: 5
   * minutes.
   */
  readonly handlerTimeoutMs?: number;
  /** Other servers take over if this one is silent for this long, for example because it blocks its event loop. Default: 4 s. */
  readonly sessionTimeoutMs?: number;
  /** The start position of a new group. Default: `beginning`, so that a request can be sent before its server starts. */
  readonly from?: StartPosition;
  readonly keyDeserializer?: Deserializer<Key>;
  readonly valueDeserializer?: Deserializer<Value>;
  readonly valueSerializer?: Serializer<Reply>;
  /**
   * Receives a `RecordError` for each request that failed or was skipped, and the group's errors. Default: `console.warn`, at
   * most once a second, except for a `ConnectionError`, after which the client reconnects. If it throws, the server closes.
   */
  readonly onError?: (error: MillraceError) => void;
  /** Aborting closes the server without an error. */
  readonly signal?: AbortSignal;
}

/**
 * Returns the reply's value. What it throws reaches the caller as a `RequestFailedError`. `signal` aborts at the request's
 * deadline, after `handlerTimeoutMs`, and when the request is left to another server.
 */
export type RequestHandler<Key, Value, Reply> = (
  request: ConsumerRecord<Key, Value>,
  context: { readonly signal: AbortSignal },
  // biome-ignore lint/suspicious/noConfusingVoidType: a handler without a return statement replies with null.
) => Reply | null | void | Promise<Reply | null | void>;

const serveShape: Shape<ServeOptions<unknown, unknown, unknown>> = {
  topic: required(aName),
  group: required(aName),
  concurrency: aNumber,
  replyTopics: arrayOf('topic names', aName),
  defaultTimeoutMs: aNumber,
  maxTimeoutMs: aNumber,
  handlerTimeoutMs: aNumber,
  sessionTimeoutMs: aNumber,
  from: checkedLater,
  keyDeserializer: aFunction,
  valueDeserializer: aFunction,
  valueSerializer: aFunction,
  onError: aFunction,
  signal: aSignal,
};

/** How long a request waits for its reply. */
export const defaultTimeoutMs = 30_000;

/** Checks the arguments of `serve`, and applies the defaults. */
export function serveSettings(options: ServeOptions<unknown, unknown, unknown>, handler: unknown) {
  checkOptions('serve', options, serveShape);
  checkArgument('serve', 'the handler', handler, aFunction);
  const { from = 'beginning' } = options;
  startAt(from);
  return {
    from,
    concurrency: checkRange('concurrency', options.concurrency ?? 100, 1, concurrencyMax),
    sessionTimeoutMs: checkSessionTimeout(options.sessionTimeoutMs),
    defaultTimeoutMs: checkRange('defaultTimeoutMs', options.defaultTimeoutMs ?? defaultTimeoutMs, 1, timerMsMax),
    maxTimeoutMs: checkRange(
      'maxTimeoutMs',
      options.maxTimeoutMs ?? Math.max(300_000, options.handlerTimeoutMs ?? 0, options.defaultTimeoutMs ?? 0),
      1,
      timerMsMax,
    ),
    handlerTimeoutMs: checkRange('handlerTimeoutMs', options.handlerTimeoutMs ?? 300_000, 1, timerMsMax),
  } as const;
}
