// Translates between Connect schemas and .proto files, for the `protobuf` converter (registry-converter.ts). Each struct becomes
// a message whose fields are numbered by position. "Annotations" are the parts of a Connect schema that Protobuf cannot express,
// such as the name of a logical type.

import type { Declaration } from '@millrace/protocol/schemas/protobuf/descriptor';
import { textOf, unquote } from '@millrace/protocol/schemas/protobuf/literals';
import { type MessageField, type MessageType, optionValues, parseMessages } from '@millrace/protocol/schemas/protobuf/messages';
import type { Schema, SchemaField, SchemaType } from '../api/records.js';
import {
  type Annotations,
  annotated,
  annotationsOf,
  type Converted,
  convertOnce,
  elementOf,
  isCollection,
  mapOf,
  noEquivalent,
  type SchemaMapping,
  StructNames,
  unsignedInt64,
} from './schema-mapping.js';

const protobufTypes: Partial<Record<SchemaType, string>> = { boolean: 'bool', int8: 'int32', int16: 'int32' };
const connectTypes = new Map<string, SchemaType>([
  ['bool', 'boolean'],
  ['float', 'float'],
  ['double', 'double'],
  ['string', 'string'],
  ['bytes', 'bytes'],
  ...['int32', 'sint32', 'sfixed32'].map((name) => [name, 'int32'] as const),
  ...['uint32', 'fixed32', 'int64', 'sint64', 'sfixed64'].map((name) => [name, 'int64'] as const),
]);

// Annotations are kept as JSON in a parameter of Confluent's options: that of the field, or that of the message for the root.
const fieldOption = '(confluent.field_meta)';
const messageOption = '(confluent.message_meta)';
const annotationsParameter = 'connect.annotations';

export const mapping: SchemaMapping = {
  write(schema) {
    if (schema.type !== 'struct')
      throw new Error(`Protobuf needs a struct, not ${schema.type}; wrap it with the HoistField transform`);
    return new FileWriter().write(schema);
  },
  /** Describes the file's first message. */
  read: (text, references = new Map()) =>
    fromMessage(parseMessages({ text, references }, fromScalar)[0]?.message ?? noEquivalent(), new Map()),
  keepsRemovedFields: true,
};

class FileWriter {
  readonly #names = new StructNames();
  readonly #messages: string[] = [];

  write(root: Schema): string {
    this.#message(root, root.parameters && `  option ${optionText(messageOption, { 'connect.parameters': root.parameters })};\n`);
    // A message is complete only after those of its fields, and the root must come first.
    const body = this.#messages.toReversed().join('\n');
    return `syntax = "proto3";\n\n${body.includes(annotationsParameter) ? 'import "confluent/meta.proto";\n\n' : ''}${body}`;
  }

  #message({ name: fullName = 'ConnectDefault', fields = [] }: Schema, options = ''): string {
    const { name, isNew } = this.#names.assign(fullName.slice(fullName.lastIndexOf('.') + 1), fields);
    if (!isNew) return name;
    const lines = fields.map((member, index) => `  ${this.#field(member, index + 1)};\n`);
    this.#messages.push(`message ${name} {\n${options}${lines.join('')}}\n`);
    return name;
  }

  #field(member: SchemaField, number: number): string {
    if (!/^[a-z_]\w*$/i.test(member.field))
      throw new Error(`${member.field} is not a valid field name; rename it with ReplaceField`);
    const element = isCollection(member) ? elementOf(member) : member;
    if (isCollection(element)) throw new Error(`Protobuf cannot hold the nested collections of the field ${member.field}`);
    const type = element.type === 'struct' ? this.#message(element) : (protobufTypes[element.type] ?? element.type);
    const annotations = annotationsOf(element);
    const option = Object.keys(annotations).length === 0 ? '' : ` [${optionText(fieldOption, annotations)}]`;
    return `${withLabel(type, member)} ${member.field} = ${number}${option}`;
  }
}

function optionText(option: string, annotations: Annotations): string {
  return `${option} = { params: [{ key: "${annotationsParameter}", value: "${encodeURI(JSON.stringify(annotations))}" }] }`;
}

function annotationsIn({ options }: Declaration, option: string): Annotations {
  const parameter = optionValues(options, option, 'params').find(
    (each) => optionValues(each, 'key')[0] === `"${annotationsParameter}"`,
  );
  const [literal] = optionValues(parameter, 'value');
  return typeof literal === 'string' ? JSON.parse(decodeURI(textOf(unquote(literal)))) : {};
}

function withLabel(type: string, member: Schema): string {
  if (member.type === 'map') return `map<string, ${type}>`;
  if (member.type === 'array') return `repeated ${type}`;
  return member.optional && member.type !== 'struct' ? `optional ${type}` : type;
}

function fromMessage(message: MessageType<Schema>, converted: Converted): Schema {
  return convertOnce(message, converted, () => {
    const fields = [...message.byNumber.values()].map((member) => fromField(member, converted));
    // Sinks recognize a well-known type by its full name.
    const name = message.name.startsWith('google.protobuf.') ? message.name : message.name.replace(/^.*\./, '');
    return annotated({ type: 'struct', name, fields }, annotationsIn(message, messageOption));
  });
}

function fromField(member: MessageField<Schema>, converted: Converted): SchemaField {
  const { name: field, label } = member;
  const { type } = label === 'map' ? ((member.type as MessageType<Schema>).fields.get('value') ?? noEquivalent()) : member;
  const element = annotated('kind' in type ? fromMessage(type, converted) : type, annotationsIn(member, fieldOption));
  if (label === 'map') return { ...mapOf(element), field };
  if (label === 'repeated') return { type: 'array', items: element, field };
  return { ...element, field, ...(label !== 'implicit' && { optional: true }) };
}

/** Converts the name of a scalar type or of an enum. An enum becomes a string. */
function fromScalar(type: string): Schema {
  if (type === 'uint64' || type === 'fixed64') return { type: 'int64', name: unsignedInt64 };
  return { type: connectTypes.get(type) ?? 'string' };
}
