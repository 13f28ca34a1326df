import { dereference, type Schema, type SchemaDraft, validate } from '@cfworker/json-schema';
import type { SchemaSource } from '@millrace/protocol/schemas/source';
import type { Format } from './format.js';

export type JsonSchema = Schema | boolean;

export interface ParsedJsonSchema {
  readonly root: JsonSchema;
  /** Every subschema, including those of the references, by the `__absolute_ref__` of a schema that refers to it. */
  readonly lookup: Record<string, JsonSchema>;
}

const textDecoder = new TextDecoder('utf-8', { fatal: true });
/** Relative references are resolved against this URL. Nothing is ever fetched. */
const defaultBase = new URL('https://schemas.invalid/');

export function parseJsonSchema({ text, references }: SchemaSource): ParsedJsonSchema {
  const root: JsonSchema = JSON.parse(text);
  const lookup = dereference(root, undefined, defaultBase);
  const documents = new Map<string, JsonSchema>();
  // A reference is found by the text of its `$ref`, whatever `$id` either schema has. The loop also visits what it adds.
  const subschemas = new Set(Object.values(lookup));
  for (const schema of subschemas) {
    if (typeof schema === 'boolean' || schema.__absolute_ref__ === undefined || schema.__absolute_ref__ in lookup) continue;
    const [url = '', fragment] = schema.__absolute_ref__.split('#');
    const referenced = references.get(String(schema.$ref).replace(/#.*/, '')) ?? references.get(url);
    if (referenced === undefined) continue;
    const document: JsonSchema = documents.get(referenced) ?? JSON.parse(referenced);
    if (!documents.has(referenced)) {
      const added = dereference(document, undefined, new URL(url));
      documents.set(referenced, document);
      Object.assign(lookup, added);
      for (const each of Object.values(added)) subschemas.add(each);
    }
    const target = fragment && typeof document === 'object' ? lookup[`${document.__absolute_uri__}#${fragment}`] : document;
    if (target !== undefined) lookup[schema.__absolute_ref__] = target;
  }
  return { root, lookup };
}

/** Draft 7 is the default, as in Confluent's serializers. */
function draftOf(root: JsonSchema): SchemaDraft {
  const declared = String((root as Schema).$schema);
  if (declared.includes('draft-04')) return '4';
  return (['2019-09', '2020-12'] as const).find((draft) => declared.includes(draft)) ?? '7';
}

function validatorOf({ root, lookup }: ParsedJsonSchema): (value: unknown) => void {
  const draft = draftOf(root);
  return (value) => {
    const { valid, errors } = validate(value, root, draft, lookup);
    if (valid) return;
    // The list leads from the outermost keyword to the cause. These keywords only say that something inside them failed.
    const cause = errors.find(({ keyword }) => !['properties', 'items', 'prefixItems', '$ref', 'allOf'].includes(keyword));
    const path = cause?.instanceLocation.slice(2).replaceAll('/', '.');
    throw new Error(`${path ? `${path}: ` : ''}${cause?.error ?? 'it is not valid'}`);
  };
}

/** Decoding never evaluates the writer's schema, so untrusted patterns cannot slow a consumer down. */
export const jsonSchema: Format = {
  encoder(source) {
    const parsed = parseJsonSchema(source);
    const check = validatorOf(parsed);
    return {
      recordName: (parsed.root as Schema)['title'],
      encode(out, value) {
        const text = JSON.stringify(value);
        // This checks what a consumer will see, in which a Date is a string and NaN is null.
        check(JSON.parse(text));
        out.text(text);
      },
    };
  },

  decoder(_writer, reader) {
    const check = reader && validatorOf(parseJsonSchema(reader));
    return (payload) => {
      const value = JSON.parse(textDecoder.decode(payload));
      check?.(value);
      return value;
    };
  },
};
