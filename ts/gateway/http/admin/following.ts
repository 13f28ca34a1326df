// Admin operations for tracing what has happened to one record. They find the outcome of its transaction, list the groups that
// read its topic, and skip it for a group that cannot process it.

import { failed, ok, type Result } from '@millrace/common/result';
import type { AdminRequest, LocatedRecord, RecordTransaction } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicPartition } from '@millrace/protocol/ids';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import { wholeBatchesOf } from '@millrace/protocol/records/batches';
import { decodeMarker } from '@millrace/protocol/records/marker';
import { actions } from '@millrace/protocol/security/actions';
import type { KnownProducer } from '../../../model/ports.js';
import { askCoordinator, listTopicGroups, type Outcome } from '../../operations/group-admin.js';
import { listAll } from '../../operations/transaction-admin.js';
import { fetchBytes } from '../records.js';
import { type AdminContext, type AdminHandlers, audited, invalid } from './handler.js';

/** Limits on reading past offsets without records, or up to a transaction's marker: bytes per read, and the number of reads. */
const reads = { sizeMax: 1 << 20, countMax: 16 };

interface Place extends TopicPartition {
  readonly offset: Offset;
}

/** A record's offset, and the producer of its batch. */
interface FoundRecord {
  readonly offset: Offset;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly isTransactional: boolean;
}

interface Search {
  /** The record, unless the log has none from the offset up to the end of what the isolation level may read. */
  readonly record: FoundRecord | undefined;
  readonly highWatermark: number;
  readonly lastStable: number;
}

/** Reads batches, and counts them against the client's quota. */
async function readBatches(context: AdminContext, from: Place & { readonly isolation: Isolation }, sizeMax: number) {
  const fetched = await fetchBytes(context, from, sizeMax);
  if (fetched.ok) context.chargeScanned(fetched.value.bytes.length);
  return fetched;
}

/** Finds the first record at or after an offset. The offset itself may hold a marker, or have been compacted away. */
async function firstRecord(context: AdminContext, place: Place, isolation: Isolation): Outcome<Search> {
  let { offset } = place;
  for (let count = 0; count < reads.countMax; count++) {
    // The first read returns a single batch, which usually has the record.
    const fetched = await readBatches(context, { ...place, offset, isolation }, count === 0 ? 1 : reads.sizeMax);
    if (!fetched.ok) return fetched;
    const { bytes, highWatermark, lastStable } = fetched.value;
    if (bytes.length === 0) return ok({ record: undefined, highWatermark, lastStable });
    for (const { header, bytes: batch } of wholeBatchesOf(bytes)) {
      if (header.lastOffset < offset) continue;
      const { baseOffset, lastOffset, producerEpoch, isTransactional } = header;
      const found =
        header.isControl || header.recordsCount === 0
          ? ok(undefined)
          : header.recordsCount > header.lastOffsetDelta
            ? ok(Math.max(offset, baseOffset) as Offset)
            : await firstInCompacted(context, batch, offset);
      if (!found.ok) return found;
      if (found.value !== undefined) {
        const record = { offset: found.value, producerId: Number(header.producerId), producerEpoch, isTransactional };
        return ok({ record, highWatermark, lastStable });
      }
      offset = (lastOffset + 1) as Offset;
    }
  }
  const message = `${place.topic}-${place.partition} has no record from offset ${place.offset} up to ${offset}; continue from there`;
  return failed({ error: 'limit-exceeded', message });
}

/** Returns the offset of the first record at or after `from` in a batch that has gaps. */
async function firstInCompacted({ records }: AdminContext, batch: Uint8Array, from: Offset): Outcome<Offset | undefined> {
  const decoded = await records.decode(new Uint8Array(batch), from, { countMax: 1, sizeMax: reads.sizeMax });
  if (!decoded.ok) return decoded;
  const { json, next } = decoded.value;
  // At most one record was decoded. If the JSON array has it, `next` is the offset after it.
  return ok(json.length > '[]'.length ? ((next - 1) as Offset) : undefined);
}

async function outcomeOf(
  context: AdminContext,
  place: Place,
  producerId: number,
  lastStable: number,
): Outcome<RecordTransaction['outcome']> {
  if (place.offset < lastStable) {
    // A committed read empties the batches of aborted transactions.
    const fetched = await readBatches(context, { ...place, isolation: 'read_committed' }, 1);
    if (!fetched.ok) return fetched;
    const [batch] = wholeBatchesOf(fetched.value.bytes);
    return ok(batch === undefined ? 'unknown' : batch.header.recordsCount === 0 ? 'aborted' : 'committed');
  }
  const producers = await new Promise<Result<readonly KnownProducer[], Failure>>((resolve) =>
    context.operations.transactions.producersOf(place, resolve),
  );
  if (!producers.ok) return producers;
  const start = producers.value.find((each) => each.producerId === producerId)?.transactionStart;
  return start !== undefined && start <= place.offset ? ok('open') : outcomeByMarker(context, place, producerId);
}

