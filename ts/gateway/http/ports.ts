import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { RecordFilter } from '@millrace/protocol/record-filter';

/**
 * Bytes as shown in JSON. Valid UTF-8 is shown as text. Anything else is base64, with `encoding` set. A null key or value
 * has a null `text`.
 */
export interface BytesView {
  readonly text: string | null;
  readonly encoding?: 'base64';
  /** The full size in bytes. Present only if `text` holds just the first of them. */
  readonly size?: number;
}

export interface RecordView {
  readonly offset: number;
  readonly timestamp: number;
  readonly key: BytesView;
  readonly value: BytesView;
  readonly headers: readonly { readonly name: string; readonly value: BytesView }[];
  /** Present if the record is too large to return whole. `headersCount` then gives its full number of headers. */
  readonly truncated?: true;
  readonly headersCount?: number;
}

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
}

export interface DecodedRecords {
  /** A JSON array of `RecordView`s in UTF-8. It is encoded on the worker, so that data threads only copy it. */
  readonly json: Uint8Array;
  /** The offset to read from next. */
  readonly next: Offset;
}

/** The browser SDK, and the codecs that it loads from its own directory on first use. */
export const sdkFiles = /^\/(sdk(-\w+)?\.js|zstd\.wasm)(\.br|\.gz)?$/;

/** Static files shipped with the broker: the console with its assets, and the browser SDK. */
export interface StaticFiles {
  /**
   * Returns `undefined` if there is no such file. `path` never contains `.` or `..` segments. The build puts compressed copies
   * beside each file, whose names end in `.br` and `.gz`.
   */
  find(path: string): { readonly bytes: Uint8Array; readonly etag: string } | undefined;
}
