import type { ConsumerRecord } from '@millrace/client';
import type { ConfigOf, Fields } from '../api/config.js';
import type { Access } from '../api/connector.js';
import type { Schema } from '../api/records.js';
import type { Data } from '../data/values.js';
import type { ClusterAddress } from '../security/node-api.js';
import type { OwnerPermissions } from '../security/permissions.js';

/** Converts keys or values to and from bytes. It never sees null, and returns a promise only when it has to wait. */
export interface Converter {
  /** Whether the encoded bytes have neither a schema nor a schema ID. */
  readonly omitsSchema?: boolean;
  /** Encodes a key or value. The result does not share memory with `value`, which the connector may reuse. */
  encode(topic: string, value: unknown, schema: Schema | undefined): Uint8Array | Promise<Uint8Array>;
  decode(bytes: Uint8Array, record: ConsumerRecord): Data | Promise<Data>;
}

export interface ConverterContext {
  readonly isKey: boolean;
  readonly cluster: ClusterAddress;
  readonly access: Access;
  readonly permissions: OwnerPermissions;
}

export interface ConverterPlugin<Declared extends Fields = Fields> {
  readonly kind: 'converter';
  readonly name: string;
  readonly aliases: readonly string[];
  readonly config: Declared;
  create(config: ConfigOf<Declared>, context: ConverterContext): Converter | Promise<Converter>;
}

export function defineConverter<Declared extends Fields>(
  definition: Omit<ConverterPlugin<Declared>, 'kind'>,
): ConverterPlugin<Declared> {
  return { ...definition, kind: 'converter' };
}
