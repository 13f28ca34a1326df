import { commonProtoFiles } from '@millrace/protocol/protobuf-imports';
import library, { type Enum, type Field, type Namespace, type Root, type Type } from 'protobufjs';
import type { SchemaSource } from '../format.js';
import { enumOf, type ProtoEnum, type Scalar, scalars } from './scalars.js';

// Parses .proto text into a graph of messages. Only the parser of protobufjs is used, because its codecs are generated code.

export interface ProtoField {
  /** As the .proto file spells it. */
  readonly name: string;
  readonly number: number;
  /** The type of a map is its entry: a message with the fields `key` and `value`. */
  readonly type: Scalar | ProtoEnum | ProtoMessage;
  /** An `implicit` field is not written if it has its zero value, and an `optional` one may be absent. */
  readonly label: 'implicit' | 'optional' | 'required' | 'repeated' | 'map';
  readonly isPacked?: boolean;
  readonly isGroup?: boolean;
  readonly oneof?: string | undefined;
}

export interface ProtoMessage {
  readonly kind: 'message';
  /** The full name, with its package. */
  readonly name: string;
  /** By name, in the order of their numbers. */
  readonly fields: Map<string, ProtoField>;
  readonly byNumber: Map<number, ProtoField>;
}

/** A message of the schema's own file. Its indexes are its position among the file's messages, then among the nested ones. */
export interface DeclaredMessage {
  readonly indexes: readonly number[];
  /** Confluent's JavaScript serializer, unlike its Python one, does not count the entries of maps as nested messages. */
  readonly indexesWithoutEntries: readonly number[];
  readonly message: ProtoMessage;
}

export function parseProtobuf({ text, references }: SchemaSource): DeclaredMessage[] {
  const root = new library.Root();
  const file = parseInto(root, text);
  // Imports may add to the same package, so the file's own messages are listed first.
  const declared = listMessages(file.package ? root.define(file.package) : root);
  const imports = new Set(file.imports);
  // The loop also visits the imports that it adds.
  for (const name of imports) for (const next of addImport(root, name, references)) imports.add(next);
  // Custom options extend descriptor.proto, which is not loaded because they do not affect the encoding.
  root.deferred = [];
  root.resolveAll();
  const converter = new Converter();
  return declared.map(({ type, ...positions }) => ({ ...positions, message: converter.message(type) }));
}

function parseInto(root: Root, text: string) {
  const { package: name, imports = [], weakImports = [] } = library.parse(text, root, { keepCase: true });
  return { package: name, imports: [...imports, ...weakImports] };
}

/** Adds a file and returns its imports. A missing file is an error only if one of its types is used. */
function addImport(root: Root, name: string, references: SchemaSource['references']): readonly string[] {
  const text = references.get(name) ?? commonProtoFiles.get(name);
  if (text !== undefined) return parseInto(root, text).imports;
  root.addJSON(library.common.get(name)?.nested ?? {});
  return [];
}

const isMapEntry = (type: Type) => type.getOption('map_entry') === true;

type Listed = Omit<DeclaredMessage, 'message'> & { readonly type: Type };

function listMessages(namespace: Namespace, parent?: Listed): Listed[] {
  const types = namespace.nestedArray.filter((nested) => nested instanceof library.Type);
  const messages = [...types.entries()].filter(([, type]) => !isMapEntry(type));
  return messages.flatMap(([index, type], indexWithoutEntries) => {
    const indexes = [...(parent?.indexes ?? []), index];
    const listed = { type, indexes, indexesWithoutEntries: [...(parent?.indexesWithoutEntries ?? []), indexWithoutEntries] };
    return [listed, ...listMessages(type, listed)];
  });
}

const newMessage = (name: string): ProtoMessage => ({ kind: 'message', name, fields: new Map(), byNumber: new Map() });

function addFields(message: ProtoMessage, fields: ProtoField[]): ProtoMessage {
  for (const field of fields.sort((first, second) => first.number - second.number)) {
    message.fields.set(field.name, field);
    message.byNumber.set(field.number, field);
  }
  return message;
}

function mapEntry(key: ProtoField['type'], value: ProtoField['type']): ProtoMessage {
  return addFields(newMessage('a map entry'), [
    { name: 'key', number: 1, type: key, label: 'optional' },
    { name: 'value', number: 2, type: value, label: 'optional' },
  ]);
}

function labelOf(field: Field): ProtoField['label'] {
  if (field.repeated) return 'repeated';
  if (field.required) return 'required';
  return field.hasPresence || field.resolvedType instanceof library.Type ? 'optional' : 'implicit';
}

class Converter {
  readonly #messages = new Map<Type, ProtoMessage>();
  readonly #enums = new Map<Enum, ProtoEnum>();

  message(type: Type): ProtoMessage {
    const known = this.#messages.get(type);
    if (known !== undefined) return known;
    const message = newMessage(type.fullName.slice(1));
    this.#messages.set(type, message);
    return addFields(
      message,
      type.fieldsArray.map((field) => this.#field(field)),
    );
  }

  #field(field: Field): ProtoField {
    const identity = { name: field.protoName ?? field.name, number: field.id };
    const entry = this.#mapEntryOf(field);
    if (entry !== undefined) return { ...identity, type: entry, label: 'map' };
    return {
      ...identity,
      type: this.#typeOf(field),
      label: labelOf(field),
      isPacked: field.packed,
      isGroup: field.delimited,
      oneof: field.partOf?.name,
    };
  }

  /** Text that was printed from a descriptor may spell a map as a repeated message with the option `map_entry`. */
  #mapEntryOf(field: Field): ProtoMessage | undefined {
    const { resolvedType: entry, repeated } = field;
    if ('keyType' in field) return mapEntry(scalars[field.keyType as string] as Scalar, this.#typeOf(field));
    if (!repeated || !(entry instanceof library.Type) || !isMapEntry(entry)) return undefined;
    const { 1: key, 2: value } = entry.fieldsById;
    return key && value && mapEntry(this.#typeOf(key), this.#typeOf(value));
  }

  #typeOf({ type, resolvedType }: Field): ProtoField['type'] {
    if (resolvedType === null) return scalars[type] as Scalar;
    if (resolvedType instanceof library.Type) return this.message(resolvedType);
    const converted = this.#enums.get(resolvedType) ?? enumOf(resolvedType.fullName.slice(1), resolvedType.values);
    this.#enums.set(resolvedType, converted);
    return converted;
  }
}
