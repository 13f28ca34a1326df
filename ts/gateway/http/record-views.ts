import { isUtf8 } from 'node:buffer';
import { failed, ok, type Result } from '@millrace/common/result';
import type { BytesView } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import { byteString } from '@millrace/protocol/record-filter';
import { matchesFilter } from '@millrace/protocol/records/filter';
import { BatchHeader, layout, recordsOf } from '@millrace/protocol/records/header';
import { type BatchRecord, recordAt } from '@millrace/protocol/records/iterate';
import { absent, type RecordPlace, RecordScan } from '@millrace/protocol/records/scan';
import type { DecodedRecords, RecordView, ViewLimits } from './ports.js';

// Turns stored batches into JSON for the REST API. A batch of 2 KB can decompress to 64 MiB, JSON spells a zero byte with six
// characters, and a header of two bytes becomes several objects. So each record is measured before anything is built from it.

/** Returns the records of one batch, valid until the next call. Returns `undefined` if they exceed `decompressedSizeMax`. */
export type Decompress = (batch: Uint8Array) => Result<Uint8Array | undefined, { readonly message: string }>;

/** Maximum decompressed size of one batch. Produce validation has the same limit. */
export const decompressedSizeMax = 64 << 20;
/** A record whose JSON would be larger is truncated. Any value within the default max.message.bytes fits. */
export const recordSizeMax = 8 << 20;
/** What a truncated record keeps. It comes to at most 2 MiB of JSON. */
export const truncatedLimits = { fieldSize: 64 << 10, headersCount: 100, headerFieldSize: 1 << 10 } as const;

/** One request ends after the batch with which it has decoded this much, even if its filter has matched nothing. */
const scannedSizeMax = 16 << 20;

/** Upper bounds on the JSON around a record's key and value, and around a header's name and value. */
const recordOverhead = 160;
const headerOverhead = 64;

/** Decodes complete batches into the JSON form of their records, skipping control batches. */
export function decodeRecords(
  batches: Uint8Array,
  from: Offset,
  limits: ViewLimits,
  decompress: Decompress,
): Result<DecodedRecords, Failure> {
  return fill(new Page(from, limits, Number.POSITIVE_INFINITY), batches, decompress);
}

/** The most that a data thread reads, decompresses and writes as JSON for one request, in about a millisecond. */
export const smallSizeMax = 256 << 10;

/** Like `decodeRecords`, but returns `undefined` for a failure, and as soon as the work exceeds `smallSizeMax`. */
export function decodeIfSmall(batches: Uint8Array, from: Offset, limits: ViewLimits, decompress: Decompress) {
  const page = new Page(from, limits, smallSizeMax);
  const decoded = fill(page, batches, decompress);
  return decoded.ok && page.budgetSize >= 0 && !page.hasFailed ? decoded : undefined;
}

function fill(page: Page, batches: Uint8Array, decompress: Decompress): Result<DecodedRecords, Failure> {
  const from = page.next;
  for (let at = 0; at + layout.headerSize <= batches.length && !page.isFull;) {
    const parsed = BatchHeader.parse(batches.subarray(at));
    if (!parsed.ok || at + parsed.value.size > batches.length) return failed({ error: 'corrupt-log' });
    const header = parsed.value;
    const batch = batches.subarray(at, at + header.size);
    at += header.size;
    if (header.lastOffset < from) continue;
    const failure = header.isControl ? undefined : addBatch(page, batch, header, decompress);
    page.hasFailed = failure !== undefined;
    // Return the records before the bad one. The next request starts at it and gets the error.
    if (failure !== undefined) return page.isEmpty ? failed(failure) : ok(page.finish());
    if (!page.isFull) page.next = (header.lastOffset + 1) as Offset;
    if (page.scannedSize >= scannedSizeMax) break;
  }
  return ok(page.finish());
}

function addBatch(page: Page, batch: Uint8Array, header: BatchHeader, decompress: Decompress): Failure | undefined {
  const failure = (error: Failure['error'], reason: string): Failure => ({
    error,
    message: `the batch at offset ${header.baseOffset} cannot be read: ${reason}; use from=${header.lastOffset + 1} to skip it`,
  });
  const records = recordsIn(batch, header, decompress);
  if (!records.ok) return failure(records.error.error, records.error.message);
  page.scannedSize += records.value.length;
  page.spend(records.value.length);
  const scan = new RecordScan(header, records.value, 'validated');
  while (!page.isFull && scan.next()) {
    if (scan.offset >= page.next && page.wants(scan)) page.add(scan);
  }
  return scan.problem === undefined ? undefined : failure('corrupt-log', `its records are invalid (${scan.problem})`);
}

/** The records of a batch, decompressed if necessary. The error's message completes "the batch cannot be read:". */
export function recordsIn(
  batch: Uint8Array,
  header: BatchHeader,
  decompress: Decompress,
): Result<Uint8Array, Failure & { readonly message: string }> {
  const records = header.compression === 'none' ? ok(recordsOf(batch, header)) : decompress(batch);
  if (!records.ok) return failed({ error: 'corrupt-log', message: records.error.message });
  if (records.value !== undefined) return ok(records.value);
  return failed({ error: 'limit-exceeded', message: `it decompresses to more than ${decompressedSizeMax} bytes` });
}

