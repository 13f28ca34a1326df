import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Schema, SchemaDefinition, SchemaRegistry, SchemaType } from '@millrace/client/registry';

// One order in all three formats. Each schema refers to another for the price.

export const schemaFolder = fileURLToPath(new URL('../fixtures/schemas', import.meta.url));
const extensions = { AVRO: 'avsc', PROTOBUF: 'proto', JSON: 'json' };

export const schemaFile = (name: 'order' | 'money', type: SchemaType) => join(schemaFolder, `${name}.${extensions[type]}`);

export const order = {
  item: 'thé ☕',
  price: { cents: -1250 },
  status: 'PAID',
  counts: { cups: 2 },
  weights: [0.5, 1e-100],
  gift_note: 'enjoy',
};

/** Registers the schema of the price, and returns that of the order. */
export async function orderSchema(registry: SchemaRegistry, type: SchemaType): Promise<Schema> {
  const subject = `money.${extensions[type]}`;
  await registry.register(subject, { type, schema: readFileSync(schemaFile('money', type), 'utf8') });
  const references = [{ name: type === 'AVRO' ? 'common.Money' : subject, subject, version: 1 }];
  return { type, schema: readFileSync(schemaFile('order', type), 'utf8'), references };
}

/** An Avro record whose fields are ints that default to 0, so that any two are compatible. */
export function countersSchema(...names: readonly string[]): SchemaDefinition {
  return {
    type: 'AVRO',
    schema: { type: 'record', name: 'Counters', fields: names.map((name) => ({ name, type: 'int', default: 0 })) },
  };
}
