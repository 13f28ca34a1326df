// The checks that produce.ts applies to a batch because of its topic's configs.
//
// First, the partition must accept this kind of write. A read-only topic accepts only *imports*, whose batches keep their
// offsets, as in a mirror or a restore. Any other topic accepts only producers' batches.
//
// Second, the records must have valid keys and timestamps. A *state topic*, which holds the current value of each key, also needs
// each key to be in the partition that its hash selects.

import { clockSkewMsMax, expiryTimeOf } from '@millrace/common/clock';
import type { Failure, RecordError } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type { ProduceRules } from '@millrace/protocol/produce-rules';
import { filterLimits } from '@millrace/protocol/record-filter';
import { compressionIdOf } from '@millrace/protocol/records/header';
import type { DebugLog, InvalidRecord, RecordProcessor, SystemClock, TopicRoute } from '../../model/ports.js';
import { isReadOnlyEpoch } from '../../model/read-only.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { isIntact } from './intact-batch.js';

// Decides whether a partition takes producers' batches or imports. The native store enforces the same rule, but its error has
// no helpful message.

export interface ImportTerms {
  readonly expectedEnd: Offset;
  readonly topicId?: TopicId | undefined;
}

export function checkWritable({ topic, route }: Pick<RoutedPartition, 'topic' | 'route'>): Failure | undefined {
  if (!isReadOnlyEpoch(route.leaderEpoch)) return undefined;
  const message = `topic ${topic.name} is read-only (read.only=true); promote its mirror, or wait until its restore has finished`;
  return { error: 'read-only-topic', message };
}

export function checkImportable(
  { topic, route }: RoutedPartition,
  { topicId = topic.topicId }: ImportTerms,
): Failure | undefined {
  if (topicId !== topic.topicId) return { error: 'stale-topic-id' };
  if (isReadOnlyEpoch(route.leaderEpoch)) return undefined;
  return {
    error: 'policy-violation',
    message: `topic ${topic.name} accepts no imports, because it does not have read.only=true`,
  };
}

// The rules about records are in native/src/protocol/records/rules.rs. This code applies them to the batches that TypeScript
// appends, limits what that may cost, and words the errors.

/**
 * A batch may decompress to this multiple of its size without counting against the budget. Rust's `FREE_RATIO` is the same.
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
  admit(batch: Uint8Array, { name, batchSizeMax }: TopicRoute, work: RecordProcessor): Failure | undefined {
    if (compressionIdOf(batch) === 0) return undefined;
    if (this.#spent >= requestExpansionMax) return requestExpandsTooMuch;
    const uncompressedSizeMax = Math.max(batchSizeMax, batchExpansionMin);
    const sizeMax = Math.min(batch.length * freeRatio + uncompressedSizeMax, 64 << 20);
    // Allow as many records and headers as would fit in an uncompressed batch, where a header takes at least two bytes.
    const elementsMax = Math.floor(uncompressedSizeMax / 2);
    const cost = work.scanCost(batch, sizeMax, elementsMax);
    this.#spent += cost === undefined ? requestExpansionMax : Math.max(0, cost - batch.length * freeRatio);
    if (cost !== undefined) return undefined;
    const message = `a batch of ${batch.length} bytes for ${name} may decompress to at most ${sizeMax} bytes, and hold at most ${elementsMax} records and headers; send smaller batches, or raise max.message.bytes`;
    return { error: 'batch-too-large', message };
  }
}

const requestExpandsTooMuch: Failure = {
  error: 'overloaded',
  message: `the request's earlier batches expanded by more than ${requestExpansionMax} bytes: this one was not stored; send it again`,
};

/**
 * Limits how many invalid records the response to one produce request names. Clients assume that the records which a response
 * does not name are valid, so they can send those again.
 */
export class RecordErrorBudget {
  #left: number;

  constructor(furtherRecordsMax: number) {
    this.#left = furtherRecordsMax;
  }

  /** How many more records may be named. The first invalid record of a batch is always named, and does not count. */
  get left(): number {
    return this.#left;
  }

  /** Returns the failure of a batch with these invalid records, and charges them. */
  reject(error: Failure['error'], [first, ...furtherRecords]: readonly RecordError[]): Failure {
    this.#left = Math.max(0, this.#left - furtherRecords.length);
    const named = first && { message: first.message, recordIndex: first.index };
    return { error, ...named, ...(furtherRecords.length > 0 && { furtherRecords }) };
  }
}

