import type { CompleteSettings } from '../../../model/config/topic-settings.js';
import { BadField, type FieldReader, type FieldWriter } from './fields.js';

// The encoding of log settings. Recovery reads the same layout in native/src/storage/topics/record.rs:
//
// ```
// max batch size u32 · max segment size u64 · max segment age ms u64 · index interval u32 · flags u8 · durability u8 ·
// retention ms u64 · retention size u64 (all ones means unlimited, for both) · producer expiration ms u64
// ```

const unlimited = 2n ** 64n - 1n;
const producerExpirationMs = 86_400_000;
const durabilities = ['fsync', 'buffered'] as const;
const flagBits = { logAppendTime: 1, skipsRecordValidation: 2 } as const;

export function encodeSettings(settings: CompleteSettings, fields: FieldWriter): void {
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
    .u64(settings.retentionSize < 0 ? unlimited : settings.retentionSize)
    .u64(producerExpirationMs);
}

export function decodeSettings(fields: FieldReader): CompleteSettings {
  const settings = {
    batchSizeMax: fields.u32(),
    segmentSizeMax: clampToSafeInteger(fields.u64()),
    segmentAgeMaxMs: clampToSafeInteger(fields.u64()),
    indexInterval: fields.u32(),
    ...decodeFlags(fields.u8()),
    durability: durabilityOf(fields.u8()),
    retentionMs: decodeLimit(fields.u64()),
    retentionSize: decodeLimit(fields.u64()),
  };
  fields.u64();
  return settings;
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
