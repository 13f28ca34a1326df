import { failed, ok, type Result } from '@millrace/common/result';
import { isOffset, type Offset } from '../offset.js';
import type { Crc32c } from './crc32c.js';

// The layout of record batch v2, illustrated in native/src/protocol/records/batch/mod.rs. Integers are big-endian. The CRC covers
// everything from the attributes onwards.

export const magic = 2;

/** The byte offset of each field. */
export const layout = {
  baseOffset: 0,
  /** The batch length, which counts the bytes from offset 12 onwards. */
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  firstTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  producerEpoch: 51,
  baseSequence: 53,
  recordsCount: 57,

  prefixSize: 12,
  headerSize: 61,
} as const;

/** The reason why bytes cannot be read as a batch. The native code that validates appends gives more detailed reasons. */
export type BatchProblem = 'too-short' | 'unsupported-magic' | 'invalid-length' | 'impossible-offsets' | 'impossible-timestamps';

export const noTimestamp = -1;
export const noProducerId = -1n;

/** Attribute bits other than the compression type. */
export const attributeBits = { logAppendTime: 1 << 3, transactional: 1 << 4, control: 1 << 5, deleteHorizon: 1 << 6 } as const;

export const compressions = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
export type CompressionName = (typeof compressions)[number];

const twoPow32 = 2 ** 32;

/**
 * A view on a batch header that decodes each field on access. It is valid as long as the underlying bytes are, which for
 * ring memory means as long as the lease is held.
 */
export class BatchHeader {
  readonly #view: DataView;

  private constructor(view: DataView) {
    this.#view = view;
  }

  /** Parses the header at the start of `bytes`. The rest of the batch need not be present. */
  static parse(bytes: Uint8Array): Result<BatchHeader, BatchProblem> {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    if (bytes.length > layout.magic && view.getInt8(layout.magic) !== magic) return failed('unsupported-magic');
    if (bytes.length < layout.headerSize) return failed('too-short');
    const header = new BatchHeader(view);
    if (header.size < layout.headerSize) return failed('invalid-length');
    const lastOffset = header.#int64(layout.baseOffset) + header.lastOffsetDelta;
    const areOffsetsValid = isOffset(header.#int64(layout.baseOffset)) && isOffset(lastOffset) && header.lastOffsetDelta >= 0;
    if (!areOffsetsValid || header.recordsCount < 0) return failed('impossible-offsets');
    const areTimestampsValid = Number.isSafeInteger(header.firstTimestamp) && Number.isSafeInteger(header.maxTimestamp);
    return areTimestampsValid ? ok(header) : failed('impossible-timestamps');
  }

  // Above 2^53 the sum is rounded, but never back into the safe range, so `parse` can reliably reject such values.
  #int64(at: number): number {
    return this.#view.getInt32(at) * twoPow32 + this.#view.getUint32(at + 4);
  }

  get baseOffset(): Offset {
    return this.#int64(layout.baseOffset) as Offset;
  }

  get lastOffset(): Offset {
    return (this.baseOffset + this.lastOffsetDelta) as Offset;
  }

  /** Size of the whole batch in bytes. */
  get size(): number {
    return this.#view.getInt32(layout.length) + layout.prefixSize;
  }

  get leaderEpoch(): number {
    return this.#view.getInt32(layout.leaderEpoch);
  }

  get crc(): number {
    return this.#view.getUint32(layout.crc);
  }

  get attributes(): number {
    return this.#view.getInt16(layout.attributes);
  }

  get lastOffsetDelta(): number {
    return this.#view.getInt32(layout.lastOffsetDelta);
  }

  get firstTimestamp(): number {
    return this.#int64(layout.firstTimestamp);
  }

  get maxTimestamp(): number {
    return this.#int64(layout.maxTimestamp);
  }

  get producerId(): bigint {
    return this.#view.getBigInt64(layout.producerId);
  }

  get producerEpoch(): number {
    return this.#view.getInt16(layout.producerEpoch);
  }

  get baseSequence(): number {
    return this.#view.getInt32(layout.baseSequence);
  }

  get recordsCount(): number {
    return this.#view.getInt32(layout.recordsCount);
  }

  /** Undefined for ids 5 to 7, which no Kafka version defines. */
  get compression(): CompressionName | undefined {
    return compressions[this.attributes & 7];
  }

  get isLogAppendTime(): boolean {
    return (this.attributes & attributeBits.logAppendTime) !== 0;
  }

  get isTransactional(): boolean {
    return (this.attributes & attributeBits.transactional) !== 0;
  }

  get isControl(): boolean {
    return (this.attributes & attributeBits.control) !== 0;
  }

  get hasProducer(): boolean {
    return this.#view.getInt32(layout.producerId) >= 0;
  }
}

/** Reads the codec's ID from unvalidated bytes. It is 0 for an uncompressed batch. */
export function compressionIdOf(batch: Uint8Array): number {
  return (batch[layout.attributes + 1] ?? 0) & 7;
}

/** Reads the transactional flag from unvalidated bytes. */
export function isTransactionalBatch(batch: Uint8Array): boolean {
  const isFlagSet = ((batch[layout.attributes + 1] ?? 0) & attributeBits.transactional) !== 0;
  return isFlagSet && batch[layout.magic] === magic && batch.length >= layout.headerSize;
}

/** The records section of a complete batch, which is the part that is compressed. */
export function recordsOf(batch: Uint8Array, header: BatchHeader): Uint8Array {
  return batch.subarray(layout.headerSize, header.size);
}

/** Whether the stored CRC matches the bytes from the attributes to the end. False for a truncated batch. */
export function hasValidCrc(batch: Uint8Array, header: BatchHeader, crc32c: Crc32c): boolean {
  return batch.length >= header.size && crc32c(batch.subarray(layout.attributes, header.size)) === header.crc;
}
