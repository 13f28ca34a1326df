import { aName, aNumber, checkOptions, checkRange, required, timerMsMax } from '../arguments.js';
import { invalidArgument } from '../errors.js';
import { type ProducerOptions, type ProducerSettings, producerSettings, producerShape } from '../producer/options.js';
import type { Bytes } from '../serde.js';

export interface TransactionalProducerOptions<Key = Bytes, Value = Bytes> extends ProducerOptions<Key, Value> {
  /**
   * Identifies the producer across restarts. A producer that starts with this id fences the previous one and aborts its open
   * transaction.
   */
  readonly transactionalId: string;
  /** A transaction that takes longer is aborted. If its process dies, committed readers wait up to this long. Default: 60 s. */
  readonly transactionTimeoutMs?: number;
}

export interface TransactionSettings extends Pick<ProducerSettings, 'deliveryTimeoutMs' | 'requestTimeoutMs'> {
  readonly transactionalId: string;
  readonly timeoutMs: number;
}

/** Splits the options into those of the transactions and those of the producer that sends their records. */
export function splitOptions<Key, Value>(
  options: TransactionalProducerOptions<Key, Value>,
): readonly [TransactionSettings, ProducerOptions<Key, Value>] {
  checkOptions('producer', options, { ...producerShape, transactionalId: required(aName), transactionTimeoutMs: aNumber });
  const { transactionalId, transactionTimeoutMs = 60_000, ...producerOptions } = options;
  const { acks, isIdempotent, deliveryTimeoutMs, requestTimeoutMs } = producerSettings(producerOptions);
  if (acks !== 'all' || !isIdempotent) throw invalidArgument("a transactional producer must be idempotent and have acks 'all'");
  const timeoutMs = checkRange('transactionTimeoutMs', transactionTimeoutMs, 1, timerMsMax);
  return [{ transactionalId, timeoutMs, deliveryTimeoutMs, requestTimeoutMs }, producerOptions];
}
