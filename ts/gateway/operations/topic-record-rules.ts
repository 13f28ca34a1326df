import type { Failure, FoundRecord, RecordProcessor, SystemClock, TopicRoute } from '../../model/ports.js';
import type { ProduceRules } from '../../model/produce-rules.js';
import { compressionIdOf } from '../../wire/records/header.js';
import { isIntact } from './intact-batch.js';

// Record-level validation on the produce path. Only topics whose configs require it pay the cost, and the batch is never
// modified.

/**
 * A batch may decompress to this multiple of its size without counting against the budget. The store's `FREE_RATIO` is the same.
 */
const freeRatio = 16;
const batchExpansionMin = 1 << 20;
const requestExpansionMax = 8 << 20;

/**
 * Limits what the batches of one produce request may expand to, on topics whose rules make the gateway decompress them.
 * Decompression cannot be interrupted, and a tiny batch can expand to 64 MiB.
 */
export class ExpansionBudget {
  #spent = 0;

  /** Returns an error if the batch's records must not be read. */
  admit(batch: Uint8Array, { name, rules, batchSizeMax }: TopicRoute, work: RecordProcessor): Failure | undefined {
    const codec = compressionIdOf(batch);
    if (codec === 0 || !readsRecords(rules, codec)) return undefined;
    if (this.#spent >= requestExpansionMax) return requestExpandsTooMuch;
    const freeSize = batch.length * freeRatio;
    const uncompressedSizeMax = Math.max(batchSizeMax, batchExpansionMin);
    const sizeMax = Math.min(freeSize + uncompressedSizeMax, 64 << 20);
    // Allow as many records and headers as would fit in an uncompressed batch, where a header takes at least two bytes.
    const elementsMax = Math.floor(uncompressedSizeMax / 2);
    const cost = work.scanCost(batch, sizeMax, elementsMax);
    this.#spent += cost === undefined ? requestExpansionMax : Math.max(0, cost - freeSize);
    if (cost !== undefined) return undefined;
    const message = `a batch of ${batch.length} bytes for ${name} may decompress to at most ${sizeMax} bytes, and hold at most ${elementsMax} records and headers; send smaller batches, or raise max.message.bytes`;
    return { error: 'batch-too-large', message };
  }
}

const requestExpandsTooMuch: Failure = {
  error: 'overloaded',
  message: `the request's earlier batches expanded by more than ${requestExpansionMax} bytes: this one was not stored; send it again`,
};

function readsRecords({ needsKeys, timestampBeforeMaxMs, schemaIds, compression }: ProduceRules, codec: number): boolean {
  const recompresses = compression !== undefined && compression.id !== codec;
  return needsKeys || timestampBeforeMaxMs !== Number.POSITIVE_INFINITY || schemaIds !== undefined || recompresses;
}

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
