// Encodes and decodes the four records of the cluster's metadata log that make up the catalog: which topics exist, with their
// partition counts and log settings. record.ts uses `catalogKinds`, which has a type number and a codec for each.
//
// When a node starts, its Rust storage engine reads these records to recover the logs, before any TypeScript has read the
// metadata. They therefore have fixed binary layouts, which native/src/storage/topics/record.rs describes and this file must
// match. Any other state of a topic belongs in the Protobuf records of records.proto.

import { type TopicId, topicIdBytes } from '@millrace/protocol/ids';
import type { CompleteSettings } from '../../../model/config/topic-settings.js';
import { BadField, type FieldReader, type FieldWriter, type Kind, toTopicId } from './fields.js';

export type CatalogRecord = TopicCreated | TopicGrown | TopicConfigured | TopicDeleted;

export interface TopicCreated {
  readonly type: 'topic-created';
  readonly topicId: TopicId;
  readonly name: string;
  readonly partitions: number;
  readonly settings: CompleteSettings;
}

/** Raises a topic's partition count to at least this value. */
export interface TopicGrown {
  readonly type: 'topic-grown';
  readonly topicId: TopicId;
  readonly partitions: number;
}

/** Sets a topic's log settings. */
export interface TopicConfigured {
  readonly type: 'topic-configured';
  readonly topicId: TopicId;
  readonly settings: CompleteSettings;
}

/** Deletes a topic. Its ID is never reused. */
interface TopicDeleted {
  readonly type: 'topic-deleted';
  readonly topicId: TopicId;
}

const topicCreated: Kind<TopicCreated> = {
  type: 'topic-created',
  kind: 1,
  encode({ topicId, name, partitions, settings }, fields) {
    encodeSettings(settings, fields.raw(topicIdBytes(topicId)).u32(partitions));
    fields.text(name);
  },
  decode: (fields) => ({
    type: 'topic-created',
    topicId: decodeTopicId(fields),
    partitions: fields.u32(),
    settings: decodeSettings(fields),
    name: fields.text(),
  }),
};

const topicGrown: Kind<TopicGrown> = {
  type: 'topic-grown',
  kind: 2,
  encode: ({ topicId, partitions }, fields) => fields.raw(topicIdBytes(topicId)).u32(partitions),
  decode: (fields) => ({ type: 'topic-grown', topicId: decodeTopicId(fields), partitions: fields.u32() }),
};

const topicConfigured: Kind<TopicConfigured> = {
  type: 'topic-configured',
  kind: 3,
  encode: ({ topicId, settings }, fields) => encodeSettings(settings, fields.raw(topicIdBytes(topicId))),
  decode: (fields) => ({ type: 'topic-configured', topicId: decodeTopicId(fields), settings: decodeSettings(fields) }),
};

const topicDeleted: Kind<TopicDeleted> = {
  type: 'topic-deleted',
  kind: 4,
  encode: ({ topicId }, fields) => fields.raw(topicIdBytes(topicId)),
  decode: (fields) => ({ type: 'topic-deleted', topicId: decodeTopicId(fields) }),
};

export const catalogKinds: readonly Kind<CatalogRecord>[] = [topicCreated, topicGrown, topicConfigured, topicDeleted];

function decodeTopicId(fields: FieldReader): TopicId {
  return toTopicId(fields.raw(16));
}

/** The stored form of a retention limit of -1. */
const unlimited = 2n ** 64n - 1n;
/** A durability is stored as its index in this list. */
const durabilities = ['fsync', 'buffered'] as const;
const flagBits = { logAppendTime: 1, skipsRecordValidation: 2 } as const;

function encodeSettings(settings: CompleteSettings, fields: FieldWriter): void {
  fields
    .u32(settings.batchSizeMax)
    .u64(settings.segmentSizeMax)
    .u64(settings.segmentAgeMaxMs)
    .u32(settings.indexInterval)
    .u8(
      (settings.isLogAppendTime ? flagBits.logAppendTime : 0) | (settings.validatesRecords ? 0 : flagBits.skipsRecordValidation),
    )
    .u8(durabilities.indexOf(settings.durability))
    .u64(settings.retentionMs < 0 ? unlimited : settings.retentionMs)
    .u64(settings.retentionSize < 0 ? unlimited : settings.retentionSize);
}

function decodeSettings(fields: FieldReader): CompleteSettings {
  return {
    batchSizeMax: fields.u32(),
    segmentSizeMax: clampToSafeInteger(fields.u64()),
    segmentAgeMaxMs: clampToSafeInteger(fields.u64()),
    indexInterval: fields.u32(),
    ...decodeFlags(fields.u8()),
    durability: durabilityOf(fields.u8()),
    retentionMs: decodeLimit(fields.u64()),
    retentionSize: decodeLimit(fields.u64()),
  };
}

function decodeFlags(flags: number): Pick<CompleteSettings, 'isLogAppendTime' | 'validatesRecords'> {
  return {
    isLogAppendTime: (flags & flagBits.logAppendTime) !== 0,
    validatesRecords: (flags & flagBits.skipsRecordValidation) === 0,
  };
}

function durabilityOf(code: number): CompleteSettings['durability'] {
  const durability = durabilities[code];
  if (durability === undefined) throw new BadField(`unknown durability code ${code}`);
  return durability;
}

function decodeLimit(value: bigint): number {
  return value === unlimited ? -1 : clampToSafeInteger(value);
}

function clampToSafeInteger(value: bigint): number {
  return value > BigInt(Number.MAX_SAFE_INTEGER) ? Number.MAX_SAFE_INTEGER : Number(value);
}
