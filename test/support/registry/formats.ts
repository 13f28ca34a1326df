import { SchemaBudget, type SchemaSource } from '@millrace/protocol/schemas/source';
import type { Format } from '../../../ts/services/registry/format.js';

/** A schema's text, or a value whose JSON is the text. */
export type Given = string | object | boolean;

export function sourceWith(schema: Given, dependencies: Readonly<Record<string, Given>> = {}): SchemaSource {
  const textOf = (given: Given) => (typeof given === 'string' ? given : JSON.stringify(given));
  return {
    text: textOf(schema),
    references: new Map(Object.entries(dependencies).map(([name, each]) => [name, textOf(each)])),
  };
}

export function canonical(format: Format, schema: Given, dependencies?: Readonly<Record<string, Given>>): string {
  return format.canonicalize(sourceWith(schema, dependencies), new SchemaBudget()).text;
}

/** The rules that are broken, each followed by its field. Empty if the reader can read the writer's data. */
export function brokenRules(format: Format, reader: Given, writer: Given, isLenient = false): string {
  const found = format.compare(sourceWith(reader), sourceWith(writer), new SchemaBudget(), isLenient);
  return found.map(({ rule, path }) => `${rule} ${path}`.trim()).join(', ');
}
