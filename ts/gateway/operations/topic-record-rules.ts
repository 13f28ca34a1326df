import type { Failure, FoundRecord, RecordProcessor, SystemClock } from '../../model/ports.js';
import type { ProduceRules } from '../../model/produce-rules.js';
import { isIntact } from './intact-batch.js';

// Record-level validation on the produce path. Only topics whose configs require it pay the cost, and the batch is never
// modified.

/** Returns an error if a record has no key on a compacted topic, or has too old a timestamp. */
export function validateRecords(
  batch: Uint8Array,
  rules: ProduceRules,
  clock: Pick<SystemClock, 'rawWallMs'>,
  search: RecordProcessor,
): Failure | undefined {
  const { needsKeys, timestampBeforeMaxMs: maxMs } = rules;
  const keyless = needsKeys ? errorOf(batch, search.findWithoutKey(batch), 'invalid-batch', keylessText) : undefined;
  if (keyless !== undefined || maxMs === Number.POSITIVE_INFINITY) return keyless;
  const found = search.findOlderThan(batch, clock.rawWallMs() - maxMs);
  return errorOf(
    batch,
    found,
    'invalid-timestamp',
    `has a timestamp older than message.timestamp.before.max.ms (${maxMs}) allows`,
  );
}

const keylessText = 'has no key: a compacted topic cannot accept records without a key (cleanup.policy)';

function errorOf(batch: Uint8Array, found: FoundRecord, error: Failure['error'], text: string): Failure | undefined {
  if ((found.ok && found.value === undefined) || !isIntact(batch)) return undefined;
  if (!found.ok) return { error: 'invalid-batch', message: `the records cannot be read: ${found.error.message}` };
  return { error, message: `record ${found.value} ${text}`, ...(found.value === undefined ? {} : { recordIndex: found.value }) };
}
