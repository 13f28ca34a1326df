// What callers and servers agree on. Requests and replies are ordinary records with Spring Kafka's headers, and a reply has the
// key of its request.

import type { ConsumerRecord } from '../consumer/batch.js';
import { type Context, withRetries } from '../context.js';
import { AuthorizationError, BatchRejectedError, DeliveryUncertainError, type MillraceError } from '../errors.js';
import type { Producer } from '../producer/producer.js';
import { alone, type ProducerRecord } from '../record.js';
import { type Deserializers, deserializePart, headerDecoder } from '../serde.js';

export const headerNames = {
  correlationId: 'kafka_correlationId',
  replyTopic: 'kafka_replyTopic',
  /** A big-endian 32-bit integer. Only Spring's callers set it. */
  replyPartition: 'kafka_replyPartition',
  /** Decimal milliseconds since the Unix epoch, on the cluster's clock. Spring has no such header. */
  deadline: 'millrace_deadline',
  errorName: 'kafka_exception-fqcn',
  errorMessage: 'kafka_exception-message',
} as const;

export const defaultReplyTopic = (topic: string) => `${topic}.replies`;

/** The last header of a name counts, as with Kafka's `lastHeader`. */
export function headerBytes({ headers }: ConsumerRecord, name: string): Uint8Array | undefined {
  return headers.filter((header) => header.name === name).at(-1)?.value ?? undefined;
}

export function headerText(record: ConsumerRecord, name: string): string | undefined {
  const bytes = headerBytes(record, name);
  return bytes && headerDecoder.decode(bytes);
}

/**
 * Deserializes one record and passes it to `use`, synchronously if the deserializers allow that. Unlike a consumer, it prepares
 * each record separately, so that a bad schema id fails only that one.
 */
export async function decode<T>(
  record: ConsumerRecord,
  { key, value }: Deserializers,
  owner: { readonly signal?: AbortSignal | undefined },
  use: (decoded: ConsumerRecord<unknown, unknown>) => T,
) {
  if (key.prepare) await key.prepare([record], 'key', owner.signal);
  if (value.prepare) await value.prepare([record], 'value', owner.signal);
  return use({ ...record, key: deserializePart(record, 'key', key), value: deserializePart(record, 'value', value) });
}

/** Whether a failed send may succeed if it is repeated. A duplicate request or reply is better than a lost one. */
const isTransient = (error: MillraceError) => error.retriable || error instanceof DeliveryUncertainError;

/**
 * Sends a record, and repeats that after transient errors for `timeoutMs`, while `isWanted` returns true.
 *
 * The records of unrelated calls share batches, and the node rejects a whole batch for one record. Say Eve's request has no key,
 * and the reply topic is compacted: her reply would fail Ann's too. A rejected batch is not stored, so each of its records is sent
 * again in a batch of its own, and only that verdict counts.
 */
export function sendWithRetries(
  context: Context,
  producer: Producer,
  record: ProducerRecord,
  timeoutMs: number,
  isWanted: () => boolean,
): Promise<unknown> {
  // The node rejects timestamps that are far ahead, which a wrong local clock would give.
  const send = (more?: object) => producer.send(Object.assign({}, record, { timestamp: context.connection.clusterTimeMs }, more));
  const attempt = () =>
    send().catch((error: unknown) => {
      if (!(error instanceof BatchRejectedError)) throw error;
      // If the timestamp was rejected, try the local clock. After an outage, the client's node can be the one whose time is
      // wrong.
      return send({ [alone]: true, ...(error.code === 'invalid-timestamp' && { timestamp: context.clock.wallMs() }) });
    });
  return withRetries(context, timeoutMs, attempt, (error) => isTransient(error) && isWanted());
}

/** Adds a hint to a denial. The node names only the first missing permission, which is usually `describe` and is not enough. */
export function withPermissionHint(error: unknown, hint: string): unknown {
  if (!(error instanceof AuthorizationError) || error.hint !== '') return error;
  return new AuthorizationError(error.code, error.reason, error.retriable, hint);
}
