// Tests the records of one read against a search. It runs on the record pool's worker, so that no batch, value or schema can
// stall a data thread. A scan stops at its deadline, and the tasks of other requests then get the worker.
//
// Most records are never decoded. A prefilter looks through a batch's bytes for text that every match must contain, and
// only the records in which it finds something are tested against the query.
//
// The result is a list of *stops*, at which the search can end a page and later resume: one before each match, and one at the end
// of the scan. Each has a *merge time*, the largest timestamp up to it in the partition, by which search.ts merges the
// partitions.

import { concatBytes } from '@millrace/common/bytes';
import type { Failure } from '@millrace/protocol/errors';
import { byteString, filterLimits, hasKey } from '@millrace/protocol/record-filter';
import { parseQuery, type QueriedRecord, type QueryDecoder, type RecordQuery } from '@millrace/protocol/record-query';
import { batchesOf } from '@millrace/protocol/records/batches';
import type { BatchHeader } from '@millrace/protocol/records/header';
import { recordAt } from '@millrace/protocol/records/iterate';
import { absent, type RecordPlace, RecordScan } from '@millrace/protocol/records/scan';
import type { ScanResult, ScanStop, ScanTask } from '../ports.js';
import { type Decompress, recordsIn, recordViewOf } from '../record-views.js';

export interface ScanPorts {
  readonly decompress: Decompress;
  /** Returns `null` for a key or value that names a schema but cannot be decoded with it, and `undefined` if it names none. */
  decode(record: QueriedRecord, part: 'key' | 'value'): string | null | undefined;
  /** See ts/native/prefilter.ts. */
  prefilter(records: Uint8Array, count: number, required: NonNullable<RecordQuery['required']>): Uint8Array | null;
  monotonicMs(): number;
}

const durationMsMax = 50;
const scannedSizeMax = 16 << 20;
/** A scan ends after the match with which its JSON reaches this size. */
const jsonSizeMax = 256 << 10;
/** The offsets of one batch that a scan considers. A small compressed batch can hold millions of records. */
const windowLength = 1 << 16;

interface Batch {
  readonly header: BatchHeader;
  readonly bytes: Uint8Array;
  /** The largest timestamp before the batch. */
  readonly time: number;
}

/** A record that has one of the keys, is within the time range and has passed the prefilter. */
interface Candidate {
  readonly place: RecordPlace;
  readonly time: number;
}

const encoder = new TextEncoder();
const nameDecoder = new TextDecoder('utf-8', { ignoreBOM: true });

export function scanBatches(task: ScanTask, ports: ScanPorts): ScanResult {
  return new Scan(task, ports).run();
}

class Scan implements QueryDecoder {
  readonly #task: ScanTask;
  readonly #ports: ScanPorts;
  readonly #query: RecordQuery;
  readonly #startedMs: number;
  readonly #stops: ScanStop[] = [];
  readonly #json: Uint8Array[] = [];
  /** The scan's deadline, on the monotonic clock. It is set once the first batch has been decompressed and parsed. */
  #deadlineMs: number | undefined;
  #jsonSize = 0;
  #scannedSize = 0;
  /** The boundary between the offsets that were scanned and the others, and the merge time there. */
  #next: number;
  #time: number | undefined;
  #undecodedCount = 0;
  #isUndecoded = false;
  #failure: Failure | undefined;

  constructor(task: ScanTask, ports: ScanPorts) {
    this.#task = task;
    this.#ports = ports;
    this.#query = parseQuery(task.query);
    this.#startedMs = ports.monotonicMs();
    this.#next = task.isBackward ? task.end : task.start;
  }

  run(): ScanResult {
    const { isBackward, start, end } = this.#task;
    const { batches, intactEnd, endTime } = this.#batches();
    // The batches after a damaged header cannot be told apart, so they are skipped together.
    if (isBackward ? intactEnd < end : intactEnd === start) {
      this.#failure = {
        error: 'corrupt-log',
        message: `offsets ${intactEnd} to ${end - 1} cannot be read: a batch header is invalid`,
      };
      this.#next = isBackward ? intactEnd : end;
    } else if ((isBackward ? batches.reverse() : batches).every((batch) => !this.#isOver && this.#scanBatch(batch))) {
      this.#next = isBackward ? start : intactEnd;
      if (!isBackward && endTime >= 0) this.#time = endTime;
    }
    this.#addStop();
    const durationMs = this.#ports.monotonicMs() - this.#startedMs;
    return {
      stops: this.#stops,
      json: concatBytes(this.#json),
      failure: this.#failure,
      scannedSize: this.#scannedSize,
      durationMs,
    };
  }

  /** The batches that may have matches. A batch's header has no lower bound on its timestamps, so `toMs` rules none out. */
  #batches(): { readonly batches: Batch[]; readonly intactEnd: number; readonly endTime: number } {
    const { start, end, fromMs } = this.#task;
    const batches: Batch[] = [];
    let { time } = this.#task;
    let next = start;
    try {
      for (const { header, bytes } of batchesOf(this.#task.batches)) {
        next = Math.max(next, header.lastOffset + 1);
        if (header.isControl || header.baseOffset >= end) continue;
        if (header.recordsCount > 0 && header.lastOffset >= start && header.maxTimestamp >= fromMs)
          batches.push({ header, bytes, time });
        // An aborted batch is empty here, but its timestamp still raises the merge time. The log's time index includes it too,
        // and the two must agree.
        time = this.#later(time, header.maxTimestamp);
      }
      return { batches, intactEnd: end, endTime: time };
    } catch {
      return { batches, intactEnd: Math.min(next, end), endTime: time };
    }
  }

  #later(time: number, timestamp: number): number {
    return timestamp > time && timestamp <= this.#task.futureMs ? timestamp : time;
  }

