// Parses an Avro schema into a graph of types, each of which keeps its attributes as they were written.

import { isStringList, type Json, JsonNumber, type JsonObject, parseJson } from './json.js';
import { childPath, invalidSchema, SchemaBudget, type SchemaSource, type Strictness } from './source.js';

export const primitives = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'] as const;

interface Declared {
  /** The JSON object as it was written. */
  readonly attributes: JsonObject;
}

interface Named extends Declared {
  readonly name: string;
  readonly namespace: string;
  readonly fullName: string;
  /** Full names. */
  readonly aliases: ReadonlySet<string>;
}

export interface AvroField extends Declared {
  readonly name: string;
  readonly type: AvroType;
  readonly aliases: readonly string[];
}

export type AvroRecord = Named & { readonly kind: 'record'; readonly fields: Map<string, AvroField> };
export type AvroEnum = Named & {
  readonly kind: 'enum';
  readonly symbols: readonly string[];
  readonly indexes: ReadonlyMap<unknown, number>;
};
export type AvroUnion = { readonly kind: 'union'; readonly branches: readonly AvroType[] };
export type NamedType = AvroRecord | AvroEnum | (Named & { readonly kind: 'fixed'; readonly size: number });

/** A recursive schema is a cyclic graph of these. */
export type AvroType =
  | NamedType
  | (Declared & { readonly kind: (typeof primitives)[number] })
  | (Declared & { readonly kind: 'array' | 'map'; readonly element: AvroType })
  | AvroUnion;

export const elementKeys = { array: 'items', map: 'values' } as const;

export function nameOf(type: AvroType): string {
  return 'fullName' in type ? type.fullName : type.kind;
}

/** The other types that a reader of each type can read. */
const promotions: Partial<Record<AvroType['kind'], readonly string[]>> = {
  long: ['int'],
  float: ['int', 'long'],
  double: ['int', 'long', 'float'],
  bytes: ['string'],
  string: ['bytes'],
};

export const isPromotable = (writer: AvroType, reader: AvroType) => promotions[reader.kind]?.includes(writer.kind) === true;

export interface AvroSchema {
  readonly root: AvroType;
  /** The types that referenced schemas define. */
  readonly imported: readonly NamedType[];
}

export function parseAvro({ text, references }: SchemaSource, strictness: Strictness, budget = new SchemaBudget()): AvroSchema {
  const parser = new AvroParser(strictness, budget);
  for (const referenced of references.values()) parser.parse(referenced);
  const imported = [...parser.named.values()];
  return { root: parser.parse(text), imported };
}

interface Scope {
  readonly namespace: string;
  readonly path: string;
}

/** Apache Avro's Java library accepts letters and digits of any script. */
const identifier = /^[\p{L}_][\p{L}\p{Nd}_]*$/u;

function invalid({ path }: Scope, reason: string): Error {
  return invalidSchema(path === '' ? reason : `field ${path}: ${reason}`);
}

function aliasesIn(attributes: JsonObject, scope: Scope): string[] {
  const aliases = attributes.get('aliases') ?? [];
  if (!isStringList(aliases)) throw invalid(scope, '"aliases" must be an array of strings');
  return aliases;
}

class AvroParser {
  readonly named = new Map<string, NamedType>();
  /** The names defined by the current text. Two referenced schemas may each embed the same type. */
  readonly #defined = new Set<string>();
  readonly #budget: SchemaBudget;
  readonly #isStrict: boolean;

  constructor(strictness: Strictness, budget: SchemaBudget) {
    this.#isStrict = strictness === 'strict';
    this.#budget = budget;
  }

  parse(text: string): AvroType {
    this.#defined.clear();
    return this.#type(parseJson(text, this.#budget), { namespace: '', path: '' });
  }

