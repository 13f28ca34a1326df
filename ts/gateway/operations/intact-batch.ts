import { crc32c } from '../../wire/records/crc32c.js';
import { BatchHeader, hasValidCrc } from '../../wire/records/header.js';

/**
 * Whether the batch has a valid header and CRC. Validators leave corrupt batches for the log to reject, because a producer
 * retries a corrupt batch but not an invalid one.
 */
export function isIntact(batch: Uint8Array): boolean {
  const header = BatchHeader.parse(batch);
  return header.ok && hasValidCrc(batch, header.value, crc32c);
}
