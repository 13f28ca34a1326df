import { crc32c } from '@millrace/protocol/records/crc32c';
import { BatchHeader, hasValidCrc } from '@millrace/protocol/records/header';

/**
 * Whether the batch has a valid header and CRC. Validators leave corrupt batches for the log to reject, because a producer
 * retries a corrupt batch but not an invalid one.
 */
export function isIntact(batch: Uint8Array): boolean {
  const header = BatchHeader.parse(batch);
  return header.ok && hasValidCrc(batch, header.value, crc32c);
}