  /** Whether the scan has done enough. It is never over before it has advanced. */
  get #isOver(): boolean {
    const { isBackward, start, end, countMax } = this.#task;
    if (this.#next === (isBackward ? end : start)) return false;
    const isFull = this.#stops.length >= countMax || this.#jsonSize >= jsonSizeMax || this.#scannedSize >= scannedSizeMax;
    return isFull || this.#ports.monotonicMs() >= (this.#deadlineMs ?? 0);
  }

  /** Returns whether the scan has passed the whole batch. */
  #scanBatch(batch: Batch): boolean {
    const { isBackward } = this.#task;
    const start = Math.max(this.#task.start, batch.header.baseOffset);
    const end = Math.min(this.#task.end, batch.header.lastOffset + 1);
    // The number of records decides, and not the span of offsets. A batch that was built for a search by key has only the
    // wanted records, which may be far apart.
    const length = batch.header.recordsCount > windowLength ? windowLength : end - start;
    const [low, high] = isBackward ? [Math.max(start, end - length), end] : [start, Math.min(end, start + length)];
    const found = this.#candidates(batch, low, high);
    if ('error' in found) {
      this.#failure = found;
      this.#next = isBackward ? start : end;
      return false;
    }
    // A scan that stops within a batch makes the next one parse it again, so match for at least as long as parsing took.
    const nowMs = this.#ports.monotonicMs();
    this.#deadlineMs ??= Math.max(this.#startedMs + durationMsMax, nowMs + (nowMs - this.#startedMs));
    for (const [index, { place, time }] of (isBackward ? found.candidates.reverse() : found.candidates).entries()) {
      if (index > 0 && this.#isOver) return false;
      this.#time = time;
      this.#next = isBackward ? place.offset + 1 : place.offset;
      if (this.#matches(place)) this.#addMatch(place);
      this.#next = isBackward ? place.offset : place.offset + 1;
    }
    this.#time = isBackward ? found.firstTime : found.lastTime;
    this.#next = isBackward ? low : high;
    return high - low === end - start;
  }

  #candidates({ header, bytes, time: timeBefore }: Batch, low: number, high: number) {
    const { keys, fromMs, toMs } = this.#task;
    const damaged = ({ error, message }: Failure): Failure => ({
      error,
      message: `the batch at offsets ${header.baseOffset} to ${header.lastOffset} cannot be read: ${message}`,
    });
    const records = recordsIn(bytes, header, this.#ports.decompress);
    if (!records.ok) return damaged(records.error);
    this.#scannedSize += records.value.length;
    const candidates: Candidate[] = [];
    const scan = new RecordScan(header, records.value, 'validated');
    const mask = this.#query.required && this.#ports.prefilter(records.value, header.recordsCount, this.#query.required);
    const isWhole = low === header.baseOffset && high > header.lastOffset && header.maxTimestamp <= this.#task.futureMs;
    // A `null` mask means that the prefilter has ruled out every record. Only the first is then read, for its timestamp.
    if (mask === null && isWhole && scan.next())
      return {
        candidates: [],
        firstTime: this.#later(timeBefore, scan.timestamp),
        lastTime: this.#later(timeBefore, header.maxTimestamp),
      };
    const mayMatch = (index: number) =>
      mask !== null &&
      mask?.[index] !== 0 &&
      scan.timestamp >= fromMs &&
      scan.timestamp < toMs &&
      (keys === undefined ||
        (scan.keyEnd !== absent && hasKey(keys, byteString(scan.bytes.subarray(scan.keyFrom, scan.keyEnd)))));
    let time = timeBefore;
    let firstTime: number | undefined;
    for (let index = 0; scan.next() && scan.offset < high; index++) {
      time = this.#later(time, scan.timestamp);
      if (scan.offset < low) continue;
      firstTime ??= time;
      if (mayMatch(index)) candidates.push({ place: Object.assign({}, scan), time });
    }
    if (scan.problem !== undefined)
      return damaged({ error: 'corrupt-log', message: `its records are invalid (${scan.problem})` });
    return { candidates, firstTime: firstTime ?? time, lastTime: time };
  }

  #matches(place: RecordPlace): boolean {
    if (this.#query.conditionsCount === 0) return true;
    const { key, value, headers } = recordAt(place, filterLimits.recordHeadersMax);
    const named = headers.map((header) => ({ name: nameDecoder.decode(header.name), value: header.value }));
    this.#isUndecoded = headers.length < place.headersCount;
    const isMatch = this.#query.matches({ key, value, headers: named }, this);
    if (this.#isUndecoded && !isMatch) this.#undecodedCount += 1;
    return isMatch;
  }

  textOf(record: QueriedRecord, part: 'key' | 'value'): string | undefined {
    const text = this.#ports.decode(record, part);
    // Binary keys, such as 64-bit integers, often look as if they had a schema ID.
    if (text === null && part === 'value') this.onUndecoded();
    return text ?? undefined;
  }

  onUndecoded(): void {
    this.#isUndecoded = true;
  }

  #addMatch(place: RecordPlace): void {
    const json = encoder.encode(JSON.stringify({ partition: this.#task.partition, ...recordViewOf(place) }));
    this.#json.push(json);
    this.#jsonSize += json.length;
    this.#addStop(json.length);
  }

  #addStop(jsonSize = 0): void {
    this.#stops.push({ next: this.#next, time: this.#time, undecodedCount: this.#undecodedCount, jsonSize });
    this.#undecodedCount = 0;
  }
}
