// Avro as a format of the schema registry. It prints a schema in the canonical form that the registry stores, so that schemas
// which differ only in layout get the same ID. compatibility.ts decides whether one schema can read the data of another.

import {
  type AvroField,
  type AvroSchema,
  type AvroType,
  elementKeys,
  type NamedType,
  parseAvro,
  primitives,
} from '@millrace/protocol/schemas/avro';
import { type Json, type JsonObject, printJson, sortedEntries } from '@millrace/protocol/schemas/json';
import type { Format } from '../format.js';
import { AvroComparison } from './compatibility.js';

/** Prints a schema with its standard attributes first, as Apache Avro does. Normalizing sorts the other attributes. */
function printAvro({ root, imported }: AvroSchema, isNormalized: boolean): string {
  const printed = new Set(imported);

  function object(leading: Record<string, Json | undefined>, attributes: JsonObject): JsonObject {
    const result: JsonObject = new Map();
    for (const [key, value] of Object.entries(leading)) if (value !== undefined) result.set(key, value);
    for (const [key, value] of isNormalized ? sortedEntries(attributes) : attributes)
      if (!Object.hasOwn(leading, key)) result.set(key, value);
    return result;
  }

  function typeJson(type: AvroType, namespace: string): Json {
    if (type.kind === 'union') return type.branches.map((branch) => typeJson(branch, namespace));
    if ('fullName' in type) return printed.has(type) ? reference(type, namespace) : definition(type, namespace);
    if ('element' in type)
      return object({ type: type.kind, [elementKeys[type.kind]]: typeJson(type.element, namespace) }, type.attributes);
    return type.attributes.size <= 1 ? type.kind : object({ type: type.kind }, type.attributes);
  }

  function definition(type: NamedType, namespace: string): Json {
    printed.add(type);
    const { attributes } = type;
    const leading = {
      type: attributes.get('type'),
      name: type.name,
      namespace: type.namespace === namespace ? undefined : type.namespace,
      doc: attributes.get('doc'),
      fields: type.kind === 'record' ? [...type.fields.values()].map((each) => fieldJson(each, type.namespace)) : undefined,
      symbols: attributes.get('symbols'),
      size: attributes.get('size'),
    };
    return object(leading, attributes);
  }

  function fieldJson({ name, type, attributes }: AvroField, namespace: string): Json {
    const leading = { name, type: typeJson(type, namespace), doc: attributes.get('doc'), default: attributes.get('default') };
    return object(leading, attributes);
  }

  function reference(type: NamedType, namespace: string): string {
    const isShort = type.namespace === namespace && !primitives.some((each) => each === type.name);
    return isShort ? type.name : type.fullName;
  }

  return printJson(typeJson(root, ''));
}

export const avro: Format = {
  canonicalize(source, budget) {
    const schema = parseAvro(source, 'strict', budget);
    return { text: printAvro(schema, false), normalized: printAvro(schema, true) };
  },
  compare(reader, writer, budget) {
    return new AvroComparison(budget).compare(
      parseAvro(reader, 'strict', budget).root,
      parseAvro(writer, 'strict', budget).root,
      '',
    );
  },
};
