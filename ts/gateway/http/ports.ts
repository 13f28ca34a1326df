// The interfaces through which HTTP handlers use code outside the gateway: the worker thread that decodes and searches records,
// and the static files.
//
// A search merges partitions by *merge time*, which is the largest timestamp up to a record in its partition. The worker does one
// *scan* at a time, which tests the batches of one read against the query.

import type { Result } from '@millrace/common/result';
import type { FoundRecord } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { KeySet, RecordFilter } from '@millrace/protocol/record-filter';
import type { SchemaKey, SchemaType } from '../../model/schema-registry.js';

export type RecordView = Omit<FoundRecord, 'partition'>;

export interface ViewLimits {
  /** If absent, all records are returned. */
  readonly filter?: RecordFilter;
  readonly countMax: number;
  /** Maximum size of the records as JSON. The first record may exceed it. */
  readonly sizeMax: number;
}

/** Decodes batches into records on a worker thread, so that decoding never blocks the thread that serves sockets. */
export interface RecordViews {
  /**
   * Decodes the records at or after `from` in complete batches, up to the count and size limits. Takes ownership of the
   * entire buffer underlying `batches`.
   */
  decode(batches: Uint8Array<ArrayBuffer>, from: Offset, limits: ViewLimits): Promise<Result<DecodedRecords, Failure>>;
  /** Tests records against a search. Like `decode`, it takes ownership of the batches. */
  scan(task: ScanTask): Promise<Result<ScanResult, Failure>>;
}

export interface ScanTask {
  readonly partition: number;
  readonly batches: Uint8Array<ArrayBuffer>;
  /** The offsets to scan. `end` is exclusive. */
  readonly start: number;
  readonly end: number;
  readonly isBackward: boolean;
  /** The merge time (./search/search.ts) before the first batch. */
  readonly time: number;
  /** Later timestamps do not count for the merge time. */
  readonly futureMs: number;
  readonly query: string;
  /** The keys that the query names and the client may read. `undefined` stands for all. */
  readonly keys: KeySet | undefined;
  readonly fromMs: number;
  readonly toMs: number;
  readonly countMax: number;
  /** The schemas that were looked up. One is `undefined` if it cannot be used. */
  readonly schemas: ReadonlyMap<SchemaKey, ScanSchema | undefined>;
}

export interface ScanSchema {
  readonly guid: string;
  readonly type: SchemaType;
  readonly text: string;
  /** The texts of all referenced schemas, by name. Each comes after those that it refers to. */
  readonly references: ReadonlyMap<string, string>;
}

/** A place at which a search can pause: just before a match, or at the end of a scan. */
export interface ScanStop {
  /** The boundary between the offsets that were scanned and the others. */
  readonly next: number;
  /** The merge time at the stop. It is `undefined` if the scan has read no record. */
  readonly time: number | undefined;
  /** The records since the previous stop that could not be decoded. */
  readonly undecodedCount: number;
  /** The size of the match's JSON, or 0 at the end of the scan. */
  readonly jsonSize: number;
}

export interface ScanResult {
  readonly stops: readonly ScanStop[];
  /** The JSON of the matches in UTF-8, one after the other. */
  readonly json: Uint8Array;
  /** Why the batch just before the last stop could not be read. */
  readonly failure: Failure | undefined;
  /** The schemas that records named and the task lacked. The task's batches come back, to be scanned again with them. */
  readonly missing?: { readonly schemas: readonly SchemaKey[]; readonly batches: ScanTask['batches'] };
  /** Bytes of records after decompression. */
  readonly scannedSize: number;
  readonly durationMs: number;
}

export interface DecodedRecords {
  /** A JSON array of `RecordView`s in UTF-8. It is encoded on the worker, so that data threads only copy it. */
  readonly json: Uint8Array;
  /** The offset to read from next. */
  readonly next: Offset;
}

/** The browser SDK, and the codecs that it loads from its own directory on first use. */
export const sdkFiles = /^\/(sdk(-\w+)*\.js|zstd\.wasm)(\.br|\.gz)?$/;

/** Static files shipped with the broker: the console with its assets, and the browser SDK. */
export interface StaticFiles {
  /**
   * Returns `undefined` if there is no such file. `path` never contains `.` or `..` segments. The build puts compressed copies
   * beside each larger file, whose names end in `.br` and `.gz`.
   */
  find(path: string): { readonly bytes: Uint8Array; readonly etag: string } | undefined;
}
