import { failed, ok, type Result } from '@millrace/common/result';
import { CodecError } from '@millrace/protocol/kafka/codec-error';
import { int32, string } from '@millrace/protocol/kafka/field';
import { Reader } from '@millrace/protocol/kafka/reader';
import type { LogRecord } from '../../../model/groups/group-ports.js';
import type { CommittedOffset } from '../../../model/groups/group-requests.js';
import { decodeGroupMetadata, encodeGroupMetadata, type GroupMetadata } from './group-metadata.js';
import { decodeModernRecord, encodeModernRecord } from './modern-codec.js';
import type { ModernRecord } from './modern-record.js';
import { decodeOffsetCommit, encodeOffsetCommit } from './offset-commit.js';
import { decodeShareState, encodeShareState, type ShareStateRecord, shareStateType } from './share-state.js';
import { VersionedCodec } from './stored.js';

// Encodes and decodes the records of `__consumer_offsets`, in Kafka's own formats so that Kafka tools can read them. The
// version at the start of the key gives the record type: 0 and 1 are offsets, 2 is group metadata, and higher versions
// belong to consumer groups and share groups.

export interface OffsetRecord {
  readonly kind: 'offset';
  readonly groupId: string;
  readonly topic: string;
  readonly partition: number;
  /** `undefined` for a tombstone. */
  readonly committed: CommittedOffset | undefined;
}

export interface MetadataRecord {
  readonly kind: 'group';
  readonly groupId: string;
  readonly metadata: GroupMetadata | undefined;
}

export type GroupRecord = OffsetRecord | MetadataRecord | ModernRecord | ShareStateRecord;

/** Changes nothing, because it deletes the offset of a topic that cannot exist. Compaction removes it. */
export const noOpRecord: OffsetRecord = { kind: 'offset', groupId: '', topic: '', partition: 0, committed: undefined };

/** Kafka's OffsetCommitKey. */
const offsetKey = new VersionedCodec('offset key', { groupId: string, topic: string, partition: int32 }, { last: 1 });
const offsetKeyWritten = 1;
/** Kafka's GroupMetadataKey. Lower key versions identify offset records. */
const groupKey = new VersionedCodec('group key', { groupId: string }, { last: 2 });
const groupKeyWritten = 2;

export function encodeRecord(record: GroupRecord, timestampMs: number): LogRecord {
  if (record.kind === 'modern') return encodeModernRecord(record, timestampMs);
  if (record.kind === 'share-state') return { ...encodeShareState(record), timestampMs };
  if (record.kind === 'group') {
    const key = groupKey.encode(groupKeyWritten, record);
    return { key, value: record.metadata && encodeGroupMetadata(record.metadata), timestampMs };
  }
  const key = offsetKey.encode(offsetKeyWritten, record);
  return { key, value: record.committed && encodeOffsetCommit(record.committed), timestampMs };
}

/** Returns `undefined` for an unknown record type, which the caller skips, and an error message for a malformed record. */
export function decodeRecord({ key, value }: LogRecord): Result<GroupRecord | undefined, string> {
  try {
    const kind = new Reader(key).int16();
    if (kind === shareStateType) return decodeShareState(key, value);
    if (kind < 0 || kind > groupKeyWritten) return ok(decodeModernRecord(kind, key, value));
    if (kind < groupKeyWritten) return decodeOffset(key, value);
    return ok({ kind: 'group', ...groupKey.decode(key), metadata: value && decodeGroupMetadata(value) });
  } catch (error) {
    if (error instanceof CodecError) return failed(error.message);
    throw error;
  }
}

function decodeOffset(key: Uint8Array, value: Uint8Array | undefined): Result<OffsetRecord, string> {
  const { groupId, topic, partition } = offsetKey.decode(key);
  const committed = value && decodeOffsetCommit(value);
  if (value !== undefined && committed === undefined) return failed(`invalid offset for ${topic}-${partition}`);
  return ok({ kind: 'offset', groupId, topic, partition, committed });
}
