import { BatchHeader, hasValidCrc, recordsOf } from '@millrace/protocol/records/header';
import { type BatchRecord, type RecordHeader, recordAt } from '@millrace/protocol/records/iterate';
import { RecordScan } from '@millrace/protocol/records/scan';
import { type Authorship, authorHeaderNames } from '@millrace/protocol/security/author';
import type { Context } from '../context.js';
import { CorruptDataError, type RawRecord } from '../errors.js';
import { type OnInvalid, unlessInvalid } from '../invalid-records.js';
import { type ConsumerHeader, type Deserializers, deserializePart, encodeUtf8, headerDecoder } from '../serde.js';

export interface ConsumerRecord<Key = Uint8Array | null, Value = Uint8Array | null> extends Authorship {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** Milliseconds since the Unix epoch, or -1 if the record has no timestamp. */
  readonly timestamp: number;
  readonly key: Key;
  readonly value: Value;
  readonly headers: readonly ConsumerHeader[];
}

/** A record batch as it is stored in the log. */
export interface ConsumerBatch<Key = Uint8Array | null, Value = Uint8Array | null> {
  readonly topic: string;
  readonly partition: number;
  /** The next offset to read in this partition. */
  readonly nextOffset: number;
  readonly leaderEpoch: number;
  /** The partition's high watermark when this batch was pushed. */
  readonly highWatermark: number;
  /**
   * The batch's records within the requested range. They are decoded lazily and not cached, and can be iterated more than
   * once. Those that cannot be deserialized go to `onError` during the first iteration, which may leave none.
   */
  readonly records: Iterable<ConsumerRecord<Key, Value>>;
}

/** A stored batch whose records are read in place, without allocating an object per record. */
export class RawBatch {
  readonly topic: string;
  readonly partition: number;
  /** The next offset to read in this partition. */
  readonly nextOffset: number;
  /** The partition's high watermark when this batch was pushed. */
  readonly highWatermark: number;
  readonly #scan: () => RecordScan | undefined;

  /** Internal. Use `rawBatches`. */
  constructor({ topic, partition }: TopicPartition, records: StoredRecords, nextOffset: number, highWatermark: number) {
    this.topic = topic;
    this.partition = partition;
    this.nextOffset = nextOffset;
    this.highWatermark = highWatermark;
    this.#scan = records.scan();
  }

  /** Advances to the next record, or returns undefined after the last one. Every call returns the same cursor object. */
  next(): RecordScan | undefined {
    return this.#scan();
  }
}

export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

/** How long groups and queues wait after a deserializer's `prepare` has failed with a retriable error. */
export const prepareRetryMs = 500;

/** Each header becomes several objects, and a record of 2 KB can expand to 30 million. `rawBatches` has no such limit. */
const headersMax = 4096;
const noHeaders: readonly ConsumerHeader[] = [];

/** Parses the header of the first batch in `bytes` and checks that the batch is complete. */
export function parseBatchHeader(bytes: Uint8Array, topicPartition: TopicPartition): BatchHeader {
  const parsed = BatchHeader.parse(bytes);
  if (!parsed.ok) throw corruptBatchError(topicPartition, undefined, parsed.error);
  if (parsed.value.size > bytes.length)
    throw corruptBatchError(topicPartition, parsed.value.baseOffset, 'the batch is truncated');
  return parsed.value;
}

export function checkCrc(batch: Uint8Array, header: BatchHeader, topicPartition: TopicPartition, context: Context): void {
  if (!hasValidCrc(batch, header, context.crc32c)) throw corruptBatchError(topicPartition, header.baseOffset, 'CRC mismatch');
}

/** Whether a batch is a transaction marker, was aborted, or was emptied by compaction. An empty batch may still name a codec. */
export function hasNoRecords({ isControl, recordsCount }: BatchHeader): boolean {
  return isControl || recordsCount === 0;
}

/** Returns the batch's uncompressed record bytes: directly if it is not compressed, otherwise as a promise. */
export function decompressRecords(
  batch: Uint8Array,
  header: BatchHeader,
  topicPartition: TopicPartition,
  context: Context,
): Uint8Array | Promise<Uint8Array> {
  const { compression } = header;
  if (compression === 'none') return recordsOf(batch, header);
  if (compression === undefined) throw corruptBatchError(topicPartition, header.baseOffset, 'unknown compression codec');
  return context.codecs.decompress(compression, recordsOf(batch, header)).catch((error: unknown) => {
    throw error instanceof CorruptDataError ? corruptBatchError(topicPartition, header.baseOffset, error.reason) : error;
  });
}

/** The decompressed records of a stored batch, restricted to offsets from `from` (inclusive) to `limit` (exclusive). */
export class StoredRecords {
  readonly #header: BatchHeader;
  readonly #recordBytes: Uint8Array;
  readonly #from: number;
  readonly #limit: number;
  readonly #topicPartition: TopicPartition;
  #omitted: Set<number> | undefined;

