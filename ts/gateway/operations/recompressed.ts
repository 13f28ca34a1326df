import type { Failure, RecordProcessor } from '../../model/ports.js';
import type { TopicCompression } from '../../model/produce-rules.js';
import { failed, ok, type Result } from '../../model/result.js';
import { isIntact } from './intact-batch.js';

/** Recompresses a batch with the topic's codec. */
export function recompressed(
  batch: Uint8Array,
  compression: TopicCompression,
  work: RecordProcessor,
): Result<Uint8Array, Failure> {
  const found = work.recompress(batch, compression);
  if (found.ok) return found;
  // Pass a corrupt batch through, so that the log rejects it as corrupt.
  if (!isIntact(batch)) return ok(batch);
  return failed({ error: 'invalid-batch', message: `the records cannot be recompressed: ${found.error.message}` });
}