/**
 * Finds a transaction's outcome by reading on to its marker. That is needed if it has ended, but an older open transaction
 * keeps the last stable offset below it, so that a committed read cannot reach it.
 */
async function outcomeByMarker(context: AdminContext, place: Place, producerId: number): Outcome<RecordTransaction['outcome']> {
  let { offset } = place;
  for (let count = 0; count < reads.countMax; count++) {
    const fetched = await readBatches(context, { ...place, offset, isolation: 'read_uncommitted' }, reads.sizeMax);
    if (!fetched.ok) return fetched;
    if (fetched.value.bytes.length === 0) return ok('open');
    for (const { header, bytes } of wholeBatchesOf(fetched.value.bytes)) {
      const marker = Number(header.producerId) === producerId ? decodeMarker(header, bytes) : undefined;
      if (marker !== undefined) return ok(marker.isCommit ? 'committed' : 'aborted');
      offset = (header.lastOffset + 1) as Offset;
    }
  }
  return ok('unknown');
}

/** Returns the transactional ID that has this producer ID now, if its coordinator responds and the principal may describe it. */
async function transactionalIdOf({ operations, access }: AdminContext, producerId: number): Promise<string | undefined> {
  if (!access.allows(actions.listAnyTransaction)) return undefined;
  const listed = await listAll(operations, { producerIds: [producerId] });
  const id = listed.ok ? listed.value[0]?.transactionalId : undefined;
  return id !== undefined && access.allows(actions.describeTransaction(id)) ? id : undefined;
}

async function locateRecord(request: AdminRequest<'locateRecord'>, context: AdminContext): Outcome<LocatedRecord> {
  const { topic, partition, from, isolation = 'read_uncommitted' } = request;
  const searched = await firstRecord(context, { topic, partition, offset: from as Offset }, isolation);
  if (!searched.ok) return searched;
  const { record, ...ends } = searched.value;
  if (record?.isTransactional !== true) return ok({ ...ends, offset: record?.offset });
  const { offset, producerId, producerEpoch } = record;
  const [outcome, transactionalId] = await Promise.all([
    outcomeOf(context, { topic, partition, offset }, producerId, ends.lastStable),
    transactionalIdOf(context, producerId),
  ]);
  if (!outcome.ok) return outcome;
  return ok({ ...ends, offset, transaction: { outcome: outcome.value, producerId, producerEpoch, transactionalId } });
}

const conflict = (problem: string) => failed<Failure>({ error: 'offset-conflict', message: `nothing was skipped: ${problem}` });

async function skipRecord(request: AdminRequest<'skipRecord'>, context: AdminContext) {
  const { operations } = context;
  const { group: groupId, topic, partition, offset, isolation = 'read_uncommitted' } = request;
  const committedOffset = request.committedOffset as Offset;
  const topicId = operations.routing.topic(topic)?.topicId;
  if (topicId === undefined) return failed<Failure>({ error: 'unknown-topic' });
  const searched = await firstRecord(context, { topic, partition, offset: committedOffset }, isolation);
  if (!searched.ok) return searched;
  const found = searched.value.record?.offset;
  const place = `from offset ${committedOffset} of ${topic}-${partition}`;
  if (found === undefined) return conflict(`there is no record to read ${place}`);
  if (found !== offset) return conflict(`the first record ${place} is at offset ${found}, not ${offset}`);
  const nextOffset = (offset + 1) as Offset;
  const skip = { groupId, topic, topicId, partition, committedOffset, nextOffset };
  const skipped = await askCoordinator(operations, 'skipRecord', skip);
  if (!skipped.ok) return skipped;
  const { foundOffset, removedMembers } = skipped.value;
  // A request that is repeated after a lost response finds its own result.
  if (foundOffset === committedOffset || foundOffset === nextOffset)
    return ok({ isSkipped: foundOffset === committedOffset, removedMembers });
  if (foundOffset === undefined) return invalid(`the group '${groupId}' has no committed offset in ${topic}-${partition}`);
  return conflict(`the committed offset in ${topic}-${partition} is now ${foundOffset}, not ${committedOffset}`);
}

export const followingHandlers = {
  locateRecord,
  skipRecord(request, context) {
    const { access } = context;
    const refusal = access.check(actions.consume(request.topic));
    return refusal === undefined ? audited(access, 'skip-record', request, skipRecord(request, context)) : failed(refusal);
  },
  listTopicGroups: ({ topic, partition }, { operations, access }) => listTopicGroups(operations, access, topic, partition),
} satisfies Partial<AdminHandlers>;
