// Protobuf's well-known messages that represent one scalar: Timestamp, and the wrappers such as StringValue.

import type { Schema } from '../../api/records.js';
import { avroOnlyTypes } from '../../converters/avro-mapping.js';
import { requireStruct } from '../../data/values.js';

interface WrappedScalar {
  /** The schema of the scalar. */
  readonly schema: Schema;
  /** Returns the scalar that a message represents. */
  unwrap(message: unknown): unknown;
}

const wrapperName = /^google\.protobuf\.(Double|Float|U?Int32|U?Int64|Bool|String|Bytes)Value$/;

const timestamp: WrappedScalar = {
  schema: { type: 'int64', name: avroOnlyTypes['timestamp-nanos'] },
  unwrap(message) {
    const { seconds, nanos } = requireStruct(message);
    return BigInt(seconds as number | bigint) * 1_000_000_000n + BigInt(nanos as number);
  },
};

/** Returns undefined unless the schema has both the name and the fields of one of these messages. */
export function wrappedScalarOf({ name = '', fields = [] }: Schema): WrappedScalar | undefined {
  const fieldNames = fields.map(({ field }) => field).join();
  if (name === 'google.protobuf.Timestamp' && fieldNames === 'seconds,nanos') return timestamp;
  if (!wrapperName.test(name) || fieldNames !== 'value') return undefined;
  return { schema: fields[0] as Schema, unwrap: (message) => requireStruct(message)['value'] };
}
