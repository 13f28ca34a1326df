// Converts a JSON Schema to TypeScript types, for `millrace schema types`.

import { type JsonSchema, type ParsedJsonSchema, parseJsonSchema } from '@millrace/client/internal/registry/formats/json-schema';
import type { SchemaSource } from '@millrace/protocol/schemas/source';
import { arrayOf, type Declarations, literal, mapOf, objectOf, parenthesized, unionOf } from './declarations.js';

type Keywords = Exclude<JsonSchema, boolean>;

export function declareJsonSchema(declarations: Declarations, source: SchemaSource, name: string): void {
  const { root, lookup } = parseJsonSchema(source);
  new JsonSchemaTypes(declarations, lookup).declare(root, name);
}

/** Converts the keywords that TypeScript can express. The others, such as `pattern` and `not`, leave the type wider. */
class JsonSchemaTypes {
  readonly #declarations: Declarations;
  readonly #lookup: ParsedJsonSchema['lookup'];

  constructor(declarations: Declarations, lookup: ParsedJsonSchema['lookup']) {
    this.#declarations = declarations;
    this.#lookup = lookup;
  }

  declare(schema: JsonSchema, defaultName: string): string {
    const { title = defaultName, description } = schema as Keywords;
    return this.#declarations.declare(schema, String(title), () => this.#typeOf(schema), description);
  }

  readonly #typeOf = (schema: JsonSchema = true): string => {
    if (typeof schema === 'boolean') return schema ? 'unknown' : 'never';
    if ('const' in schema) return literal(schema.const);
    if (schema.enum !== undefined) return unionOf(schema.enum.map(literal));
    const kinds = schema.type ?? (schema.properties && 'object');
    const parts = [
      schema.$ref && this.#reference(schema),
      kinds && unionOf([...new Set([kinds].flat())].map((kind) => this.#ofKind(kind, schema))),
      schema.anyOf && unionOf(schema.anyOf.map(this.#typeOf)),
      schema.oneOf && unionOf(schema.oneOf.map(this.#typeOf)),
      ...(schema.allOf ?? []).map(this.#typeOf),
    ].flatMap((part) => part || []);
    return parts.length > 1 ? parts.map(parenthesized).join(' & ') : (parts[0] ?? 'unknown');
  };

  #reference({ $ref = '', __absolute_ref__: url = '' }: Keywords): string {
    const target = this.#lookup[url];
    if (target === undefined) throw new Error(`the $ref ${literal($ref)} is not among the schema's references`);
    return this.declare(target, $ref.slice($ref.lastIndexOf('/') + 1).replace(/\..*/, ''));
  }

  #ofKind(kind: string, schema: Keywords): string {
    if (kind === 'object') return this.#object(schema);
    if (kind === 'array') return this.#array(schema);
    if (kind === 'integer') return 'number';
    return ['null', 'boolean', 'number', 'string'].includes(kind) ? kind : 'unknown';
  }

  #array({ items, prefixItems, additionalItems, minItems = 0 }: Keywords): string {
    const [first, rest] = Array.isArray(items) ? [items, additionalItems] : [prefixItems, items];
    if (first === undefined) return arrayOf(this.#typeOf(rest));
    const elements = first.map((item, index) => `${parenthesized(this.#typeOf(item))}${index < minItems ? '' : '?'}`);
    return `[${[...elements, ...(rest === false ? [] : [`...${arrayOf(this.#typeOf(rest))}`])].join(', ')}]`;
  }

  /** An object type allows further properties only if the schema asks for them, so that the compiler catches misspelled names. */
  #object({ properties = {}, required = [], additionalProperties, patternProperties }: Keywords): string {
    const listed = Object.entries(properties).map(([name, schema]) => ({
      name,
      type: this.#typeOf(schema),
      isOptional: !required.includes(name),
      doc: (schema as Keywords)['description'],
    }));
    if (listed.length > 0) return objectOf(listed, additionalProperties || patternProperties ? 'unknown' : undefined);
    return mapOf(unionOf([additionalProperties, ...Object.values(patternProperties ?? {})].map(this.#typeOf)));
  }
}
