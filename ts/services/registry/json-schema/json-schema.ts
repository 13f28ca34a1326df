// JSON Schema as a format of the schema registry: prints a schema in its canonical form, and compares two for compatibility.

import { printJson } from '@millrace/protocol/schemas/json';
import type { Format } from '../format.js';
import { JsonSchemaComparison } from './compatibility.js';
import { parseJsonSchema } from './parser.js';

export const jsonSchema: Format = {
  canonicalize(source, budget) {
    const { json } = parseJsonSchema(source, budget);
    return { text: printJson(json), normalized: printJson(json, 'sorted') };
  },
  compare(reader, writer, budget, isLenient = false) {
    const comparison = new JsonSchemaComparison(budget, isLenient);
    return comparison.compare(parseJsonSchema(reader, budget).root, parseJsonSchema(writer, budget).root, '');
  },
};
