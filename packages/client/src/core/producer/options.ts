import { type AckedDurability, type Acks, durabilities } from '@millrace/protocol/proto/enums';
import type { CompressionName } from '@millrace/protocol/records/header';
import {
  aBoolean,
  aFunction,
  aNumber,
  checkOptions,
  checkRange,
  oneOf,
  requestTimeoutMsMax,
  type Shape,
  timerMsMax,
} from '../arguments.js';
import { invalidArgument, type MillraceError } from '../errors.js';
import { type Bytes, defaultSerializer, type SerializedRecord, type Serializer } from '../serde.js';
import type { BatchMetadata } from './open-batch.js';
import type { Partitioner } from './partitioner.js';

export interface BatchFailure {
  readonly topic: string;
  /** Undefined if no partition had been chosen yet. */
  readonly partition: number | undefined;
  readonly count: number;
  readonly error: MillraceError;
  /** The invalid record in a rejected batch, such as one without a valid schema ID. Absent if the server named none. */
  readonly record?: SerializedRecord;
}

export interface ProducerCallbacks {
  /** Called for each acknowledged batch. */
  readonly onDelivery?: (delivery: BatchMetadata) => void;
  /** Called for each batch that failed permanently, and for each `write` that failed before it was added to a batch. */
  readonly onError?: (failure: BatchFailure) => void;
}

export interface ProducerOptions<Key = Bytes, Value = Bytes> extends ProducerCallbacks {
  /**
   * How long a batch may wait for more records while earlier batches of its partition are in flight. If none are, it is
   * sent immediately. Default: 5 ms.
   */
  readonly lingerMs?: number;
  /** Maximum uncompressed batch size in bytes. A larger record is sent in a batch of its own. Default: 64 KiB. */
  readonly maxBatchSize?: number;
  /** Maximum bytes of unacknowledged records. When the buffer is full, `send` and `write` wait. Default: 32 MiB. */
  readonly maxBufferedBytes?: number;
  /**
   * The acknowledgement to wait for: `all` (-1, the default), `leader` (1) or `none` (0). With `none`, there is no
   * confirmation that a record was stored.
   */
  readonly acks?: Acks | -1 | 0 | 1;
  /** Prevents duplicates and reordering across retries. Default: true, unless `acks` is `none`. */
  readonly idempotent?: boolean;
  /** The codec that compresses each batch. Default: `none`. */
  readonly compression?: CompressionName;
  /**
   * Chooses the partition for records without one. Default: the key's murmur2 hash, or sticky partitioning if there is no key.
   */
  readonly partitioner?: Partitioner;
  readonly keySerializer?: Serializer<Key>;
  readonly valueSerializer?: Serializer<Value>;
  /**
   * Maximum time from `send` to the acknowledgement, including retries. A request that is in flight at the deadline is
   * still awaited. Default: 120 s.
   */
  readonly deliveryTimeoutMs?: number;
  /**
   * Timeout of one produce request. The client reconnects if the server takes twice this long. Default: 30 s, capped at
   * `deliveryTimeoutMs`.
   */
  readonly requestTimeoutMs?: number;
  /** Minimum durability that the topic must provide. If it provides less, batches are rejected before anything is stored. */
  readonly minDurability?: Exclude<AckedDurability, 'none'>;
}

export const producerShape: Shape<ProducerOptions> = {
  lingerMs: aNumber,
  maxBatchSize: aNumber,
  maxBufferedBytes: aNumber,
  acks: oneOf('all', 'leader', 'none', -1, 1, 0),
  idempotent: aBoolean,
  compression: oneOf('none', 'gzip', 'snappy', 'lz4', 'zstd'),
  partitioner: aFunction,
  keySerializer: aFunction,
  valueSerializer: aFunction,
  deliveryTimeoutMs: aNumber,
  requestTimeoutMs: aNumber,
  minDurability: oneOf(...Object.keys(durabilities).filter((name) => name !== 'none')),
  onDelivery: aFunction,
  onError: aFunction,
};

const acksByNumber = { [-1]: 'all', 0: 'none', 1: 'leader' } as const;

export type ProducerSettings = Readonly<ReturnType<typeof producerSettings>>;

export function producerSettings<Key, Value>(options: ProducerOptions<Key, Value>) {
  checkOptions('producer', options, producerShape);
  const acks = typeof options.acks === 'number' ? acksByNumber[options.acks] : (options.acks ?? 'all');
  if (acks === 'none' && options.idempotent === true) throw invalidArgument("idempotent cannot be enabled when acks is 'none'");
  const deliveryTimeoutMs = checkRange('deliveryTimeoutMs', options.deliveryTimeoutMs ?? 120_000, 1, timerMsMax);
  const requestTimeoutMs = checkRange('requestTimeoutMs', options.requestTimeoutMs ?? 30_000, 1, requestTimeoutMsMax);
  return {
    lingerMs: checkRange('lingerMs', options.lingerMs ?? 5, 0, 60_000),
    maxBatchSize: checkRange('maxBatchSize', options.maxBatchSize ?? 64 * 1024, 256, 2 ** 30),
    maxBufferedBytes: checkRange('maxBufferedBytes', options.maxBufferedBytes ?? 32 * 1024 * 1024, 256, 2 ** 40),
    acks,
    isIdempotent: options.idempotent ?? acks !== 'none',
    compression: options.compression ?? 'none',
    partitioner: options.partitioner,
    key: (options.keySerializer ?? defaultSerializer('key')) as Serializer<unknown>,
    value: (options.valueSerializer ?? defaultSerializer('value')) as Serializer<unknown>,
    deliveryTimeoutMs,
    requestTimeoutMs: Math.min(requestTimeoutMs, deliveryTimeoutMs),
    minDurability: options.minDurability ?? ('none' as const),
  };
}