  #type(json: Json | undefined, scope: Scope): AvroType {
    if (typeof json === 'string') return this.#byName(json, new Map(), scope);
    if (Array.isArray(json)) return this.#union(json, scope);
    if (!(json instanceof Map)) throw invalid(scope, 'expected a type, which is a name, an object or an array');
    const kind = json.get('type');
    if (typeof kind === 'object' && !this.#isStrict) return this.#type(kind, scope);
    if (typeof kind !== 'string') throw invalid(scope, '"type" is missing or not a string');
    if (kind === 'record' || kind === 'error') return this.#record(json, scope);
    if (kind === 'enum') return this.#enum(json, scope);
    if (kind === 'fixed') return this.#fixed(json, scope);
    if (kind !== 'array' && kind !== 'map') return this.#byName(kind, json, scope);
    if (!json.has(elementKeys[kind])) throw invalid(scope, `the ${kind} has no "${elementKeys[kind]}"`);
    return { kind, attributes: json, element: this.#type(json.get(elementKeys[kind]), scope) };
  }

  #byName(name: string, attributes: JsonObject, scope: Scope): AvroType {
    const kind = primitives.find((each) => each === name);
    if (kind !== undefined) return { kind, attributes };
    const type = this.named.get(this.#fullName(name, scope.namespace)) ?? this.named.get(name);
    if (type === undefined) throw invalid(scope, `the type "${name}" is not defined; define it first, or add a reference`);
    return type;
  }

  #union(json: readonly Json[], scope: Scope): AvroType {
    const branches = json.map((each) => this.#type(each, scope));
    const names = new Set<string>();
    for (const branch of branches) {
      if (branch.kind === 'union') this.#rejectIfStrict(scope, 'a union cannot contain another union');
      if (names.has(nameOf(branch))) this.#rejectIfStrict(scope, `the union contains ${nameOf(branch)} twice`);
      names.add(nameOf(branch));
    }
    return { kind: 'union', branches };
  }

  #record(json: JsonObject, scope: Scope): AvroType {
    const record: AvroRecord = { ...this.#names(json, scope), kind: 'record', fields: new Map() };
    this.#define(record, scope);
    const fields = json.get('fields');
    if (!Array.isArray(fields) || !fields.every((each) => each instanceof Map))
      throw invalid(scope, `"fields" of the record ${record.name} must be an array of objects`);
    for (const attributes of fields) {
      const name = this.#checkedName(attributes.get('name'), scope);
      const inner = { namespace: record.namespace, path: childPath(scope.path, name) };
      if (record.fields.has(name)) throw invalid(inner, 'it is declared twice');
      const type = this.#type(attributes.get('type'), inner);
      record.fields.set(name, { name, type, aliases: aliasesIn(attributes, inner), attributes });
    }
    return record;
  }

  #enum(json: JsonObject, scope: Scope): AvroType {
    const names = this.#names(json, scope);
    const symbols = json.get('symbols');
    if (!isStringList(symbols)) throw invalid(scope, `"symbols" of the enum ${names.name} must be an array of strings`);
    const indexes = new Map(symbols.map((symbol, index) => [this.#checkedName(symbol, scope), index]));
    if (indexes.size < symbols.length) this.#rejectIfStrict(scope, `the enum ${names.name} lists a symbol twice`);
    const fallback = json.get('default');
    if (typeof fallback === 'string' && !indexes.has(fallback))
      this.#rejectIfStrict(scope, `the default "${fallback}" is not a symbol of the enum ${names.name}`);
    return this.#define({ ...names, kind: 'enum', symbols, indexes }, scope);
  }

  #fixed(json: JsonObject, scope: Scope): AvroType {
    const names = this.#names(json, scope);
    const size = json.get('size');
    if (!(size instanceof JsonNumber) || !/^\d{1,9}$/.test(size.text))
      throw invalid(scope, `"size" of ${names.name} must be a number of bytes`);
    return this.#define({ ...names, kind: 'fixed', size: size.value }, scope);
  }

  #names(attributes: JsonObject, scope: Scope): Named {
    const given = attributes.get('name');
    const declared = attributes.get('namespace') ?? scope.namespace;
    if (typeof given !== 'string' || typeof declared !== 'string')
      throw invalid(scope, 'a record, enum or fixed needs a "name", and "name" and "namespace" must be strings');
    const fullName = this.#fullName(given, declared);
    const dot = fullName.lastIndexOf('.');
    const name = this.#checkedName(fullName.slice(dot + 1), scope);
    const namespace = fullName.slice(0, Math.max(dot, 0));
    // Namespaces are often made from topic names, and Avro before 1.12 accepts their hyphens.
    if (/[^\p{L}\p{Nd}_.-]/u.test(namespace))
      this.#rejectIfStrict(scope, `the namespace "${namespace}" has an invalid character`);
    const aliases = new Set(aliasesIn(attributes, scope).map((alias) => this.#fullName(alias, namespace)));
    return { name, namespace, fullName, aliases, attributes };
  }

  #checkedName(name: Json | undefined, scope: Scope): string {
    if (typeof name !== 'string') throw invalid(scope, '"name" is missing or not a string');
    if (!identifier.test(name))
      this.#rejectIfStrict(scope, `the name "${name}" must be letters, digits and "_", with no digit first`);
    return name;
  }

  #rejectIfStrict(scope: Scope, reason: string): void {
    if (this.#isStrict) throw invalid(scope, reason);
  }

  #fullName(name: string, namespace: string): string {
    return this.#budget.qualify(name.includes('.') ? '' : namespace, name.replace(/^\./, ''));
  }

  #define(type: NamedType, scope: Scope): NamedType {
    if (this.#defined.has(type.fullName) || primitives.some((each) => each === type.fullName))
      this.#rejectIfStrict(scope, `the type ${type.fullName} is already defined; refer to it by name`);
    this.#defined.add(type.fullName);
    this.named.set(type.fullName, type);
    return type;
  }
}
