import type { RecordPart } from '@millrace/client';
import type { SchemaSerializer } from '@millrace/client/registry';
import { exactJson } from '@millrace/common/exact-json';
import { InputError } from '../input.js';

/** The serializers of `--key-subject` and `--subject`. */
export type Serializers = { readonly [Part in RecordPart]?: SchemaSerializer<unknown> | undefined };

export function encodeValue(serialize: SchemaSerializer<unknown>, value: unknown, line: number): Uint8Array | null {
  // The other formats know which fields are integers, and reject a rounded one themselves.
  const exact = serialize.schema.type === 'JSON' ? exactJson(value) : undefined;
  if (exact?.ok === false) throw new InputError(`line ${line}: ${exact.error}`);
  try {
    return serialize(value);
  } catch (error) {
    throw new InputError(`line ${line}: ${(error as Error).message}`);
  }
}
