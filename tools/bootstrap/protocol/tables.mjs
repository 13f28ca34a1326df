import protobuf from 'protobufjs';
import { loadProtocol } from './types.mjs';

// Describes the protocol in the form that `parseSchema` reads, in packages/client/src/browser/schema-codec.ts.

/** @type {Readonly<Record<string, string>>} */
const scalarTypes = { uint32: 'number', uint64: 'number', bool: 'bool', string: 'string', bytes: 'bytes' };

const basicCalls = ['refreshLogin', 'metadata', 'listOffsets', 'allocateProducer', 'produce', 'subscribe', 'unsubscribe'];

/** The messages that the SDK uses without packages/client/src/core/extras.ts. */
export function basicTable() {
  const unused = ['excludedPartitions', 'logStartOffset', 'subscriptionsMax', 'fetchSizeMax', 'isFirstSegment'];
  return tableModule('basicTable', unused, {
    ClientMessage: ['requestId', 'hello', 'ping', 'credit', ...basicCalls],
    ServerMessage: ['requestId', 'error', 'welcome', 'pong', 'goodbye', 'push', 'event', ...basicCalls],
    MetadataResponse: ['topics'],
    TopicDescription: ['name', 'topicId', 'partitions'],
    PartitionDescription: ['partition'],
  });
}

export function fullTable() {
  return tableModule('fullTable', [], {});
}

/**
 * @param {string} constant
 * @param {readonly string[]} unusedFields of any message
 * @param {Readonly<Record<string, readonly string[]>>} keptFields by message; the other messages keep all their fields
 */
function tableModule(constant, unusedFields, keptFields) {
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
  for (const { name, fieldsArray } of types) {
    const kept = fieldsArray.filter((field) => keptFields[name]?.includes(field.name) ?? !unusedFields.includes(field.name));
    const fields = kept.map((field, index) => {
      const label = field.repeated ? 'repeated' : field.options?.['proto3_optional'] ? 'optional' : field.partOf?.name;
      const number = field.id === (kept[index - 1]?.id ?? 0) + 1 ? '' : field.id;
      return [field.name, typeOf(field), label, number].join(':').replace(/:+$/, '');
    });
    messages.push(fields.join());
  }
  return `export const ${constant}: string = '${messages.join(';')}';\n`;
}
