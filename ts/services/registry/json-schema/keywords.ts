// Turns the keywords of one JSON Schema object into the form that the compatibility check compares (types.ts). It hides the
// differences between drafts 4 to 2020-12. parser.ts calls it for every object, and handles `$ref` and `$id` itself.

import { isStringList, type Json, JsonNumber, type JsonObject, printJson } from '@millrace/protocol/schemas/json';
import { invalidSchema } from '@millrace/protocol/schemas/source';
import { type Constraints, type LimitKeyword, limitKeywords, type Schema, typeNames, unconstrained } from './types.js';

const dependencyKeywords = ['dependencies', 'dependentRequired', 'dependentSchemas'];
const constraining = new Set([
  ...['type', 'enum', 'const', 'pattern', 'not', 'items', 'prefixItems', 'uniqueItems'],
  ...['properties', 'patternProperties', 'additionalProperties', 'required'],
  ...dependencyKeywords,
  ...Object.keys(limitKeywords),
]);
/** These hold schemas that are validated but, as in Confluent's registry, not compared. */
const uncompared = ['if', 'then', 'else', 'contains', 'propertyNames', 'unevaluatedProperties', 'unevaluatedItems'];

type ParseChild = (json: Json, path: string) => Schema;

/** Reads and validates the keywords of one schema object. */
export class Keywords {
  readonly #json: JsonObject;
  readonly #path: string;
  readonly #parse: ParseChild;

  constructor(json: JsonObject, path: string, parse: ParseChild) {
    this.#json = json;
    this.#path = path;
    this.#parse = parse;
  }

  /** Returns the schemas that a value must all match, apart from `$ref`. */
  parts(): Schema[] {
    for (const keyword of ['definitions', '$defs']) this.#schemasByName(keyword);
    for (const keyword of uncompared) this.#schema(keyword);
    const kinds = (['allOf', 'anyOf', 'oneOf'] as const).filter((kind) => this.#json.has(kind));
    const combinations = kinds.map((kind) => ({ kind, parts: this.#schemaList(kind) }));
    const hasConstraints = [...this.#json.keys()].some((keyword) => constraining.has(keyword));
    return hasConstraints ? [this.#typed(this.#constraints()), ...combinations] : combinations;
  }

  #typed(constraints: Constraints): Schema {
    const given = this.#json.get('type');
    if (given === undefined) return constraints;
    const withType = (name: Json): Constraints => {
      const type = typeNames.find((each) => each === name);
      if (type === undefined) throw this.#invalid('type', `one of ${typeNames.join(', ')}`);
      return { ...constraints, type };
    };
    return Array.isArray(given) ? { kind: 'oneOf', parts: [...new Set(given)].map(withType) } : withType(given);
  }

  #constraints(): Constraints {
    const pattern = this.#json.get('pattern');
    if (pattern !== undefined && typeof pattern !== 'string') throw this.#invalid('pattern', 'a string');
    const required = this.#json.get('required') ?? [];
    if (!isStringList(required)) throw this.#invalid('required', 'an array of strings');
    const defaulted = this.#entries('properties').filter(([, each]) => each instanceof Map && each.has('default'));
    // Before draft 2020-12, a tuple is written as an array in `items`.
    const isOldTuple = Array.isArray(this.#json.get('items'));
    return {
      kind: 'constraints',
      type: undefined,
      values: this.#values(),
      limits: this.#limits(),
      pattern,
      not: this.#schema('not'),
      properties: this.#schemasByName('properties'),
      patternProperties: this.#schemasByName('patternProperties'),
      additionalProperties: this.#schema('additionalProperties') ?? true,
      required: new Set(required),
      defaulted: new Set(defaulted.map(([name]) => name)),
      dependencies: this.#dependencies(),
      prefixItems: this.#schemaList(isOldTuple ? 'items' : 'prefixItems'),
      items: this.#schema(isOldTuple ? 'additionalItems' : 'items') ?? true,
      hasUniqueItems: this.#json.get('uniqueItems') === true,
    };
  }

  #values(): ReadonlySet<string> | undefined {
    const constant = this.#json.get('const');
    const values = constant === undefined ? this.#json.get('enum') : [constant];
    if (values === undefined) return undefined;
    if (!Array.isArray(values)) throw this.#invalid('enum', 'an array');
    return new Set(values.map((value) => printJson(value, 'sorted')));
  }

  #limits(): Constraints['limits'] {
    const limits = new Map<LimitKeyword, number>();
    for (const [keyword, given] of this.#json) {
      if (!Object.hasOwn(limitKeywords, keyword)) continue;
      // In draft 4, `exclusiveMaximum: true` modifies `maximum`.
      const isModifier = keyword.startsWith('exclusive') && typeof given === 'boolean';
      if (isModifier && !given) continue;
      const limit = isModifier ? this.#json.get(keyword.replace('exclusiveM', 'm')) : given;
      if (!(limit instanceof JsonNumber)) throw this.#invalid(keyword, 'a number');
      limits.set(keyword as LimitKeyword, limit.value);
    }
    return limits;
  }

  #dependencies(): Constraints['dependencies'] {
    const dependencies = new Map<string, Schema>();
    for (const keyword of dependencyKeywords) {
      for (const [name, json] of this.#entries(keyword)) {
        const schema = isStringList(json) ? { ...unconstrained, required: new Set(json) } : this.#child(json, keyword, name);
        const earlier = dependencies.get(name);
        dependencies.set(name, earlier === undefined ? schema : { kind: 'allOf', parts: [earlier, schema] });
      }
    }
    return dependencies;
  }

  #schema(keyword: string): Schema | undefined {
    const json = this.#json.get(keyword);
    return json === undefined ? undefined : this.#parse(json, `${this.#path}/${keyword}`);
  }

  #schemaList(keyword: string): Schema[] {
    const list = this.#json.get(keyword) ?? [];
    if (!Array.isArray(list)) throw this.#invalid(keyword, 'an array');
    return list.map((json, index) => this.#child(json, keyword, index));
  }

  #schemasByName(keyword: string): ReadonlyMap<string, Schema> {
    if (!this.#json.has(keyword)) return unconstrained.properties;
    return new Map(this.#entries(keyword).map(([name, json]) => [name, this.#child(json, keyword, name)]));
  }

  #child(json: Json, keyword: string, key: string | number): Schema {
    return this.#parse(json, `${this.#path}/${keyword}/${key}`);
  }

  #entries(keyword: string): [string, Json][] {
    const object = this.#json.get(keyword);
    if (object === undefined) return [];
    if (!(object instanceof Map)) throw this.#invalid(keyword, 'an object');
    return [...object];
  }

  #invalid(keyword: string, expected: string): Error {
    return invalidSchema(`${this.#path}/${keyword} must be ${expected}`);
  }
}
