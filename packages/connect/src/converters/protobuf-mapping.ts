import { commonProtoFiles } from '@millrace/protocol/protobuf-imports';
import protobuf, { type Field, type NamespaceBase, type ReflectionObject, type Type } from 'protobufjs';
import type { Schema, SchemaField, SchemaType } from '../api/records.js';
import {
  type Annotations,
  annotated,
  annotationsOf,
  elementOf,
  isCollection,
  mapOf,
  noEquivalent,
  type References,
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
  read: (text, references = new Map()) => fromMessage(parseFirstMessage(text, references), new Map()),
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

function annotationsIn({ parsedOptions }: ReflectionObject, option: string): Annotations {
  const parameters = (parsedOptions ?? []).flatMap((each) => each[option]?.params ?? []);
  return JSON.parse(decodeURI(parameters.find(({ key }) => key === annotationsParameter)?.value ?? '{}'));
}

function withLabel(type: string, member: Schema): string {
  if (member.type === 'map') return `map<string, ${type}>`;
  if (member.type === 'array') return `repeated ${type}`;
  return member.optional && member.type !== 'struct' ? `optional ${type}` : type;
}

/** Parses a file with its imports, and returns its first message. */
function parseFirstMessage(text: string, references: References): Type {
  const { root, imports = [] } = protobuf.parse(text, { keepCase: true });
  const message = firstMessageIn(root);
  const names = new Set(imports);
  // The loop also visits the imports that it adds.
  for (const name of names) {
    const imported = references.get(name) ?? commonProtoFiles.get(name);
    if (imported === undefined) root.addJSON(protobuf.common.get(name)?.nested ?? {});
    else for (const next of protobuf.parse(imported, root, { keepCase: true }).imports ?? []) names.add(next);
  }
  // Custom options extend descriptor.proto, which is not loaded.
  root.deferred = [];
  try {
    // Until this has run, every field seems to be optional.
    root.resolveAll();
  } catch {
    // An imported type matters only if the first message uses it, and resolving that field then throws again.
  }
  return message;
}

function firstMessageIn({ nestedArray }: NamespaceBase): Type {
  const message = nestedArray.find((each) => each instanceof protobuf.Type);
  return message ?? firstMessageIn(nestedArray.find((each) => each instanceof protobuf.Namespace) ?? noEquivalent());
}

/** Converts a message to a struct. `converted` has undefined for a message that is still being converted, which reveals recursion. */
function fromMessage(message: Type, converted: Map<Type, Schema | undefined>): Schema {
  if (!converted.has(message)) {
    converted.set(message, undefined);
    const fields = message.fieldsArray.map((member) => fromField(member, converted));
    // Sinks recognize a well-known type by its full name.
    const name = message.fullName.startsWith('.google.protobuf.') ? message.fullName.slice(1) : message.name;
    converted.set(message, annotated({ type: 'struct', name, fields }, annotationsIn(message, messageOption)));
  }
  return converted.get(message) ?? noEquivalent();
}

function fromField(member: Field, converted: Map<Type, Schema | undefined>): SchemaField {
  const { resolvedType } = member.resolve();
  // The definitions of the well-known types in protobufjs have camel-case names.
  const field = member.protoName ?? member.name;
  const plain = resolvedType instanceof protobuf.Type ? fromMessage(resolvedType, converted) : fromScalar(member.type);
  const element = annotated(plain, annotationsIn(member, fieldOption));
  if (member.map) return { ...mapOf(element), field };
  if (member.repeated) return { type: 'array', items: element, field };
  return { ...element, field, ...((member.hasPresence || element.type === 'struct') && { optional: true }) };
}

/** Converts the name of a scalar type or of an enum. An enum becomes a string. */
function fromScalar(type: string): Schema {
  if (type === 'uint64' || type === 'fixed64') return { type: 'int64', name: unsignedInt64 };
  return { type: connectTypes.get(type) ?? 'string' };
}
