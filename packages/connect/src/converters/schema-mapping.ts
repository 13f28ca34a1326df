// What the mappings between Connect schemas and the registry's formats have in common.

import type { Schema, SchemaField } from '../api/records.js';

/** The texts of the schemas that a schema refers to, directly or not, by name. Each comes after those that it refers to. */
export type References = ReadonlyMap<string, string>;

export interface SchemaMapping {
  /** Returns the text of the registry's schema. */
  write(schema: Schema): string;
  /** Parses the text of a registry's schema. Throws if Connect has no equivalent, as for a union or a recursive type. */
  read(text: string, references?: References): Schema;
  /** Whether a removed field must stay in the schema, because the format rejects its removal or numbers fields by position. */
  readonly keepsRemovedFields: boolean;
}

/** The properties in which Confluent's converters keep what a format cannot express. */
export interface Annotations {
  readonly 'connect.type'?: Schema['type'] | undefined;
  readonly 'connect.name'?: string | undefined;
  readonly 'connect.version'?: number | undefined;
  readonly 'connect.parameters'?: Schema['parameters'] | undefined;
}

/** The schema name of an `int64` whose values are unsigned, and so reach 2^64 - 1. */
export const unsignedInt64 = 'millrace.UnsignedInt64';

export function annotationsOf({ type, name, version, parameters }: Schema): Annotations {
  return {
    ...((type === 'int8' || type === 'int16') && { 'connect.type': type }),
    ...(name !== undefined && { 'connect.name': name }),
    ...(version !== undefined && { 'connect.version': version }),
    ...(parameters !== undefined && { 'connect.parameters': parameters }),
  };
}

export function annotated(schema: Schema, annotations: Annotations): Schema {
  const {
    'connect.type': type,
    'connect.name': name,
    'connect.version': version,
    'connect.parameters': parameters,
  } = annotations;
  return {
    ...schema,
    ...((type === 'int8' || type === 'int16') && { type }),
    ...(name && { name }),
    ...(version && { version }),
    ...(parameters && { parameters }),
  };
}

export function isCollection({ type }: Schema): boolean {
  return type === 'array' || type === 'map';
}

/** Returns a schema in which `change` has replaced the fields of every struct, at any depth. */
export function mapFields(schema: Schema, change: (fields: readonly SchemaField[]) => readonly SchemaField[]): Schema {
  // A named type is visited once. A small schema that uses each type twice in the next would otherwise take exponential time.
  const changed = new Map<readonly SchemaField[], readonly SchemaField[]>();
  const visit = (each: Schema): Schema => {
    const { items, values, fields } = each;
    if (fields !== undefined && !changed.has(fields))
      changed.set(
        fields,
        change(fields).map((member) => ({ ...member, ...visit(member) })),
      );
    return {
      ...each,
      ...(items && { items: visit(items) }),
      ...(values && { values: visit(values) }),
      ...(fields && { fields: changed.get(fields) ?? [] }),
    };
  };
  return visit(schema);
}

export function elementOf(schema: Schema): Schema {
  const element = schema.type === 'array' ? schema.items : schema.values;
  if (element === undefined) throw new Error(`the schema of this ${schema.type} does not describe its elements`);
  return element;
}

export function mapOf(values: Schema): Schema {
  return { type: 'map', keys: { type: 'string' }, values };
}

export function noEquivalent(): never {
  throw new Error('the schema has no equivalent in Connect');
}

/** The schema of each type. It is undefined while the type is being converted, which reveals recursion. */
export type Converted = Map<object, Schema | undefined>;

export function convertOnce(type: object, converted: Converted, convert: () => Schema): Schema {
  if (!converted.has(type)) converted.set(type, undefined).set(type, convert());
  return converted.get(type) ?? noEquivalent();
}

/** Gives each distinct struct of one schema a valid name of its own. */
export class StructNames {
  readonly #contentsByName = new Map<string, string>();

  /** `isNew` is false if an equal struct already has the name. The caller then refers to it instead of defining it again. */
  assign(wanted: string, fields: readonly SchemaField[] = []): { readonly name: string; readonly isNew: boolean } {
    const base = wanted.replace(/[^\w.]/g, '_').replace(/(^|\.)(?=\d)/g, '$1_');
    const contents = JSON.stringify(fields);
    let name = base;
    for (let number = 2; (this.#contentsByName.get(name) ?? contents) !== contents; number++) name = `${base}${number}`;
    const isNew = !this.#contentsByName.has(name);
    this.#contentsByName.set(name, contents);
    return { name, isNew };
  }
}
