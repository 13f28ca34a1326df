import protobuf from 'protobufjs';
import { loadProtocol } from './types.mjs';

// Describes the protocol in the form that `parseSchema` reads, in packages/client/src/browser/schema-codec.ts.

/** @type {Readonly<Record<string, string>>} */
const scalarTypes = { uint32: 'number', uint64: 'number', bool: 'bool', string: 'string', bytes: 'bytes' };

export function messageTable() {
  const { root } = loadProtocol();
  const types = [root.lookupType('ClientMessage'), root.lookupType('ServerMessage')];

  /** @param {protobuf.Field} field */
  const typeOf = ({ resolvedType, map, type, fullName }) => {
    if (resolvedType instanceof protobuf.Type) {
      if (types.includes(resolvedType)) return types.indexOf(resolvedType);
      types.push(resolvedType);
      return '+';
    }
    const scalar = resolvedType === null ? scalarTypes[type] : 'number';
    if (scalar === undefined) throw new Error(`the browser SDK's codec does not support the type of ${fullName}: ${type}`);
    return map ? 'map' : scalar.replace('number', '');
  };

  const messages = [];
  // The loop also visits the types that `typeOf` appends.
  for (const { fieldsArray } of types) {
    const fields = fieldsArray.map((field, index) => {
      const label = field.repeated ? 'repeated' : field.options?.['proto3_optional'] ? 'optional' : field.partOf?.name;
      const number = field.id === (fieldsArray[index - 1]?.id ?? 0) + 1 ? '' : field.id;
      return [field.name, typeOf(field), label, number].join(':').replace(/:+$/, '');
    });
    messages.push(fields.join());
  }
  return `export const messageTable: string = '${messages.join(';')}';\n`;
}