  constructor(header: BatchHeader, recordBytes: Uint8Array, from: number, limit: number, topicPartition: TopicPartition) {
    this.#header = header;
    this.#recordBytes = recordBytes;
    this.#from = from;
    this.#limit = limit;
    this.#topicPartition = topicPartition;
  }

  get isEmpty(): boolean {
    return this.scan()() === undefined;
  }

  startingAt(offset: number): StoredRecords {
    const records = new StoredRecords(this.#header, this.#recordBytes, offset, this.#limit, this.#topicPartition);
    records.#omitted = this.#omitted;
    return records;
  }

  omit(offset: number): void {
    this.#omitted ??= new Set();
    this.#omitted.add(offset);
  }

  /** Returns a function that yields one record per call, and undefined after the last one. */
  reader(): () => BatchRecord | undefined {
    const next = this.scan();
    return () => {
      const scan = next();
      if (scan === undefined) return undefined;
      const record = recordAt(scan, headersMax);
      if (scan.headersCount <= headersMax) return record;
      const omitted = { name: encodeUtf8('millrace_omitted_headers'), value: encodeUtf8(`${scan.headersCount - headersMax}`) };
      return { ...record, headers: [...record.headers, omitted] };
    };
  }

  /** Like `reader`, but advances a single cursor instead of allocating an object per record. */
  scan(): () => RecordScan | undefined {
    const scan = new RecordScan(this.#header, this.#recordBytes);
    return () => {
      while (scan.next()) {
        if (scan.offset >= this.#limit) return undefined;
        if (scan.offset >= this.#from && !this.#omitted?.has(scan.offset)) return scan;
      }
      if (scan.problem !== undefined) throw corruptBatchError(this.#topicPartition, this.#header.baseOffset, scan.problem);
      return undefined;
    };
  }

  /** Returns the records as bytes. */
  raw(): Iterable<ConsumerRecord> {
    return this.#mapped((record) => record);
  }

  /** Returns the records deserialized for the application. An invalid one is reported once, however often they are iterated. */
  deserialized(deserializers: Deserializers, onError: OnInvalid): Iterable<ConsumerRecord<unknown, unknown>> {
    return this.#mapped((raw) => {
      const record = unlessInvalid(() => deserializeRaw(raw, deserializers), onError);
      if (record === undefined) this.omit(raw.offset);
      return record;
    });
  }

  /** Leaves out the records for which `map` returns undefined. */
  #mapped<T>(map: (record: ConsumerRecord) => T | undefined): Iterable<T> {
    const next = (read: () => BatchRecord | undefined): IteratorResult<T, undefined> => {
      for (let stored = read(); stored !== undefined; stored = read()) {
        const value = map(rawRecord(stored, this.#topicPartition));
        if (value !== undefined) return { done: false, value };
      }
      return { done: true, value: undefined };
    };
    return { [Symbol.iterator]: () => ({ next: next.bind(undefined, this.reader()) }) };
  }
}

/** Deserializes a record for the application. Throws a `RecordError` if a deserializer throws. */
export function deserializeRaw(
  record: ConsumerRecord,
  deserializers: Deserializers,
  hint?: string,
): ConsumerRecord<unknown, unknown> {
  const { topic, partition, offset, timestamp, headers, author, authorIssuer = '' } = record;
  const key = deserializePart(record, 'key', deserializers.key, hint);
  const value = deserializePart(record, 'value', deserializers.value, hint);
  const deserialized = { topic, partition, offset, timestamp, key, value, headers };
  return author === undefined ? deserialized : { ...deserialized, author, authorIssuer };
}

export function rawRecord(stored: BatchRecord, { topic, partition }: TopicPartition): RawRecord {
  const { offset, timestamp, key, value } = stored;
  return withAuthor({ topic, partition, offset, timestamp, key, value, headers: decodeHeaders(stored) });
}

/** Adds the author that a node has named in the record's headers, if it has. */
export function withAuthor<T extends RawRecord>(record: T): T {
  const fields: { author?: string; authorIssuer?: string } = record;
  for (const { name, value } of record.headers) {
    if (name === authorHeaderNames.author && value !== null) fields.author = headerDecoder.decode(value);
    if (name === authorHeaderNames.authorIssuer && value !== null) fields.authorIssuer = headerDecoder.decode(value);
  }
  return record;
}

export function decodeHeaders({ headers }: BatchRecord): readonly ConsumerHeader[] {
  if (headers.length === 0) return noHeaders;
  return headers.map(({ name, value }: RecordHeader) => ({ name: headerDecoder.decode(name), value }));
}

function corruptBatchError({ topic, partition }: TopicPartition, offset: number | undefined, reason: string): CorruptDataError {
  const at = offset === undefined ? '' : ` at offset ${offset}`;
  return new CorruptDataError('corrupt-data', `corrupt batch in ${topic}-${partition}${at}: ${reason}`, false, 'seek past it');
}