/**
 * Turns the limits on timestamps off, while this node cannot trust its clock. If other nodes have not confirmed its time, it may
 * be wrong, and the node would reject every correct record. Just after a jump of the system clock, the node would reject its own
 * timestamps, and so drop the scheduled jobs that are due.
 */
const anyTimestamp = { timestampBeforeMaxMs: Number.POSITIVE_INFINITY, timestampAfterMaxMs: Number.POSITIVE_INFINITY };

interface ValidationPorts {
  readonly clock: SystemClock;
  readonly recordWork: RecordProcessor;
  readonly log: DebugLog;
}

/**
 * Returns an error if a record has no key on a compacted topic or an invalid one on a state topic, if a timestamp is out of range,
 * or if the batch is too expensive for a rule that has to read it.
 */
export function validateRecords(
  batch: Uint8Array,
  { topic, route }: Pick<RoutedPartition, 'topic' | 'route'>,
  { clock, recordWork, log }: ValidationPorts,
  expansion: ExpansionBudget,
  recordErrors: RecordErrorBudget,
): Failure | undefined {
  const nowMs = clock.rawWallMs();
  const rules = Math.abs(expiryTimeOf(clock) - nowMs) > clockSkewMsMax ? { ...topic.rules, ...anyTimestamp } : topic.rules;
  const { schemaIds, compression } = rules;
  // If the header's timestamp is too far ahead, the records are read only to name the invalid ones.
  const verdict = recordWork.checkHeader(batch, rules, nowMs);
  const headerFailure: Failure | undefined =
    typeof verdict === 'number' && isIntact(batch)
      ? { error: 'invalid-timestamp', message: describeFuture(verdict, rules, nowMs) }
      : undefined;
  const searches = verdict !== false;
  const recompresses = compression !== undefined && compression.id !== compressionIdOf(batch);
  if (!searches && schemaIds === undefined && !recompresses) return undefined;
  const tooExpensive = expansion.admit(batch, topic, recordWork);
  if (tooExpensive !== undefined || !searches) return headerFailure ?? tooExpensive;
  const failure = searchRecords(batch, rules, nowMs, recordWork, recordErrors) ?? headerFailure;
  if (failure !== undefined || !rules.isStateTopic || !isIntact(batch)) return failure;
  const invalid = recordWork.findInvalidKey(batch, route.partition, topic.partitions.length);
  if (invalid === null) return undefined;
  const { index: recordIndex, violation } = invalid;
  const message =
    violation === 'key-size'
      ? `the key of record ${recordIndex} is too long for state topic '${topic.name}', whose keys may have at most ${filterLimits.keySizeMax} bytes`
      : `the key of record ${recordIndex} does not belong in partition ${route.partition} of state topic '${topic.name}'; name no partition, and use the default partitioner of Java clients (in librdkafka and kcat: partitioner=murmur2_random)`;
  // Many clients show only the error's code.
  log.info({ topic: topic.name }, `a batch was rejected: ${message}`, `invalid ${violation} in ${topic.name}`);
  return { error: 'invalid-batch', message, recordIndex };
}

function searchRecords(
  batch: Uint8Array,
  rules: ProduceRules,
  nowMs: number,
  recordWork: RecordProcessor,
  recordErrors: RecordErrorBudget,
): Failure | undefined {
  const found = recordWork.findInvalid(batch, rules, nowMs, recordErrors.left);
  if ((found.ok && found.value.length === 0) || !isIntact(batch)) return undefined;
  if (!found.ok) return { error: 'invalid-batch', message: `the records cannot be read: ${found.error.message}` };
  const describe = ({ index, violation, timestamp }: InvalidRecord): string => {
    if (violation === 'missing-key')
      return `record ${index} has no key: a compacted topic cannot accept records without a key (cleanup.policy)`;
    if (timestamp > nowMs) return `record ${index}: ${describeFuture(timestamp, rules, nowMs)}`;
    return `record ${index} has a timestamp older than message.timestamp.before.max.ms (${rules.timestampBeforeMaxMs}) allows`;
  };
  // As in Kafka, one invalid timestamp decides the error code of the whole batch.
  const error = found.value.some(({ violation }) => violation === 'timestamp') ? 'invalid-timestamp' : 'invalid-batch';
  return recordErrors.reject(
    error,
    found.value.map((record) => ({ index: record.index, message: describe(record) })),
  );
}

function describeFuture(timestamp: number, { timestampAfterMaxMs }: ProduceRules, nowMs: number): string {
  return `timestamp ${timestamp} is ${timestamp - nowMs} ms ahead of the clock, and message.timestamp.after.max.ms is ${timestampAfterMaxMs}`;
}
