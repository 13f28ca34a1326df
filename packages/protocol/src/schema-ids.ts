import type { Result } from '@millrace/common/result';
import type { SchemaIdRule } from './produce-rules.js';

/** The first record of a batch whose key, or value, has this schema ID. */
export interface SchemaUse {
  readonly index: number;
  readonly isKey: boolean;
  /** A number, or a GUID as 32 hexadecimal digits. Absent if the record has neither. */
  readonly id?: number | string;
}

/** Lists the distinct schema IDs in a batch, skipping null keys and values. Stops once it has more than `countMax`. */
export type FindSchemaUses = (
  batch: Uint8Array,
  rule: SchemaIdRule,
  countMax: number,
) => Result<readonly SchemaUse[], { readonly message: string }>;
