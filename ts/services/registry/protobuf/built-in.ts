// The files that a schema may import without a reference, as in Confluent's registry. Clients bring their own copies, and these
// are never served. So a message has its fields here only if options use it. Adding fields would change the canonical text of
// stored schemas whose options use the message.

import { commonProtoFiles, protoFilesOf } from '@millrace/protocol/schemas/protobuf/imports';
import protobuf from 'protobufjs/light.js';
import { descriptorTypes } from './serialized.js';

export const descriptorFileName = 'google/protobuf/descriptor.proto';

const messages = (names: string) => names.replace(/\w+/g, 'message $& {}');
const enums = (names: string) => names.replace(/\w+/g, 'enum $& { UNSPECIFIED = 0; }');
const seconds = '{ int64 seconds = 1; int32 nanos = 2; }';
const metaOptions = { File: 'file', Message: 'message', Field: 'field', Enum: 'enum', EnumValue: 'enum_value' };

const snakeCase = (name: string) => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);

function textOf(type: protobuf.ReflectionObject): string {
  if (type instanceof protobuf.Enum) {
    const values = Object.entries(type.values).map(([name, number]) => `${name} = ${number};`);
    return `enum ${type.name} { ${values.join(' ')} }`;
  }
  const { fieldsArray, nestedArray } = type as protobuf.Type;
  const fields = fieldsArray.map(
    (each) => `${each.repeated ? 'repeated ' : ''}${each.type} ${snakeCase(each.name)} = ${each.id};`,
  );
  return `message ${type.name} { ${[...fields, ...nestedArray.map(textOf)].join(' ')} }`;
}

const wellKnown = {
  any: messages('Any'),
  api: messages('Api Method Mixin'),
  descriptor: descriptorTypes().nestedArray.map(textOf).join(' '),
  duration: `message Duration ${seconds}`,
  empty: messages('Empty'),
  field_mask: 'message FieldMask { repeated string paths = 1; }',
  source_context: messages('SourceContext'),
  struct: messages('Struct Value ListValue') + enums('NullValue'),
  timestamp: `message Timestamp ${seconds}`,
  type: `${messages('Type Enum EnumValue Option')} ${enums('Syntax')} message Field { ${enums('Kind Cardinality')} }`,
  wrappers: messages('DoubleValue FloatValue Int64Value UInt64Value Int32Value UInt32Value BoolValue StringValue BytesValue'),
};

const meta = [
  `import "${descriptorFileName}";`,
  'message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }',
  ...Object.entries(metaOptions).map(([kind, name]) => `extend google.protobuf.${kind}Options { Meta ${name}_meta = 1088; }`),
].join(' ');

export const builtInFiles: ReadonlyMap<string, string> = new Map([
  ...protoFilesOf('google.protobuf', wellKnown),
  ...protoFilesOf('confluent', { meta }),
  ...commonProtoFiles,
]);
