import { indentJson } from '@millrace/common/json';
import { type DiffLine, diffLines } from './line-diff.js';
import type { Schema, SchemaType } from './schema.js';

// How the CLI and the console show schemas.

export const formatNames: Readonly<Record<SchemaType, string>> = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' };

export function schemaText({ type, schema }: Schema): string {
  return type === 'PROTOBUF' ? schema.trimEnd() : indentJson(schema);
}

/** Includes the references, because two versions may differ in nothing else. */
export function diffSchemas(before: Schema, after: Schema): DiffLine[] {
  const linesOf = (schema: Schema) => [
    ...schema.references.map(({ name, subject, version }) => `// reference ${name}: ${subject} version ${version}`),
    ...schemaText(schema).split('\n'),
  ];
  return diffLines(linesOf(before), linesOf(after));
}