/** The whole record, or its start if its JSON would exceed `recordSizeMax`. */
export function recordViewOf(place: RecordPlace): RecordView {
  const whole = measured(place, recordSizeMax);
  return whole === undefined ? truncatedViewOf(place) : viewOf(whole.record);
}

/** The records of one response. */
class Page {
  next: Offset;
  isFull: boolean;
  hasFailed = false;
  scannedSize = 0;
  /** The bytes of work that are left. Once it is negative, the page is incomplete and must not be used. */
  budgetSize: number;
  readonly #limits: ViewLimits;
  readonly #records: string[] = [];
  #size = 0;

  constructor(from: Offset, limits: ViewLimits, budgetSize: number) {
    this.budgetSize = budgetSize;
    this.next = from;
    this.isFull = limits.countMax === 0;
    this.#limits = limits;
  }

  get isEmpty(): boolean {
    return this.#records.length === 0;
  }

  spend(size: number): void {
    this.budgetSize -= size;
    this.isFull ||= this.budgetSize < 0;
  }

  wants(scan: RecordScan): boolean {
    const { filter } = this.#limits;
    if (filter === undefined) return true;
    return matchesFilter(
      filter,
      scan.keyEnd === absent ? null : byteString(scan.bytes.subarray(scan.keyFrom, scan.keyEnd)),
      scan,
    );
  }

  /** Adds the scan's current record if it fits. The first record is always added, if necessary truncated. */
  add(scan: RecordScan): void {
    const { countMax, sizeMax } = this.#limits;
    const freeSize = this.isEmpty ? recordSizeMax : sizeMax - this.#size;
    const whole = measured(scan, Math.min(freeSize, this.budgetSize));
    // The record may fit the page, but not the work that is left. Overspending makes `decodeIfSmall` give up.
    if (whole === undefined && this.budgetSize < freeSize) {
      this.spend(freeSize);
      return;
    }
    this.budgetSize -= whole?.size ?? 0;
    if (whole !== undefined || this.isEmpty) {
      this.#records.push(JSON.stringify(whole === undefined ? truncatedViewOf(scan) : viewOf(whole.record)));
      this.#size += whole?.size ?? 0;
      this.next = (scan.offset + 1) as Offset;
    }
    this.isFull = whole === undefined || this.#records.length === countMax;
  }

  finish(): DecodedRecords {
    return { json: new TextEncoder().encode(`[${this.#records.join(',')}]`), next: this.next };
  }
}

/** Returns the scan's current record and the size of its JSON, or `undefined` if that size is above `sizeMax`. */
function measured(scan: RecordPlace, sizeMax: number): { readonly record: BatchRecord; readonly size: number } | undefined {
  let size = recordOverhead + scan.headersCount * headerOverhead;
  if (size > sizeMax) return undefined;
  const record = recordAt(scan);
  const fits = (bytes: Uint8Array | null) => {
    if (bytes !== null) size += bytes.length > sizeMax - size ? bytes.length : jsonSizeOf(bytes);
    return size <= sizeMax;
  };
  const isWhole = fits(record.key) && fits(record.value) && record.headers.every(({ name, value }) => fits(name) && fits(value));
  return isWhole ? { record, size } : undefined;
}

/** The number of bytes that each byte of UTF-8 takes inside a JSON string. */
const escapedSizes = Uint8Array.from({ length: 256 }, (_, byte) => JSON.stringify(String.fromCharCode(byte)).length - 2);

function jsonSizeOf(bytes: Uint8Array): number {
  if (!isUtf8(bytes)) return Math.ceil(bytes.length / 3) * 4;
  let size = 0;
  for (let at = 0; at < bytes.length; at++) size += escapedSizes[bytes[at] as number] as number;
  return size;
}

export function viewOf(
  { offset, timestamp, key, value, headers }: Pick<BatchRecord, 'offset' | 'timestamp' | 'key' | 'value' | 'headers'>,
  sizeMax = Infinity,
  headerSizeMax = Infinity,
): RecordView {
  const named = headers.map((header) => ({
    name: bytesView(header.name, headerSizeMax).text ?? '',
    value: bytesView(header.value, headerSizeMax),
  }));
  return { offset, timestamp, key: bytesView(key, sizeMax), value: bytesView(value, sizeMax), headers: named };
}

function truncatedViewOf(scan: RecordPlace): RecordView {
  const { fieldSize, headersCount, headerFieldSize } = truncatedLimits;
  const view = viewOf(recordAt(scan, headersCount), fieldSize, headerFieldSize);
  return { ...view, truncated: true, headersCount: scan.headersCount };
}

function bytesView(bytes: Uint8Array | null, sizeMax: number): BytesView {
  if (bytes === null) return { text: null };
  if (bytes.length > sizeMax) return { ...bytesView(prefixOf(bytes, sizeMax), sizeMax), size: bytes.length };
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return isUtf8(buffer) ? { text: buffer.toString() } : { text: buffer.toString('base64'), encoding: 'base64' };
}

/** Cuts before a UTF-8 character rather than inside it, so that the start of a text is still shown as text. */
function prefixOf(bytes: Uint8Array, sizeMax: number): Uint8Array {
  let end = sizeMax;
  while (end > sizeMax - 3 && ((bytes[end] ?? 0) & 0xc0) === 0x80) end--;
  return bytes.subarray(0, end);
}
