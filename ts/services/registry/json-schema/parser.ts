// Parses a JSON Schema, with the registered schemas that it references, into the form that the compatibility check compares
// (types.ts). It first parses every document and notes each `$ref`, and then resolves them all, so that references can point
// forward and form cycles. keywords.ts reads the other keywords.

import { type Json, type JsonObject, parseJson, printJson } from '@millrace/protocol/schemas/json';
import { invalidSchema, type SchemaBudget, type SchemaSource } from '@millrace/protocol/schemas/source';
import { Keywords } from './keywords.js';
import type { Reference, Schema } from './types.js';

/** The base for relative references in a schema without `$id`. */
const defaultBase = 'schema://registry/';

export function parseJsonSchema({ text, references }: SchemaSource, budget: SchemaBudget): { json: Json; root: Schema } {
  const parser = new JsonSchemaParser(budget);
  for (const [name, referenced] of references) parser.addDocument(name, parseJson(referenced, budget));
  const json = parseJson(text, budget);
  const root = parser.addDocument('', json);
  parser.resolveReferences();
  return { json, root };
}

/** A document, or a part of one with its own `$id`. */
interface Resource {
  readonly url: string;
  readonly json: Json;
}

/** A `$ref` resolves only within the documents that were added. Nothing is ever fetched. */
class JsonSchemaParser {
  readonly #budget: SchemaBudget;
  readonly #resources = new Map<string, Resource>();
  readonly #anchors = new Map<string, Json>();
  readonly #parsed = new Map<Json, Schema>();
  readonly #references: { reference: Reference; target: string; from: Resource }[] = [];

  constructor(budget: SchemaBudget) {
    this.#budget = budget;
  }

  addDocument(name: string, json: Json): Schema {
    const resource = { url: this.#url(name, defaultBase), json };
    this.#resources.set(resource.url, resource);
    return this.#schema(json, `${name}#`, resource);
  }

  resolveReferences(): void {
    // Parsing a target can add to the list, and the loop then visits the additions.
    for (const { reference, target, from } of this.#references) reference.target = this.#find(target, from);
    for (const { reference, target } of this.#references) {
      const seen = new Set<Schema>();
      while (typeof reference.target === 'object' && reference.target.kind === 'reference') {
        this.#budget.spend(2);
        if (seen.has(reference.target)) throw invalidSchema(`the $ref "${target}" leads to a loop of references`);
        seen.add(reference.target);
        reference.target = reference.target.target;
      }
    }
  }

  #schema(json: Json, path: string, outer: Resource): Schema {
    if (typeof json === 'boolean') return json;
    if (!(json instanceof Map)) throw invalidSchema(`${path} must be a schema, which is an object or a boolean`);
    const known = this.#parsed.get(json);
    if (known !== undefined) return known;
    // References can point into a constant, so the same values may be printed many times.
    this.#budget.spend(20 + printJson(json.get('const') ?? json.get('enum') ?? null).length);
    const resource = this.#identify(json, outer);
    const parts = new Keywords(json, path, (child, childPath) => this.#schema(child, childPath, resource)).parts();
    const target = json.get('$ref');
    if (target !== undefined) parts.push(this.#reference(target, path, resource));
    const schema: Schema = parts.length > 1 ? { kind: 'allOf', parts } : (parts[0] ?? true);
    this.#parsed.set(json, schema);
    return schema;
  }

  #reference(target: Json, path: string, from: Resource): Reference {
    if (typeof target !== 'string') throw invalidSchema(`${path}/$ref must be a string`);
    const reference: Reference = { kind: 'reference', target: true };
    this.#references.push({ reference, target, from });
    return reference;
  }

  /** Records the object's ID and anchor. Returns the resource that its references are relative to. */
  #identify(json: JsonObject, outer: Resource): Resource {
    const id = json.get('$id') ?? json.get('id');
    const [address = '', fragment] = typeof id === 'string' ? id.split('#') : [];
    const resource = address === '' ? outer : { url: this.#url(address, outer.url), json };
    if (resource !== outer) this.#resources.set(resource.url, resource);
    const anchor = json.get('$anchor') ?? json.get('$dynamicAnchor') ?? fragment;
    if (typeof anchor === 'string') this.#anchors.set(this.#url(`#${anchor}`, resource.url), json);
    return resource;
  }

  #find(target: string, from: Resource): Schema {
    const [address = '', fragment = ''] = target.split('#');
    const relativeTo = (base: string) => this.#resources.get(this.#url(address, base));
    const resource = address === '' ? from : (relativeTo(from.url) ?? relativeTo(defaultBase));
    if (resource === undefined)
      throw invalidSchema(`the $ref "${target}" is not fetched; register that schema, and add a reference named "${address}"`);
    const isPointer = fragment === '' || fragment.startsWith('/');
    const json = isPointer ? atPointer(resource.json, fragment) : this.#anchors.get(this.#url(`#${fragment}`, resource.url));
    if (json === undefined) throw invalidSchema(`the $ref "${target}" points to nothing`);
    return this.#schema(json, target, resource);
  }

  #url(address: string, base: string): string {
    this.#budget.spend(address.length + base.length);
    return URL.canParse(address, base) ? new URL(address, base).href : address;
  }
}

function atPointer(root: Json, pointer: string): Json | undefined {
  let json: Json | undefined = root;
  for (const segment of pointer.split('/').slice(1)) {
    const key = percentDecoded(segment).replaceAll('~1', '/').replaceAll('~0', '~');
    if (json instanceof Map) json = json.get(key);
    else if (Array.isArray(json)) json = json[Number(key)];
    else return undefined;
  }
  return json;
}

function percentDecoded(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    throw invalidSchema(`"${segment}" in a $ref has an invalid escape; write "%" as "%25"`);
  }
}
