import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './paths.mjs';

/** @typedef {import('@millrace/client/internal/browser/schema-codec').Field} Field */

/** @type {Readonly<Record<string, Field[2]>>} */
const scalarTypes = { uint32: 'number', uint64: 'number', bool: 'bool', string: 'string', bytes: 'bytes' };

/**
 * Describes the protocol for packages/client/src/browser/schema-codec.ts. `ClientMessage` has index 0 in `schema`, and `ServerMessage` index 1.
 * `enums` has the values of each enum but `ErrorCode`, which the SDK takes from packages/protocol/src/errors.ts.
 */
export async function clientSchema() {
  const { default: protobuf } = await import('protobufjs');
  const protocol = new protobuf.Root();
  protocol.resolvePath = (_, target) => join(root, 'proto', target);
  protocol.loadSync('millrace/v1/session.proto').resolveAll();
  const types = [protocol.lookupType('ClientMessage'), protocol.lookupType('ServerMessage')];
  /** @type {Record<string, Record<string, number>>} */
  const enums = {};

  /** @param {import('protobufjs').Field} field @returns {Field[2]} */
  const typeOf = ({ resolvedType, map, type, fullName }) => {
    if (resolvedType instanceof protobuf.Type)
      return types.includes(resolvedType) ? types.indexOf(resolvedType) : types.push(resolvedType) - 1;
    if (resolvedType !== null && resolvedType.name !== 'ErrorCode') enums[resolvedType.name] = resolvedType.values;
    const scalar = resolvedType === null ? scalarTypes[type] : 'number';
    if (scalar === undefined) throw new Error(`the browser SDK's codec does not support the type of ${fullName}: ${type}`);
    return map ? 'map' : scalar;
  };

  /** @type {Field[][]} */
  const schema = [];
  // The loop also visits the types that `typeOf` appends.
  for (const { fieldsArray } of types) {
    schema.push(
      fieldsArray.map((field) => {
        const label = field.repeated ? 'repeated' : field.options?.['proto3_optional'] ? 'optional' : field.partOf?.name;
        return label === undefined ? [field.id, field.name, typeOf(field)] : [field.id, field.name, typeOf(field), label];
      }),
    );
  }
  return { schema, enums };
}

/**
 * Converts the schema to the form that `unpackSchema` reads.
 * @param {readonly (readonly Field[])[]} schema
 * @returns {import('@millrace/client/internal/browser/schema-codec').PackedField[][]}
 */
export function packSchema(schema) {
  let lastType = 1;
  return schema.map((fields) =>
    fields.map(([number, name, fullType, label = ''], index) => {
      const type = fullType === lastType + 1 ? '' : fullType;
      if (type === '') lastType++;
      if (number !== (fields[index - 1]?.[0] ?? 0) + 1) return [name, type, label, number];
      return label === '' ? [name, type] : [name, type, label];
    }),
  );
}

/** The modules that take the place of protobufjs and the generated protocol code in sdk.js and in the console. */
export async function codecReplacements() {
  const { schema, enums } = await clientSchema();
  // As text with separators, the table compresses 400 bytes better than as JSON.
  const table = packSchema(schema).map((fields) => fields.map((field) => field.join(':')).join());
  const codec = `
    import { decode, encode, unpackSchema } from '@millrace/client/internal/browser/schema-codec';
    const fieldOf = (text) => text.split(':').map((part) => (/^\\d/.test(part) ? Number(part) : part));
    const schema = unpackSchema('${table.join(';')}'.split(';').map((text) => (text ? text.split(',').map(fieldOf) : [])));
    export const encodeClientMessage = (message) => encode(schema, 0, message);
    export const decodeServerMessage = (bytes) => decode(schema, 1, bytes);`;
  // With their values inlined, the enums' long names stay out of the bundle.
  const inlinedEnums = readFileSync(join(root, 'packages/protocol/src/proto/enums.ts'), 'utf8')
    .replace('const { v1 } = millrace;', '')
    .replaceAll(/\bv1\.(\w+)\.(\w+)/g, (_, type, name) => String(enums[type]?.[name]));
  const { transform } = await import('esbuild');
  return [
    { filter: /src\/proto\/enums\.ts$/, contents: (await transform(inlinedEnums, { loader: 'ts' })).code },
    { filter: /src\/proto\/messages\.ts$/, contents: codec },
  ];
}
