// Converts a schema from the registry to TypeScript types, for `millrace schema types`. Avro and Protobuf are converted here, and
// JSON Schema in json-schema-types.ts.

import { isWrapped } from '@millrace/client/internal/registry/formats/avro/encode';
import { logicalOf } from '@millrace/client/internal/registry/formats/avro/logical';
import { type ProtoField, type ProtoMessage, scalarOf } from '@millrace/client/internal/registry/formats/protobuf/scalars';
import type { SchemaType } from '@millrace/client/registry';
import { type AvroType, nameOf, parseAvro } from '@millrace/protocol/schemas/avro';
import { parseMessages } from '@millrace/protocol/schemas/protobuf/messages';
import type { SchemaSource } from '@millrace/protocol/schemas/source';
import { arrayOf, Declarations, literal, mapOf, objectOf, propertyName, unionOf } from './declarations.js';
import { declareJsonSchema } from './json-schema-types.js';

export interface TypeOptions {
  /** The name of the main type, if the schema gives it none. */
  readonly name: string;
  readonly longs: 'bigint' | 'number';
}

/** Returns the TypeScript types of the values that the SDK's deserializers return. It uses their parsers. */
export function typeScriptOf(type: SchemaType, source: SchemaSource, options: TypeOptions): string {
  const declarations = new Declarations();
  if (type === 'AVRO') declareAvro(declarations, source, options);
  else if (type === 'PROTOBUF') declareProtobuf(declarations, source, options);
  else declareJsonSchema(declarations, source, options.name);
  return declarations.toString();
}

function scalarType(kind: string, { longs }: TypeOptions): string {
  if (kind === 'long') return longs;
  if (kind === 'bytes') return 'Uint8Array';
  return ['null', 'boolean', 'string'].includes(kind) ? kind : 'number';
}

function declareAvro(declarations: Declarations, source: SchemaSource, options: TypeOptions): void {
  const typeOf = (type: AvroType): string =>
    'name' in type ? declarations.declare(type, type.fullName, () => bodyOf(type), type.attributes.get('doc')) : bodyOf(type);
  const wrapped = (branch: AvroType) =>
    branch.kind === 'null' ? 'null' : `{ ${propertyName(nameOf(branch))}: ${typeOf(branch)} }`;
  const bodyOf = (type: AvroType): string => {
    if (logicalOf(type) !== undefined) return 'string';
    switch (type.kind) {
      case 'record':
        return objectOf(
          [...type.fields.values()].map((field) => ({
            name: field.name,
            doc: field.attributes.get('doc'),
            type: typeOf(field.type),
          })),
        );
      case 'enum':
        return unionOf(type.symbols.map(literal));
      case 'fixed':
        return 'Uint8Array';
      case 'array':
        return arrayOf(typeOf(type.element));
      case 'map':
        return mapOf(typeOf(type.element));
      case 'union':
        return unionOf(type.branches.map(isWrapped(type) ? wrapped : typeOf));
      default:
        return scalarType(type.kind, options);
    }
  };
  const root = parseAvro(source, 'lenient').root;
  if ('name' in root) typeOf(root);
  else declarations.declare(root, options.name, () => bodyOf(root));
}

function declareProtobuf(declarations: Declarations, source: SchemaSource, options: TypeOptions): void {
  const typeOf = (type: ProtoField['type']): string => {
    if (type.kind === 'message')
      return declarations.declare(type, type.name, () => objectOf([...type.fields.values()].map(propertyOf)));
    // A newer writer may use a number for which this schema has no name.
    if ('symbols' in type) return declarations.declare(type, type.name, () => unionOf([...type.symbols.map(literal), 'number']));
    return scalarType(type.kind, options);
  };
  const propertyOf = ({ name, label, type }: ProtoField) => {
    if (label === 'map') return { name, type: mapOf(typeOf(((type as ProtoMessage).fields.get('value') as ProtoField).type)) };
    return { name, type: label === 'repeated' ? arrayOf(typeOf(type)) : typeOf(type), isOptional: label === 'optional' };
  };
  for (const { message } of parseMessages(source, scalarOf)) typeOf(message);
}
