import { BatchHeader } from './header.js';

export interface StoredBatch {
  readonly header: BatchHeader;
  readonly bytes: Uint8Array;
  /** The position of the batch in the bytes that were walked. */
  readonly at: number;
}

/** Yields views on consecutive batches. It ignores an incomplete last one, with which Kafka may end a fetch response. */
export function* wholeBatchesOf(bytes: Uint8Array): Generator<StoredBatch, number> {
  let at = 0;
  while (at < bytes.length) {
    const parsed = BatchHeader.parse(bytes.subarray(at));
    if (parsed.ok ? at + parsed.value.size > bytes.length : parsed.error === 'too-short') break;
    if (!parsed.ok) throw new Error(`the batch at byte ${at} is not in record format 2 (${parsed.error})`);
    yield { header: parsed.value, bytes: bytes.subarray(at, at + parsed.value.size), at };
    at += parsed.value.size;
  }
  return at;
}

/** Like `wholeBatchesOf`, but throws if the last batch is incomplete. */
export function* batchesOf(bytes: Uint8Array): Generator<StoredBatch> {
  const end = yield* wholeBatchesOf(bytes);
  if (end < bytes.length) throw new Error(`the batch at byte ${end} of ${bytes.length} is incomplete`);
}
