// Encodes and decodes the records in an entry or snapshot of the metadata log. Records are concatenated, each as kind u16 ·
// size u32 · bytes. native/src/storage/journal/metadata/records.rs implements the same framing.
//
// The bytes are a message of records.proto, except in the four kinds of catalog.ts, which recovery also reads.
// test/fixtures/metadata-records.txt holds the encoding of each kind.

import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import { type CatalogRecord, catalogKinds } from './catalog.js';
import { BadField, FieldReader, FieldWriter, type Kind, UnknownField } from './fields.js';
import type { ProtobufRecord } from './generated/schema.js';
import { protobufKinds } from './protobuf.js';

export type MetadataRecord = CatalogRecord | ProtobufRecord;

const kinds: readonly Kind<MetadataRecord>[] = [...catalogKinds, ...protobufKinds];
const byType = new Map(kinds.map((kind) => [kind.type, kind]));
const byNumber = new Map(kinds.map((kind) => [kind.kind, kind]));

/**
 * The highest record kind of each metadata version before the current one, starting with version 1. It is empty while there is
 * only one version. With [30], kinds above 30 would need version 2.
 */
const lastKinds: readonly number[] = [];

/** The lowest metadata version in which the record may be written. */
export function metadataVersionOf(record: MetadataRecord): number {
  return 1 + lastKinds.filter((last) => last < kindOf(record).kind).length;
}

function kindOf({ type }: MetadataRecord): Kind<MetadataRecord> {
  const kind = byType.get(type);
  assert(kind !== undefined, 'every type of record has a kind');
  return kind;
}

export interface UnreadableRecord {
  /** "newer" means that a later version of Millrace wrote the record. */
  readonly reason: 'newer' | 'corrupt';
  readonly message: string;
}

export function encodeRecords(records: readonly MetadataRecord[]): Uint8Array {
  const framed = new FieldWriter();
  for (const record of records) {
    const { kind, encode } = kindOf(record);
    framed.u16(kind).sized(() => encode(record, framed));
  }
  return framed.bytes;
}

export function decodeRecords(bytes: Uint8Array): Result<readonly MetadataRecord[], UnreadableRecord> {
  const framed = new FieldReader(bytes);
  const records: MetadataRecord[] = [];
  try {
    while (framed.remaining > 0) {
      const number = framed.u16();
      const fields = new FieldReader(framed.sized());
      const kind = byNumber.get(number);
      if (kind === undefined) throw new UnknownField(`record kind ${number}`);
      records.push(kind.decode(fields));
      if (fields.remaining > 0) throw new BadField(`a record of kind ${number} has trailing bytes`);
    }
  } catch (error) {
    if (error instanceof UnknownField)
      return failed({ reason: 'newer', message: `unknown metadata ${error.message}; it was written by a newer version` });
    if (!(error instanceof BadField)) throw error;
    return failed({ reason: 'corrupt', message: `the metadata log is corrupt: ${error.message}` });
  }
  return ok(records);
}
